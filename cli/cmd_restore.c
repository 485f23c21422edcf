// SPDX-License-Identifier: Apache-2.0
/* avocado restore: checks all of a backup, and what it would meet, and only then writes (BAK-6). */
#include "admin/backup/backup_scan.h"
#include "admin/backup/interrupt.h"
#include "admin/backup/scratch.h"
#include "cli/commands.h"
#include "cli/restore.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <inttypes.h>

static enum err next_to_write(void *restore, struct record *ret, struct explain *why)
{
    struct restore *r = restore;
    struct backup_record b;
    uint64_t ttl_ms;

    do {
        TRY(restore_next(r, &b, &ttl_ms, why));
        r->number++;
    } while (r->writes_rest && !rewind_lacks(&r->rest, &b));
    *ret = (struct record){.key = b.key.p,
                           .key_len = b.key.n,
                           .value = b.value.p,
                           .value_len = b.value.n,
                           .ttl_ms = ttl_ms,
                           .kind = (enum avo_kind)b.kind,
                           .line = r->number};
    return OK;
}

static const char *time_of_backup(const struct restore *r, char to[static BACKUP_TIME_TEXT])
{
    return backup_time_format(r->choice.chain.link[0].reader.head.at_ms, to);
}

/* A relative time might select another backup when the command is repeated. */
static struct explain how_to_complete(const struct restore *r)
{
    struct explain text = {"the same command"};
    char when[BACKUP_TIME_TEXT];

    if (r->rewinds) {
        explain(&text, "the same command with --to %s", backup_choice_selector(&r->choice, when));
    }
    return text;
}

static bool is_incomplete(const struct transfer_result *t)
{
    return t->is_bad_file || t->first_failure != AVO_OK;
}

static void describe_rehearsal(const struct restore *r, json_t *object)
{
    const uint64_t at_ms = r->choice.chain.link[0].reader.head.at_ms, now_ms = clock_wall_ms();
    const uint64_t age_s = now_ms > at_ms ? (now_ms - at_ms) / 1000 : 0;
    const double read_s = (double)r->read_ms / 1000, restore_s = (double)r->restore_ms / 1000,
                 check_s = (double)r->check_ms / 1000;

    if (r->cli->json) {
        (void)json_object_set_new(object, "rehearsal",
                                  json_pack("{s:I,s:I,s:f,s:f,s:f}", "age_s", (json_int_t)age_s,
                                            "objects", (json_int_t)r->objects, "read_seconds",
                                            read_s, "restore_seconds", restore_s, "check_seconds",
                                            check_s));
    } else {
        cli_print("age: %" PRIu64 " h %" PRIu64 " min %" PRIu64 " s\n"
                  "time: %.2f s to fetch and read, %.2f s to restore, %.2f s to compare\n",
                  age_s / 3600, age_s / 60 % 60, age_s % 60, read_s, restore_s, check_s);
    }
    if (r->result.broken.n == 0 && r->wanted.prefix_len == 0) {
        backup_choice_retain(r->cli, &r->choice, object);
    }
}

static void print_summary(const struct restore *r, uint64_t written, double seconds)
{
    const struct transfer_result *t = &r->result;

    if (r->rehearses) {
        cli_print("rehearsal: %" PRIu64 " records restored into a temporary cluster%s in %.2f s; "
                  "%" PRIu64 " had expired\n",
                  written, r->expects_all ? " and found equal" : "", seconds, r->expired);
        return;
    }
    if (r->rewinds) {
        char when[BACKUP_TIME_TEXT];

        cli_print("restore: %" PRIu64 " records written and %" PRIu64
                  " keys removed in %.2f s; the "
                  "prefix is as it was at %s\n",
                  written, r->rewind.keys_n[REWIND_REMOVE], seconds, time_of_backup(r, when));
        return;
    }
    cli_print("restore: %" PRIu64 " records written in %.2f s; %" PRIu64
              " existed and were left, %" PRIu64 " had expired\n",
              written, seconds, t->kept_n, r->expired);
    if (t->repaired_n != 0) {
        cli_print("%" PRIu64 " broken objects were replaced from the backup\n", t->repaired_n);
    }
}

