// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/backup_schedule.h"

#include "admin/backup/s3_backups.h"
#include "admin/cas_link.h"
#include "admin/supervisor/backup_attested.h"
#include "admin/supervisor/backup_outbox.h"
#include "admin/verify_files.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "os/spawn.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { LOOK_MS = 5000, LOOK_TIMEOUT_MS = 500, HOST_TIMEOUT_MS = 2000 };
enum { PATIENT_MS = 10000, RARELY_MS = 30000 }; /* The policy may have got a schedule unnoticed. */
enum { YIELD_MS = LOOK_MS, FIND_S = 15, FIND_IN_BUCKET_MS = 10000, PASS_MAX = 128 };

/* The CAS gives out one name in a second (BAK-20), and other machines may ask too. */
constexpr uint64_t NEXT_NAME_MS = 5000;

static const char pass_file[] = "cas/cas.db.pass";

static bool has_owner_key(int dir)
{
    return faccessat(dir, "owner.key", R_OK, 0) == 0;
}

static enum err open_cas(int dir, struct cas_link *ret, struct explain *why)
{
    const struct cas_link_files files = {NULL, "ca/ca.crt",
                                         has_owner_key(dir) ? "owner.key" : NULL};

    return cas_link_open_files(dir, &files, ret, why);
}

/* A host without the owner's key is known by the pass of its CAS. */
static json_t *with_pass(int dir, json_t *body)
{
    char pass[PASS_MAX];

    if (slurp_into(dir, pass_file, pass, sizeof(pass)) > 0) {
        (void)json_object_set_new(body, "pass", json_string(pass));
    }
    return body;
}

/* For the supervisor, which has other duties. Takes `body` over; without one it is a GET. Returns
 * NULL without an answer. `line` may be NULL. */
static json_t *ask_briefly(int dir, const char *path, json_t *body, struct https_line **line,
                           struct explain *why)
{
    /* The supervisor of a local cluster has urgent duties. That of a host's CAS can wait. */
    const struct cas_link_ask ask = {body == NULL ? "GET" : "POST", path, with_pass(dir, body),
                                     has_owner_key(dir) ? LOOK_TIMEOUT_MS : HOST_TIMEOUT_MS};
    struct cas_link cas = {0};
    json_t *answer = NULL;

    if (open_cas(dir, &cas, why) != OK) {
        json_decref(body);
        cas_link_close(&cas);
        return NULL;
    }
    cas.at.line = line;
    if (cas_link_call(&cas, &ask, &answer, why) != OK) {
        json_decref(answer);
        answer = NULL;
    }
    cas_link_close(&cas);
    return answer;
}

static bool limit_finder(const void *unused)
{
    (void)unused;
    (void)alarm(FIND_S);
    return true;
}

/* A folder or a bucket may hang, so a process of its own looks there. It runs several times a
 * minute, and therefore writes no log. */
static void start_finder(int dir, struct backup_duty *d)
{
    char program[PATH_MAX];

    if (d->finder <= 0 && cli_find_program("avocado", program)) {
        const char *const argv[] = {"avocado", "backup", "--scheduled", ".", "--find-last", NULL};

        d->finder = spawn(&(struct spawn){.program = program,
                                          .argv = argv,
                                          .dir = dir,
                                          .output = SPAWN_NULL,
                                          .closes_others = true,
                                          .dies_with_parent = true,
                                          .prepare = limit_finder});
    }
}

/* A CAS that is only slow must not cost a backup. So the processes that take one and look for the
 * last one are started anyway: they wait much longer for it, and it tells them if nothing is
 * due. */
static bool go_on_unanswered(int dir, struct backup_duty *d, const struct explain *why)
{
    const uint64_t pause_ms = d->is_scheduled ? PATIENT_MS : RARELY_MS;

    if (!d->is_unanswered) {
        d->is_unanswered = true;
        d->patient_ms = d->asked_ms;
        if (d->is_scheduled) {
            node_log("warning",
                     "cannot ask whether a backup is due: %s; from now on 'avocado backup' asks "
                     "with a longer timeout, and writes to log/backup.log",
                     why->text);
        }
    }
    if (d->asked_ms < d->patient_ms + pause_ms || !(d->needs_no_key || has_owner_key(dir)) ||
        node_process_peek(dir, NODE_CAS).state != NODE_ALIVE) {
        return false;
    }
    d->patient_ms = d->asked_ms;
    start_finder(dir, d);
    return true;
}

