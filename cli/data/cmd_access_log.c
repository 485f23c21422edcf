// SPDX-License-Identifier: Apache-2.0
/* avocado audit: prints, filters and follows the access log of a cluster or a backup. */
#include "admin/backup/backup_choice.h"
#include "cli/commands.h"
#include "cli/data/log_copy.h"
#include "cli/data/log_print.h"
#include "cli/data/terms.h"
#include "os/clock.h"

#include <stdlib.h>

enum { POLL_MS = 200 };

struct log_job {
    const struct cli *cli;
    struct log_filter filter;
    bool follows;
    const char *copy_path;
    struct log_copy *copy; /* NULL: the records go to standard output */
    struct backup_source backup;
    struct avo_client *client;
    uint64_t first_position; /* at which to begin while the reader has no cursor */
    struct log_reader reader;
};

static void print_record(void *context, const struct log_record *r)
{
    const struct log_job *j = context;

    if (!log_filter_passes(&j->filter, r)) {
        return;
    }
    if (j->copy != NULL) {
        char *line = log_format_json(r);

        log_copy_add(j->copy, r, line);
        free(line);
    } else {
        (j->cli->json ? log_print_json : log_print_text)(r);
    }
}

/* ---- the log of a cluster ---- */

static enum avo_status open_scan(const struct log_job *j, uint64_t from, uint64_t to,
                                 uint32_t flags, struct avo_scan **ret)
{
    uint8_t start[LOG_KEY_LEN], end[LOG_KEY_LEN];
    const struct avo_scan_options options = {.start = log_key(from, start).p,
                                             .start_len = LOG_KEY_LEN,
                                             .end = log_key(to, end).p,
                                             .end_len = LOG_KEY_LEN,
                                             .flags = AVO_SCAN_VALUES | flags};

    return avo_scan_open(j->client, &options, ret);
}

static enum avo_status next_block(struct avo_scan *scan, uint64_t *ret_position,
                                  struct bytes *ret_value)
{
    struct avo_entry e;
    enum avo_status status;

    do {
        status = avo_scan_next(scan, &e, -1);
    } while (status == AVO_OK && !log_key_position((struct bytes){e.key, e.key_len}, ret_position));
    *ret_value = (struct bytes){e.value, e.value_len};
    return status;
}

/* Checks the cursor of --after, and finds the block from which to read up to it. */
static enum avo_status look_back(struct log_job *j)
{
    const struct log_cursor *resume = &j->reader.resume;
    struct log_block last = {0}, block;
    struct avo_scan *scan;
    struct bytes value;
    uint64_t position;
    enum avo_status status = open_scan(j, 0, resume->position + 1, AVO_SCAN_REVERSE, &scan);

    if (status == AVO_OK) {
        status = next_block(scan, &position, &value);
    }
    if (status == AVO_NOT_FOUND ||
        (status == AVO_OK && !log_cursor_names(resume, position, value))) {
        log_reader_restart(&j->reader);
        status = AVO_NOT_FOUND;
    } else if (status == AVO_OK) {
        (void)log_block_decode(value, &last);
    }
    while (status == AVO_OK) {
        j->first_position = position;
        if (log_block_decode(value, &block) && block.unix_ms + LOG_LOOKBACK_MS < last.unix_ms) {
            break;
        }
        status = next_block(scan, &position, &value);
    }
    avo_scan_close(scan);
    return status == AVO_NOT_FOUND ? AVO_OK : status;
}

/*
 * Reads on from the reader's last block. Returns AVO_NOT_FOUND at the end, and AVO_OK if it is to
 * be called again. A scan may miss a block that is written meanwhile and yet show the next. So a
 * hole is a gap only if a second scan has it too, and `*seen_position` is what followed the hole.
 */
static enum avo_status read_blocks(struct log_job *j, uint64_t *seen_position)
{
    struct log_reader *r = &j->reader;
    struct avo_scan *scan;
    struct bytes value;
    uint64_t position = 0;
    enum avo_status status = open_scan(j, r->cursor.is_set ? r->cursor.position : j->first_position,
                                       UINT64_MAX, 0, &scan);

