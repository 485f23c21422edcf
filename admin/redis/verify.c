// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/verify.h"

#include "admin/redis/indexes.h"
#include "os/clock.h"

enum {
    /* A key's timer starts when its write arrives, which may take as long as the child's timeout.
     */
    LATE_MS_MAX = 30000,
    EARLY_MS_MAX = 1000,
    /* A field that expires so soon may be gone before the cluster is read. */
    HORIZON_MS = 60000,
    KEY_BYTES_MAX = 256 << 10, /* in flight; the child would drop replies to make room for more */
};

/* ---- the cluster's side ---- */

struct stored {
    struct gateway_child *child;
    uint64_t left; /* bytes of the reply */
    struct fingerprint value;
    enum avo_kind kind;
    const struct deadlines *deadlines;
    struct bytes key;
};

static struct bytes read_more(void *arg)
{
    struct stored *s = arg;
    const struct bytes part = s->left == 0 ? (struct bytes){0} : child_read(s->child, s->left);

    s->left -= part.n;
    return part;
}

static bool add_stored_item(void *arg, const struct rdb_item *item)
{
    struct stored *s = arg;
    struct rdb_item real = *item;

    if (item->what == RDB_ELEMENT) {
        const struct deadline_name name = {s->child->database, s->key, item->element.name, true};

        real.element.deadline_ms = deadlines_real_ms(s->deadlines, name, item->element.deadline_ms);
    }
    s->kind = item->kind;
    fingerprint_add(&s->value, &real);
    return true;
}

/* Reads a payload as it arrives. Returns whether the key exists. */
static bool read_stored(struct stored *s)
{
    const int64_t length = child_begin_bulk(s->child);
    struct rdb_reader r = {.memory = &s->child->outcome->memory,
                           .more = read_more,
                           .visit = add_stored_item,
                           .arg = s,
                           .version = RDB_VALKEY_9};

    if (length < 0) {
        return false;
    }
    s->left = (uint64_t)length + strlen("\r\n");
    if (!rdb_read_value(&r)) {
        (void)outcome_fail(s->child->outcome, AVO_UNAVAILABLE,
                           "the gateway's DUMP cannot be read: %s", r.why);
    }
    rdb_reader_fini(&r);
    while (read_more(s).n > 0) {
    }
    return true;
}

static bool deadlines_agree(int64_t wanted_ms, int64_t stored_ms)
{
    return wanted_ms < 0 || stored_ms < 0
               ? wanted_ms == stored_ms
               : stored_ms - wanted_ms <= LATE_MS_MAX && wanted_ms - stored_ms <= EARLY_MS_MAX;
}

static void compare_key(struct verify *v, const struct expected *e, struct bytes key)
{
    struct stored s = {.child = v->child,
                       .value.horizon_ms = e->value.horizon_ms,
                       .deadlines = v->deadlines,
                       .key = key};
    struct reader reply = child_reply(v->child);
    const int64_t stored_ms = token_next(&reply).number;
    const uint64_t database = v->child->database;
    const int64_t deadline_ms = deadlines_real_ms(
        v->deadlines, (struct deadline_name){.database = database, .key = key}, stored_ms);
    const bool exists = read_stored(&s);

    if (!outcome_is_good(v->child->outcome) ||
        (e->deadline_ms >= 0 && e->deadline_ms <= (int64_t)clock_wall_ms() + EARLY_MS_MAX)) {
        return;
    }
    if (!exists) {
        if (e->value.items_n > 0) {
            findings_add(v->findings, FOUND_MISSING, database, key, "the cluster lacks it");
        }
    } else if (s.kind != e->kind || s.value.hash != e->value.hash) {
        findings_add(v->findings, FOUND_DIFFERENT, database, key,
                     s.kind != e->kind ? "its type differs" : "its value differs");
    } else if (!deadlines_agree(e->deadline_ms, deadline_ms)) {
        findings_add(v->findings, FOUND_DIFFERENT, database, key, "its time to live differs");
    }
}

/* No reply is outstanding between two calls, because deadlines are renewed there. */
static void compare_awaited(struct verify *v)
{
    struct reader keys = {.rest = buffer_bytes(&v->keys)};

    for (size_t i = 0; i < v->expected_n; i++) {
        const struct bytes key = get_bytes(&keys, v->expected[i].key_len);

        child_send(v->child, WORDS(word_of("PEXPIRETIME"), key));
        child_send(v->child, WORDS(word_of("AVOCADO.DUMP"), key, word_of("valkey-9")));
    }
    keys = (struct reader){.rest = buffer_bytes(&v->keys)};
    for (size_t i = 0; i < v->expected_n && outcome_is_good(v->child->outcome); i++) {
        compare_key(v, &v->expected[i], get_bytes(&keys, v->expected[i].key_len));
    }
    v->done_n += v->expected_n;
    v->expected_n = 0;
    buffer_clear(&v->keys);
}

/* ---- the snapshot's side ---- */

