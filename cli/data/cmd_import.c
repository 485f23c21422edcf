// SPDX-License-Identifier: Apache-2.0
/*
 * avocado import, avocado check: every record of a file written, or read and compared. All of the
 * file is judged before anything is done with it.
 */
#include "cli/commands.h"
#include "cli/data/check_cluster.h"
#include "cli/data/redis_command.h"
#include "cli/data/transfer.h"

#include "client/embed.h"
#include "common/decimal.h"
#include "common/level.h"
#include "common/limits.h"
#include "os/clock.h"
#include "os/json_field.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct import {
    struct cli *cli;
    const char *command;
    bool is_check, allows_eviction;
    uint64_t coordinator;
    struct records records;
    struct records_judgement judgement;
    struct transfer_result result;
    uint64_t began_ms, expired_n;
    char fault[640]; /* of the file: nothing was done */
};

/* ---- telling ---- */

static void show_progress(void *arg, uint64_t done_n)
{
    const struct import *i = arg;
    uint64_t spent = clock_now_ms() - i->began_ms;

    (void)fprintf(stderr, "\r%" PRIu64 " of %" PRIu64 " records, %" PRIu64 "/s ", done_n,
                  i->judgement.n, done_n * 1000 / (spent == 0 ? 1 : spent));
}

static int verdict(const struct import *i)
{
    const struct transfer_result *r = &i->result;

    if (i->fault[0] != '\0' || r->is_bad_file) {
        return CLI_USAGE;
    }
    if (r->first_failure != AVO_OK) {
        return cli_exit_of(r->first_failure);
    }
    if (r->broken.n != 0) {
        return CLI_INTEGRITY;
    }
    return r->missing_n + r->differ_n == 0 ? CLI_OK : CLI_NOT_FOUND;
}

static void add_notes(const struct import *i, json_t *object)
{
    json_t *notes = json_array();

    for (size_t k = 0; k < RECORDS_NOTES; k++) {
        const char *note = i->judgement.notes[k];

        if (note[0] != '\0') {
            (void)json_array_append_new(notes, json_string(note));
        }
    }
    if (json_array_size(notes) > 0) {
        (void)json_object_set(object, "notes", notes);
    }
    json_decref(notes);
}

/* Warns if the cluster has evicted keys, or may have: in `json`, or else on standard error. */
static void warn_of_eviction(const struct transfer_result *r, json_t *json)
{
    struct explain warning;

    if (r->evicted_n != 0) {
        explain(&warning,
                "the cluster was full and evicted %" PRIu64
                " keys meanwhile, so records that were written may be gone; to keep all, "
                "add memory with 'avocado grow' and repeat this command",
                r->evicted_n);
    } else if (r->is_eviction_unknown) {
        explain(&warning, "the cluster evicts keys when it is full, and not every node has told "
                          "this client whether it did; see 'avocado status'");
    } else {
        return;
    }
    if (json == NULL) {
        cli_error("warning: %s", warning.text);
        return;
    }
    field_set_unsigned(json, "evicted", r->evicted_n);
    (void)json_object_set_new(json, "eviction_warning", json_string(warning.text));
}

static int report_json(const struct import *i, double seconds, const char *why)
{
    const struct transfer_result *r = &i->result;
    json_t *object = json_object(), *failures = json_object();
    int code = verdict(i);

    (void)json_object_set_new(object, "status", json_string(code == CLI_OK ? "OK" : "FAILED"));
    field_set_unsigned(object, "records", r->done_n);
    (void)json_object_set_new(object, "seconds", json_real(seconds));
    (void)json_object_set_new(object, "ops_per_s", json_real((double)r->done_n / seconds));
    field_set_unsigned(object, "expired", i->expired_n);
    field_set_unsigned(object, "missing", r->missing_n);
    field_set_unsigned(object, "different", r->differ_n);
    for (int s = 0; s < TRANSFER_STATUSES; s++) {
        if (r->by_status[s] != 0) {
            (void)json_object_set_new(failures, avo_status_name((enum avo_status)s),
                                      json_integer((json_int_t)r->by_status[s]));
        }
    }
    (void)json_object_set_new(object, "failures", failures);
    if (why[0] != '\0') {
        cli_json_bytes(object, "error", why, strlen(why));
    }
    add_notes(i, object);
    warn_of_eviction(r, object);
    broken_list_to_json(&r->broken, object);
    cli_json_print(object);
    return code;
}