static int report(const struct restore *r, double seconds)
{
    const struct transfer_result *t = &r->result;
    uint64_t done = t->done_n - t->failed_n, written = done - t->kept_n;
    enum avo_status outcome = t->broken.n == 0 ? AVO_OK : AVO_INTEGRITY;
    json_t *object = NULL;

    if (is_incomplete(t)) {
        enum avo_status status = t->is_bad_file ? AVO_INTEGRITY : t->first_failure;

        return cli_fail(r->cli, cli_exit_of(status), avo_status_name(status),
                        "the %s is INCOMPLETE, with %" PRIu64 " of %" PRIu64
                        " records done; %s completes it once this is fixed: %s%s",
                        r->rehearses ? "rehearsal" : "restore", done, r->records,
                        how_to_complete(r).text, t->why,
                        status == AVO_REFUSED
                            ? "; during a pause only the client owner can restore, and "
                              "'avocado client pause' prints how"
                            : "");
    }
    if (r->rehearses && outcome == AVO_OK) {
        outcome = backup_choice_judge(&r->choice);
    }
    if (r->cli->json) {
        object =
            json_pack("{s:s,s:I,s:I,s:I,s:I,s:f}", "status", avo_status_name(outcome), "records",
                      (json_int_t)done, "written", (json_int_t)written, "existing",
                      (json_int_t)t->kept_n, "expired", (json_int_t)r->expired, "seconds", seconds);
        field_set_unsigned(object, "repaired", t->repaired_n);
        broken_list_to_json(&t->broken, object);
    } else {
        print_summary(r, written, seconds);
    }
    if (r->cli->json || !r->rewinds) { /* The plan has printed it. */
        backup_choice_describe(r->cli, &r->choice, r->is_proven, object);
    }
    if (r->cli->json && r->rewinds) {
        rewind_describe(&r->rewind, object);
    }
    if (r->rehearses) {
        describe_rehearsal(r, object);
    }
    if (r->cli->json) {
        cli_json_print(object);
    } else if (t->broken.n != 0) {
        cli_error("%" PRIu64 " objects are broken in this backup, and were NOT restored; restore "
                  "them from an older one, with --prefix and --existing keep",
                  t->broken.n);
    }
    return cli_exit_of(outcome);
}

/* A cache also evicts for the writes of applications, so only the backup's own keys count. */
static void fail_if_evicted(struct restore *r, const struct transfer_order *order,
                            uint64_t began_ms)
{
    struct transfer_result *t = &r->result;
    const uint64_t expired = r->expired;

    if (is_incomplete(t) || t->broken.n != 0 || (t->evicted_n == 0 && !t->is_eviction_unknown)) {
        return;
    }
    backup_chain_rewind(&r->choice.chain);
    r->writes_rest = false; /* The keys that were in place may have been evicted too. */
    if (!transfer_are_all_kept(order, began_ms)) {
        t->first_failure = AVO_HOST_MEMORY;
        (void)snprintf(t->why, sizeof(t->why),
                       "the cluster evicts keys when it is full, and not all records could be read "
                       "back; add memory with 'avocado grow', or restore less with --prefix");
    }
    r->expired = expired;
}

static void write_all(struct restore *r)
{
    const uint64_t began_ms = clock_now_ms();
    struct backup_progress progress = {.what = "restoring", .total = r->records};
    const struct transfer_order order = {
        .next = next_to_write,
        .from = r,
        .unit = "record",
        .client = r->client,
        .timeout_ms = r->cli->timeout_ms,
        .keeps_existing = r->existing != REPLACE,
        .progress = backup_progress_show,
        .arg = &progress,
    };

    backup_chain_rewind(&r->choice.chain);
    r->expired = r->number = 0;
    broken_list_clear(&r->result.broken);
    transfer_run(&order, &r->result);
    backup_progress_end();
    fail_if_evicted(r, &order, began_ms);
}

/* ---- a rehearsal (BAK-16) ---- */

static enum err measure(struct restore *r, struct temporary_load *ret, struct explain *why)
{
    struct backup_progress progress = {.what = "measuring"};
    struct backup_record b;
    enum err err;