/* Whether the pass of this machine's member stands in for the owner's key (BAK-12, BAK-24). */
static bool needs_no_key(const json_t *health)
{
    return field_flag(health, "backup_attested") || field_flag(health, "backup_by_members");
}

static bool lacks_recipients(int dir, const json_t *health)
{
    return !field_flag(health, "backup_attested") && field_flag(health, "backup_lacks_keys") &&
           faccessat(dir, "recovery.pub", R_OK, 0) != 0;
}

/* Asks the CAS what is due. Returns whether this machine is to take a backup. */
static bool poll_schedule(int dir, struct backup_duty *d)
{
    struct explain why;
    json_t *health = ask_briefly(dir, "/v1/health", NULL, d->line, &why);

    if (d->finder > 0 && waitpid(d->finder, NULL, WNOHANG) != 0) {
        d->finder = 0;
    }
    if (health == NULL) {
        return go_on_unanswered(dir, d, &why);
    }
    d->is_unanswered = false;
    d->is_scheduled = field_number(health, "backup_every_s") != 0;
    d->needs_no_key = needs_no_key(health);
    d->lacks_recipients = lacks_recipients(dir, health);
    if (!(d->needs_no_key || has_owner_key(dir))) {
        json_decref(health);
        return false;
    }
    if (field_flag(health, "backup_check_due")) {
        start_finder(dir, d);
    }
    d->due_ms = !field_flag(health, "backup_due") ? 0 : d->due_ms != 0 ? d->due_ms : d->asked_ms;
    json_decref(health);
    return d->due_ms != 0 && d->asked_ms >= d->due_ms + (d->yields ? YIELD_MS : 0);
}

enum err backup_duty(struct supervision *v, void *duty, struct explain *why)
{
    struct backup_duty *d = duty;
    struct service *child;
    bool is_our_turn;

    if (clock_now_ms() - d->asked_ms < LOOK_MS) {
        return OK;
    }
    d->asked_ms = clock_now_ms();
    if (faccessat(v->dir, "owner.key", R_OK, 0) != 0 && errno != ENOENT) {
        explain(
            why,
            "owner.key: %s, so this machine takes no backups; give the file to the user of this "
            "folder",
            strerror(errno));
        return ERR_USAGE;
    }
    is_our_turn = poll_schedule(v->dir, d);
    /* Renewing the attempt keeps other machines from beginning one beside a long backup. */
    if (d->child != NULL && service_runs(d->child)) {
        json_decref(ask_briefly(v->dir, "/v1/backup", json_object(), NULL, why));
        return OK;
    }
    if (!is_our_turn) {
        return OK;
    }
    /* An attempt that must fail would put off those of the other machines. */
    if (d->yields && d->lacks_recipients) {
        explain(why, "a backup is due; to take it here, copy recovery.pub into this folder");
        return ERR_USAGE;
    }
    TRY(supervision_service(v, NODE_BACKUP, &child, why));
    if (service_is_due(child)) {
        const struct node_words w = {
            .start = {.dir = v->dir,
                      .program = child->program,
                      .node = NODE_BACKUP,
                      .argv = {"avocado", "backup", "--scheduled", ".", "--if-due"}}};

        service_start(child, &w);
        child->is_leaving = true;
        d->child = child;
        d->due_ms = 0;
    }
    return OK;
}

/* ---- one backup ---- */

static enum err fail_file(const char *path, struct explain *why)
{
    explain(why, "%s: %s", path, strerror(errno));
    return ERR_IO;
}

/* A new identity each time has the rights of the present policy and cannot have run out. */
static enum err log_in(const struct cas_link *cas, struct backup_job *j, struct explain *why)
{
    char pass[PASS_MAX];
    const bool has_pass = slurp_into(AT_FDCWD, pass_file, pass, sizeof(pass)) > 0;
    const struct verify_wishes w = {.out = j->cli->cluster,
                                    .client = CAS_BACKUP_CLIENT,
                                    .owner_key = has_owner_key(AT_FDCWD) ? "owner.key" : nullptr,
                                    .pass = has_pass ? pass : nullptr,
                                    .cas = cas->address,
                                    .ca_pem = cas->ca_pem,
                                    .peer = &cas->at,
                                    .timeout_ms = cas_link_wait_ms(CAS_LINK_TIMEOUT)};
    struct verify_written written = {0};

