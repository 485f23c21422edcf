// SPDX-License-Identifier: Apache-2.0
#include "cli/data/export.h"

#include "admin/backup/backup_content.h"
#include "admin/backup/object_tools.h"
#include "admin/backup/scratch.h"
#include "admin/objects/live_filter.h"
#include "admin/redis/export.h"
#include "common/arithmetic.h"
#include "gateway/resp/word.h"
#include "os/clock.h"
#include "trusted/wire/key_space.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

struct export {
    struct broken_list broken; /* It comes first, so that broken_list_add takes the same context. */
    const struct cli *cli;
    struct range_scan scan;
    uint64_t lines_n;
    struct explain why;
};

/* ---- dates ---- */

static struct stored_record with_date(struct stored_record s)
{
    if (s.expires_ms != 0) {
        s.expires_ms = lesser(clock_wall_ms() + s.expires_ms - clock_now_ms(), INT64_MAX);
    }
    return s;
}

struct record export_record_dated(const struct stored_record *s)
{
    struct record r = {s->key.p,        s->value.n == 0 ? "" : (const void *)s->value.p,
                       s->key.n,        s->value.n,
                       .kind = s->kind, .expires_at_ms = s->expires_ms};

    if (s->expires_ms != 0) {
        const uint64_t now_ms = clock_wall_ms();

        r.ttl_ms = s->expires_ms > now_ms ? s->expires_ms - now_ms : 1;
    }
    return r;
}

struct record export_record_of(const struct stored_record *s)
{
    const struct stored_record dated = with_date(*s);

    return export_record_dated(&dated);
}

/* ---- reading ---- */

enum avo_status export_open_range(const struct cli *c, struct avo_client *client,
                                  const struct avo_scan_options *options, enum range_mode mode,
                                  struct range_scan *ret, struct explain *why)
{
    enum avo_status status = range_scan_open(client, options, mode, c->timeout_ms, ret, why);

    /* Each attempt lasts for the timeout, so one that the user has given ends the wait. */
    for (bool has_told = false; status == AVO_BUSY && c->timeout_ms == 0; has_told = true) {
        if (!has_told) {
            cli_error("waiting, because four snapshots are being read already");
        }
        range_scan_close(ret);
        status = range_scan_open(client, options, mode, 0, ret, why);
    }
    return status;
}

/* AVO_NOT_FOUND at the end. No import could write the access log, so that is left out. */
static enum avo_status next_record(struct export *e, struct stored_record *ret)
{
    struct snapshot_scan_entry entry;
    enum avo_status status;

    do {
        status = range_scan_next(&e->scan, &entry, &e->why);
    } while (status == AVO_OK && key_is_of_access_log(entry.key));
    if (status == AVO_OK) {
        *ret =
            with_date((struct stored_record){entry.key, entry.value, entry.expires_ms, entry.kind});
    }
    return status;
}

/* ---- the formats ---- */

static bool write_line(void *export, const struct stored_record *s)
{
    const struct record r = export_record_dated(s);

    /* A key that has expired meanwhile is left out, unless its pages would lose their root. */
    if (s->expires_ms != 0 && s->expires_ms <= clock_wall_ms() && stored_id(s) == 0) {
        return true;
    }
    records_write(stdout, &r);
    ((struct export *)export)->lines_n++;
    return !ferror(stdout);
}

static enum avo_status write_text(struct export *e)
{
    struct live_filter filter = {write_line, broken_list_add, .context = e,
                                 .spool.create_file = scratch_open};
    struct stored_record r;
    enum avo_status status;

    e->lines_n = 0;
    records_write_first(stdout);
    while ((status = next_record(e, &r)) == AVO_OK && live_filter_add(&filter, &r)) {
    }
    range_scan_close(&e->scan);
    if (status == AVO_NOT_FOUND && live_filter_finish(&filter)) {
        records_write_last(stdout, e->lines_n);
    }
    status = tool_is_answer(status) ? record_spool_status(&filter.spool, &e->why) : status;
    record_spool_clear(&filter.spool);
    return status;
}

static enum rdb_version target_of(const struct export_format *f)
{
    return f->server == nullptr ? RDB_ANY : rdb_target_named(word_of(f->server));
}

