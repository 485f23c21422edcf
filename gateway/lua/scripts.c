// SPDX-License-Identifier: Apache-2.0
#include "gateway/lua/scripts.h"

#include "gateway/lua/run.h"

enum { USER_SHARE = 4 }; /* A user's scripts get this part of the gateway's memory. */

struct user_scripts *scripts_of(struct call *c)
{
    struct engine *e = c->session->engine;
    struct user *user = c->session->user;
    struct user_scripts *u = user->scripts;

    if (u != NULL) {
        return u;
    }
    u = memory_take(&e->memory, sizeof(*u));
    if (u == NULL) {
        call_fail(c, AVO_NO_MEMORY);
        return NULL;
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

/* False: the cache is empty. */
static bool evict(struct user_scripts *u)
{
    struct scripts_by_age *queue = &u->by_age[TAILQ_EMPTY(&u->by_age[false])];
    struct script *s = TAILQ_FIRST(queue);

    if (s == NULL) {
        return false;
    }
    TAILQ_REMOVE(queue, s, age_link);
    hash_table_remove(&u->by_sha1, &s->node);
    hash_table_trim(&u->by_sha1, u->buckets);
    u->scripts_n--;
    u->scripts_bytes -= size_of(s);
    script_release(u, s);
    return true;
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
    TAILQ_INSERT_TAIL(&u->by_age[kept->was_loaded], kept, age_link);
}

void cache_flush(struct user_scripts *u)
{
    while (evict(u)) {
    }
}