    TRY(verify_files_write(&w, &written, why));
    return avo_open(w.out, NULL, &j->client, why->text, sizeof(why->text)) == AVO_OK
               ? OK
               : ERR_UNAVAILABLE;
}

static enum err take_into(const struct cas_link *cas, struct backup_job *j, const json_t *order,
                          const char *folder, struct explain *why)
{
    const char *series = field_text(order, "series");
    char name[BACKUP_NAME_MAX], pattern[BACKUP_NAME_MAX], path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/%s", folder,
                   backup_name(series, field_number(order, "at"), name));
    if (!mkdir_flushed(AT_FDCWD, folder, 0700) && errno != EEXIST) {
        return fail_file(folder, why);
    }
    if (access(path, F_OK) == 0) { /* BAK-20 */
        explain(why, "%.300s exists already, and is not replaced; take the backup again", path);
        return ERR_BUSY;
    }
    (void)snprintf(pattern, sizeof(pattern), "avocado-%s-*Z.backup.partial", series);
    backup_remove_files(folder, pattern, "");
    broken_list_clear(&j->broken);
    if (field_flag(order, "attested")) {
        TRY(backup_attested_to_file(j, cas->address, path, why));
    } else {
        TRY(j->client == NULL ? log_in(cas, j, why) : OK);
        TRY(backup_to_file(j, path, false, why));
    }
    if (j->broken.n != 0) { /* BAK-9. The command might overwrite the last good backup. */
        (void)snprintf(pattern, sizeof(pattern), "avocado-%s-*Z.backup" BACKUP_DAMAGED, series);
        backup_remove_files(folder, pattern, strrchr(j->damaged_path, '/') + 1);
        explain(why,
                "%" PRIu64 " objects are broken in the cluster, so this backup does not count and "
                "replaces no older one; see 'avocado check'",
                j->broken.n);
        return ERR_INTEGRITY;
    }
    node_log("info", "%s: %" PRIu64 " records, %" PRIu64 " bytes, %s", path, j->records, j->bytes,
             j->is_one_instant ? "taken at one point in time" : BACKUP_MAY_SPLIT);
    return OK;
}

/* A folder that is full or gone must not keep the backup from the other destinations. */
static enum err take(const struct cas_link *cas, struct backup_job *j, struct backup_outbox *outbox,
                     struct explain *why)
{
    const char *folder = field_text(outbox->order, "folder");
    enum err err = folder[0] == '\0' ? ERR_IO : take_into(cas, j, outbox->order, folder, why);

    if (err == ERR_IO) {
        if (folder[0] != '\0') {
            node_log("warning", "%s; the backup is taken into " BACKUP_OUTBOX, why->text);
        }
        folder = BACKUP_OUTBOX;
        err = take_into(cas, j, outbox->order, folder, why);
        backup_remove_files(folder, "*" BACKUP_DAMAGED, "");
    }
    if (err == OK) {
        backup_outbox_add(outbox, folder, j->bytes);
    }
    return err;
}

/* Takes `body` over. `ret` may be NULL. */
static enum err tell_cas(const struct cas_link *cas, json_t *body, json_t **ret,
                         struct explain *why)
{
    const struct cas_link_ask ask = {"POST", "/v1/backup", with_pass(AT_FDCWD, body),
                                     CAS_LINK_TIMEOUT};
    json_t *answer = NULL;
    const enum err err = cas_link_call_retrying(cas, &ask, ret != NULL ? ret : &answer, why);

    json_decref(answer);
    return err;
}

static void explain_failures(json_t *failures, struct explain *why)
{
    struct explain all = {""};
    const char *key;
    json_t *reason;

    json_object_foreach(failures, key, reason)
    {
        explain(why, "%s%s%s: %s", all.text, all.text[0] == '\0' ? "" : "; nor for ", key,
                json_string_value(reason));
        all = *why;
    }
    explain(why, "the backup is taken and will be sent again, but could not be stored for %s",
            all.text);
}

