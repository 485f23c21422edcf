// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/backup_schedule.h"

#include "admin/backup/backup_take.h"
#include "admin/cas_link.h"
#include "admin/verify_files.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/replace.h"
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

/* Holds the identity of the client, and a backup on its way to a command. */
#define WORK "run/backup"

RESULT backup_duty(struct supervision *v, void *asked_ms, struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, LOOK_TIMEOUT_MS};
    uint64_t *asked = asked_ms;
    struct cas_link cas = {0};
    struct service *child;
    json_t *health = NULL;
    bool is_due;

    if (clock_now_ms() - *asked < LOOK_MS) {
        return OK;
    }
    *asked = clock_now_ms();
    is_due = cas_link_open(v->dir, &cas, why) == OK &&
             cas_link_call(&cas, &ask, &health, why) == OK && field_flag(health, "backup_due");
    json_decref(health);
    cas_link_close(&cas);
    if (!is_due) {
        return OK;
    }
    TRY(supervision_service(v, NODE_BACKUP, &child, why));
    if (service_is_due(child)) {
        const struct node_words w = {.start = {.dir = v->dir,
                                               .program = child->program,
                                               .node = NODE_BACKUP,
                                               .argv = {"avocado", "backup", "--scheduled", "."}}};

        service_start(child, &w);
        child->is_leaving = true;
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
    int status = 0;
    pid_t pid;

    (void)snprintf(limit, sizeof(limit), "%" PRId64,
                   every_s < COMMAND_LEAST_S ? COMMAND_LEAST_S : every_s);
    pid = setenv("AVOCADO_BACKUP", name, 1) == 0 ? fork() : -1;
    if (pid == 0) {
        (void)signal(SIGPIPE, SIG_DFL);
        if (freopen(path, "r", stdin) != NULL) {
            (void)execlp("timeout", "timeout", "-k", "10", limit, "/bin/sh", "-c",
                         field_text(order, "command"), (char *)NULL);
        }
        _exit(127);
    }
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

static enum err deliver(struct backup_job *j, const json_t *order, struct explain *why)
{
    const char *folder = field_is(order, "folder", "") ? WORK : field_text(order, "folder");
    const char *series = field_text(order, "series");
    char when[32] = "", name[128], pattern[128], path[PATH_MAX];
    time_t at = field_number(order, "at");
    struct tm tm = {0};

    (void)gmtime_r(&at, &tm);
    (void)strftime(when, sizeof(when), "%Y%m%dT%H%M%SZ", &tm);
    (void)snprintf(name, sizeof(name), "avocado-%s-%s.backup", series, when);
    (void)snprintf(path, sizeof(path), "%s/%s", folder, name);
    if (!mkdir_flushed(AT_FDCWD, folder, 0700) && errno != EEXIST) {
        return fail_file(folder, why);
    }
    (void)snprintf(pattern, sizeof(pattern), "avocado-%s-*Z.backup.partial", series);
    prune(folder, pattern, 0, "");
    TRY(backup_to_file(j, path, true, why));
    node_log("info", "%s: %" PRIu64 " records, %" PRIu64 " bytes, %s", path, j->records, j->bytes,
             j->is_one_instant ? "of one instant" : BACKUP_MAY_SPLIT);
    if (!field_is(order, "command", "") && run_command(order, path, name, why) != OK) {
        /* Attempts that follow each other quickly must neither fill the folder nor push the
         * older backups out of it. */
        (void)unlink(path);
        return ERR_IO;
    }
    (void)snprintf(pattern, sizeof(pattern), "avocado-%s-*Z.backup", series);
    prune(folder, pattern, field_number(order, "keep") - 1, name);
    return OK;
}

static enum err take_ordered(struct backup_job *j, struct explain *why)
{
    struct cas_link_ask ask = {"POST", "/v1/backup", NULL, ANSWER_MS};
    json_t *order = NULL, *answer = NULL;
    struct cas_link cas;
    enum err err;

    TRY(cas_link_open(AT_FDCWD, &cas, why));
    ask.body = json_object();
    err = cas_link_call(&cas, &ask, &order, why);
    err = err == OK ? log_in(&cas, j, why) : err;
    err = err == OK ? deliver(j, order, why) : err;
    if (err == OK) {
        ask.body = json_pack("{s:O}", "taken", json_object_get(order, "at"));
        err = cas_link_call(&cas, &ask, &answer, why);
    }
    avo_close(j->client);
    json_decref(order);
    json_decref(answer);
    cas_link_close(&cas);
    return err;
}

int backup_scheduled(const struct cli *c, const char *dir, uint64_t rate)
{
    const struct cli client = {.cluster = WORK "/client.yaml"};
    struct backup_job j = {.cli = &client, .recipients = "recovery.pub", .rate = rate};
    struct explain why = {"a scheduled backup is under way already"};
    enum err err = ERR_BUSY;
    int lock;

    if (chdir(dir) != 0 || access("owner.key", R_OK) != 0) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "%s/owner.key: %s; name the folder of 'up' or 'init'", dir,
                        strerror(errno));
    }
    lock = mkdir(WORK, 0700) == 0 || errno == EEXIST ? open(WORK, O_RDONLY | O_CLOEXEC) : -1;
    if (lock < 0) {
        return cli_fail_err(c, fail_file(WORK, &why), why.text);
    }
    if (flock(lock, LOCK_EX | LOCK_NB) == 0) {
        prune(WORK, "*", 0, "");
        err = take_ordered(&j, &why);
        prune(WORK, "*", 0, "");
    }
    (void)close(lock);
    if (err == OK && c->json) {
        cli_json_print(json_pack("{s:s,s:I}", "status", "OK", "records", (json_int_t)j.records));
    }
    return err == OK ? CLI_OK : backup_fail(c, err, &why, "");
}