static int report(const struct import *i)
{
    const struct transfer_result *r = &i->result;
    uint64_t spent = i->began_ms == 0 ? 0 : clock_now_ms() - i->began_ms;
    double seconds = (double)(spent == 0 ? 1 : spent) / 1000;
    const char *why = i->fault[0] != '\0' ? i->fault : r->why;
    int code = verdict(i);

    if (i->cli->json) {
        return report_json(i, seconds, why);
    }
    (void)printf("%s: %" PRIu64 " records in %.2f s, %.0f/s", i->command, r->done_n, seconds,
                 (double)r->done_n / seconds);
    if (i->expired_n != 0) {
        (void)printf("; %" PRIu64 " had expired", i->expired_n);
    }
    if (i->is_check) {
        (void)printf("; %" PRIu64 " missing, %" PRIu64 " different", r->missing_n, r->differ_n);
    }
    (void)printf("%s\n", code == CLI_OK ? "" : ": FAILED");
    (void)fflush(stdout);
    if (i->allows_eviction) {
        warn_of_eviction(r, NULL);
    }
    if (r->failed_n > 0) {
        cli_error("%" PRIu64 " failed; first: %s", r->failed_n, why);
    } else if (why[0] != '\0') {
        cli_error("%s", why);
    } else if (r->broken.n != 0) {
        cli_error("%" PRIu64 " objects are broken in the file, and were left out; an object needs "
                  "all of its lines with page=",
                  r->broken.n);
    }
    return code;
}

/* ---- the command ---- */

static enum err judge(struct import *i, const char *path, const struct records_options *o)
{
    struct explain why = {{0}};
    enum err err = records_open(path, o, &i->records, &i->judgement, &why);

    if (err != OK) {
        (void)snprintf(i->fault, sizeof(i->fault), "%s; nothing was %s", why.text,
                       i->is_check ? "compared" : "written");
        return err;
    }
    for (size_t k = 0; k < RECORDS_NOTES; k++) {
        if (i->judgement.notes[k][0] != '\0' && !i->cli->json) {
            cli_error("%s", i->judgement.notes[k]);
        }
    }
    return OK;
}

static enum err next_record(void *records, struct record *ret, struct explain *why)
{
    return records_next(records, ret, why);
}

/* ---- eviction: every write may succeed, and yet only a part of the records stay ---- */

/* A node that is down does not tell its evictions, nor does any to a client without `status`. */
static void fail_if_evicted(struct import *i, const struct transfer_order *order)
{
    struct transfer_result *r = &i->result;
    char cause[160];

    records_rewind(&i->records);
    if (r->evicted_n != 0) {
        (void)snprintf(cause, sizeof(cause),
                       "the cluster is full, and evicted %" PRIu64 " keys meanwhile", r->evicted_n);
    } else if (r->is_eviction_unknown && !transfer_are_all_kept(order, i->began_ms)) {
        (void)snprintf(
            cause, sizeof(cause),
            "the cluster evicts keys when it is full, and not all records could be read back");
    } else {
        r->is_eviction_unknown = false;
        return;
    }
    r->first_failure = AVO_HOST_MEMORY;
    (void)snprintf(
        r->why, sizeof(r->why),
        "%s, so it may lack records of this file and older keys; add memory with "
        "'avocado grow' and repeat this command, or give --allow-eviction to fill a cache",
        cause);
}

/* ---- running ---- */

