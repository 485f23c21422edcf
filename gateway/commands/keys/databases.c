// SPDX-License-Identifier: Apache-2.0
/* GW-22: commands that list, count, empty and exchange whole databases. */
#include "gateway/commands/keys/cursor.h"
#include "gateway/commands/keys/keys.h"
#include "gateway/commands/keys/keyspace.h"
#include "gateway/engine/evaluate.h"
#include "gateway/pubsub/events.h"

enum { DELETES_MAX = 512 }; /* under way at a time */

/* ---- KEYS and DBSIZE ---- */

struct matches {
    struct bytes pattern;
    struct reply *to; /* NULL: they are only counted */
    int64_t n;
};

static bool add_matches(struct call *c, unsigned database, struct bytes list, void *arg)
{
    struct matches *m = arg;
    struct bytes key;

    (void)database;
    while (key_list_next(&list, &key)) {
        if (m->to == NULL) {
            m->n++;
        } else if (word_matches(m->pattern, key)) {
            reply_bulk(m->to, key);
            m->n++;
        }
    }
    if (m->to != NULL && buffer_length(&m->to->buffer) > STEP_BYTES_MAX) {
        reply_error(&c->reply, "ERR The keys have over %d MiB; use SCAN", STEP_BYTES_MAX >> 20);
        return false;
    }
    return true;
}

static void cmd_keys(struct call *c)
{
    struct reply keys = {.buffer.memory = &c->session->memory};
    struct matches m = {.pattern = c->argv[1], .to = &keys};
    uint8_t room[KEY_MAX];
    const struct bytes wanted = {room,
                                 word_pattern_prefix(m.pattern, (struct mbytes){room, KEY_MAX})};

    if (m.pattern.n > WORD_PATTERN_MAX) {
        reply_error(&c->reply, "ERR a pattern has at most %d bytes", WORD_PATTERN_MAX);
    } else if (may_scan(c) && walk_keys(c, c->database, wanted, add_matches, &m)) {
        reply_array(&c->reply, (size_t)m.n);
        buffer_move(&c->reply.buffer, &keys.buffer);
    }
    buffer_clear(&keys.buffer);
}

static void cmd_dbsize(struct call *c)
{
    struct matches m = {0};

    if (may_scan(c) && walk_keys(c, c->database, (struct bytes){0}, add_matches, &m)) {
        reply_integer(&c->reply, m.n);
    }
}

/* ---- FLUSHDB and FLUSHALL ---- */

struct deletion {
    struct side_ask ask;
    uint8_t key[KEY_MAX];
};

struct flush {
    struct deletion *deletions; /* DELETES_MAX of them */
    bool has_sent;
};

static enum avo_status on_deleted(struct side_ask *a, const struct avo_result *result)
{
    (void)a;
    return result->status;
}

static bool delete_in_store(struct call *c, unsigned database, struct bytes list, void *arg)
{
    struct flush *f = arg;
    struct bytes key;

    for (size_t n = 0; key_list_next(&list, &key);) {
        struct deletion *d = &f->deletions[n];

        if (session_may(c->session, ACCESS_WRITE, key)) {
            key = key_space_join(database, key, d->key);
            d->ask.ask.request =
                (struct avo_request){.op = AVO_DELETE, .key = key.p, .key_len = key.n};
            d->ask.done = on_deleted;
            evaluation_send(c->batch, &d->ask);
            f->has_sent = true;
            n = (n + 1) % DELETES_MAX;
            if (n == 0 && !evaluation_wait(c->batch)) {
                return false;
            }
        }
    }
    c->batch->began_ms = c->batch->engine->now_ms; /* It may take as long as it makes progress. */
    return evaluation_wait(c->batch);
}

static void prefetch(struct call *c, unsigned database, struct bytes list)
{
    struct bytes key;

    while (key_list_next(&list, &key)) {
        call_prefetch(c, database, key);
    }
}

static bool delete_copies(struct call *c, unsigned database, struct bytes list, void *arg)
{
    struct bytes key;

    (void)arg;
    prefetch(c, database, list);
    while (key_list_next(&list, &key)) {
        if (session_may(c->session, ACCESS_WRITE, key)) {
            struct cell *cell = call_open(c, database, key, ACCESS_WRITE);

            if (cell == NULL) {
                return false;
            }
            cell_delete(cell);
        }
    }
    return true;
}

/* Keys that it may write and cannot find would stay, although the reply is OK. */
static bool may_flush(struct call *c)
{
    const struct access *a = &c->session->user->access;
    bool is_able = access_lacks(a, ACCESS_WRITE) == 0;

    for (size_t i = 0, at = 0; i < a->rules_n; at += a->rule[i++].prefix_n) {
        const struct bytes prefix = {a->prefix + at, a->rule[i].prefix_n};

        is_able = is_able && ((a->rule[i].rights & ACCESS_WRITE) == 0 ||
                              access_lacks_key(a, ACCESS_SCAN, prefix) == 0);
    }
    if (!is_able) {
        reply_error(&c->reply,
                    "NOPERM User %s has no permissions to run the '%s' command: that takes the "
                    "right 'write', and 'scan' wherever it has that",
                    c->session->user->name, c->command->name);
    }
    return is_able;
}

