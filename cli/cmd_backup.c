// SPDX-License-Identifier: Apache-2.0
/* avocado backup: takes a backup, or checks one. */
#include "admin/backup/backup_choice.h"
#include "admin/backup/backup_scan.h"
#include "admin/backup/backup_take.h"
#include "admin/backup/s3_backups.h"
#include "admin/cas_link.h"
#include "admin/owner_files.h"
#include "admin/supervisor/backup_schedule.h"
#include "cli/commands.h"
#include "client/identity/renew.h"
#include "os/clock.h"
#include "trusted/config/explain.h"

#include <inttypes.h>
#include <signal.h>
#include <unistd.h>

struct backup_line {
    const char *file, *to, *since, *key, *ca, *prefix;
    uint64_t rate;
    bool verifies, is_scheduled, if_due, finds_last, forces, key_hex, is_snapshot, is_key_by_key;
    bool allows_any_signer;
};

static enum err count_records(struct backup_chain *chain, struct object_check *objects, uint64_t *n,
                              struct explain *why)
{
    struct backup_progress progress = {.what = "checking"};

    for (struct backup_record r;; (*n)++) {
        struct stored_record record;

        TRY(backup_chain_next(chain, &r, why));
        if (r.key.n == 0) {
            return object_check_verify(objects, why) == AVO_OK ? OK : ERR_IO;
        }
        record = stored_record_of_backup(&r);
        object_check_add(objects, &record);
        backup_progress_show(&progress, *n);
    }
}

static enum avo_status outcome_of(const struct broken_list *broken)
{
    return broken->n == 0 ? AVO_OK : AVO_INTEGRITY;
}

static int verify(const struct cli *c, const struct backup_line *l, struct backup_choice *choice)
{
    const struct backup_source source = {
        .path = l->file, .key = l->key, .trust = {l->ca, l->allows_any_signer, BACKUP_INSPECT}};
    struct backup_chain *chain = &choice->chain;
    struct broken_list broken = {0};
    struct object_check objects = object_check_for(&broken);
    bool is_proven = false;
    struct explain why;
    json_t *object = NULL;
    uint64_t n = 0;
    enum err err = backup_choose(c, &source, choice, &why);
    enum avo_status outcome;

    err = err == OK ? count_records(chain, &objects, &n, &why) : err;
    err = err == OK ? backup_origin_check(c, chain, &source.trust, &is_proven, &why) : err;
    backup_progress_end();
    record_spool_clear(&objects.spool);
    if (err != OK) {
        broken_list_clear(&broken);
        return backup_fail(c, err, &why, "");
    }
    outcome = broken.n == 0 ? backup_choice_judge(choice) : AVO_INTEGRITY;
    if (c->json) {
        object =
            json_pack("{s:s,s:I}", "status", avo_status_name(outcome), "records", (json_int_t)n);
        broken_list_to_json(&broken, object);
    } else if (broken.n != 0) {
        cli_print("%s: %" PRIu64 " BROKEN OBJECTS, which it cannot restore; %" PRIu64 " records\n",
                  chain->link[0].path, broken.n, n);
    } else {
        cli_print("%s: intact, %" PRIu64 " records\n", chain->link[0].path, n);
    }
    backup_choice_describe(c, choice, is_proven, object);
    if (broken.n == 0) {
        backup_choice_retain(c, choice, object);
    }
    if (c->json) {
        cli_json_print(object);
    }
    broken_list_clear(&broken);
    return cli_exit_of(outcome);
}

static enum err open_base(const struct backup_line *l, struct backup_job *j, struct explain *why)
{
    const struct backup_reader *newest = &j->base->link[0].reader;

    TRY(backup_chain_open(j->cli, l->since, l->key, j->base, why));
    if (j->base->n == BACKUP_CHAIN_MAX) {
        explain(why, "%s is the last of %d backups in an incremental chain; take a full one",
                l->since, BACKUP_CHAIN_MAX);
        return ERR_USAGE;
    }
    if (l->prefix != NULL &&
        !bytes_equal((struct bytes){j->head.prefix, j->head.prefix_len},
                     (struct bytes){newest->head.prefix, newest->head.prefix_len})) {
        explain(why, "%s was taken with another --prefix; leave the option out", l->since);
        return ERR_USAGE;
    }
    j->head = newest->head;
    memcpy(j->head.base, newest->sealed->id, sizeof(j->head.base));
    return OK;
}

