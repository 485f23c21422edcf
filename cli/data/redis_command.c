// SPDX-License-Identifier: Apache-2.0
/* `avocado import` and `check` for the data of Redis: checks the options, and prints the progress
 * and the result. admin/redis does the work. */
#include "cli/data/redis_command.h"

#include "admin/redis/job.h"
#include "os/clock.h"
#include "os/json_field.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static void show_progress(struct job *j)
{
    uint64_t received = 0, read_n = 0, length = 1;
    int64_t behind = 0;

    for (const struct source *s = j->sources.at; s != NULL && s < j->sources.at + j->sources.n;
         s++) {
        const struct primary *p = &s->server;

        received += s->snapshot.spool.length;
        read_n += s->snapshot.read_n < s->snapshot.length ? s->snapshot.read_n : s->snapshot.length;
        length += s->snapshot.length;
        behind += (p->info.offset > p->received ? p->info.offset : p->received) - p->applied;
    }
    j->shown_ms = clock_now_ms();
    (void)fputs(j->is_terminal ? "\r\033[K" : "", stderr);
    if (j->phase == RECEIVING) {
        (void)fprintf(stderr, "receiving: %" PRIu64 " MiB", received >> 20);
    } else if (j->phase == JUDGING) {
        (void)fprintf(stderr, "checking: %" PRIu64 " keys", j->load.keys_n);
    } else if (j->phase == WRITING) {
        (void)fprintf(stderr, "writing: %" PRIu64 " of %" PRIu64 " keys, %" PRIu64 " %%",
                      j->load.done_n, j->load.keys_n, 100 * read_n / length);
    } else if (j->phase == REPLAYING) {
        (void)fprintf(stderr, "replaying: %" PRIu64 " writes", j->replay.writes_n);
    } else if (j->phase == CATCHING_UP) {
        (void)fprintf(stderr, "catching up: %" PRId64 " bytes behind", behind);
    } else if (j->phase == FOLLOWING) {
        (void)fprintf(stderr,
                      "following%s: %" PRId64 " bytes behind, %" PRIu64
                      " writes; to switch, stop the writers and press Ctrl-C",
                      j->sources.is_one_primary ? " only this primary" : "", behind,
                      j->replay.writes_n);
        if (j->replay.doubt.why != NULL) {
            (void)fputs(" (slow: it will compare all data)", stderr);
        }
    } else if (j->phase == RELEASING) {
        (void)fputs("finishing: starting the times to live", stderr);
    } else {
        (void)fprintf(stderr, "verifying: %" PRIu64 " keys", j->verify.done_n);
    }
    (void)fputs(j->is_terminal ? "" : "\n", stderr);
}

static void add_note(json_t *notes, bool applies, const char *text)
{
    if (applies) {
        (void)json_array_append_new(notes, json_string(text));
    }
}

static json_t *collect_notes(const struct job *j)
{
    bool is_scanned = false, hides_functions = false, hides_indexes = false, has_indexes = false;
    json_t *notes = json_array();
    unsigned traits = 0;

    for (size_t i = 0; i < j->sources.n; i++) {
        traits |= j->sources.at[i].snapshot.traits;
        is_scanned |= j->sources.at[i].server.is_scanned;
        hides_functions |= j->sources.at[i].server.hides_functions;
        hides_indexes |= j->sources.at[i].server.hides_indexes;
        has_indexes |= j->sources.at[i].server.has_indexes;
    }
    add_note(
        notes, traits & RDB_LACKS_CHECKSUM,
        "the snapshot has no checksum (rdbchecksum no), so damage within values goes unnoticed");
    add_note(notes, traits & RDB_HAS_MODULE_SETTINGS, "the settings of modules were left out");
    add_note(notes, traits & RDB_HAS_PRODUCER_IDS,
             "the ids by which streams detect duplicates (IDMP) were left out");
    add_note(notes, (traits & RDB_IS_OF_CLUSTER) != 0 && !j->is_server,
             "the file is of one node of a Redis Cluster; import those of the other primaries too");
    add_note(notes, j->sources.is_one_primary,
             "only this primary of a Redis Cluster was followed, because of --merge; import the "
             "other primaries too, or add --all-primaries");
    add_note(notes, is_scanned,
             "the server was read by SCAN and DUMP, which shows no single instant and no later "
             "writes; keep its writers stopped until the switch");
    add_note(notes, hides_functions,
             "the server refuses FUNCTION DUMP, so any functions were left out");
    add_note(notes, hides_indexes,
             "the server refuses FT._LIST, so any search indexes were left out");
    add_note(notes, has_indexes,
             "the search indexes were read by FT.INFO, which shows no aliases, synonyms, PHONETIC "
             "or TEMPORARY; add any aliases with FT.ALIASADD");
    add_note(notes, j->options->skips_verification && !j->is_verified,
             "the copy was not verified, because of --no-verify");
    if (j->why_compared_again != NULL && j->is_verified) {
        (void)json_array_append_new(
            notes, json_sprintf("the switch compared all data, because %s", j->why_compared_again));
    }
    return notes;
}