static void cmd_flush(struct call *c)
{
    const bool is_all = (c->command->flags & COMMAND_VARIANT_A) != 0;
    const unsigned end = is_all ? KEY_SPACE_DATABASES : c->database + 1U;
    const bool is_alone = c->state == CALL_BATCHED;
    struct flush f = {0};
    bool goes_on = true;

    if (c->argc > 2 ||
        (c->argc == 2 && !word_is(c->argv[1], "sync") && !word_is(c->argv[1], "async"))) {
        call_fail_syntax(c);
        return;
    }
    if (!may_flush(c) ||
        (is_alone && (f.deletions = memory_take(&c->session->memory,
                                                DELETES_MAX * sizeof(*f.deletions))) == NULL)) {
        return;
    }
    tracking_note_flush(c);
    for (unsigned database = is_all ? 0 : c->database; goes_on && database < end; database++) {
        goes_on = walk_keys(c, database, (struct bytes){0},
                            is_alone ? delete_in_store : delete_copies, &f);
    }
    memory_give(&c->session->memory, f.deletions, DELETES_MAX * sizeof(*f.deletions));
    if (goes_on) {
        reply_ok(&c->reply);
    } else if (f.has_sent) {
        c->batch->failure = AVO_INDETERMINATE; /* GW-6 */
    }
}

/* ---- SWAPDB ---- */

static bool gather(struct call *c, unsigned database, struct bytes list, void *arg)
{
    const uint8_t *pair = arg;

    (void)database;
    prefetch(c, pair[0], list);
    prefetch(c, pair[1], list);
    return !call_has_failed(c);
}

/* The key of a copy that stands for a pair of keys, of which one exists. Else empty. */
static struct bytes pair_key(const struct call *c, const struct copy *k,
                             const uint8_t pair[static 2])
{
    const struct bytes key = key_space_strip(k->lock->key);
    const unsigned space = key_space_of(k->lock->key);
    uint8_t room[KEY_SPACE_HEAD_LEN + KEY_MAX];
    const struct copy *first;

    if (!k->cell.exists || (space != pair[0] && space != pair[1])) {
        return (struct bytes){0};
    }
    first = batch_find_copy(c->batch, key_space_join(pair[0], key, room));
    return first == k || first == NULL || !first->cell.exists ? key : (struct bytes){0};
}

static void swap_key(struct call *c, struct bytes key, const uint8_t pair[static 2])
{
    struct cell *a = call_open(c, pair[0], key, ACCESS_WRITE);
    struct cell *b = a == NULL ? NULL : call_open(c, pair[1], key, ACCESS_WRITE);
    struct cell *const cells[] = {a, b};
    int64_t dates_ms[2];

    if (b == NULL) {
        return;
    }
    for (size_t i = 0; i < 2; i++) {
        dates_ms[i] = cells[i]->ttl_ms == 0 ? 0 : expiry_date(c, cells[i]);
    }
    call_swap_values(c, cells);
    for (size_t i = 0; i < 2; i++) {
        if (dates_ms[i] != 0) {
            expiry_set_date(c, cells[1 - i], dates_ms[i]);
        }
    }
}

static bool read_pair(struct call *c, uint8_t ret[static 2])
{
    for (size_t i = 0; i < 2; i++) {
        int64_t number;

        if (!word_to_integer(c->argv[1 + i], &number)) {
            reply_error(&c->reply, "ERR invalid %s DB index", i == 0 ? "first" : "second");
            return false;
        }
    }
    return call_database(c, c->argv[1], &ret[0]) && call_database(c, c->argv[2], &ret[1]);
}

static void cmd_swapdb(struct call *c)
{
    struct buffer keys = {.memory = &c->session->memory};
    struct bytes list, key;
    bool is_good = true;
    uint8_t pair[2];

    if (!read_pair(c, pair) || !may_flush(c) ||
        !walk_keys(c, pair[0], (struct bytes){0}, gather, pair) ||
        !walk_keys(c, pair[1], (struct bytes){0}, gather, pair) || !evaluation_wait(c->batch)) {
        return;
    }
    for (const struct copy *k = c->batch->copies; is_good && k != NULL; k = k->next) {
        key = pair_key(c, k, pair);
        if (key.n > 0 && pair[0] != pair[1] && session_may(c->session, ACCESS_WRITE, key)) {
            is_good = call_may_use(c, pair[0], key, 0) && call_may_use(c, pair[1], key, 0);
            key_list_add(&keys, key);
        }
    }
    for (list = buffer_bytes(&keys); is_good && key_list_next(&list, &key);) {
        swap_key(c, key, pair);
    }
    buffer_clear(&keys);
    if (is_good) {
        reply_ok(&c->reply);
    }
}

enum {
    LISTS = COMMAND_SCAN | COMMAND_OPENS | COMMAND_APART,
    EMPTIES = LISTS | COMMAND_WRITE,
};

static const struct command rows[] = {
    {"dbsize", 1, KEYS_NONE, LISTS, cmd_dbsize, "", "Counts the keys of the database by a scan."},
    {"flushall", -1, KEYS_NONE, EMPTIES | COMMAND_VARIANT_A, cmd_flush, "[SYNC|ASYNC]",
     "As FLUSHDB for all databases."},
    {"flushdb", -1, KEYS_NONE, EMPTIES, cmd_flush, "[SYNC|ASYNC]",
     "Deletes the keys of the database that the user may write, one by one."},
    {"keys", 2, KEYS_NONE, LISTS, cmd_keys, "pattern", "Lists the keys that match."},
    {"randomkey", 1, KEYS_NONE, LISTS, cmd_randomkey, "", "Returns some key."},
    {"scan", -2, KEYS_NONE, COMMAND_SCAN | COMMAND_IN_SCRIPT, cmd_scan,
     "cursor [MATCH pattern] [COUNT n] [TYPE type]", "Lists keys in bytewise order."},
    {"swapdb", 3, KEYS_NONE, EMPTIES | COMMAND_READ, cmd_swapdb, "database database",
     "Exchanges the keys that the user may write, in one transaction."},
};

const struct family databases_family = {
    .group = "generic", FAMILY_COMMANDS(rows), .end_engine = cursors_fini};