static void report(const struct backup_job *j, double seconds)
{
    if (j->cli->json) {
        json_t *object =
            json_pack("{s:s,s:I,s:I,s:I,s:I,s:f,s:b}", "status",
                      avo_status_name(outcome_of(&j->broken)), "records", (json_int_t)j->records,
                      "changed", (json_int_t)j->changed, "deleted", (json_int_t)j->deleted, "bytes",
                      (json_int_t)j->bytes, "seconds", seconds, "snapshot", j->is_one_instant);

        broken_list_to_json(&j->broken, object);
        if (j->damaged_path[0] != '\0') {
            cli_json_bytes(object, "file", j->damaged_path, strlen(j->damaged_path));
        }
        cli_json_print(object);
        return;
    }
    cli_print("backup: %" PRIu64 " records%s", j->records,
              j->is_one_instant ? " at one point in time" : "");
    if (j->base != NULL) {
        cli_print(" (%" PRIu64 " new or changed, %" PRIu64 " deleted)", j->changed, j->deleted);
    }
    cli_print(", %" PRIu64 " bytes in %.2f s, sealed for %s\n", j->bytes, seconds, j->recipients);
    if (!j->is_one_instant) {
        cli_print("%s\n", BACKUP_MAY_SPLIT);
    }
    if (j->broken.n != 0) {
        cli_error("%" PRIu64 " objects are broken in the cluster, so this backup lacks them; keep "
                  "the older backups, and see 'avocado check'",
                  j->broken.n);
    }
    if (j->damaged_path[0] != '\0') {
        cli_error("the older backup was NOT replaced; the new one is %s", j->damaged_path);
    }
}

/* A restore goes by the rules in the signer's certificate (BAK-21), which lacks the rights that
 * were granted later. If the renewal fails, the backup fails and says why. */
static void renew_if_rights_are_lacking(const struct backup_job *j)
{
    const struct renew_order order = {.timeout_ms = cas_link_wait_ms(CAS_LINK_TIMEOUT)};
    struct identity *id = nullptr;
    struct explain unused;
    struct profile p;

    if (profile_load(cli_cluster_path(j->cli), &p, &unused) == OK &&
        identity_from_files(p.ca_file, p.cert_file, p.key_file, clock_wall_ms() / 1000, &id,
                            &unused) == OK &&
        !backup_may_be_signed_by(identity_self(id), &j->head)) {
        (void)renew_files(&p, &order, &unused);
    }
    identity_free(id);
}

/* `stream` is NULL unless the backup goes to standard output. */
static int take(const struct cli *c, const struct backup_line *l, struct backup_chain *chain,
                FILE *stream)
{
    char usual[PATH_MAX];
    struct backup_job j = {
        .cli = c,
        .recipients = l->to != NULL ? l->to : backup_beside_profile(c, "recovery.pub", usual),
        .may_ask_cas = l->to == nullptr,
        .base = l->since == NULL ? NULL : chain,
        .base_ca = l->ca,
        .mode = l->is_key_by_key ? RANGE_KEY_BY_KEY : RANGE_ONE_INSTANT,
        .rate = l->rate};
    uint64_t began_ms = clock_now_ms();
    struct explain why;
    enum err err = backup_read_prefix(l->prefix, l->key_hex, &j.head, &why);
    int code;

    err = err == OK && j.base != NULL ? open_base(l, &j, &why) : err;
    if (err == OK) {
        renew_if_rights_are_lacking(&j);
        j.client = cli_open(c, NULL, &code);
        if (j.client == NULL) {
            return code;
        }
        err = stream != NULL ? backup_to_stream(&j, stream, "standard output", &why)
                             : backup_to_file(&j, l->file, l->forces, &why);
        avo_close(j.client);
    }
    if (err != OK) {
        code = backup_fail(c, err, &why, "; no backup was made");
    } else {
        report(&j, (double)(clock_now_ms() - began_ms) / 1000);
        code = cli_exit_of(outcome_of(&j.broken));
    }
    broken_list_clear(&j.broken);
    return code;
}

/* Reports, JSON included, go to standard error instead. */
static int take_to_stdout(const struct cli *c, const struct backup_line *l,
                          struct backup_chain *chain)
{
    FILE *stream = isatty(STDOUT_FILENO) ? NULL : fdopen(dup(STDOUT_FILENO), "w");
    int code;

    if (stream == NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "a backup is binary data; name a file, or redirect standard output");
    }
    (void)dup2(STDERR_FILENO, STDOUT_FILENO);
    code = take(c, l, chain, stream);
    (void)fclose(stream);
    return code;
}

