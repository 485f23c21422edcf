// SPDX-License-Identifier: Apache-2.0
/*
 * OBJ-6: frees the pages of objects that are gone. A pass lists the pages in rounds, and skips
 * the rest of an object once it has seen that the root still has its id. Without large objects a
 * pass is one empty scan.
 */
#include "gateway/engine/pages.h"

enum {
    OBJECTS_MAX = 8, /* of a round */
    PAGES_USUAL = 64,
    PAGES_MAX = 256, /* after a round that found garbage */
    SERIAL_LEN = PAGE_NAME_LEN - OBJECT_ID_LEN,
    /* Pauses, as parts or multiples of the one between passes. */
    OBJECTS_PER_PAUSE = 500,
    PAUSES_AFTER_FAILURE = 5,
    /* For some pauses after it has freed a page, writers may be waiting for evictions (EVI-7). */
    PAUSES_OF_HASTE = 5,
    HASTY_PASSES_PER_PAUSE = 10,
    RIGHTS = ACCESS_READ | ACCESS_WRITE | ACCESS_SCAN,
};

/* The pages of a round that have one owner and one id. */
struct suspect {
    struct scan scan; /* first. Unlike a get, a scan does not keep the root from being evicted. */
    struct sweep *sweep;
    size_t key_len;
    bool is_garbage;
    uint8_t key[KEY_MAX];      /* of its first page */
    uint8_t root[KEY_MAX + 1]; /* with a zero byte, which ends the range of the scan */
};

struct listed_page {
    struct ask ask; /* first */
    struct suspect *suspect;
    struct avo_tag version;
    bool has_version;
    uint8_t serial[SERIAL_LEN];
};

struct round {
    struct suspect suspects[OBJECTS_MAX];
    struct listed_page pages[PAGES_MAX];
    size_t suspects_n, pages_n;
    struct buffer keys; /* of the pages, one behind the other */
};

struct sweep {
    struct scan scan; /* first */
    struct engine *engine;
    struct user *user;
    struct round *round; /* NULL until a page is listed */
    uint64_t due_ms, hasty_until_ms;
    bool is_running, has_failed, has_freed, is_cut;
    size_t awaited, listed_n;
    void (*next)(struct sweep *s);
    /* A user with rules has one range for each rule and database; any other has one. */
    unsigned range;
    size_t start_len; /* 0: the beginning of the range */
    uint8_t start[KEY_MAX + 1];
    uint8_t bound[KEY_SPACE_HEAD_LEN + ACCESS_PREFIXES_MAX];
};

static void when_answered(struct sweep *s, void (*next)(struct sweep *s))
{
    s->next = next;
    if (s->awaited == 0) {
        next(s);
    }
}

static void note_answer(struct sweep *s)
{
    if (--s->awaited == 0) {
        s->next(s);
    }
}

static void free_round(struct sweep *s)
{
    if (s->round != NULL) {
        buffer_clear(&s->round->keys);
        memory_give(&s->engine->memory, s->round, sizeof(*s->round));
        s->round = NULL;
    }
}

/* ---- ranges ---- */

static bool may_sweep_all(const struct user *u)
{
    return access_lacks_range(&u->access, RIGHTS, (struct bytes){0}, (struct bytes){0}) == 0;
}

/* Sets the bounds of the present range, or of the next that the user may sweep. False: none. */
static bool find_range(struct sweep *s, struct avo_scan_options *ret)
{
    const struct access *a = &s->user->access;

    if (may_sweep_all(s->user)) {
        ret->end = s->bound;
        ret->end_len =
            key_space_join(KEY_SPACE_PAGES + KEY_SPACE_DATABASES, (struct bytes){0}, s->bound).n;
        if (s->start_len == 0) {
            s->start_len = key_space_join(KEY_SPACE_PAGES, (struct bytes){0}, s->start).n;
        }
        return s->range == 0;
    }
    for (size_t rule = 0, at = 0; rule < a->rules_n; at += a->rule[rule++].prefix_n) {
        const struct bytes prefix = {a->prefix + at, a->rule[rule].prefix_n};

        if (rule != s->range / KEY_SPACE_DATABASES) {
            continue;
        }
        if (access_lacks_key(a, RIGHTS, prefix) == 0) {
            ret->prefix = s->bound;
            ret->prefix_len =
                key_space_join(KEY_SPACE_PAGES + s->range % KEY_SPACE_DATABASES, prefix, s->bound)
                    .n;
            return true;
        }
        s->range = (unsigned)(rule + 1) * KEY_SPACE_DATABASES;
        s->start_len = 0;
    }
    return false;
}

/* ---- a round, from its end to its beginning ---- */

static void pause_for(struct sweep *s, uint64_t ms)
{
    s->is_running = false;
    s->due_ms = s->engine->now_ms + ms;
    engine_wake_at(s->engine, s->due_ms);
}

