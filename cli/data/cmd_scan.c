// SPDX-License-Identifier: Apache-2.0
/* avocado scan, avocado export: the keys of a range. */
#include "admin/backup/object_tools.h"
#include "admin/backup/range_scan.h"
#include "admin/backup/scratch.h"
#include "admin/objects/live_filter.h"
#include "admin/redis/redis.h"
#include "cli/commands.h"
#include "cli/data/records.h"

#include "common/limits.h"
#include "os/clock.h"
#include "trusted/wire/key_space.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct scan_line {
    const char *prefix, *cursor;
    uint64_t limit;
    bool reverse, values, key_hex, is_snapshot;
    bool exports;    /* in the form that import reads whatever the bytes are */
    bool raw;        /* plain lines, also those that cannot be told apart */
    bool has_cursor; /* the command takes one */
    bool is_whole;   /* all databases, and objects too */
};

/* A bound as given, or from hexadecimal. */
struct bound {
    const void *p;
    size_t n;
    void *owned; /* what to free */
};

static bool read_bound(const struct cli *c, const char *word, bool is_hex, struct bound *ret,
                       int *ret_exit)
{
    *ret = (struct bound){.p = word, .n = word == NULL ? 0 : strlen(word)};
    if (ret->n != 0 && is_hex) {
        ret->owned = from_hex(word, &ret->n);
        ret->p = ret->owned;
        if (ret->owned == NULL) {
            *ret_exit = cli_fail(c, CLI_USAGE, "USAGE",
                                 "'%s' is not hexadecimal: an even number of digits 0-9 a-f", word);
            return false;
        }
    }
    return true;
}

static void print_hex(const void *p, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        (void)printf("%02x", ((const uint8_t *)p)[i]);
    }
}

static bool is_ambiguous(const struct cli *c, const struct scan_line *line, struct record r)
{
    r.key_len = line->key_hex ? 0 : r.key_len;
    return line->values && !line->exports && !line->raw && !c->json && !records_is_plain(&r) &&
           !isatty(STDOUT_FILENO);
}

/* The last line has no tab, so that import refuses the lines above it too. */
static int refuse_ambiguous(const struct cli *c, const struct record *r)
{
    (void)puts("#incomplete: use avocado scan --values --escape");
    (void)fflush(stdout);
    return cli_fail(
        c, CLI_USAGE, "USAGE",
        "plain lines would be ambiguous: key '%.*s' or its value holds a newline, tab or mark "
        "that would be read back otherwise; --escape and --json are exact, --raw prints it anyway",
        (int)(r->key_len < 100 ? r->key_len : 100), (const char *)r->key);
}

/* Gives the record the time that it has left now. False: it has expired since it was read. */
static bool set_ttl(struct record *r, uint64_t expires_ms)
{
    uint64_t now_ms = expires_ms == 0 ? 0 : clock_now_ms();

    r->ttl_ms = expires_ms - now_ms;
    return expires_ms == 0 || expires_ms > now_ms;
}

static void print_entry(const struct cli *c, const struct scan_line *line, const struct record *e)
{
    if (line->exports) {
        records_write(stdout, e);
        return;
    }
    if (c->json) {
        json_t *object = json_object();

        cli_json_bytes(object, "key", e->key, e->key_len);
        if (e->kind != AVO_STRING) {
            (void)json_object_set_new(object, "kind", json_string(records_kind_name(e->kind)));
        } else if (line->values) {
            cli_json_bytes(object, "value", e->value, e->value_len);
        }
        if (e->ttl_ms != 0) {
            (void)json_object_set_new(object, "ttl_ms", json_integer((json_int_t)e->ttl_ms));
        }
        cli_json_print(object);
        return;
    }
    if (line->key_hex) {
        print_hex(e->key, e->key_len);
    } else {
        cli_write(e->key, e->key_len, ESCAPE_LINE);
    }
    if (line->values) {
        (void)putchar('\t');
        cli_write(e->value, e->value_len, ESCAPE_LINE);
    }
    (void)putchar('\n');
}

/* The last line of JSON, or a hint on standard error when the limit ended the scan. */
static void print_end(const struct cli *c, const struct scan_line *line, uint64_t count,
                      bool is_at_limit, const char *cursor)
{
    if (line->exports) {
        records_write_last(stdout, count);
    } else if (c->json) {
        json_t *object = json_object();

        (void)json_object_set_new(object, "status", json_string("OK"));
        (void)json_object_set_new(object, "count", json_integer((json_int_t)count));
        (void)json_object_set_new(object, "cursor", json_string(cursor));
        cli_json_print(object);
    }
    if (!c->json && is_at_limit) {
        (void)fflush(stdout);
        (void)fprintf(stderr, "avocado: go on with --cursor %s\n", cursor);
    }
}