static int run(struct import *i)
{
    const struct avo_options options = {.in_flight_max = TRANSFER_WINDOW,
                                        .coordinator = (uint32_t)i->coordinator};
    int code;
    struct avo_client *client = cli_open(i->cli, &options, &code);
    const struct transfer_order order = {
        .next = next_record,
        .from = &i->records,
        .unit = "line",
        .client = client,
        .timeout_ms = i->cli->timeout_ms,
        .is_check = i->is_check,
        .progress = isatty(STDERR_FILENO) ? show_progress : NULL,
        .arg = i,
    };

    if (client == NULL) {
        return code;
    }
    i->began_ms = clock_now_ms();
    if (!i->is_check && i->judgement.longest > avo_value_max(client)) {
        (void)snprintf(i->fault, sizeof(i->fault),
                       "%s, line %" PRIu64 ": the value has %zu bytes, and this cluster takes at "
                       "most %zu (value_max); nothing was written",
                       i->records.name, i->judgement.longest_line, i->judgement.longest,
                       avo_value_max(client));
    } else if (!i->is_check && i->judgement.needs_level_8 &&
               client_format_level(client) < LEVEL_0_9) {
        (void)snprintf(i->fault, sizeof(i->fault),
                       "%s: " STORED_LEVEL_REFUSAL "; nothing was written", i->records.name);
    } else {
        transfer_run(&order, &i->result);
        i->expired_n = i->records.expired_n;
        if (order.progress != NULL) {
            (void)fputs("\r\033[K", stderr);
        }
        if (!i->allows_eviction && verdict(i) == CLI_OK) {
            fail_if_evicted(i, &order);
        }
    }
    avo_close(client);
    return report(i);
}

static const char *take_separator(void *to, const char *text)
{
    const bool is_tab = strcmp(text, "tab") == 0 || strcmp(text, "\\t") == 0;

    if (!is_tab && (strlen(text) != 1 || strchr("\"\r\n", text[0]) != NULL)) {
        return "must be 'tab', or one ASCII character that is no quote or line end";
    }
    *(uint8_t *)to = is_tab ? '\t' : (uint8_t)text[0];
    return NULL;
}

static const char *take_columns(void *to, const char *text)
{
    uint32_t columns[COLUMN_KINDS] = {0};

    for (size_t k = 0; k < COLUMN_KINDS; k++, text++) {
        uint64_t number = 0;

        text = decimal_prefix(text, CELLS_MAX, &number);
        if (text == NULL || number == 0 || (*text != ',' && (*text != '\0' || k == COLUMN_KEY))) {
            break;
        }
        columns[k] = (uint32_t)number;
        if (*text == '\0') {
            memcpy(to, columns, sizeof(columns));
            return NULL;
        }
    }
    return "must be two or three numbers from 1 to 256, as in 1,2";
}

/* NULL: none. */
static const char *contradiction(const struct records_options *o)
{
    const bool is_lines = o->raw || (o->format != RECORDS_AUTO && o->format != RECORDS_CSV &&
                                     o->format != RECORDS_TSV);

    if (o->raw && (o->encoding != NULL || o->format > RECORDS_PLAIN)) {
        return "--raw takes plain lines byte for byte, so it goes with no other format or encoding";
    }
    if (is_lines && records_options_name_table(o)) {
        return "--separator, --header, --no-header and --columns are for CSV and TSV only, not for "
               "--raw or another --format";
    }
    return o->header && o->no_header ? "give --header or --no-header, not both" : NULL;
}

struct file_options {
    struct records_options records;
    uint64_t coordinator;
    bool allows_eviction;
};

static int transfer_file(struct cli *c, const char *command, const char *path,
                         const struct file_options *o)
{
    struct import *i = calloc(1, sizeof(*i));
    enum err err;
    int code;

    if (i == NULL) {
        return cli_fail_status(c, AVO_NO_MEMORY, NULL);
    }
    i->cli = c;
    i->command = command;
    i->is_check = strcmp(command, "check") == 0;
    i->coordinator = o->coordinator;
    i->allows_eviction = o->allows_eviction;
    err = judge(i, path, &o->records);
    if (err == OK) {
        code = run(i);
    } else {
        code = err == ERR_IO || err == ERR_USAGE ? cli_fail(c, CLI_USAGE, "USAGE", "%s", i->fault)
                                                 : report(i);
    }
    records_close(&i->records);
    broken_list_clear(&i->result.broken);
    free(i);
    return code;
}