/* Even without a new backup, the destinations get what they have missed. */
static enum err follow_order(const struct cas_link *cas, struct backup_job *j, json_t *order,
                             bool if_due, struct explain *why)
{
    json_t *failures = json_object();
    struct backup_outbox outbox;
    struct explain reason;
    enum err err = OK;
    int64_t at;

    backup_outbox_open(order, &outbox);
    if (!(if_due && backup_outbox_suffices(&outbox)) && (err = take(cas, j, &outbox, why)) != OK) {
        (void)json_object_set_new(failures, "backup", json_string(why->text));
    }
    avo_close(j->client);
    at = backup_outbox_deliver(&outbox, failures);
    backup_outbox_close(&outbox);
    if (json_object_size(failures) == 0) {
        json_decref(failures);
        return tell_cas(cas,
                        json_pack("{s:I,s:s,s:s}", "taken", (json_int_t)at, "before_shrink",
                                  outbox.before_shrink, "s3", field_text(order, "s3")),
                        NULL, why);
    }
    if (err == OK) {
        explain_failures(failures, why);
        err = ERR_IO;
    } else if (err == ERR_INTEGRITY && j->broken.n != 0) { /* This has an alarm of its own. */
        (void)json_object_del(failures, "backup");
        (void)tell_cas(cas, json_pack("{s:I}", "broken", (json_int_t)j->broken.n), NULL, &reason);
    }
    if (tell_cas(cas, json_pack("{s:i,s:o}", "found", 0, "failed", failures), NULL, &reason) !=
        OK) {
        node_log("warning", "status cannot show this failure: %s", reason.text);
    }
    return err;
}

static enum err take_ordered(struct backup_job *j, bool if_due, bool *ret_is_taken,
                             struct explain *why)
{
    json_t *order = NULL;
    struct cas_link cas;
    enum err err;

    TRY(open_cas(AT_FDCWD, &cas, why));
    cas.retry_ms = NEXT_NAME_MS;
    err = tell_cas(&cas, json_pack("{s:b}", "if_due", if_due), &order, why);
    *ret_is_taken = json_object_get(order, "at") != NULL;
    if (err == OK && *ret_is_taken) {
        err = follow_order(&cas, j, order, if_due, why);
    }
    broken_list_clear(&j->broken);
    json_decref(order);
    cas_link_close(&cas);
    return err;
}

int backup_scheduled(const struct cli *c, const char *dir, uint64_t rate, bool if_due)
{
    const struct cli client = {.cluster = BACKUP_WORK "/client.yaml"};
    struct backup_job j = {.cli = &client,
                           .recipients = "recovery.pub",
                           .may_ask_cas = true,
                           .rate = rate,
                           .is_of_series = true};
    struct explain why = {"a scheduled backup is under way already"};
    enum err err = ERR_BUSY;
    bool is_taken = false;
    int lock;

    if (if_due) { /* A supervisor has started it. */
        log_queue_start_with_stdout();
    }
    if (chdir(dir) != 0 || !(has_owner_key(AT_FDCWD) || access(pass_file, R_OK) == 0)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "%s/owner.key: %s; name the folder of 'up', 'init' or a member of the CAS",
                        dir, strerror(errno));
    }
    lock = mkdir(BACKUP_WORK, 0700) == 0 || errno == EEXIST
               ? open(BACKUP_WORK, O_RDONLY | O_CLOEXEC)
               : -1;
    if (lock < 0) {
        return cli_fail_err(c, fail_file(BACKUP_WORK, &why), why.text);
    }
    if (flock(lock, LOCK_EX | LOCK_NB) == 0) {
        backup_remove_files(BACKUP_WORK, "*", "");
        err = take_ordered(&j, if_due, &is_taken, &why);
        backup_remove_files(BACKUP_WORK, "*", "");
    }
    (void)close(lock);
    if (err == OK && c->json) {
        cli_json_print(json_pack("{s:s,s:I,s:b}", "status", "OK", "records", (json_int_t)j.records,
                                 "taken", is_taken));
    } else if (err == OK && !is_taken) {
        cli_print("no backup is due, or another machine has begun it\n");
    }
    return err == OK ? CLI_OK : backup_fail(c, err, &why, "");
}

/* ---- the files that a machine needs ---- */

static void add_if_missing(int dir, const char *name, bool is_needed, json_t *list)
{
    if (is_needed && faccessat(dir, name, R_OK, 0) != 0) {
        (void)json_array_append_new(list, json_string(name));
    }
}