    while ((err = restore_next(r, &b, &(uint64_t){0}, why)) == OK) {
        ret->key_bytes += b.key.n;
        ret->value_bytes += b.value.n;
        ret->longest_value = b.value.n > ret->longest_value ? b.value.n : ret->longest_value;
        backup_progress_show(&progress, ++ret->records);
    }
    backup_progress_end();
    TRY(err == ERR_NOT_FOUND ? OK : err);
    TRY(backup_origin_check(r->cli, &r->choice.chain, &r->source.trust, &r->is_proven, why));
    backup_chain_rewind(&r->choice.chain);
    return OK;
}

/* Compares each key with the backup, and checks the pages of each object as `avocado check` does.
 */
static enum err compare_all(struct restore *r, struct explain *why)
{
    struct tool_client tool = tool_client_of(r->client, r->cli->timeout_ms);
    struct object_check objects = object_check_for(&r->result.broken);
    const uint64_t began_ms = clock_now_ms(), expired = r->expired;
    enum avo_status status;

    backup_chain_rewind(&r->choice.chain);
    r->expects_all = true;
    r->records = 0;
    TRY(restore_check(r, why));
    r->expired = expired;
    status = object_check_cluster(&objects, &tool, (struct bytes){0});
    backup_progress_end();
    record_spool_clear(&objects.spool);
    r->objects = objects.objects_n;
    r->check_ms = clock_now_ms() - began_ms;
    *why = tool.why;
    return status == AVO_OK ? OK : ERR_UNAVAILABLE;
}

/* ---- back to an earlier time (BAK-18) ---- */

static enum err next_to_compare(void *restore, struct backup_record *ret, struct explain *why)
{
    return restore_next(restore, ret, &(uint64_t){0}, why);
}

static enum err make_plan(struct restore *r, bool frees_memory, struct rewind *ret,
                          struct explain *why)
{
    *ret = (struct rewind){.tool = tool_client_of(r->client, r->cli->timeout_ms),
                           .prefix = r->source.prefix,
                           .next = next_to_compare,
                           .from = r,
                           .frees_memory = frees_memory};
    backup_chain_rewind(&r->choice.chain);
    return rewind_plan(ret, why);
}

static enum err plan(struct restore *r, struct explain *why)
{
    TRY(make_plan(r, false, &r->rewind, why));
    if (r->records + r->expired + r->rewind.keys_n[REWIND_REMOVE] == 0) {
        return restore_refuse_prefix(r, why);
    }
    return OK;
}

static void print_plan(const struct restore *r)
{
    const uint64_t at_ms = r->choice.chain.link[0].reader.head.at_ms, now_ms = clock_wall_ms();
    const uint64_t age_s = now_ms > at_ms ? (now_ms - at_ms) / 1000 : 0;
    char when[BACKUP_TIME_TEXT];

    backup_choice_describe(r->cli, &r->choice, r->is_proven, NULL);
    cli_print("The prefix goes back to %s, which is %" PRIu64 " h %" PRIu64 " min %" PRIu64
              " s ago, in all databases.\n",
              time_of_backup(r, when), age_s / 3600, age_s / 60 % 60, age_s % 60);
    rewind_describe(&r->rewind, NULL);
}

/* Returns whether the restore goes on. Otherwise the command ends with *ret_exit. */
static bool agree_on_plan(const struct restore *r, int *ret_exit)
{
    char when[BACKUP_TIME_TEXT];

    *ret_exit = CLI_OK;
    if (!r->cli->json) {
        print_plan(r);
    }
    if (r->is_dry_run && r->cli->json) {
        json_t *object = json_pack("{s:s,s:b,s:s}", "status", "OK", "dry_run", true, "to",
                                   backup_choice_selector(&r->choice, when));

        backup_choice_describe(r->cli, &r->choice, r->is_proven, object);
        rewind_describe(&r->rewind, object);
        cli_json_print(object);
        return false;
    }
    if (r->is_dry_run) {
        cli_print("Nothing was changed, because of --dry-run. Use --to %s for this backup.\n",
                  backup_choice_selector(&r->choice, when));
        return false;
    }
    if (!r->is_confirmed && !rewind_is_confirmed(r->cli)) {
        (void)fflush(stdout);
        *ret_exit = cli_fail(r->cli, CLI_USAGE, "USAGE",
                             "nothing was changed, because the plan was not confirmed; to carry it "
                             "out, run %s --yes",
                             how_to_complete(r).text);
        return false;
    }
    if (!r->cli->json) {
        cli_print("If this is interrupted, %s completes it.\n", how_to_complete(r).text);
        (void)fflush(stdout);
    }
    return true;
}

