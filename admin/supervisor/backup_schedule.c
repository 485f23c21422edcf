// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/backup_schedule.h"

#include "admin/backup/s3_backups.h"
#include "admin/cas_link.h"
#include "admin/supervisor/backup_attested.h"
#include "admin/verify_files.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "os/spawn.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/explain.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { LOOK_MS = 5000, LOOK_TIMEOUT_MS = 500, ANSWER_MS = 10000, COMMAND_LEAST_S = 3600 };
enum { YIELD_MS = LOOK_MS, FIND_S = 15, PASS_MAX = 128 };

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

/* Takes `body` over; without one it is a GET. NULL: no answer. Status reports the backup that is
 * then overdue. */
static json_t *ask_briefly(int dir, const char *path, json_t *body)
{
    const struct cas_link_ask ask = {body == NULL ? "GET" : "POST", path, with_pass(dir, body),
                                     LOOK_TIMEOUT_MS};
    struct cas_link cas = {0};
    struct explain unused;
    json_t *answer = NULL;

    if (open_cas(dir, &cas, &unused) != OK) {
        json_decref(body);
    } else if (cas_link_call(&cas, &ask, &answer, &unused) != OK) {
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

/* Asks the CAS what is due. Returns whether this machine is to take a backup. */
static bool poll_schedule(int dir, struct backup_duty *d)
{
    json_t *health = ask_briefly(dir, "/v1/health", NULL);

    if (d->finder > 0 && waitpid(d->finder, NULL, WNOHANG) != 0) {
        d->finder = 0;
    }
    d->is_attested = field_flag(health, "backup_attested");
    if (health == NULL || !(d->is_attested || has_owner_key(dir))) {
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

RESULT backup_duty(struct supervision *v, void *duty, struct explain *why)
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
        json_decref(ask_briefly(v->dir, "/v1/backup", json_object()));
        return OK;
    }
    if (!is_our_turn) {
        return OK;
    }
    /* An attempt that must fail would put off those of the other machines. */
    if (d->yields && !d->is_attested && faccessat(v->dir, "recovery.pub", R_OK, 0) != 0) {
        explain(why, "a backup is due; to take it here, copy recovery.pub beside owner.key");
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

/* Removes the files that match, but for `spared` and the last `keep` by name. */
static void prune(const char *folder, const char *pattern, int64_t keep, const char *spared)
{
    struct dirent **entries = NULL;

    for (int i = scandir(folder, &entries, NULL, alphasort); i-- > 0;) {
        const char *name = entries[i]->d_name;
        char path[PATH_MAX];

        (void)snprintf(path, sizeof(path), "%s/%s", folder, name);
        if (fnmatch(pattern, name, FNM_PERIOD) == 0 && strcmp(name, spared) != 0 && keep-- <= 0 &&
            unlink(path) != 0) {
            node_log("warning", "cannot remove %s: %s", path, strerror(errno));
        }
        free(entries[i]);
    }
    free(entries);
}

/* timeout(1) ends a command that hangs, with its children, so that later backups get their turn. */
static enum err run_command(const json_t *order, const char *path, const char *name,
                            struct explain *why)
{
    int64_t every_s = field_number(order, "every_s");
    char limit[24];
    const char *const argv[] = {
        "timeout", "-k", "10", limit, "/bin/sh", "-c", field_text(order, "command"), NULL};
    const int input = open(path, O_RDONLY | O_CLOEXEC);
    int status = 0;
    pid_t pid;

    (void)snprintf(limit, sizeof(limit), "%" PRId64,
                   every_s < COMMAND_LEAST_S ? COMMAND_LEAST_S : every_s);
    if (input < 0) {
        return fail_file(path, why);
    }
    pid = setenv("AVOCADO_BACKUP", name, 1) == 0
              ? spawn(&(struct spawn){.argv = argv, .input = input})
              : -1;
    (void)close(input);
    if (pid < 0 || waitpid(pid, &status, 0) != pid) {
        return fail_file("the policy's backup command", why);
    }
    explain(why, "the policy's backup command ended with status %d",
            WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
    return status == 0 ? OK : ERR_IO;
}

/* A new identity each time has the rights of the present policy and cannot have run out. */
static enum err log_in(const struct cas_link *cas, struct backup_job *j, struct explain *why)
{
    const struct verify_wishes w = {.out = j->cli->cluster,
                                    .client = CAS_BACKUP_CLIENT,
                                    .owner_key = "owner.key",
                                    .ca_pem = cas->ca_pem,
                                    .peer = &cas->at,
                                    .timeout_ms = ANSWER_MS};
    struct verify_written written = {0};

    TRY(verify_files_write(&w, &written, why));
    return avo_open(w.out, NULL, &j->client, why->text, sizeof(why->text)) == AVO_OK
               ? OK
               : ERR_UNAVAILABLE;
}

/* `series` may be a pattern. */
static void name_backup(const char *series, time_t at, char to[static S3_NAME_MAX])
{
    char when[32] = "";
    struct tm tm = {0};

    (void)gmtime_r(&at, &tm);
    (void)strftime(when, sizeof(when), "%Y%m%dT%H%M%SZ", &tm);
    (void)snprintf(to, S3_NAME_MAX, "avocado-%s-%s.backup", series, when);
}

/* ret->s3 stays NULL if the policy names no bucket. */
static enum err open_bucket(const json_t *order, struct s3_folder *ret, struct explain *why)
{
    return field_is(order, "s3", "")
               ? OK
               : s3_folder_open(field_text(order, "s3"), S3_SETTINGS_FILE, ret, why);
}

static enum err upload(const struct s3_folder *bucket, const char *path, struct explain *why)
{
    FILE *file = fopen(path, "re");
    enum err err;

    if (file == NULL) {
        return fail_file(path, why);
    }
    err = s3_upload(bucket, strrchr(path, '/') + 1, file, why);
    (void)fclose(file);
    return err;
}

static enum err take(const struct cas_link *cas, struct backup_job *j, const json_t *order,
                     const char *path, struct explain *why)
{
    if (field_flag(order, "attested")) {
        return backup_attested_to_file(j, cas->address, path, why);
    }
    TRY(log_in(cas, j, why));
    return backup_to_file(j, path, true, why);
}

static enum err deliver(const struct cas_link *cas, struct backup_job *j, const json_t *order,
                        const struct s3_folder *bucket, struct explain *why)
{
    const char *folder = field_is(order, "folder", "") ? BACKUP_WORK : field_text(order, "folder");
    const char *series = field_text(order, "series");
    char name[S3_NAME_MAX], pattern[S3_NAME_MAX], path[PATH_MAX];

    name_backup(series, field_number(order, "at"), name);
    (void)snprintf(path, sizeof(path), "%s/%s", folder, name);
    if (!mkdir_flushed(AT_FDCWD, folder, 0700) && errno != EEXIST) {
        return fail_file(folder, why);
    }
    (void)snprintf(pattern, sizeof(pattern), "avocado-%s-*Z.backup.partial", series);
    prune(folder, pattern, 0, "");
    TRY(take(cas, j, order, path, why));
    if (j->broken.n != 0) { /* BAK-9. The command might overwrite the last good backup. */
        (void)snprintf(pattern, sizeof(pattern), "avocado-%s-*Z.backup" BACKUP_DAMAGED, series);
        prune(folder, pattern, 0, strrchr(j->damaged_path, '/') + 1);
        explain(why,
                "%" PRIu64 " objects are broken in the cluster, so this backup does not count and "
                "replaces no older one; see 'avocado check'",
                j->broken.n);
        return ERR_INTEGRITY;
    }
    node_log("info", "%s: %" PRIu64 " records, %" PRIu64 " bytes, %s", path, j->records, j->bytes,
             j->is_one_instant ? "taken at one point in time" : BACKUP_MAY_SPLIT);
    if ((!field_is(order, "command", "") && run_command(order, path, name, why) != OK) ||
        (bucket->s3 != NULL && upload(bucket, path, why) != OK)) {
        /* Attempts that follow each other quickly must neither fill the folder nor push the
         * older backups out of it. */
        (void)unlink(path);
        return ERR_IO;
    }
    (void)snprintf(pattern, sizeof(pattern), "avocado-%s-*Z.backup", series);
    prune(folder, pattern, field_number(order, "keep") - 1, name);
    if (bucket->s3 != NULL &&
        s3_prune(bucket, pattern, field_number(order, "keep") - 1, name, why) != OK) {
        node_log("warning", "the backup is stored, but older ones were not removed: %s", why->text);
    }
    return OK;
}

static enum err take_ordered(struct backup_job *j, bool if_due, bool *ret_is_taken,
                             struct explain *why)
{
    struct cas_link_ask ask = {"POST", "/v1/backup", NULL, ANSWER_MS};
    json_t *order = NULL, *answer = NULL;
    struct s3_folder bucket = {0};
    struct cas_link cas;
    enum err err;

    TRY(open_cas(AT_FDCWD, &cas, why));
    ask.body = with_pass(AT_FDCWD, json_pack("{s:b}", "if_due", if_due));
    err = cas_link_call(&cas, &ask, &order, why);
    *ret_is_taken = json_object_get(order, "at") != NULL;
    if (err == OK && *ret_is_taken) {
        err = open_bucket(order, &bucket, why);
        if (err == OK) {
            err = deliver(&cas, j, order, &bucket, why);
        }
        s3_close(bucket.s3);
    }
    if (err == OK && *ret_is_taken) {
        ask.body = with_pass(AT_FDCWD, json_pack("{s:O,s:s}", "taken", json_object_get(order, "at"),
                                                 "s3", field_text(order, "s3")));
        err = cas_link_call(&cas, &ask, &answer, why);
    }
    if (j->broken.n != 0) {
        json_decref(ask_briefly(AT_FDCWD, "/v1/backup",
                                json_pack("{s:I}", "broken", (json_int_t)j->broken.n)));
    }
    broken_list_clear(&j->broken);
    avo_close(j->client);
    json_decref(order);
    json_decref(answer);
    cas_link_close(&cas);
    return err;
}

int backup_scheduled(const struct cli *c, const char *dir, uint64_t rate, bool if_due)
{
    const struct cli client = {.cluster = BACKUP_WORK "/client.yaml"};
    struct backup_job j = {
        .cli = &client, .recipients = "recovery.pub", .rate = rate, .is_of_series = true};
    struct explain why = {"a scheduled backup is under way already"};
    enum err err = ERR_BUSY;
    bool is_taken = false;
    int lock;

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
        prune(BACKUP_WORK, "*", 0, "");
        err = take_ordered(&j, if_due, &is_taken, &why);
        prune(BACKUP_WORK, "*", 0, "");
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

/* ---- finding the last backup ---- */

static bool folder_has(const char *folder, const char *pattern)
{
    DIR *dir = opendir(folder);
    const struct dirent *entry;
    bool has = false;

    if (dir == NULL) {
        return false;
    }
    while (!has && (entry = readdir(dir)) != NULL) {
        has = fnmatch(pattern, entry->d_name, 0) == 0;
    }
    (void)closedir(dir);
    return has;
}

/* The series may have changed since the backup was taken. */
static enum err find_last(const json_t *order, struct explain *why)
{
    char name[S3_NAME_MAX], pattern[S3_NAME_MAX], any_series[16];
    struct s3_folder bucket = {0};
    enum err err;

    if (field_number(order, "last") == 0) {
        explain(why, "the CAS knows of no scheduled backup");
        return ERR_NOT_FOUND;
    }
    (void)snprintf(any_series, sizeof(any_series), "%.8s-*", field_text(order, "series"));
    name_backup(field_text(order, "series"), field_number(order, "last"), name);
    name_backup(any_series, field_number(order, "last"), pattern);
    if (folder_has(field_text(order, "folder"), pattern)) {
        return OK;
    }
    TRY(open_bucket(order, &bucket, why));
    err = bucket.s3 == NULL ? ERR_NOT_FOUND : s3_find(&bucket, name, pattern, why);
    s3_close(bucket.s3);
    if (err == ERR_NOT_FOUND) {
        explain(why, "%s is not in the policy's folder or bucket; take a new backup", pattern);
    }
    return err;
}

int backup_find_last(const struct cli *c, const char *dir)
{
    struct cas_link_ask ask = {"POST", "/v1/backup", NULL, ANSWER_MS};
    json_t *order = NULL, *answer = NULL;
    struct cas_link cas = {0};
    struct explain why;
    enum err err = chdir(dir) == 0 ? open_cas(AT_FDCWD, &cas, &why) : fail_file(dir, &why);

    if (err == OK) {
        ask.body = with_pass(AT_FDCWD, json_pack("{s:i}", "found", 0));
        err = cas_link_call(&cas, &ask, &order, &why);
    }
    err = err == OK ? find_last(order, &why) : err;
    if (err == OK) {
        ask.body = with_pass(AT_FDCWD, json_pack("{s:O}", "found", json_object_get(order, "last")));
        err = cas_link_call(&cas, &ask, &answer, &why);
    }
    json_decref(order);
    json_decref(answer);
    cas_link_close(&cas);
    if (err == OK && c->json) {
        cli_json_print(json_pack("{s:s}", "status", "OK"));
    } else if (err == OK) {
        cli_print("the last scheduled backup exists\n");
    }
    return err == OK ? CLI_OK : backup_fail(c, err, &why, "");
}
