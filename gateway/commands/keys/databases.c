// SPDX-License-Identifier: Apache-2.0
/* GW-22: commands that list, count and exchange whole databases. */
#include "common/level.h"
#include "gateway/commands/keys/count.h"
#include "gateway/commands/keys/cursor.h"
#include "gateway/commands/keys/keys.h"
#include "gateway/commands/keys/keyspace.h"
#include "gateway/engine/batch.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/hooks.h"

/* ---- KEYS and DBSIZE ---- */

struct matches {
    struct bytes pattern;
    struct reply *to; /* NULL: they are only counted */
    int64_t n;
};

static bool has_room(const struct matches *m)
{
    return m->to == nullptr || buffer_length(&m->to->buffer) <= STEP_BYTES_MAX;
}

static void add_match(void *arg, struct bytes key, enum avo_kind)
{
    struct matches *m = arg;

    if (m->to == nullptr) {
        m->n++;
    } else if (has_room(m) && word_matches(m->pattern, listed_name(key))) {
        reply_bulk(m->to, listed_name(key));
        m->n++;
    }
}

static bool add_matches(struct call *, unsigned, struct bytes list, void *m)
{
    struct bytes key;

    while (key_list_next(&list, &key)) {
        add_match(m, key, AVO_STRING);
    }
    return has_room(m);
}

/* A read view has one range. False: the keys that the connection may scan are no such range. */
static bool find_only_prefix(const struct session *s, struct bytes wanted, struct position *ret)
{
    struct bytes prefix;

    if (!next_prefix(s, wanted, (struct bytes){0}, false, &prefix)) {
        return false;
    }
    position_set(ret, prefix);
    return !next_prefix(s, wanted, position_bytes(ret), true, &prefix);
}

static bool match_snapshot(struct call *c, struct bytes prefix, struct matches *m)
{
    const struct key_scan range = {
        .database = c->database, .prefix = prefix, .found = add_match, .arg = m};
    bool lacks_names;

    if (!call_scan_snapshot(c, &range, false, &lacks_names)) {
        return false;
    }
    if (!lacks_names) {
        return true;
    }
    buffer_clear(&m->to->buffer);
    m->n = 0;
    return call_scan_snapshot(c, &range, true, &lacks_names);
}

/* GW-22: a transaction sees one instant. A large range that keeps changing would have to be fenced
 * for that, and its keys could still expire. So it is read from a snapshot. */
static bool match_keys(struct call *c, struct bytes wanted, struct matches *m)
{
    struct position prefix;

    if (call_is_within_step(c) || !find_only_prefix(c->session, wanted, &prefix)) {
        c->scan_way = SCAN_IN_TRANSACTION;
    } else if (c->scan_way != SCAN_WITHOUT_TRANSACTION) {
        c->scan_way = SCAN_IN_TRANSACTION_IF_SMALL;
    } else {
        return match_snapshot(c, position_bytes(&prefix), m);
    }
    return walk_keys(c, c->database, wanted, add_matches, m);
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
    } else if (match_keys(c, wanted, &m) && has_room(&m)) {
        reply_array(&c->reply, (size_t)m.n);
        buffer_move(&c->reply.buffer, &keys.buffer);
    } else if (!has_room(&m)) {
        reply_error(&c->reply, "ERR The keys have over %d MiB; use SCAN", STEP_BYTES_MAX >> 20);
        call_note_limit(c);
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
    c->scan_way = SCAN_IN_TRANSACTION;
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
     "[SYNC|ASYNC]", "Deletes the keys of the database that the user may write."},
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