static const char *state_after_failure(const struct job *j)
{
    if (j->is_check) {
        return "the check is incomplete";
    }
    if (!j->load.has_written) {
        return "nothing was written";
    }
    if (j->is_complete) {
        return j->phase == VERIFYING
                   ? "all was written, but not verified: run 'avocado check' with the same source"
                   : "the cluster has all that had arrived, and may lack the last writes: run "
                     "'avocado check' with the present primary";
    }
    return j->load.holds ? "the copy is incomplete: empty the cluster and begin again"
                         : "the import is incomplete, and can be run again";
}

static const char *advice_on_differences(const struct job *j)
{
    if (j->is_check || j->options->is_dry_run) {
        return "";
    }
    if (j->evicted_n > 0) {
        return ", because it has evicted keys; give it more memory with 'avocado grow', and import "
               "again";
    }
    if (j->has_lapsed) {
        return ", because keys expired while the import was held up; empty the cluster, and import "
               "again";
    }
    return j->follows ? ", because another client has written to it, or the source does not "
                        "replicate all changes; stop all writers of both, empty the cluster, and "
                        "import with --once"
                      : "; stop all other writers of both, and import again";
}

/* Turns the findings into a failure. */
static void judge_findings(struct job *j)
{
    const uint64_t *n = j->findings.counts;
    const uint64_t extra_n = j->forbids_extra ? n[FOUND_EXTRA] : 0;
    const uint64_t unsupported_n = j->options->skips_unsupported ? 0 : n[FOUND_UNSUPPORTED];

    if (unsupported_n > 0) {
        (void)outcome_fail(
            &j->outcome, j->is_check ? AVO_NOT_FOUND : AVO_USAGE,
            "%" PRIu64
            " %s cannot be kept, and --skip-unsupported leaves them out; the first is %s%s",
            unsupported_n, j->findings.has_unsupported_index ? "keys or indexes" : "keys",
            j->findings.first_unsupported, j->load.has_written ? "" : "; nothing was written");
    } else if (j->late_n > 0) {
        (void)outcome_fail(&j->outcome, AVO_NOT_FOUND,
                           "the source is still being written to, and at least %" PRIu64
                           " writes since the switch were not copied; stop all writers, empty the "
                           "cluster and begin again",
                           j->late_n);
    } else if (n[FOUND_MISSING] + n[FOUND_DIFFERENT] + extra_n > 0 ||
               (!j->is_verified && j->evicted_n > 0)) {
        (void)outcome_fail(&j->outcome, AVO_NOT_FOUND,
                           "the cluster does not hold the source's data%s",
                           advice_on_differences(j));
    }
}

static void print_summary(const struct job *j, uint64_t records_n, double seconds)
{
    const char *name;
    json_t *calls;

    json_object_foreach(j->unrepeatable, name, calls)
    {
        (void)printf("cannot be replayed: %s, which the source has run %lld times; another call "
                     "would stop the import\n",
                     name, json_integer_value(calls));
    }
    (void)printf("%s: %" PRIu64 " keys",
                 j->is_check           ? "check"
                 : j->load.has_written ? "import"
                                       : "source",
                 records_n);
    if (j->load.has_written) {
        (void)printf(", %" PRIu64 " expired, %" PRIu64 " libraries of functions, %" PRIu64
                     " later writes",
                     j->load.expired_n, j->load.functions_n, j->replay.writes_n);
    }
    if (j->load.indexes_n > 0) {
        (void)printf(", %" PRIu64 " search indexes", j->load.indexes_n);
    }
    (void)printf(" in %.2f s", seconds);
    for (enum finding k = 0; k < FINDINGS; k++) {
        if (j->findings.counts[k] > 0 ||
            (j->is_verified && (k == FOUND_MISSING || k == FOUND_DIFFERENT))) {
            (void)printf("%s %" PRIu64 " %s", k <= FOUND_MISSING ? ";" : ",", j->findings.counts[k],
                         finding_name(k));
        }
    }
    if (j->evicted_n > 0) {
        (void)printf("; %" PRIu64 " evicted", j->evicted_n);
    }
    if (j->options->is_dry_run && j->outcome.status == AVO_OK) {
        (void)printf("; the dry run passed, and nothing was written");
    }
    (void)printf("%s\n", j->outcome.status == AVO_OK ? "" : ": FAILED");
    (void)fflush(stdout);
}