enum { CLUSTER_CHECK_OPTIONS = 3 }; /* The first options, which `import` lacks. */

static int transfer(struct cli *c, const char *command, int argc, char **argv)
{
    uint64_t coordinator = 0;
    bool allows_eviction = false;
    struct records_options o = {0};
    struct redis_options redis = {0};
    struct check_options cluster = {0};
    const struct option_spec specs[] = {
        FLAG_OPTION("repair", &cluster.repairs,
                    "without FILE: delete broken objects, and free unused pages"),
        TEXT_OPTION("prefix", "P", &cluster.prefix, "without FILE: only keys that begin with P"),
        FLAG_OPTION("key-hex", &cluster.key_hex, "P is hexadecimal"),
        CHOICE_OPTION("format", RECORDS_FORMATS, &o.format,
                      "format of the file (default: detected from its first line)"),
        FLAG_OPTION("header", &o.header, "CSV, TSV: the first row names the columns"),
        FLAG_OPTION("no-header", &o.no_header, "CSV, TSV: the first row is a record"),
        CALL_OPTION("separator", "C", take_separator, &o.separator,
                    "CSV: the character between cells"),
        CALL_OPTION("columns", "KEY,VALUE[,TTL]", take_columns, o.columns,
                    "CSV, TSV: read these columns, counted from 1, and ignore the others"),
        TEXT_OPTION("encoding", "NAME", &o.encoding, "convert from this code page, such as CP1252"),
        FLAG_OPTION("allow-unread-ttl", &o.allows_unread_ttl,
                    "ignore a column or JSON member that seems to hold a time to live, but is "
                    "not read as one"),
        FLAG_OPTION("allow-totals", &o.allows_totals,
                    "take a row that looks like a table's totals for a record"),
        FLAG_OPTION("raw", &o.raw,
                    "every line is KEY<tab>VALUE byte for byte: keep a byte-order mark, and the CR "
                    "of Windows' line ends"),
        FLAG_OPTION("allow-eviction", &allows_eviction,
                    "import: succeed although a full cache evicts keys meanwhile"),
        {"coordinator", "N", "prefer the Nth replica of client.yaml", OPTION_NUMBER, &coordinator,
         1, CLUSTER_MAX, NULL},
        REDIS_OPTIONS(&redis),
        {0},
    };
    const bool is_check = strcmp(command, "check") == 0;
    const struct cli_line line = {command, specs + (is_check ? 0 : CLUSTER_CHECK_OPTIONS),
                                  is_check ? 0 : 1, 1};
    int rest, code;

    if (!cli_parse(c, &line, argc, argv, &rest, &code)) {
        return code;
    }
    if (rest == argc) {
        return o.format != RECORDS_AUTO || o.raw || o.allows_unread_ttl || o.allows_totals ||
                       o.encoding != NULL || records_options_name_table(&o)
                   ? cli_fail(c, CLI_USAGE, "USAGE", "these options describe a FILE; name one")
                   : check_cluster(c, &cluster);
    }
    if (cluster.repairs || cluster.prefix != NULL || cluster.key_hex) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--repair, --prefix and --key-hex are for a check without FILE");
    }
    if (contradiction(&o) != NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "%s", contradiction(&o));
    }
    const char *source = argv[rest];

    if (redis_is_meant(&source, &redis)) {
        return redis_transfer(c, source, &redis, is_check);
    }
    return transfer_file(c, command, source,
                         &(struct file_options){o, coordinator, allows_eviction});
}

int cmd_import(struct cli *c, int argc, char **argv)
{
    return transfer(c, "import", argc, argv);
}

int cmd_check(struct cli *c, int argc, char **argv)
{
    return transfer(c, "check", argc, argv);
}
