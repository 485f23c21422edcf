// SPDX-License-Identifier: Apache-2.0
/* GW-22: commands that list, count, empty and exchange whole databases. */
#include "common/arithmetic.h"
#include "gateway/commands/keys/count.h"
#include "gateway/commands/keys/keys.h"
#include "gateway/commands/keys/keyspace.h"
#include "gateway/engine/batch.h"
#include "gateway/engine/dates.h"
#include "gateway/pubsub/events.h"

enum { SINGLE_DELETES_MIN = 8, SINGLE_DELETES_MAX = 512 }; /* under way at a time */
enum { NAME_ENDS_MS = 1000 }; /* after the deadline of its write (ONCE-2) */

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
        } else if (word_matches(m->pattern, listed_name(key))) {
            reply_bulk(m->to, listed_name(key));
            m->n++;
        }
    }
    if (m->to != NULL && buffer_length(&m->to->buffer) > STEP_BYTES_MAX) {
        reply_error(&c->reply, "ERR The keys have over %d MiB; use SCAN", STEP_BYTES_MAX >> 20);
        call_note_limit(c);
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
        call_note_limit(c);
    } else if (walk_keys(c, c->database, wanted, add_matches, &m)) {
        reply_array(&c->reply, (size_t)m.n);
        buffer_move(&c->reply.buffer, &keys.buffer);
    }
    buffer_clear(&keys.buffer);
}

static void cmd_dbsize(struct call *c)
{
    struct matches m = {0};
    uint64_t n;

    if (call_is_within_step(c) || !session_is_whole_user(c->session)) {
        if (walk_keys(c, c->database, (struct bytes){0}, add_matches, &m)) {
            reply_integer(&c->reply, m.n);
        }
    } else if (count_database(c, &n)) {
        reply_integer(&c->reply, (int64_t)n);
    }
}

/* ---- FLUSHDB and FLUSHALL ---- */

/* The keys of one scan are deleted by a multi-put while the next scan runs. */
struct flush {
    struct multi_put put; /* first */
    struct batch *batch;
    struct buffer keys, items; /* a list of stored keys, and their struct avo_item */
    struct call *call;
    struct walk_progress progress;
    uint64_t deleted_n;
    uint64_t doubts_end_ms; /* Until then a delete of unknown outcome may still begin. */
    size_t singles_max;
    bool has_sent;
};

struct single_delete {
    struct side_ask ask; /* first */
    struct avo_item *item;
};

static void on_multi_put(struct ask *a, const struct avo_result *result)
{
    const struct flush *f = (struct flush *)a;

    for (size_t i = 0; result->status != AVO_OK && i < f->put.n; i++) {
        f->put.items[i].status = result->status;
    }
    batch_note_answer(f->batch, AVO_OK);
}

static enum avo_status on_deleted(struct side_ask *a, const struct avo_result *result)
{
    ((struct single_delete *)a)->item->status = result->status;
    return AVO_OK;
}

/* Takes the results of the last `n` items. Those that have failed stay, and trade places with the
 * first ones, so that others get their turn. Returns the status of one of them, or AVO_OK. */
static enum avo_status take_results(struct flush *f, size_t n)
{
    const struct session *s = f->call->session;
    struct avo_item *items = f->put.items;
    enum avo_status status = AVO_OK;
    size_t kept = f->put.n - n;

    for (size_t i = kept, front = 0; i < f->put.n; i++) {
        const struct avo_item item = items[i];

        if (item.status == AVO_OK) {
            f->deleted_n++;
            s->user->flushed_keys++;
            walk_note_progress(f->call, &f->progress);
            continue;
        }
        if (item.status == AVO_INDETERMINATE) {
            f->doubts_end_ms = s->engine->now_ms + NAME_ENDS_MS;
        }
        status = item.status;
        items[kept++] = items[front];
        items[front++] = item;
    }
    f->put.n = kept;
    return status;
}

/* A full or busy store refuses a multi-put sooner than single deletes, and many of those sooner
 * than a few. */
static void delete_singly(struct flush *f, struct single_delete *asks)
{
    const size_t n = lesser(f->put.n, f->singles_max), left_n = f->put.n;
    enum avo_status status;

    batch_restart_timeout(f->batch);
    for (size_t i = 0; i < n; i++) {
        struct avo_item *item = &f->put.items[left_n - n + i];

        asks[i].item = item;
        asks[i].ask.ask.request =
            (struct avo_request){.op = AVO_DELETE, .key = item->key, .key_len = item->key_len};
        asks[i].ask.done = on_deleted;
        evaluation_send(f->batch, &asks[i].ask);
    }
    (void)evaluation_wait(f->batch);
    status = take_results(f, n);
    if (status == AVO_OK) {
        f->singles_max = lesser(2 * f->singles_max, SINGLE_DELETES_MAX);
        return;
    }
    f->singles_max = SINGLE_DELETES_MIN;
    if (!walk_may_retry(f->call, &f->progress, status)) {
        batch_fail(f->batch, status);
    } else if (f->put.n == left_n) {
        walk_pause_until(f->call, f->call->session->engine->now_ms + WALK_PAUSE_MS);
    }
}

