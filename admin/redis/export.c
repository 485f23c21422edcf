// SPDX-License-Identifier: Apache-2.0
/* `avocado export --rdb`. A payload of DUMP is a record of an RDB file without its key. */
#include "admin/redis/gateway_child.h"
#include "admin/redis/redis.h"
#include "gateway/rdb/crc64.h"
#include "gateway/rdb/writer.h"
#include "gateway/resp/reply.h"
#include "trusted/wire/key_space.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

struct export {
    struct outcome outcome;
    struct gateway_child child;
    struct buffer head; /* what goes before the next value */
    uint64_t crc;
    const char *target; /* or NULL */
    bool has_expiring_fields;
};

static void write_out(struct export *e, struct bytes b)
{
    e->crc = crc64(e->crc, b);
    if (outcome_is_good(&e->outcome) && b.n > 0 && (fwrite(b.p, 1, b.n, stdout) != b.n)) {
        (void)outcome_fail(&e->outcome, AVO_UNAVAILABLE, "cannot write: %s", strerror(errno));
    }
}

static void write_record(struct export *e, struct bytes rest)
{
    write_out(e, buffer_bytes(&e->head));
    write_out(e, rest);
    buffer_clear(&e->head);
}

static void ask_for_value(struct export *e, struct bytes key)
{
    if (e->target == NULL) {
        child_send(&e->child, WORDS(word_of("DUMP"), key));
    } else {
        child_send(&e->child, WORDS(word_of("AVOCADO.DUMP"), key, word_of(e->target)));
    }
}

static void begin_key(struct export *e, struct bytes key, uint8_t type, int64_t deadline_ms)
{
    if (deadline_ms >= 0) {
        rdb_put_byte(&e->head, RDB_OP_EXPIRES_MS);
        rdb_put_u64(&e->head, (uint64_t)deadline_ms);
    }
    e->has_expiring_fields |= type == RDB_HASH_TTL;
    rdb_put_byte(&e->head, type);
    rdb_put_string(&e->head, key);
}

static void name_failed_key(struct export *e, struct bytes key)
{
    const size_t at = strlen(e->outcome.why);

    (void)snprintf(e->outcome.why + at, sizeof(e->outcome.why) - at, "; at key '%s'",
                   excerpt_of(key, 64).text);
}

static void pass_bytes(struct export *e, uint64_t n, bool writes)
{
    for (struct bytes part; n > 0 && (part = child_read(&e->child, n)).n > 0; n -= part.n) {
        if (writes) {
            write_record(e, part);
        }
    }
}

/* Only a DUMP outside MULTI is streamed, so the deadline is from just before the value. */
static void write_large_key(struct export *e, struct bytes key)
{
    struct gateway_child *g = &e->child;
    int64_t deadline_ms, length = -1;
    struct bytes type;
    struct reader r;

    child_send(g, WORDS(word_of("PEXPIRETIME"), key));
    r = child_reply(g);
    deadline_ms = token_next(&r).number;
    if (deadline_ms >= -1) {
        ask_for_value(e, key);
        length = child_begin_bulk(g);
    }
    if (length > RDB_FOOTER_LEN && (type = child_read(g, 1)).n == 1) {
        begin_key(e, key, type.p[0], deadline_ms);
        pass_bytes(e, (uint64_t)length - 1 - RDB_FOOTER_LEN, true);
        pass_bytes(e, RDB_FOOTER_LEN + strlen("\r\n"), false);
    }
    if (!outcome_is_good(&e->outcome)) {
        name_failed_key(e, key);
    }
}

/* MULTI makes a value and its deadline those of one instant. */
static void write_keys(void *arg, const struct bytes *keys, size_t n)
{
    struct export *e = arg;
    struct gateway_child *g = &e->child;
    bool is_large[CHILD_SCAN_KEYS] = {0};

    for (size_t i = 0; i < n; i++) {
        child_send(g, WORDS(word_of("MULTI")));
        child_send(g, WORDS(word_of("PEXPIRETIME"), keys[i]));
        ask_for_value(e, keys[i]);
        child_send(g, WORDS(word_of("EXEC")));
    }
    for (size_t i = 0; i < n; i++) {
        struct reader r;
        struct bytes payload;
        int64_t deadline_ms;

        for (int k = 0; k < 4; k++) {
            r = child_reply(g);
        }
        if (r.failed && word_has_prefix(word_of(e->outcome.why), word_of("EXEC failed: OOM "))) {
            e->outcome.status = AVO_OK;
            is_large[i] = true;
            continue;
        }
        if (r.failed) {
            name_failed_key(e, keys[i]);
            return;
        }
        (void)token_next(&r);
        deadline_ms = token_next(&r).number;
        payload = token_next(&r).text;
        if (payload.n <= RDB_FOOTER_LEN) {
            continue; /* The key has gone since the scan. */
        }
        begin_key(e, keys[i], payload.p[0], deadline_ms);
        write_record(e, (struct bytes){payload.p + 1, payload.n - 1 - RDB_FOOTER_LEN});
    }
    for (size_t i = 0; i < n && outcome_is_good(&e->outcome); i++) {
        if (is_large[i]) {
            write_large_key(e, keys[i]);
        }
    }
}