static const char *contradiction(const struct backup_line *l)
{
    bool shapes = l->to != NULL || l->since != NULL || l->prefix != NULL || l->forces ||
                  l->is_snapshot || l->is_key_by_key;

    if (l->is_scheduled && (shapes || l->verifies)) {
        return "--scheduled goes with --rate and --if-due only; the policy says the rest";
    }
    if (l->if_due && !l->is_scheduled) {
        return "--if-due goes with --scheduled";
    }
    if (l->finds_last && (!l->is_scheduled || l->if_due)) {
        return "--find-last goes with --scheduled alone";
    }
    if (!l->verifies &&
        (s3_is_location(l->file) || (l->since != NULL && s3_is_location(l->since)))) {
        return "only scheduled backups go to S3; put 's3' into the policy's section 'backup', "
               "and run 'avocado backup --scheduled D'";
    }
    if (l->verifies && shapes) {
        return "--verify goes with --key, --ca and --any-signer only";
    }
    if (!l->verifies && l->allows_any_signer) {
        return "--any-signer goes with --verify";
    }
    if (!l->verifies && l->since == NULL && (l->key != NULL || l->ca != NULL)) {
        return "--key and --ca go with --verify or --since; --to names the keys to seal for";
    }
    if (l->is_snapshot && l->is_key_by_key) {
        return "--snapshot and --key-by-key exclude each other";
    }
    return l->rate != 0 && l->rate < 1000 ? "--rate must be 1000 or more, or 0 for no limit" : NULL;
}

int cmd_backup(struct cli *c, int argc, char **argv)
{
    struct backup_line l = {.rate = BACKUP_RATE_DEFAULT};
    const struct option_spec specs[] = {
        TEXT_OPTION(
            "to", "FILE", &l.to,
            "encrypt for these public keys in PEM (default: recovery.pub beside client.yaml)"),
        TEXT_OPTION("since", "OLD", &l.since,
                    "save only what has changed since the backup OLD; keep both files in one "
                    "folder"),
        TEXT_OPTION("prefix", "P", &l.prefix, "only keys that begin with P"),
        FLAG_OPTION("key-hex", &l.key_hex, "P is hexadecimal"),
        FLAG_OPTION("snapshot", &l.is_snapshot,
                    "fail if the backup cannot be a point-in-time snapshot"),
        FLAG_OPTION("key-by-key", &l.is_key_by_key,
                    "take no snapshot; the backup may then hold parts of transactions"),
        {"rate", "N", "read at most N records a second (default 250000; 0: no limit)",
         OPTION_NUMBER, &l.rate, 0, UINT32_MAX, NULL},
        FLAG_OPTION("force", &l.forces, "replace FILE, once the new backup is complete"),
        FLAG_OPTION("verify", &l.verifies,
                    "check every record of FILE, or of the newest backup in a folder or bucket; "
                    "needs no cluster"),
        TEXT_OPTION("key", "FILE", &l.key,
                    "private key for --verify and --since (default: recovery.key beside "
                    "client.yaml)"),
        TEXT_OPTION("ca", "FILE", &l.ca, "refuse a backup that no client of this CA has signed"),
        FLAG_OPTION("any-signer", &l.allows_any_signer,
                    "with --verify: accept a signer that is revoked or unknown"),
        FLAG_OPTION("scheduled", &l.is_scheduled,
                    "take the backup that the policy asks for, now; D is the folder of a CAS"),
        FLAG_OPTION("if-due", &l.if_due, "with --scheduled: only if that backup is due"),
        FLAG_OPTION("find-last", &l.finds_last,
                    "with --scheduled: only check that the last backup still exists"),
        {0},
    };
    struct backup_choice choice = {0};
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"backup", specs, 1, 1}, argc, argv, &rest, &code)) {
        return code;
    }
    l.file = argv[rest];
    if (contradiction(&l) != NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "%s", contradiction(&l));
    }
    (void)signal(SIGXFSZ, SIG_IGN); /* a limit on the size of files is an error like a full disk */
    if (l.is_scheduled) {
        owner_become_user_of(l.file);
        return l.finds_last ? backup_find_last(c, l.file)
                            : backup_scheduled(c, l.file, l.rate, l.if_due);
    }
    code = l.verifies                 ? verify(c, &l, &choice)
           : strcmp(l.file, "-") == 0 ? take_to_stdout(c, &l, &choice.chain)
                                      : take(c, &l, &choice.chain, NULL);
    backup_choice_close(&choice);
    return code;
}