/* Waits for the multi-put, and deletes the keys that it has left. False: the batch has failed. */
static bool finish_deletes(struct flush *f)
{
    if (evaluation_wait(f->batch) && take_results(f, f->put.n) != AVO_OK) {
        struct single_delete *asks =
            memory_take(batch_memory(f->batch), SINGLE_DELETES_MAX * sizeof(*asks));

        while (asks != NULL && f->put.n > 0 && !call_has_failed(f->call)) {
            delete_singly(f, asks);
        }
        memory_give(batch_memory(f->batch), asks, SINGLE_DELETES_MAX * sizeof(*asks));
    }
    buffer_clear(&f->keys);
    buffer_clear(&f->items);
    f->put.n = 0;
    return !call_has_failed(f->call);
}

static bool delete_in_store(struct call *c, unsigned database, struct bytes list, void *arg)
{
    struct flush *f = arg;
    uint8_t room[KEY_MAX];
    struct bytes key;

    if (!finish_deletes(f)) {
        return false;
    }
    while (key_list_next(&list, &key)) {
        if (session_may(c->session, ACCESS_WRITE, key)) {
            key_list_add(&f->keys, key_space_join(database, listed_in_store(key), room));
        }
    }
    for (list = buffer_bytes(&f->keys); key_list_next(&list, &key);) {
        const struct avo_item item = {.key = key.p, .key_len = key.n, .flags = AVO_ITEM_DELETE};

        buffer_append(&f->items, (struct bytes){(const uint8_t *)&item, sizeof(item)});
    }
    batch_restart_timeout(c->batch);
    if (buffer_length(&f->items) > 0 && !call_has_failed(c)) {
        f->put = (struct multi_put){.ask.done = on_multi_put,
                                    .items = (struct avo_item *)(void *)f->items.p,
                                    .n = buffer_length(&f->items) / sizeof(struct avo_item)};
        batch_send(c->batch, &f->put.ask, ASK_MULTI_PUT, NULL);
        f->has_sent = true;
    }
    return !call_has_failed(c);
}

static void prefetch(struct call *c, unsigned database, struct bytes list)
{
    struct bytes key;

    while (key_list_next(&list, &key)) {
        call_prefetch(c, database, listed_name(key));
    }
}