static void write_functions(struct export *e)
{
    struct bytes payload;
    struct reader r;

    child_send(&e->child, WORDS(word_of("FUNCTION"), word_of("DUMP")));
    r = child_reply(&e->child);
    /* Below level 2 a cluster has no functions, and refuses to read them. */
    if (e->outcome.status == AVO_USAGE && strstr(e->outcome.why, "until its upgrade") != NULL) {
        e->outcome.status = AVO_OK;
    }
    payload = token_next(&r).text;
    payload.n = payload.n > RDB_FOOTER_LEN ? payload.n - RDB_FOOTER_LEN : 0;
    write_record(e, payload);
}

static void write_file(struct export *e, struct bytes pattern)
{
    const enum rdb_version version =
        e->target == NULL ? RDB_REDIS_7_0 : rdb_target_named(word_of(e->target));

    buffer_format(&e->head, version == RDB_VALKEY_9 ? "VALKEY%03d" : "REDIS%04d", (int)version);
    write_functions(e);
    for (uint64_t database = 0; database < KEY_SPACE_DATABASES; database++) {
        /* A Redis with fewer databases refuses the number of one, so it is written with a key. */
        buffer_clear(&e->head);
        rdb_put_byte(&e->head, RDB_OP_DATABASE);
        rdb_put_length(&e->head, database);
        child_select(&e->child, database);
        child_scan(&e->child, pattern, write_keys, e);
    }
    buffer_clear(&e->head);
    rdb_put_byte(&e->head, RDB_OP_END);
    write_record(e, (struct bytes){0});
    rdb_put_u64(&e->head, e->crc);
    write_record(e, (struct bytes){0});
    if (fflush(stdout) != 0) {
        (void)outcome_fail(&e->outcome, AVO_UNAVAILABLE, "cannot write: %s", strerror(errno));
    }
}

int redis_export(const struct cli *c, const char *prefix, const char *target)
{
    struct buffer pattern;
    struct export *e;
    int code = CLI_OK;

    if (target != NULL && rdb_target_named(word_of(target)) == RDB_ANY) {
        return cli_fail(c, CLI_USAGE, "USAGE", "--rdb-for takes " RDB_TARGET_NAMES);
    }
    if (isatty(STDOUT_FILENO)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "an RDB file is no text; add '> dump.rdb'");
    }
    e = calloc(1, sizeof(*e));
    if (e == NULL) {
        return cli_fail_status(c, AVO_NO_MEMORY, NULL);
    }
    e->target = target;
    outcome_init(&e->outcome);
    e->head = pattern = (struct buffer){.memory = &e->outcome.memory};
    for (const char *p = prefix == NULL ? "" : prefix; *p != '\0'; p++) {
        buffer_append(&pattern, word_of(strchr("*?[\\", *p) != NULL ? "\\" : ""));
        rdb_put_byte(&pattern, (uint8_t)*p);
    }
    rdb_put_byte(&pattern, '*');
    if (child_start(&e->child, c, &e->outcome, &code)) {
        write_file(e, buffer_bytes(&pattern));
        child_stop(&e->child);
    }
    if (!outcome_is_good(&e->outcome)) {
        code = cli_fail(c, cli_exit_of(e->outcome.status), avo_status_name(e->outcome.status),
                        "%s; the export is incomplete, and Redis will refuse it", e->outcome.why);
    } else if (target == NULL && e->has_expiring_fields) {
        cli_error("hash fields expire, so the file needs Redis 7.4 or later; for Valkey give "
                  "--rdb-for valkey-9");
    }
    buffer_clear(&pattern);
    free(e);
    return code;
}