static int fail_incomplete(const struct restore *r, enum err err, const struct explain *why)
{
    struct explain outcome;

    explain(&outcome, "; the restore is INCOMPLETE, and %s completes it once this is fixed",
            how_to_complete(r).text);
    return backup_fail(r->cli, err, why, outcome.text);
}

/* Keys are removed first, because the restore may need their memory. Returns as agree_on_plan. */
static bool begin_rewind(struct restore *r, int *ret_exit)
{
    struct explain why;
    enum err err = plan(r, &why);

    if (err != OK) {
        *ret_exit = backup_fail(r->cli, err, &why, "; nothing was written");
        return false;
    }
    if (!agree_on_plan(r, ret_exit)) {
        return false;
    }
    err = rewind_remove_keys(&r->rewind, &why);
    if (err != OK) {
        *ret_exit = fail_incomplete(r, err, &why);
    }
    return err == OK;
}

/* ---- the command ---- */

/* BAK-23. A key is written beside the value that it replaces, so that readers never miss it. If the
 * store has no memory for that, the keys that differ are removed first. */
static enum err write_or_make_space(struct restore *r, struct explain *why)
{
    const bool may_remove = r->existing == REPLACE;

    if (!(may_remove && r->would_evict)) {
        write_all(r);
        if (!may_remove || (r->result.by_status[AVO_HOST_MEMORY] == 0 &&
                            r->result.by_status[AVO_ENCLAVE_MEMORY] == 0)) {
            return OK;
        }
    }
    TRY(make_plan(r, true, &r->rest, why));
    TRY(rewind_remove_keys(&r->rest, why));
    r->writes_rest = true;
    write_all(r);
    if (!is_incomplete(&r->result) && r->result.broken.n == 0) {
        r->result.done_n = r->records; /* The others were in place already. */
    }
    return OK;
}

static enum err open_backup(struct restore *r, struct explain *why)
{
    const uint64_t began_ms = clock_now_ms();
    struct temporary_load load = {0};

    TRY(backup_choose(r->cli, &r->source, &r->choice, why));
    if (!r->rehearses) {
        return OK;
    }
    TRY(measure(r, &load, why));
    r->read_ms = clock_now_ms() - began_ms;
    return temporary_cluster_start(&load, &r->temporary, why);
}

static bool open_client(struct restore *r, const char *client_yaml, int *ret_exit)
{
    struct cli target = *r->cli;

    target.cluster = client_yaml;
    r->client =
        cli_open(&target, &(struct avo_options){.in_flight_max = TRANSFER_WINDOW}, ret_exit);
    return r->client != nullptr;
}

static int run(struct restore *r)
{
    const uint64_t began_ms = clock_now_ms();
    struct explain why;
    enum err err;
    int code;

    /* The choice of a backup depends on this client's CA, which it updates when it connects. */
    if (!r->rehearses && !open_client(r, r->cli->cluster, &code)) {
        return code;
    }
    err = open_backup(r, &why);
    if (err == OK && r->rehearses && !open_client(r, r->temporary.client_yaml, &code)) {
        return code;
    }
    if (err == OK) {
        err = restore_check(r, &why);
    }
    if (err == OK && !r->rehearses) {
        err = restore_check_space(r, &why);
    }
    if (err != OK) {
        return backup_fail(r->cli, err, &why, r->rehearses ? "" : "; nothing was written");
    }
    if (r->rewinds && !begin_rewind(r, &code)) {
        return code;
    }
    err = write_or_make_space(r, &why);
    if (err != OK) {
        return fail_incomplete(r, err, &why);
    }
    r->restore_ms = clock_now_ms() - began_ms - r->read_ms;
    if (r->rehearses && !is_incomplete(&r->result) && r->result.broken.n == 0) {
        err = compare_all(r, &why);
    }
    if (interrupt_is_pending()) {
        return CLI_UNAVAILABLE;
    }
    return err == OK ? report(r, (double)(clock_now_ms() - began_ms) / 1000)
                     : backup_fail(r->cli, err, &why, "");
}