    if (status == AVO_OK && r->cursor.is_set) {
        status = next_block(scan, &position, &value);
        if (status == AVO_NOT_FOUND ||
            (status == AVO_OK && !log_cursor_names(&r->cursor, position, value))) {
            avo_scan_close(scan);
            j->first_position = *seen_position = 0;
            log_reader_restart(r);
            return AVO_OK;
        }
    }
    while (status == AVO_OK && !ferror(stdout) &&
           (status = next_block(scan, &position, &value)) == AVO_OK) {
        if (position != r->next_position && position > *seen_position) {
            *seen_position = position;
            break;
        }
        log_reader_take(r, position, value);
    }
    avo_scan_close(scan);
    return status;
}

static int report_failure(const struct log_job *j, enum avo_status status)
{
    if (status == AVO_REFUSED && avo_ready(j->client, 0) == AVO_OK) {
        return cli_fail_status(j->cli, status,
                               "this client may not read the access log; it needs the rule "
                               "'audit:', which the owner gives with 'avocado client'");
    }
    return cli_fail_status(j->cli, status, avo_last_error(j->client));
}

static int read_cluster(struct log_job *j)
{
    bool must_look_back = j->reader.resume.is_set, has_warned = false;
    uint64_t seen_position = 0;
    struct explain why;

    while (fflush(stdout) == 0 && !ferror(stdout)) { /* main reports a failure of the output. */
        const uint64_t began_ms = clock_wall_ms();
        const enum avo_status status =
            must_look_back ? look_back(j) : read_blocks(j, &seen_position);

        if (status == AVO_OK) {
            must_look_back = false;
            continue;
        }
        if (status == AVO_NOT_FOUND) {
            log_reader_reach_end(&j->reader, began_ms);
        }
        if (j->copy != NULL && log_copy_flush(j->copy, &why) != OK) {
            return cli_fail_err(j->cli, ERR_IO, why.text);
        }
        if (status != AVO_NOT_FOUND) {
            if (!j->follows || (status != AVO_UNAVAILABLE && status != AVO_BUSY)) {
                return report_failure(j, status);
            }
            if (!has_warned) {
                cli_error("%s; trying again", avo_last_error(j->client));
            }
        }
        has_warned = status != AVO_NOT_FOUND;
        if (!j->follows) {
            break;
        }
        (void)fflush(stdout);
        (void)avo_poll(j->client, &(struct avo_completion){0}, 1, POLL_MS);
    }
    return CLI_OK;
}

/* ---- the log in a backup ---- */

static enum err read_records(struct log_job *j, struct backup_chain *chain, bool prints,
                             struct explain *why)
{
    struct backup_record record;
    uint64_t position;

    do {
        TRY(backup_chain_next(chain, &record, why));
        if (prints && log_key_position(record.key, &position)) {
            log_reader_take(&j->reader, position, record.value);
        }
    } while (record.key.n != 0);
    return OK;
}

/* The signature comes last, so the backup is read once before anything is printed. */
static enum err print_backup(struct log_job *j, struct backup_choice *choice, struct explain *why)
{
    bool is_proven = false;

    TRY(backup_choose(j->cli, &j->backup, choice, why));
    TRY(read_records(j, &choice->chain, false, why));
    TRY(backup_origin_check(j->cli, &choice->chain, &j->backup.trust, &is_proven, why));
    if (!is_proven && !j->backup.trust.allows_any_signer) {
        explain(why, "it is not proven who has taken this backup, so its log may be forged; name "
                     "its cluster's ca.crt with --ca, or add --any-signer if you know that it is "
                     "genuine");
        return ERR_AUTH;
    }
    backup_chain_rewind(&choice->chain);
    return read_records(j, &choice->chain, true, why);
}

static int read_backup(struct log_job *j)
{
    struct backup_choice choice = {0};
    struct explain why;
    const enum err err = print_backup(j, &choice, &why);

    backup_choice_close(&choice);
    return err == OK ? CLI_OK : backup_fail(j->cli, err, &why, "");
}

/* ---- the command ---- */