static int report_objects(const struct cli *c, uint64_t n)
{
    (void)fflush(stdout);
    return cli_fail(c, cli_exit_of(AVO_WRONG_KIND), avo_status_name(AVO_WRONG_KIND),
                    "%" PRIu64 " keys hold no string and were left out; --json names them, and "
                    "'avocado export' writes them",
                    n);
}

static int print_all(const struct cli *c, const struct scan_line *line, struct range_scan *scan)
{
    char cursor[AVO_CURSOR_MAX];
    uint64_t read_n = 0, printed_n = 0, objects_n = 0;
    struct snapshot_scan_entry e;
    enum avo_status status;
    struct explain why;

    if (line->exports) {
        records_write_first(stdout);
    }
    while ((status = range_scan_next(scan, &e, &why)) == AVO_OK && !ferror(stdout)) {
        struct record r = {e.key.p, e.value.n == 0 ? "" : (const void *)e.value.p, e.key.n,
                           e.value.n, .kind = e.kind};

        read_n++;
        if (!set_ttl(&r, e.expires_ms)) {
            continue;
        }
        if (e.kind != AVO_STRING && line->values && !c->json) {
            objects_n++;
            continue;
        }
        if (is_ambiguous(c, line, r)) {
            return refuse_ambiguous(c, &r);
        }
        print_entry(c, line, &r);
        printed_n++;
    }
    range_scan_cursor(scan, cursor);
    if (status == AVO_OK || status == AVO_NOT_FOUND) {
        print_end(c, line, printed_n, line->limit != 0 && read_n == line->limit, cursor);
        return objects_n == 0 ? CLI_OK : report_objects(c, objects_n);
    }
    if (!c->json && line->has_cursor && !line->is_snapshot && cursor[0] != '\0') {
        (void)fprintf(stderr, "avocado: go on with --cursor %s\n", cursor);
    }
    return cli_fail_status(c, status, why.text);
}

struct export_counts {
    struct broken_list broken; /* It comes first, so that broken_list_add takes the same context. */
    uint64_t lines_n;
};

static bool export_record(void *counts, const struct stored_record *s)
{
    struct record r = {s->key.p, s->value.p, s->key.n, s->value.n, .kind = s->kind};

    if (!set_ttl(&r, s->expires_ms)) {
        if (stored_id(s) == 0) {
            return true;
        }
        r.ttl_ms = 1; /* Its pages must not be left without their root. */
    }
    records_write(stdout, &r);
    ((struct export_counts *)counts)->lines_n++;
    return !ferror(stdout);
}

static int export_all(const struct cli *c, struct range_scan *scan)
{
    struct export_counts counts = {0};
    struct live_filter filter = {export_record, broken_list_add, .context = &counts,
                                 .spool.create_file = scratch_open};
    struct snapshot_scan_entry e;
    enum avo_status status;
    struct explain why;
    int code = CLI_OK;

    records_write_first(stdout);
    while (
        (status = range_scan_next(scan, &e, &why)) == AVO_OK &&
        (key_is_of_access_log(e.key) || /* No import could write it. */
         live_filter_add(&filter, &(struct stored_record){e.key, e.value, e.expires_ms, e.kind}))) {
    }
    range_scan_close(scan);
    if (status == AVO_NOT_FOUND && live_filter_finish(&filter)) {
        records_write_last(stdout, counts.lines_n);
    }
    status = tool_is_answer(status) ? record_spool_status(&filter.spool, &why) : status;
    if (status != AVO_OK) {
        code = cli_fail_status(c, status, why.text);
    } else if (counts.broken.n != 0) {
        cli_error("%" PRIu64 " broken objects were left out; see 'avocado check'", counts.broken.n);
        code = CLI_INTEGRITY;
    }
    record_spool_clear(&filter.spool);
    broken_list_clear(&counts.broken);
    return code;
}

