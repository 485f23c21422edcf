// SPDX-License-Identifier: Apache-2.0
/* avocado scan, avocado export: the keys of a range. */
#include "cli/commands.h"
#include "cli/data/export.h"

#include "os/clock.h"
#include "os/json_field.h"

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
    /* `avocado export` has this, and reads all databases and objects. */
    const struct export_format *whole;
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
            (void)json_object_set_new(
                object, "kind", json_string(records_kind_name_at(e->key, e->key_len, e->kind)));
        } else if (line->values) {
            cli_json_bytes(object, "value", e->value, e->value_len);
        }
        if (e->ttl_ms != 0) {
            field_set_unsigned(object, "ttl_ms", e->ttl_ms);
            field_set_unsigned(object, RECORDS_DATE, e->expires_at_ms);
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
        const struct record r =
            export_record_of(&(struct stored_record){e.key, e.value, e.expires_ms, e.kind});

        read_n++;
        if (e.expires_ms != 0 && e.expires_ms <= clock_now_ms()) {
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

static int run(const struct cli *c, struct avo_client *client, const struct scan_line *line,
               const struct avo_scan_options *options)
{
    const enum range_mode mode = line->is_snapshot ? RANGE_ONE_INSTANT : RANGE_KEY_BY_KEY;
    struct range_scan scan;
    struct explain why;
    enum avo_status status;
    int code;

    if (line->whole != nullptr) {
        return export_range(c, client, options, mode, line->whole);
    }
    status = export_open_range(c, client, options, mode, &scan, &why);
    code = status == AVO_OK ? print_all(c, line, &scan) : cli_fail_status(c, status, why.text);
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
                     (line->whole != nullptr ? AVO_SCAN_ANY_KIND | SNAPSHOT_SCAN_ALL_SPACES : 0U),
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
    /* A whole range in the format of an export is an export. */
    line.is_snapshot |= line.exports && line.limit == 0 && line.cursor == nullptr;
    return scan(c, &line, argv + rest, argc - rest);
}

int cmd_export(struct cli *c, int argc, char **argv)
{
    struct export_format format = {0};
    struct scan_line line = {.values = true, .exports = true, .whole = &format};
    bool is_key_by_key = false;
    const struct option_spec specs[] = {
        FLAG_OPTION("rdb", &format.is_rdb,
                    "write all databases as an RDB file, which Redis 7 loads"),
        TEXT_OPTION("rdb-for", "SERVER", &format.server,
                    "write an RDB file for redis-7.0, redis-7.4, redis-8.8 or valkey-9"),
        TEXT_OPTION("prefix", "P", &line.prefix, "only keys that begin with P"),
        FLAG_OPTION("snapshot", &line.is_snapshot, "read a point-in-time snapshot (the default)"),
        FLAG_OPTION("key-by-key", &is_key_by_key,
                    "if snapshots fail: read strings without one, and tear transactions"),
        FLAG_OPTION("key-hex", &line.key_hex, "START, END and P are hexadecimal"),
        {0},
    };
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"export", specs, 0, 2}, argc, argv, &rest, &code)) {
        return code;
    }
    if (line.is_snapshot && is_key_by_key) {
        return cli_fail(c, CLI_USAGE, "USAGE", "give --snapshot or --key-by-key, not both");
    }
    line.is_snapshot = !is_key_by_key;
    format.is_rdb |= format.server != nullptr;
    return export_format_is_usable(c, &format, &code) ? scan(c, &line, argv + rest, argc - rest)
                                                      : code;
}