static void end_round(struct sweep *s)
{
    const struct round *r = s->round;
    const struct suspect *last = r == NULL ? NULL : &r->suspects[r->suspects_n - 1];
    const uint64_t pause_ms = s->engine->sweep_ms;
    const uint64_t rest_ms = r == NULL ? 0 : pause_ms * r->suspects_n / OBJECTS_PER_PAUSE;

    if (last != NULL && s->is_cut) {
        s->start_len = last->key_len + 1;
        memcpy(s->start, last->key, last->key_len);
        s->start[last->key_len] = 0;
        if (last->is_garbage) {
            memcpy(s->start + last->key_len - SERIAL_LEN, r->pages[r->pages_n - 1].serial,
                   SERIAL_LEN);
        } else {
            memset(s->start + last->key_len - SERIAL_LEN, UINT8_MAX, SERIAL_LEN);
        }
    } else if (!s->has_failed || !may_sweep_all(s->user)) {
        s->range++;
        s->start_len = 0;
    }
    if (s->has_freed) {
        s->hasty_until_ms = s->engine->now_ms + PAUSES_OF_HASTE * pause_ms;
    }
    free_round(s);
    pause_for(s, s->has_failed ? PAUSES_AFTER_FAILURE * pause_ms : s->has_freed ? 0 : rest_ms);
}

static void ask_page(struct sweep *s, struct listed_page *p,
                     void (*done)(struct ask *a, const struct avo_result *result))
{
    p->ask.done = done;
    p->ask.since_ms = s->engine->now_ms;
    STAILQ_INSERT_TAIL(&s->user->asks, &p->ask, link);
    s->awaited++;
}

static void on_deleted(struct ask *a, const struct avo_result *result)
{
    struct sweep *s = ((struct listed_page *)a)->suspect->sweep;

    s->has_freed |= result->status == AVO_OK;
    s->engine->counters.pages_swept += result->status == AVO_OK;
    note_answer(s);
}

/* A page that a restore has written since has another version. */
static void delete_pages(struct sweep *s)
{
    for (struct listed_page *p = s->round->pages; p < s->round->pages + s->round->pages_n; p++) {
        if (p->suspect->is_garbage && p->has_version) {
            p->ask.request.op = AVO_DELETE;
            p->ask.request.flags = 0;
            p->ask.request.when = AVO_IF_VERSION;
            p->ask.request.version = p->version;
            ask_page(s, p, on_deleted);
        }
    }
    when_answered(s, end_round);
}

static void on_root(struct scan *scan, const struct scan_entry *entry)
{
    struct suspect *o = (struct suspect *)scan;
    struct page_name name;

    memcpy(name.bytes, o->key + o->key_len - PAGE_NAME_LEN, PAGE_NAME_LEN);
    o->is_garbage =
        entry->kind == AVO_STRING || object_root_id(entry->value) != page_name_id(&name);
}

static void on_root_read(struct scan *scan, enum avo_status status)
{
    struct suspect *o = (struct suspect *)scan;

    if (!planted(o->sweep->engine->plants, GATEWAY_PLANT_SWEEP_GUESSES)) {
        o->is_garbage &= status == AVO_NOT_FOUND;
    }
    note_answer(o->sweep);
}

static void read_roots(struct sweep *s, void (*next)(struct sweep *s))
{
    for (struct suspect *o = s->round->suspects; o < s->round->suspects + s->round->suspects_n;
         o++) {
        const struct bytes page = {o->key, o->key_len - PAGE_NAME_LEN};
        const size_t n =
            key_space_join(key_space_of(page) - KEY_SPACE_PAGES, key_space_strip(page), o->root).n;

        if (o->is_garbage) {
            o->root[n] = 0;
            o->scan = (struct scan){.options = {.start = o->root,
                                                .start_len = n,
                                                .end = o->root,
                                                .end_len = n + 1,
                                                .limit = 1,
                                                .flags = AVO_SCAN_VALUES},
                                    .found = on_root,
                                    .done = on_root_read};
            scan_start(&o->scan, s->engine, s->user);
            s->awaited++;
        }
    }
    when_answered(s, next);
}

/* Only this read of the roots, after the versions, decides. The first one saves work. */
static void confirm(struct sweep *s)
{
    if (planted(s->engine->plants, GATEWAY_PLANT_SWEEP_GUESSES)) {
        delete_pages(s);
    } else {
        read_roots(s, delete_pages);
    }
}

static void on_version(struct ask *a, const struct avo_result *result)
{
    struct listed_page *p = (struct listed_page *)a;

    p->has_version = result->status == AVO_OK;
    p->version = result->version;
    note_answer(p->suspect->sweep);
}

static void read_versions(struct sweep *s)
{
    const uint8_t *key = buffer_bytes(&s->round->keys).p;

    for (struct listed_page *p = s->round->pages; p < s->round->pages + s->round->pages_n; p++) {
        if (p->suspect->is_garbage) {
            p->ask.request = (struct avo_request){
                .op = AVO_GET, .flags = AVO_NO_VALUE, .key = key, .key_len = p->suspect->key_len};
            ask_page(s, p, on_version);
        }
        key += p->suspect->key_len;
    }
    when_answered(s, confirm);
}

