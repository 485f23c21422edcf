// SPDX-License-Identifier: Apache-2.0
#include "gateway/lua/scripts.h"

#include "gateway/lua/run.h"

enum { USER_SHARE = 4 }; /* A user's scripts get this part of the gateway's memory. */

/* NULL: out of memory. */
static struct user_scripts *open_scripts(struct engine *e, struct user *user)
{
    struct user_scripts *u = user->scripts;

    if (u != NULL || (u = memory_take(&e->memory, sizeof(*u))) == NULL) {
        return u;
    }
    memset(u, 0, sizeof(*u));
    u->memory = (struct memory){.allocator = &e->allocator, .limit = e->memory_max / USER_SHARE};
    u->buckets = memory_buckets(&e->memory);
    TAILQ_INIT(&u->by_age[false]);
    TAILQ_INIT(&u->by_age[true]);
    TAILQ_INIT(&u->idle);
    user->scripts = u;
    return u;
}

struct user_scripts *scripts_of(struct call *c)
{
    struct user_scripts *u = open_scripts(c->session->engine, c->session->user);

    if (u == NULL) {
        call_fail(c, AVO_NO_MEMORY);
    }
    return u;
}

void scripts_end_user(struct engine *e, struct user *u)
{
    if (u->scripts != NULL) {
        cache_flush(u->scripts);
        interpreters_free(u->scripts, UINT64_MAX);
        CHECK(u->scripts->memory.used == 0);
        memory_give(&e->memory, u->scripts, sizeof(*u->scripts));
        u->scripts = NULL;
    }
}

struct script_usage scripts_usage(const struct user *u)
{
    const struct user_scripts *s = u->scripts;

    return s == NULL ? (struct script_usage){0}
                     : (struct script_usage){s->scripts_n, s->scripts_bytes,
                                             s->memory.used - s->scripts_bytes};
}

/* ---- the cache ---- */

static size_t size_of(const struct script *s)
{
    return sizeof(*s) + s->n;
}

static uint64_t hash_of(struct bytes sha1)
{
    uint64_t hash = 0;

    for (size_t i = 0; i < 8; i++) {
        hash = 31 * hash + word_lower(sha1.p[i]);
    }
    return hash;
}

/* Clients may send capitals, but hardly any does. */
static bool has_digest(const struct script *s, struct bytes sha1)
{
    return memcmp(sha1.p, s->sha1, SHA1_DIGITS) == 0 || word_is(sha1, s->sha1);
}

struct script *cache_find(struct user_scripts *u, struct bytes sha1)
{
    struct hash_node *node =
        sha1.n == SHA1_DIGITS ? hash_table_find(&u->by_sha1, hash_of(sha1)) : NULL;

    while (node != NULL && !has_digest((struct script *)node, sha1)) {
        node = hash_node_next(node);
    }
    return (struct script *)node;
}

struct script *script_new(struct user_scripts *u, const char *sha1, struct bytes text)
{
    struct script *s = memory_take(&u->memory, sizeof(*s) + text.n);

    if (s != NULL) {
        *s = (struct script){.references = 1, .n = text.n};
        memcpy(s->sha1, sha1, sizeof(s->sha1));
        bytes_copy(s->text, text);
    }
    return s;
}

struct script *script_hold(struct script *s)
{
    s->references++;
    return s;
}

void script_release(struct user_scripts *u, struct script *s)
{
    if (--s->references == 0) {
        memory_give(&u->memory, s, size_of(s));
    }
}

static void forget(struct user_scripts *u, struct script *s)
{
    TAILQ_REMOVE(&u->by_age[s->was_loaded], s, age_link);
    hash_table_remove(&u->by_sha1, &s->node);
    hash_table_trim(&u->by_sha1, u->buckets);
    u->scripts_n--;
    u->scripts_bytes -= size_of(s);
    script_release(u, s);
}

/* False: the cache is empty. */
static bool evict(struct user_scripts *u)
{
    struct script *s = TAILQ_FIRST(&u->by_age[TAILQ_EMPTY(&u->by_age[false])]);

    if (s != NULL) {
        forget(u, s);
    }
    return s != NULL;
}

void cache_keep(struct user_scripts *u, struct script *s, bool is_loaded)
{
    struct script *kept = cache_find(u, word_of(s->sha1));

    if (kept != NULL) {
        TAILQ_REMOVE(&u->by_age[kept->was_loaded], kept, age_link);
    } else {
        while ((u->scripts_n == SCRIPTS_MAX || u->scripts_bytes + size_of(s) > SCRIPTS_BYTES_MAX) &&
               evict(u)) {
        }
        kept = script_hold(s);
        s->node.hash = hash_of(word_of(s->sha1));
        hash_table_add(&u->by_sha1, u->buckets, &s->node);
        u->scripts_n++;
        u->scripts_bytes += size_of(s);
    }
    kept->was_loaded |= is_loaded;
    kept->was_used = true;
    TAILQ_INSERT_TAIL(&u->by_age[kept->was_loaded], kept, age_link);
}

void cache_flush(struct user_scripts *u)
{
    while (evict(u)) {
    }
}

/* ---- the cache of a twin, GW-69 ---- */

/* It gets the newest scripts of both of the original's lists, and has room for twice as many. */
enum { SHARED_MAX = 64, SHARED_BYTES = 1 << 20 };
enum { TWIN_SCRIPTS_MAX = 4 * SHARED_MAX, TWIN_BYTES_MAX = 4 * SHARED_BYTES };

static void copy_script(struct user_scripts *twin, const struct script *original)
{
    struct script *s =
        script_new(twin, original->sha1, (struct bytes){original->text, original->n});

    if (s == NULL) {
        return;
    }
    s->flags = original->flags;
    s->shebang_n = original->shebang_n;
    cache_keep(twin, s, false);
    s->was_used = false;
    script_release(twin, s);
    while (twin->scripts_n > TWIN_SCRIPTS_MAX || twin->scripts_bytes > TWIN_BYTES_MAX) {
        (void)evict(twin);
    }
}

static void copy_newest(struct user_scripts *twin, struct scripts_by_age *originals)
{
    const struct script *s = TAILQ_LAST(originals, scripts_by_age);
    size_t bytes = 0;

    for (size_t n = 0; s != NULL && n < SHARED_MAX; n++) {
        if (bytes + s->n <= SHARED_BYTES) {
            bytes += s->n;
            if (cache_find(twin, word_of(s->sha1)) == NULL) {
                copy_script(twin, s);
            }
        }
        s = TAILQ_PREV(s, scripts_by_age, age_link);
    }
}

/* A script that the twin has run counts as used, and one that the original has lost goes. */
static void reconcile(struct user_scripts *twin, struct user_scripts *originals)
{
    for (struct script *s = TAILQ_FIRST(&twin->by_age[false]), *next; s != NULL; s = next) {
        struct script *original = cache_find(originals, word_of(s->sha1));

        next = TAILQ_NEXT(s, age_link);
        if (original == NULL) {
            forget(twin, s);
        } else if (s->was_used) {
            s->was_used = false;
            cache_keep(originals, original, false);
        }
    }
}

void scripts_share(struct engine *e, struct engine *extra)
{
    struct user *u;

    (void)e;
    LIST_FOREACH (u, &extra->users, link) {
        struct user_scripts *originals = u->original->scripts;

        if (originals != NULL && open_scripts(extra, u) != NULL) {
            copy_newest(u->scripts, &originals->by_age[false]);
            copy_newest(u->scripts, &originals->by_age[true]);
            reconcile(u->scripts, originals);
        }
    }
}