/* `rule` and `time` are the words of --existing and --to, or NULL. */
static enum err read_options(struct restore *r, const char *rule, const char *time,
                             struct explain *why)
{
    static const char *const rules[RULES] = {"refuse", "keep", "replace"};

    while (rule != NULL && r->existing < RULES && strcmp(rule, rules[r->existing]) != 0) {
        r->existing++;
    }
    r->rewinds = time != NULL;
    if (r->existing == RULES) {
        explain(why, "--existing %s: must be refuse, keep or replace", rule);
    } else if (r->rehearses && r->existing != REFUSE) {
        explain(why, "--existing has no effect with --rehearse, whose cluster is empty");
    } else if (!r->rewinds && (r->is_dry_run || r->is_confirmed)) {
        explain(why, "--dry-run and --yes are only for --to; 'avocado backup --verify' checks a "
                     "backup without writing");
    } else if (!r->rewinds) {
        return OK;
    } else if (r->wanted.prefix_len == 0) {
        explain(why, "--to removes keys, and so needs a --prefix that is not empty");
    } else if (r->rehearses || (rule != NULL && r->existing != REPLACE)) {
        explain(why, "--to replaces the keys of this cluster; leave out --rehearse and --existing");
    } else {
        r->existing = REPLACE;
        return backup_time_parse(time, clock_wall_ms(), &r->source.to, why);
    }
    return ERR_USAGE;
}

int cmd_restore(struct cli *c, int argc, char **argv)
{
    const char *prefix = NULL, *rule = NULL, *time = NULL;
    struct restore r = {.cli = c, .undecided.create_file = scratch_open};
    bool key_hex = false;
    const struct option_spec specs[] = {
        TEXT_OPTION("key", "FILE", &r.source.key,
                    "the private key that opens it (default: recovery.key beside client.yaml)"),
        TEXT_OPTION("existing", "RULE", &rule,
                    "what to do if keys already exist with other values: refuse (default), keep "
                    "or replace"),
        TEXT_OPTION("prefix", "P", &prefix, "only keys that begin with P"),
        FLAG_OPTION("key-hex", &key_hex, "P is hexadecimal"),
        TEXT_OPTION("to", "TIME", &time,
                    "bring the prefix back to the last backup by then, and remove newer keys: 10m "
                    "(ago), 2027-01-04T09:30:00Z, a backup's name, or now"),
        FLAG_OPTION("dry-run", &r.is_dry_run, "with --to: only show what would change"),
        FLAG_OPTION("yes", &r.is_confirmed, "with --to: do not ask before the changes"),
        TEXT_OPTION("ca", "FILE", &r.source.trust.ca,
                    "trust the clients of this CA, and not those of this cluster"),
        FLAG_OPTION("any-signer", &r.source.trust.allows_any_signer,
                    "accept a signer that is revoked or, without --ca, unknown"),
        FLAG_OPTION("rehearse", &r.rehearses,
                    "restore into a temporary cluster on this machine instead, and check it"),
        {0},
    };
    struct explain why;
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"restore", specs, 1, 1}, argc, argv, &rest, &code)) {
        return code;
    }
    if (backup_read_prefix(prefix, key_hex, &r.wanted, &why) != OK ||
        read_options(&r, rule, time, &why) != OK) {
        return cli_fail_err(c, ERR_USAGE, why.text);
    }
    r.source.path = argv[rest];
    r.source.prefix = (struct bytes){r.wanted.prefix, r.wanted.prefix_len};
    r.source.trust.use = r.rehearses ? BACKUP_INSPECT : BACKUP_RESTORE;
    code = run(&r);
    broken_list_clear(&r.result.broken);
    rewind_close(&r.rewind);
    rewind_close(&r.rest);
    avo_close(r.client);
    backup_choice_close(&r.choice);
    temporary_cluster_stop(&r.temporary);
    return code;
}