static bool delete_copies(struct call *c, unsigned database, struct bytes list, void *arg)
{
    struct bytes key;

    (void)arg;
    prefetch(c, database, list);
    while (key_list_next(&list, &key)) {
        if (session_may(c->session, ACCESS_WRITE, key)) {
            struct cell *cell = call_open(c, database, listed_name(key), ACCESS_WRITE);

            if (cell == NULL) {
                call_note_limit(c); /* Some keys may have been deleted. */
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
    struct user *user = c->session->user;
    struct flush f = {.batch = c->batch,
                      .call = c,
                      .progress.advanced_ms = c->session->engine->now_ms,
                      .singles_max = SINGLE_DELETES_MAX,
                      .keys.memory = batch_memory(c->batch),
                      .items.memory = batch_memory(c->batch)};
    bool goes_on = true;

    if (c->argc > 2 ||
        (c->argc == 2 && !word_is(c->argv[1], "sync") && !word_is(c->argv[1], "async"))) {
        call_fail_syntax(c);
        return;
    }
    observer_of(c)->audit(c, AUDIT_FLUSH, (struct bytes){0});
    tracking_note_flush(c);
    user->flushes_n++;
    for (unsigned database = is_all ? 0 : c->database; goes_on && database < end; database++) {
        goes_on = walk_keys_with(c, (struct key_scan){.database = database}, &f.progress,
                                 is_alone ? delete_in_store : delete_copies, &f);
    }
    if ((!is_alone || finish_deletes(&f)) && goes_on) {
        walk_pause_until(c, f.doubts_end_ms); /* It must not delete what is written after OK. */
        reply_ok(&c->reply);
    }
    /* GW-6. Even that pause can be interrupted, and the next attempt may be refused. */
    if (f.has_sent && (!goes_on || call_has_failed(c))) {
        batch_replace_failure(c->batch, AVO_INDETERMINATE);
    }
    user->flushes_n--;
    user->flushed_keys -= f.deleted_n;
}

/* ---- SWAPDB ---- */

struct swap {
    uint8_t pair[2];
    struct buffer keys[2]; /* of each database, that the connection may write */
};

static bool gather(struct call *c, unsigned database, struct bytes list, void *arg)
{
    struct swap *s = arg;
    struct bytes key;

    while (key_list_next(&list, &key)) {
        key = listed_name(key);
        if (session_may(c->session, ACCESS_WRITE, key)) {
            call_prefetch(c, s->pair[0], key);
            call_prefetch(c, s->pair[1], key);
            key_list_add(&s->keys[database == s->pair[1]], key);
        }
    }
    return !call_has_failed(c);
}

/* False: it has replied, or the batch has failed. */
static bool swap_key(struct call *c, struct bytes key, const uint8_t pair[static 2])
{
    struct cell *a = call_open(c, pair[0], key, ACCESS_WRITE);
    struct cell *b = a == NULL ? NULL : call_open(c, pair[1], key, ACCESS_WRITE);
    struct cell *const cells[] = {a, b};
    int64_t dates_ms[2];

    if (b == NULL) {
        return false;
    }
    for (size_t i = 0; i < 2; i++) {
        dates_ms[i] = cells[i]->ttl_ms == 0 ? 0 : call_key_date_ms(c, cells[i]);
    }
    call_swap_values(c, cells);
    for (size_t i = 0; i < 2; i++) {
        if (dates_ms[i] != 0) {
            expiry_set_date(c, cells[1 - i], dates_ms[i]);
        }
    }
    return true;
}

/* A key that is in both databases is swapped with those of the first. */
static bool swap_all(struct call *c, const struct swap *s)
{
    struct bytes first = buffer_bytes(&s->keys[0]), second = buffer_bytes(&s->keys[1]), key;

    while (key_list_next(&second, &key)) {
        const struct cell *other = call_open(c, s->pair[0], key, ACCESS_WRITE);

        if (other == NULL || (!other->exists && !swap_key(c, key, s->pair))) {
            return false;
        }
    }
    while (key_list_next(&first, &key)) {
        if (!swap_key(c, key, s->pair)) {
            return false;
        }
    }
    return true;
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
    const struct buffer empty = {.memory = &c->session->memory};
    struct swap s = {.keys = {empty, empty}};

    if (!read_pair(c, s.pair)) {
        return;
    }
    observer_of(c)->audit(c, AUDIT_FLUSH, (struct bytes){0});
    if (s.pair[0] == s.pair[1] ||
        (walk_keys(c, s.pair[0], (struct bytes){0}, gather, &s) &&
         walk_keys(c, s.pair[1], (struct bytes){0}, gather, &s) && swap_all(c, &s))) {
        reply_ok(&c->reply);
    } else if (buffer_length(&c->reply.buffer) > 0) {
        call_note_limit(c); /* Some keys may have been swapped. */
    }
    buffer_clear(&s.keys[0]);
    buffer_clear(&s.keys[1]);
}

static bool admits(struct call *c)
{
    return (c->command->flags & COMMAND_WRITE) != 0 ? may_flush(c) : may_scan(c);
}

enum {
    LISTS = COMMAND_SCAN | COMMAND_OPENS | COMMAND_APART,
    EMPTIES = LISTS | COMMAND_WRITE,
};

static const struct command rows[] = {
    {"dbsize", 1, KEYS_NONE, LISTS | COMMAND_NO_VALUE, CAT_KEYSPACE | CAT_FAST, cmd_dbsize, "",
     "Counts the keys of the database."},
    {"flushall", -1, KEYS_NONE, EMPTIES | COMMAND_NO_VALUE | COMMAND_VARIANT_A,
     CAT_KEYSPACE | CAT_DANGEROUS, cmd_flush, "[SYNC|ASYNC]", "As FLUSHDB for all databases."},
    {"flushdb", -1, KEYS_NONE, EMPTIES | COMMAND_NO_VALUE, CAT_KEYSPACE | CAT_DANGEROUS, cmd_flush,
     "[SYNC|ASYNC]", "Deletes the keys of the database that the user may write, one by one."},
    {"keys", 2, KEYS_NONE, LISTS, CAT_KEYSPACE | CAT_DANGEROUS, cmd_keys, "pattern",
     "Lists the keys that match."},
    {"randomkey", 1, KEYS_NONE, LISTS, CAT_KEYSPACE, cmd_randomkey, "", "Returns some key."},
    {"scan", -2, KEYS_NONE, LISTS, CAT_KEYSPACE, cmd_scan,
     "cursor [MATCH pattern] [COUNT n] [TYPE type]", "Lists keys in bytewise order."},
    {"swapdb", 3, KEYS_NONE, EMPTIES | COMMAND_READ | COMMAND_READS_TTL,
     CAT_KEYSPACE | CAT_DANGEROUS | CAT_FAST, cmd_swapdb, "database database",
     "Exchanges the keys that the user may write, in one transaction."},
};

const struct family databases_family = {.group = "generic",
                                        FAMILY_COMMANDS(rows),
                                        .tick = walks_tick,
                                        .end_user = count_end_user,
                                        .end_engine = cursors_fini,
                                        .admits = admits};