static int run(const struct cli *c, struct avo_client *client, const struct scan_line *line,
               const struct avo_scan_options *options)
{
    struct range_scan scan;
    struct explain why;
    enum avo_status status =
        range_scan_open(client, options, line->is_snapshot ? RANGE_ONE_INSTANT : RANGE_KEY_BY_KEY,
                        c->timeout_ms, &scan, &why);
    int code = status != AVO_OK ? cli_fail_status(c, status, why.text)
               : line->is_whole ? export_all(c, &scan)
                                : print_all(c, line, &scan);

    range_scan_close(&scan);
    return code;
}

/* Between START and END, as the words and options say. */
static int scan(struct cli *c, struct scan_line *line, char **words, int words_n)
{
    struct bound start = {0}, end = {0}, prefix = {0};
    struct avo_client *client;
    int code;

    if (read_bound(c, words_n > 0 ? words[0] : NULL, line->key_hex, &start, &code) &&
        read_bound(c, words_n > 1 ? words[1] : NULL, line->key_hex, &end, &code) &&
        read_bound(c, line->prefix, line->key_hex, &prefix, &code)) {
        const struct avo_scan_options o = {
            .start = start.p,
            .start_len = start.n,
            .end = end.p,
            .end_len = end.n,
            .prefix = prefix.p,
            .prefix_len = prefix.n,
            .cursor = line->cursor,
            .limit = line->limit,
            .flags = (line->reverse ? AVO_SCAN_REVERSE : 0U) |
                     (line->values ? AVO_SCAN_VALUES : 0U) |
                     (line->values && (line->exports || c->json) ? AVO_SCAN_TTL : 0U) |
                     (line->is_whole ? AVO_SCAN_ANY_KIND | SNAPSHOT_SCAN_ALL_SPACES : 0U),
        };

        client = cli_open(c, NULL, &code);
        if (client != NULL) {
            code = run(c, client, line, &o);
            avo_close(client);
        }
    }
    free(start.owned);
    free(end.owned);
    free(prefix.owned);
    return code;
}

int cmd_scan(struct cli *c, int argc, char **argv)
{
    struct scan_line line = {.has_cursor = true};
    const struct option_spec specs[] = {
        TEXT_OPTION("prefix", "P", &line.prefix, "only keys that begin with P"),
        {"limit", "N", "at most N keys", OPTION_NUMBER, &line.limit, 1, UINT32_MAX, NULL},
        FLAG_OPTION("reverse", &line.reverse, "list the keys in descending order"),
        FLAG_OPTION("values", &line.values, "print values, too: KEY<tab>VALUE"),
        FLAG_OPTION("escape", &line.exports, "with --values: use the lossless format of 'export'"),
        FLAG_OPTION("raw", &line.raw, "with --values: do not refuse tabs and newlines"),
        TEXT_OPTION("cursor", "C", &line.cursor, "continue an earlier scan of the same range"),
        FLAG_OPTION("snapshot", &line.is_snapshot, "read a point-in-time snapshot"),
        FLAG_OPTION("key-hex", &line.key_hex,
                    "START, END and P are hexadecimal, as are printed keys"),
        {0},
    };
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"scan", specs, 0, 2}, argc, argv, &rest, &code)) {
        return code;
    }
    if (line.exports && (!line.values || line.raw || c->json)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--escape needs --values, and goes with neither --raw nor --json");
    }
    return scan(c, &line, argv + rest, argc - rest);
}

int cmd_export(struct cli *c, int argc, char **argv)
{
    struct scan_line line = {.values = true, .exports = true, .is_whole = true};
    const char *target = NULL;
    bool is_rdb = false;
    const struct option_spec specs[] = {
        FLAG_OPTION("rdb", &is_rdb, "write all databases as an RDB file, which Redis 7 loads"),
        TEXT_OPTION("rdb-for", "SERVER", &target,
                    "write an RDB file for redis-7.0, redis-7.4, redis-8.8 or valkey-9"),
        TEXT_OPTION("prefix", "P", &line.prefix, "only keys that begin with P"),
        FLAG_OPTION("snapshot", &line.is_snapshot, "read a point-in-time snapshot"),
        FLAG_OPTION("key-hex", &line.key_hex, "START, END and P are hexadecimal"),
        {0},
    };
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"export", specs, 0, 2}, argc, argv, &rest, &code)) {
        return code;
    }
    is_rdb |= target != NULL;
    if (is_rdb && (rest < argc || line.is_snapshot || line.key_hex || c->json)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--rdb goes with no range and no option but --prefix");
    }
    return is_rdb ? redis_export(c, line.prefix, target) : scan(c, &line, argv + rest, argc - rest);
}