json_t *backup_missing_files(int dir, const json_t *health)
{
    json_t *list = json_array(), *order = nullptr;
    struct cas_link cas = {0};
    struct explain why;

    if (field_number(health, "backup_every_s") == 0) {
        return list;
    }
    add_if_missing(dir, "owner.key", !needs_no_key(health), list);
    add_if_missing(dir, "recovery.pub", lacks_recipients(dir, health), list);
    if (open_cas(dir, &cas, &why) == OK) {
        const struct cas_link_ask ask = {
            "POST", "/v1/backup", with_pass(dir, json_pack("{s:i}", "found", 0)), CAS_LINK_TIMEOUT};

        (void)cas_link_call(&cas, &ask, &order, &why);
    }
    add_if_missing(dir, S3_SETTINGS_FILE, !field_is(order, "s3", ""), list);
    add_if_missing(dir, BACKUP_COMMAND_FILE, !field_is(order, "command", ""), list);
    json_decref(order);
    cas_link_close(&cas);
    return list;
}

/* ---- finding the last backup ---- */

/* The name is cheaper to try, but the answer to HEAD says nothing about a refusal. */
static enum err find_in_bucket(const char *location, const char *name, const char *pattern,
                               struct explain *why)
{
    struct backup_list found = {0};
    struct s3_folder bucket;
    enum err err;

    TRY(s3_folder_open(location, S3_SETTINGS_FILE, &bucket, why));
    s3_limit_time(bucket.s3, FIND_IN_BUCKET_MS);
    err = s3_call(&bucket, "HEAD", name, why);
    if (err != OK && err != ERR_UNAVAILABLE) {
        err = s3_list(&bucket, pattern, false, &found, why);
        err = err == OK && found.n == 0 ? ERR_NOT_FOUND : err;
    }
    backup_list_clear(&found);
    s3_close(bucket.s3);
    return err;
}

/* The series may have changed since the backup was taken. NOT_FOUND only if it is known to be in
 * neither place. */
static enum err find_last(const json_t *order, struct explain *why)
{
    char name[BACKUP_NAME_MAX], pattern[BACKUP_NAME_MAX], any_series[16];
    struct backup_list found = {0};
    enum err err;

    if (field_number(order, "last") == 0) {
        explain(why, "the CAS knows of no scheduled backup");
        return ERR_NOT_FOUND;
    }
    (void)snprintf(any_series, sizeof(any_series), "%.8s-*", field_text(order, "series"));
    (void)backup_name(field_text(order, "series"), field_number(order, "last"), name);
    (void)backup_name(any_series, field_number(order, "last"), pattern);
    err = backup_list_folder(field_text(order, "folder"), pattern, &found, why);
    err = err == OK && found.n == 0 ? ERR_NOT_FOUND : err;
    backup_list_clear(&found);
    if (err != OK && !field_is(order, "s3", "")) {
        err = find_in_bucket(field_text(order, "s3"), name, pattern, why);
    }
    if (err == ERR_NOT_FOUND) {
        explain(why, "%s is not in the policy's folder or bucket; take a new backup", pattern);
    }
    return err;
}

static enum err find_and_report(const struct cas_link *cas, const json_t *order,
                                struct explain *why)
{
    const enum err err = find_last(order, why);

    if (err == OK) {
        return tell_cas(cas, json_pack("{s:O}", "found", json_object_get(order, "last")), NULL,
                        why);
    }
    if (err != ERR_NOT_FOUND) {
        struct explain unused;

        (void)tell_cas(cas, json_pack("{s:i,s:s}", "found", 0, "unchecked", why->text), NULL,
                       &unused);
    }
    return err;
}

int backup_find_last(const struct cli *c, const char *dir)
{
    struct cas_link cas = {0};
    json_t *order = NULL;
    struct explain why;
    enum err err = chdir(dir) == 0 ? open_cas(AT_FDCWD, &cas, &why) : fail_file(dir, &why);

    err = err == OK ? tell_cas(&cas, json_pack("{s:i}", "found", 0), &order, &why) : err;
    err = err == OK ? find_and_report(&cas, order, &why) : err;
    json_decref(order);
    cas_link_close(&cas);
    if (err == OK && c->json) {
        cli_json_print(json_pack("{s:s}", "status", "OK"));
    } else if (err == OK) {
        cli_print("the last scheduled backup exists\n");
    }
    return err == OK ? CLI_OK : backup_fail(c, err, &why, "");
}
