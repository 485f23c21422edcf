// SPDX-License-Identifier: Apache-2.0
/* Makes an RDB file by SCAN and DUMP, for a server that permits no replicas, or whose snapshot has
 * JSON documents in a binary encoding. */
#include "admin/redis/indexes.h"
#include "admin/redis/key_set.h"
#include "admin/redis/primary.h"
#include "gateway/rdb/crc64.h"
#include "gateway/rdb/reader.h"
#include "gateway/rdb/writer.h"
#include "os/clock.h"

/* The server buffers the replies for so many keys, so large values make the steps smaller. */
enum { STEP_KEYS_MAX = 256, STEP_BYTES = 4 << 20 };

struct scan {
    struct primary *server;
    struct spool *to;
    struct buffer head;  /* what goes before the next value */
    struct key_set seen; /* SCAN may return a key twice. */
    uint64_t database, crc;
    size_t step_keys;
};

static void write_bytes(struct scan *s, struct bytes b)
{
    s->crc = crc64(s->crc, b);
    spool_write(s->to, s->server->outcome, b);
}

/* The first payload tells whose type numbers the file has. */
static void write_record(struct scan *s, struct bytes payload, size_t skipped)
{
    const size_t end = payload.n < RDB_FOOTER_LEN ? 0 : payload.n - RDB_FOOTER_LEN;

    if (s->to->length == 0) {
        write_bytes(s,
                    word_of(end > 0 && payload.p[end] == RDB_VALKEY_9 ? "VALKEY080" : "REDIS0012"));
    }
    write_bytes(s, buffer_bytes(&s->head));
    buffer_clear(&s->head);
    if (end > skipped) {
        write_bytes(s, (struct bytes){payload.p + skipped, end - skipped});
    }
}

/* The id of a module is a length of eight bytes, behind the type and the form of that length. */
static bool is_binary_json(struct bytes payload)
{
    struct bytes id;

    return bytes_slice(payload, 2, sizeof(uint64_t), &id) && payload.p[0] == RDB_MODULE &&
           rdb_is_binary_json(rdb_big_endian(id));
}

/* Makes the payload that earlier versions of Redis give for a document, or none without a text. */
static struct bytes payload_of_text(struct bytes text, struct buffer *to)
{
    struct rdb_writer w;

    if (text.n > 0) {
        rdb_writer_init(&w, to->memory, KIND_JSON, RDB_ANY, false);
        rdb_writer_add(&w, &(struct rdb_item){.what = RDB_ELEMENT, .element.name = text});
        rdb_writer_finish(&w, to);
    }
    return buffer_bytes(to);
}

static void write_key(struct scan *s, struct bytes key, int64_t ttl_ms, struct bytes payload)
{
    const uint64_t deadline_ms = clock_wall_ms() - (uint64_t)s->server->skew_ms + (uint64_t)ttl_ms;

    if (ttl_ms < -1 || payload.n <= RDB_FOOTER_LEN ||
        !key_set_add(&s->seen, s->server->outcome, s->database, key)) {
        return;
    }
    if (ttl_ms >= 0) {
        rdb_put_byte(&s->head, RDB_OP_EXPIRES_MS);
        rdb_put_u64(&s->head, deadline_ms < INT64_MAX ? deadline_ms : INT64_MAX);
    }
    rdb_put_byte(&s->head, payload.p[0]);
    rdb_put_string(&s->head, key);
    write_record(s, payload, 1);
}

/* Reads the replies to PTTL and to the command. Returns false for JSON in a binary encoding. */
static bool take_key(struct scan *s, struct bytes key, const char *command)
{
    struct reader r = primary_reply(s->server, "PTTL", s->server->outcome);
    const int64_t ttl_ms = token_next(&r).number;
    struct buffer converted = {.memory = s->head.memory};
    struct bytes payload;

    r = primary_reply(s->server, command, s->server->outcome);
    payload = token_next(&r).text;
    if (strcmp(command, "DUMP") != 0) {
        payload = payload_of_text(payload, &converted);
    } else if (is_binary_json(payload)) {
        return false;
    }
    write_key(s, key, ttl_ms, payload);
    buffer_clear(&converted);
    return true;
}

/* Returns how many of the keys are left, and moves those to the front. */
static size_t take_keys_by(struct scan *s, const char *command, struct bytes *keys, size_t n)
{
    struct primary *p = s->server;
    size_t left_n = 0;

    for (size_t i = 0; i < n; i++) {
        link_send(&p->questions, WORDS(word_of("PTTL"), keys[i]));
        link_send(&p->questions, WORDS(word_of(command), keys[i]));
    }
    for (size_t i = 0; i < n && outcome_is_good(p->outcome); i++) {
        if (!take_key(s, keys[i], command)) {
            keys[left_n++] = keys[i];
        }
    }
    return left_n;
}