static enum avo_status write_rdb(struct export *e, enum rdb_version target)
{
    const struct avo_scan_options *range = &e->scan.options;
    struct tool_client tool = tool_client_of(e->scan.client, e->cli->timeout_ms);
    struct rdb_export file = {.target = target, .broken = broken_list_add, .context = e};
    struct stored_record r;
    enum avo_status status;

    rdb_export_begin(&file);
    while ((status = next_record(e, &r)) == AVO_OK && rdb_export_add(&file, &r)) {
    }
    range_scan_close(&e->scan);
    if (status == AVO_NOT_FOUND) {
        if (range->prefix_len != 0 || range->start_len != 0 || range->end_len != 0) {
            rdb_export_fetch_libraries(&file, &tool);
        }
        rdb_export_finish(&file);
    }
    if (tool_is_answer(status)) {
        status = file.outcome.status;
        explain(&e->why, "%s", file.outcome.why);
    }
    if (status == AVO_OK && target == RDB_ANY && file.has_expiring_fields) {
        cli_error("hash fields expire, so the file needs Redis 7.4 or later; for Valkey give "
                  "--rdb-for valkey-9");
    }
    if (status == AVO_OK && file.has_indexes) {
        cli_error("the file has no definitions of search indexes; create them with FT.CREATE "
                  "where it is loaded");
    }
    rdb_export_close(&file);
    return status;
}

/* ---- the command ---- */

bool export_format_is_usable(const struct cli *c, const struct export_format *f, int *ret_exit)
{
    const char *fault = nullptr;

    if (f->server != nullptr && target_of(f) == RDB_ANY) {
        fault = "--rdb-for takes " RDB_TARGET_NAMES;
    } else if (f->is_rdb && c->json) {
        fault = "give --rdb or --json, not both";
    } else if (f->is_rdb && isatty(STDOUT_FILENO)) {
        fault = "an RDB file is no text; add '> dump.rdb'";
    }
    if (fault != nullptr) {
        *ret_exit = cli_fail(c, CLI_USAGE, "USAGE", "%s", fault);
    }
    return fault == nullptr;
}

/* Returns where the output begins if it can be written anew, or -1. Others may append to a file
 * that was opened with >>. */
static off_t find_output_start(void)
{
    struct stat st;

    return fstat(STDOUT_FILENO, &st) == 0 && S_ISREG(st.st_mode) &&
                   (fcntl(STDOUT_FILENO, F_GETFL) & O_APPEND) == 0
               ? ftello(stdout)
               : -1;
}

static int report(const struct export *e, enum avo_status status, bool has_output)
{
    const char *advice = "";

    if (status == AVO_OK && e->broken.n != 0) {
        cli_error("%" PRIu64 " broken objects were left out; see 'avocado check'", e->broken.n);
        return CLI_INTEGRITY;
    }
    if (status == AVO_OK) {
        return CLI_OK;
    }
    if (has_output) {
        advice = "; the export is incomplete, so neither 'avocado import' nor Redis will take it";
    } else if (status == AVO_REFUSED) {
        advice = "; give a --prefix that this client may read and scan";
    }
    return cli_fail(e->cli, cli_exit_of(status), avo_status_name(status), "%s%s", e->why.text,
                    advice);
}

int export_range(const struct cli *c, struct avo_client *client,
                 const struct avo_scan_options *options, enum range_mode mode,
                 const struct export_format *f)
{
    const off_t start = find_output_start();
    struct export e = {.cli = c};
    enum avo_status status;
    bool is_open;
    int code;

    for (int tries = 1;; tries++) {
        status = export_open_range(c, client, options, mode, &e.scan, &e.why);
        is_open = status == AVO_OK;
        if (is_open) {
            status = f->is_rdb ? write_rdb(&e, target_of(f)) : write_text(&e);
        }
        range_scan_close(&e.scan);
        if (!e.scan.is_lost || tries == BACKUP_TRIES || start < 0 ||
            fseeko(stdout, start, SEEK_SET) != 0 || ftruncate(STDOUT_FILENO, start) != 0) {
            break;
        }
        cli_error("%s; the export begins anew", e.why.text);
        broken_list_clear(&e.broken);
    }
    code = report(&e, status, is_open);
    broken_list_clear(&e.broken);
    return code;
}