/* A dump of the functions has the code of each library in one piece. */
static void compare_library(struct verify *v, struct bytes code)
{
    const uint8_t *line_end = code.n == 0 ? NULL : memchr(code.p, '\n', code.n);
    struct reader reply;

    compare_awaited(v);
    child_send(v->child, WORDS(word_of("FUNCTION"), word_of("DUMP")));
    reply = child_reply(v->child);
    if (!reply.failed && line_end != NULL &&
        memmem(reply.rest.p, reply.rest.n, code.p, code.n) == NULL) {
        findings_add(v->findings, FOUND_MISSING, 0,
                     (struct bytes){code.p, (size_t)(line_end - code.p)},
                     "the cluster lacks this library of functions, or has another version");
    }
}

static void begin_key(struct verify *v, const struct rdb_item *item)
{
    const bool selects =
        item->database != v->child->database && item->database < KEY_SPACE_DATABASES;

    if (selects || v->expected_n == CHILD_SCAN_KEYS || buffer_length(&v->keys) > KEY_BYTES_MAX) {
        compare_awaited(v);
    }
    if (selects) {
        child_select(v->child, item->database);
        (void)child_drain(v->child);
    }
    v->expected[v->expected_n] = (struct expected){
        .value.horizon_ms = (int64_t)clock_wall_ms() + v->child->cluster_skew_ms + HORIZON_MS,
        .kind = item->kind,
        .deadline_ms = !item->expires         ? -1
                       : item->expires_ms < 0 ? 0
                                              : item->expires_ms,
        .key_len = item->key.n};
}

static void end_key(struct verify *v, const struct rdb_item *item)
{
    if (key_set_has(&v->findings->unsupported, item->database, item->key)) {
        return;
    }
    if (v->remembers_keys) {
        (void)key_set_add(&v->seen, v->child->outcome, item->database, item->key);
    }
    buffer_append(&v->keys, item->key);
    v->expected_n++;
}

static bool add_source_item(void *arg, const struct rdb_item *item)
{
    struct verify *v = arg;

    if (item->what == RDB_FUNCTION) {
        compare_library(v, item->element.name);
    } else if (item->what == RDB_INDEX) {
        index_verify(v->child, v->findings, item);
    } else if (item->what == RDB_KEY) {
        begin_key(v, item);
    } else if (item->what == RDB_END) {
        end_key(v, item);
    } else if (item->what != RDB_FOREIGN) {
        fingerprint_add(&v->expected[v->expected_n].value, item);
    }
    return outcome_is_good(v->child->outcome);
}

void verify_snapshot(struct verify *v, struct snapshot *s)
{
    v->keys.memory = &v->child->outcome->memory;
    (void)(child_drain(v->child) && snapshot_read(s, v->child, add_source_item, v));
    compare_awaited(v);
}

/* ---- keys that only the cluster has ---- */

/* Reading a hash deletes it if all its fields have expired. */
static const char TIME_LEFT[] = "redis.pcall('hlen', KEYS[1]) return redis.call('pttl', KEYS[1])";

/* A key that has just expired at the source may have a moment left here. */
static void find_extra(void *arg, const struct bytes *keys, size_t n)
{
    struct verify *v = arg;
    struct gateway_child *g = v->child;
    struct bytes unseen[CHILD_SCAN_KEYS];
    size_t unseen_n = 0;

    for (size_t i = 0; i < n; i++) {
        if (!key_set_has(&v->seen, g->database, keys[i])) {
            unseen[unseen_n++] = keys[i];
            child_send(g, WORDS(word_of("EVAL_RO"), word_of(TIME_LEFT), word_of("1"), keys[i]));
        }
    }
    for (size_t i = 0; i < unseen_n; i++) {
        struct reader reply = child_reply(g);
        const int64_t ttl_ms = token_next(&reply).number;

        if (!reply.failed && (ttl_ms == -1 || ttl_ms > LATE_MS_MAX)) {
            findings_add(v->findings, FOUND_EXTRA, g->database, unseen[i], "the source lacks it");
        }
    }
    g->meanwhile(g->arg);
}

void verify_find_extra(struct verify *v)
{
    for (uint64_t database = 0; database < KEY_SPACE_DATABASES; database++) {
        child_select(v->child, database);
        child_scan(v->child, word_of("*"), find_extra, v);
    }
}

void verify_count_keys(struct verify *v, int64_t ret[static KEY_SPACE_DATABASES])
{
    (void)child_drain(v->child);
    for (uint64_t database = 0; database < KEY_SPACE_DATABASES; database++) {
        child_select(v->child, database);
        child_send(v->child, WORDS(word_of("DBSIZE")));
    }
    for (size_t database = 0; database < KEY_SPACE_DATABASES; database++) {
        struct reader r;

        (void)child_reply(v->child);
        r = child_reply(v->child);
        ret[database] = r.failed ? -1 : token_next(&r).number;
    }
}