/* The suspect for a page. NULL: the round has no room for it. */
static struct suspect *suspect_for(struct sweep *s, struct bytes key)
{
    struct round *r = s->round;
    struct suspect *o;

    if (r == NULL) {
        if ((r = s->round = memory_take(&s->engine->memory, sizeof(*r))) == NULL) {
            return NULL;
        }
        r->suspects_n = r->pages_n = 0;
        r->keys = (struct buffer){.memory = &s->engine->memory};
    }
    o = r->suspects_n == 0 ? NULL : &r->suspects[r->suspects_n - 1];
    if (o != NULL && o->key_len == key.n && memcmp(o->key, key.p, key.n - SERIAL_LEN) == 0) {
        return o;
    }
    if (r->suspects_n == OBJECTS_MAX) {
        return NULL;
    }
    o = &r->suspects[r->suspects_n++];
    o->sweep = s;
    o->key_len = key.n;
    o->is_garbage = true;
    memcpy(o->key, key.p, key.n);
    return o;
}

static void on_listed(struct scan *scan, const struct scan_entry *entry)
{
    struct sweep *s = (struct sweep *)scan;
    const struct bytes key = entry->key;
    struct listed_page *p;
    struct suspect *o;
    uint8_t *to;

    s->listed_n++;
    /* A client can write other keys into these spaces. They are its own business. */
    if (s->is_cut || key.n <= KEY_SPACE_HEAD_LEN + PAGE_NAME_LEN || key.n > KEY_MAX) {
        return;
    }
    o = suspect_for(s, key);
    to = o == NULL ? NULL : buffer_extend(&s->round->keys, key.n);
    if (to == NULL) {
        s->is_cut = true;
        s->has_failed = o != NULL || s->round == NULL;
        return;
    }
    memcpy(to, key.p, key.n);
    p = &s->round->pages[s->round->pages_n++];
    *p = (struct listed_page){.suspect = o};
    memcpy(p->serial, key.p + key.n - SERIAL_LEN, SERIAL_LEN);
}

static void on_all_listed(struct scan *scan, enum avo_status status)
{
    struct sweep *s = (struct sweep *)scan;

    s->has_failed |= status != AVO_NOT_FOUND;
    s->is_cut |= s->listed_n == scan->options.limit;
    if (s->has_failed) {
        free_round(s);
    }
    if (s->round == NULL) {
        end_round(s);
    } else {
        read_roots(s, read_versions);
    }
}

static void begin_round(struct sweep *s)
{
    s->scan = (struct scan){.options.limit = s->has_freed ? PAGES_MAX : PAGES_USUAL,
                            .found = on_listed,
                            .done = on_all_listed};
    s->has_failed = s->has_freed = s->is_cut = false;
    s->listed_n = 0;
    if (!find_range(s, &s->scan.options)) {
        const unsigned passes = s->engine->now_ms < s->hasty_until_ms ? HASTY_PASSES_PER_PAUSE : 1;

        s->range = 0;
        s->start_len = 0;
        /* A pass of a user with rules takes a scan for each database. */
        pause_for(s, s->engine->sweep_ms * (may_sweep_all(s->user) ? 1 : PAUSES_AFTER_FAILURE) /
                         passes);
        return;
    }
    s->scan.options.start = s->start_len == 0 ? NULL : s->start;
    s->scan.options.start_len = s->start_len;
    s->is_running = true;
    scan_start(&s->scan, s->engine, s->user);
}

/* ---- who sweeps ---- */

static void tick_user(struct engine *e, struct user *u)
{
    struct sweep *s = u->sweep;

    if (s == NULL && (s = u->sweep = memory_take(&e->memory, sizeof(*s))) != NULL) {
        memset(s, 0, sizeof(*s));
        s->engine = e;
        s->user = u;
        s->due_ms = e->now_ms + e->sweep_ms;
    }
    if (s != NULL && !s->is_running && e->now_ms >= s->due_ms) {
        begin_round(s);
    } else if (s != NULL && !s->is_running) {
        engine_wake_at(e, s->due_ms);
    }
}

/* One user who may do everything sweeps for all, as long as the cluster lets it. */
static void tick(struct engine *e)
{
    struct user *u;

    if (e->sweep_ms == 0) {
        return;
    }
    engine_wake_at(e, e->now_ms + e->sweep_ms);
    LIST_FOREACH (u, &e->users, link) {
        if (u->replicas != 0 && may_sweep_all(u)) {
            tick_user(e, u);
            if (u->sweep != NULL && !u->sweep->has_failed) {
                return;
            }
        }
    }
    LIST_FOREACH (u, &e->users, link) {
        if (u->replicas != 0 && !may_sweep_all(u)) {
            tick_user(e, u);
        }
    }
}

/* The driver has ended the user's scans, and gives no more answers. */
static void end_user(struct engine *e, struct user *u)
{
    if (u->sweep != NULL) {
        free_round(u->sweep);
        memory_give(&e->memory, u->sweep, sizeof(*u->sweep));
        u->sweep = NULL;
    }
}

const struct family pages_family = {
    .group = "generic", .tick = tick, .end_user = end_user, .end_engine = pages_fini};