static void take_keys(struct scan *s, struct reader *list)
{
    struct primary *p = s->server;

    for (int64_t left = token_next(list).number;
         left > 0 && !list->failed && outcome_is_good(p->outcome);) {
        const uint64_t before = s->to->length;
        struct bytes keys[STEP_KEYS_MAX];
        size_t n = 0;

        for (; n < s->step_keys && left > 0; n++, left--) {
            keys[n] = token_next(list).text;
        }
        (void)take_keys_by(s, "JSON.GET", keys, take_keys_by(s, "DUMP", keys, n));
        s->step_keys = s->to->length - before > STEP_BYTES ? 1
                       : s->step_keys < STEP_KEYS_MAX      ? 2 * s->step_keys
                                                           : STEP_KEYS_MAX;
    }
}

static void scan_database(struct scan *s)
{
    struct primary *p = s->server;
    struct buffer page = {.memory = s->head.memory};
    struct bytes cursor = word_of("0");

    rdb_put_byte(&s->head, RDB_OP_DATABASE);
    rdb_put_length(&s->head, s->database);
    do {
        struct reader r;

        link_send(&p->questions, WORDS(word_of("SCAN"), cursor, word_of("COUNT"), word_of("1000")));
        r = primary_reply(p, "SCAN", p->outcome);
        buffer_clear(&page);
        buffer_append(&page, r.rest);
        r.rest = buffer_bytes(&page);
        (void)token_next(&r);
        cursor = token_next(&r).text;
        take_keys(s, &r);
        if (r.failed) {
            (void)outcome_fail(p->outcome, AVO_UNAVAILABLE, "%s does not answer SCAN as Redis does",
                               p->name);
        }
    } while (!word_is(cursor, "0") && outcome_is_good(p->outcome));
    buffer_clear(&page);
}

/* Database 0 is scanned in any case, because proxies may list none and refuse SELECT. */
static void scan_databases(struct scan *s)
{
    struct primary *p = s->server;
    struct buffer info = {.memory = s->head.memory};
    const char *at = primary_ask(p, &info, WORDS(word_of("INFO"), word_of("keyspace")));

    if (outcome_is_good(p->outcome)) {
        scan_database(s);
    }
    while (outcome_is_good(p->outcome) && (at = strstr(at, "\ndb")) != NULL) {
        int64_t database;

        at += strlen("\ndb");
        const struct bytes digits = {(const uint8_t *)at, strspn(at, "0123456789")};

        if (word_to_integer(digits, &database) && database != 0) {
            link_send(&p->questions, WORDS(word_of("SELECT"), digits));
            (void)primary_reply(p, "SELECT", p->outcome);
            s->database = (uint64_t)database;
            scan_database(s);
        }
    }
    buffer_clear(&info);
}

static void take_functions(struct scan *s)
{
    struct outcome refusal = {0};
    struct reader r;

    link_send(&s->server->questions, WORDS(word_of("FUNCTION"), word_of("DUMP")));
    r = primary_reply(s->server, "FUNCTION", &refusal);
    s->server->hides_functions = r.failed;
    write_record(s, token_next(&r).text, 0);
}

/* The records wait in `head`, so that they come before the keys, as in a snapshot. */
static void take_indexes(struct scan *s)
{
    struct primary *p = s->server;
    struct buffer names = {.memory = s->head.memory}, value = names;
    struct outcome refusal = {};

    link_send(&p->questions, WORDS(word_of("FT._LIST")));
    struct reader r = primary_reply(p, "FT._LIST", &refusal);

    p->hides_indexes = refusal.status == AVO_REFUSED;
    buffer_append(&names, r.rest);
    r.rest = buffer_bytes(&names);
    for (int64_t n = token_next(&r).number; n > 0 && !r.failed && outcome_is_good(p->outcome);
         n--) {
        const struct bytes name = token_next(&r).text;

        link_send(&p->questions, WORDS(word_of("FT.INFO"), name));
        index_from_info(name, primary_reply(p, "FT.INFO", p->outcome), &value);
        rdb_put_byte(&s->head, RDB_OP_AUX);
        rdb_put_string(&s->head, word_of(RDB_AUX_INDEX));
        rdb_put_string(&s->head, buffer_bytes(&value));
        buffer_clear(&value);
        p->has_indexes = true;
    }
    buffer_clear(&names);
}

void primary_scan(struct primary *server, struct spool *to)
{
    struct scan s = {
        .server = server, .to = to, .head.memory = &server->outcome->memory, .step_keys = 1};

    server->is_scanned = true;
    take_indexes(&s);
    scan_databases(&s);
    if (outcome_is_good(server->outcome)) {
        take_functions(&s);
    }
    rdb_put_byte(&s.head, RDB_OP_END);
    write_record(&s, (struct bytes){0}, 0);
    rdb_put_u64(&s.head, s.crc);
    write_record(&s, (struct bytes){0}, 0);
    key_set_clear(&s.seen);
    link_close(&server->questions); /* It has selected a database. */
}