static int run(struct log_job *j)
{
    struct explain why;
    int code;

    if (j->copy_path != NULL) {
        const enum err err = log_copy_open(j->copy_path, &j->copy, &j->reader.resume, &why);

        if (err != OK) {
            return cli_fail_err(j->cli, err, why.text);
        }
    }
    if (j->backup.path != NULL) {
        code = read_backup(j);
    } else if ((j->client = cli_open(j->cli, NULL, &code)) != NULL) {
        code = read_cluster(j);
        avo_close(j->client);
    }
    if (code == CLI_OK && !j->reader.cursor.is_set) {
        cli_error("%s", j->backup.path != NULL
                            ? "this backup has no access log; its client needs the right 'audit'"
                            : "the access log is empty; `access_log` in the policy turns it on");
    }
    return code;
}

static int parse_and_run(struct cli *c, struct log_job *j, int argc, char **argv)
{
    struct log_filter *f = &j->filter;
    const char *after = NULL;
    uint64_t since_ms = 0;
    const struct option_spec specs[] = {
        FLAG_OPTION("follow", &j->follows, "wait for further events"),
        TEXT_OPTION("after", "CURSOR", &after,
                    "continue after the event with this cursor, which --json prints"),
        TEXT_OPTION("append", "FILE", &j->copy_path,
                    "add the events that FILE lacks to it, as JSON Lines"),
        {"since", "TIME", "only events of the last TIME, such as 30s, 10m or 7d", OPTION_MS,
         &since_ms, 1, TERMS_TTL_MS_MAX, NULL},
        TEXT_OPTION("user", "NAME", &f->user, "only this user"),
        TEXT_OPTION("address", "IP[/BITS]", &f->address,
                    "only connections from this address or network"),
        TEXT_OPTION("command", "NAME", &f->command, "only this command, such as get or config"),
        TEXT_OPTION("prefix", "P", &f->prefix, "only keys that begin with P"),
        TEXT_OPTION("outcome", "WORD", &f->outcome, "only " LOG_OUTCOME_NAMES),
        TEXT_OPTION("backup", "FILE", &j->backup.path, "read the log in this backup"),
        TEXT_OPTION("key", "FILE", &j->backup.key, "the recovery key that opens the backup"),
        TEXT_OPTION("ca", "FILE", &j->backup.trust.ca, "the CA whose client must have signed it"),
        FLAG_OPTION("any-signer", &j->backup.trust.allows_any_signer,
                    "accept a signer that is revoked or, without --ca, unknown"),
        {0},
    };
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"audit", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    if (after != NULL && !log_cursor_parse(after, &j->reader.resume)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--after: found '%s'; give the \"cursor\" of a line of --json", after);
    }
    if (f->address != NULL && !log_filter_parse_address(f)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--address: found '%s'; give IP:PORT, unix, or " NETWORKS_SYNTAX,
                        f->address);
    }
    if (f->outcome != NULL && !log_is_outcome(f->outcome)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "--outcome: found '%s'; give " LOG_OUTCOME_NAMES,
                        f->outcome);
    }
    if (j->backup.path != NULL ? j->follows || after != NULL || j->copy_path != NULL
                               : j->backup.key != NULL || j->backup.trust.ca != NULL ||
                                     j->backup.trust.allows_any_signer) {
        return cli_fail(
            c, CLI_USAGE, "USAGE",
            "--key, --ca and --any-signer need --backup, and --follow, --after and --append "
            "need a cluster");
    }
    if (since_ms != 0 && since_ms < clock_wall_ms()) {
        f->since_unix_ms = clock_wall_ms() - since_ms;
    }
    return run(j);
}

int cmd_access_log(struct cli *c, int argc, char **argv)
{
    struct log_job *j = calloc(1, sizeof(*j));
    int code;

    c->prints_events = true;
    if (j == NULL) {
        return cli_fail_status(c, AVO_NO_MEMORY, NULL);
    }
    j->cli = c;
    j->reader.emit = print_record;
    j->reader.context = j;
    code = parse_and_run(c, j, argc, argv);
    log_copy_close(j->copy);
    free(j);
    return code;
}