static void print_json(const struct job *j, uint64_t records_n, double seconds, json_t *notes)
{
    const char *status = avo_status_name(j->outcome.status);
    json_t *object = json_pack("{ss sf sO sb sO}", "status", status, "seconds", seconds, "notes",
                               notes, "verified", j->is_verified, "findings", j->findings.list);

    field_set_unsigned(object, "records", records_n);
    field_set_unsigned(object, "expired", j->load.expired_n);
    field_set_unsigned(object, "libraries", j->load.functions_n);
    field_set_unsigned(object, "indexes", j->load.indexes_n);
    field_set_unsigned(object, "writes", j->replay.writes_n);
    field_set_unsigned(object, "evicted", j->evicted_n);
    for (enum finding k = 0; k < FINDINGS; k++) {
        field_set_unsigned(object, finding_name(k), j->findings.counts[k]);
    }
    if (j->options->is_dry_run) {
        (void)json_object_set(object, "unsupported_commands", j->unrepeatable);
    }
    if (j->follows && j->switched_ms != 0) {
        (void)json_object_set_new(object, "switch_seconds",
                                  json_real((double)(clock_now_ms() - j->switched_ms) / 1000));
    }
    if (j->outcome.status != AVO_OK) {
        cli_json_bytes(object, "error", j->outcome.why, strlen(j->outcome.why));
    }
    cli_json_print(object);
}

static int report(struct job *j)
{
    const double seconds = (double)(clock_now_ms() - j->began_ms) / 1000;
    const uint64_t records_n = j->load.keys_n - j->load.expired_n - j->load.skipped_n;
    json_t *notes;

    (void)fputs(j->is_terminal ? "\r\033[K" : "", stderr);
    if (j->outcome.status != AVO_OK) {
        return cli_fail(j->cli, cli_exit_of(j->outcome.status), avo_status_name(j->outcome.status),
                        "%s; %s%s", j->outcome.why,
                        j->has_lapsed ? "keys expired while the import was held up; " : "",
                        state_after_failure(j));
    }
    judge_findings(j);
    notes = collect_notes(j);
    if (j->cli->json) {
        print_json(j, records_n, seconds, notes);
    } else {
        print_summary(j, records_n, seconds);
        for (size_t i = 0; j->outcome.status == AVO_OK && i < json_array_size(notes); i++) {
            cli_error("%s", json_string_value(json_array_get(notes, i)));
        }
        if (j->outcome.status != AVO_OK) {
            cli_error("%s", j->outcome.why);
        }
    }
    json_decref(notes);
    return cli_exit_of(j->outcome.status);
}

static bool has_server_options(const struct redis_options *o)
{
    return o->once || o->scans || o->wants_all_primaries || o->tls_ca != NULL ||
           o->tls_cert != NULL || o->tls_key != NULL;
}

bool redis_is_meant(const char **operand, const struct redis_options *o)
{
    struct stat st;
    int fd;

    /* A named pipe can be opened only once. */
    if (stat(*operand, &st) == 0 && S_ISFIFO(st.st_mode) &&
        (fd = open(*operand, O_RDONLY | O_CLOEXEC)) > 0) {
        *operand = dup2(fd, STDIN_FILENO) == STDIN_FILENO ? "-" : *operand;
        (void)close(fd);
    }
    return redis_is_url(*operand) || has_server_options(o) || o->merges || o->is_dry_run ||
           o->skips_unsupported || o->skips_verification || snapshot_is_at(*operand);
}

int redis_transfer(const struct cli *c, const char *operand, const struct redis_options *o,
                   bool is_check)
{
    struct job *j;
    int code;

    if (!redis_is_url(operand) && has_server_options(o)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--once, --scan, --all-primaries and --tls-* are for redis:// and "
                        "rediss://, not for a file");
    }
    if (is_check && (o->is_dry_run || o->skips_verification)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "--dry-run and --no-verify are only for 'import'");
    }
    if (!redis_is_url(operand) && access(operand, R_OK) == 0 && !snapshot_is_at(operand)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--merge, --dry-run, --skip-unsupported and --no-verify are for the data "
                        "of Redis, and %s is no RDB or append-only file",
                        operand);
    }
    j = calloc(1, sizeof(*j));
    if (j == NULL) {
        return cli_fail_status(c, AVO_NO_MEMORY, NULL);
    }
    j->cli = c;
    j->options = o;
    j->is_check = is_check;
    j->show_progress = show_progress;
    if (job_run(j, operand, &code)) {
        code = report(j);
    }
    job_free(j);
    return code;
}
