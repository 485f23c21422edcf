// SPDX-License-Identifier: Apache-2.0
/*
 * Fills a new cluster from a backup before any application can write. The key "restore" of the
 * owner's Secret is "pending" from before the first node joins until the clients are resumed, so a
 * value that is set later, or stays in the values, never touches a cluster with data.
 */
#include "admin/kubernetes/controller.h"
#include "admin/verify_files.h"
#include "os/log.h"
#include "os/replace.h"
#include "os/spawn.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

static enum err order(struct controller *c, const char *what, struct explain *why)
{
    return controller_call(c, "/v1/clients", json_pack("{s:s,s:s}", "order", what, "name", "owner"),
                           NULL, why);
}

enum err restore_prepare(struct controller *c, struct explain *why)
{
    if (kube_text(c->settings, "restore.from")[0] == '\0' ||
        field_number(c->seen.health, "vacancies") == 0 || field_flag(c->seen.health, "paused")) {
        return OK;
    }
    TRY(kube_update_secret(c->kube, &c->keys, json_pack("{s:s}", "restore", "pending"), why));
    return order(c, "pause", why);
}

static enum err take_file(const struct kube_secret *secret, const char *source, const char *key,
                          const char *path, struct explain *why)
{
    const char *text = field_text(secret->data, key);

    if (text[0] == '\0' || !replace_file(AT_FDCWD, path, 0600, text, strlen(text))) {
        explain(why, "cannot take %s from the Secret %s: %s", key, source,
                text[0] == '\0' ? "it has no such key" : strerror(errno));
        return ERR_USAGE;
    }
    return OK;
}

/* Returns the command's JSON report, or NULL. Its other lines go to the log. */
static json_t *run_restore(const char *from)
{
    const char *const argv[] = {"avocado",
                                "restore",
                                from,
                                "--cluster=client.yaml",
                                "--json",
                                "--key=recovery.key",
                                "--ca=former-ca.crt",
                                NULL};
    json_t *report = NULL;
    char *line = NULL;
    size_t room = 0;
    FILE *output;
    int ends[2];
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return NULL;
    }
    pid = spawn(&(struct spawn){.argv = argv, .input = SPAWN_NULL, .output = ends[1]});
    (void)close(ends[1]);
    output = fdopen(ends[0], "r");
    while (output != NULL && getline(&line, &room, output) > 0) {
        if (report != NULL || (report = json_loads(line, 0, NULL)) == NULL) {
            node_log("warning", "%.*s", (int)strcspn(line, "\n"), line);
        }
    }
    free(line);
    (void)(output == NULL ? close(ends[0]) : fclose(output));
    if (pid > 0) {
        (void)TEMP_FAILURE_RETRY(waitpid(pid, NULL, 0));
    }
    return report;
}

/* The status has room for one backup that was passed over, and the log for all. */
static void summarize(const json_t *report, struct explain *ret)
{
    const json_t *passed = json_object_get(report, "passed_over"), *item;
    struct explain others = {""};
    size_t i;

    json_array_foreach(passed, i, item)
    {
        node_log("warning", "passed over %s: %s", field_text(item, "backup"),
                 field_text(item, "reason"));
        if (i == 0) {
            explain(&others, "; passed over %zu, first %s: %.80s", json_array_size(passed),
                    field_text(item, "backup"), field_text(item, "reason"));
        }
    }
    explain(ret, "restored %s%s, whose origin is proven%s%s%s", field_text(report, "backup"),
            field_is(report, "hidden_version", "") ? "" : " (a deleted or overwritten version)",
            others.text,
            field_is(report, "earlier_series", "") ? "" : "; an earlier series ends with ",
            field_text(report, "earlier_series"));
    node_log("info", "%s", ret->text);
}

static enum err restore(struct controller *c, const char *from, struct explain *why)
{
    const char *source = kube_text(c->settings, "restore.keySecret");
    const struct cas_link *cas = &c->upgrade.roll.cas;
    const struct verify_wishes login = {.out = "client.yaml",
                                        .client = "owner",
                                        .owner_key = "owner.key",
                                        .ca_pem = cas->ca_pem,
                                        .peer = &cas->at,
                                        .timeout_ms = CONTROLLER_ANSWER_MS};
    struct kube_secret secret;
    struct explain summary;
    const json_t *report;

    TRY(kube_read_secret(c->kube, source, "", &secret, why));
    TRY(take_file(&secret, source, "ca.crt", "former-ca.crt", why));
    if (access(login.out, F_OK) != 0) { /* Later attempts leave the first one's error in view. */
        TRY(verify_files_write(&login, &(struct verify_written){0}, why));
        controller_publish(c, "working", "restoring the backup");
    }
    TRY(take_file(&secret, source, "recovery.key", "recovery.key", why));
    report = kube_hold(c->kube, run_restore(from));
    (void)unlink("recovery.key");
    if (!field_is(report, "status", "OK")) {
        explain(why,
                "the restore has failed, and clients wait until `restore` is corrected or removed: "
                "%s",
                json_array_size(json_object_get(report, "broken")) != 0
                    ? "the backup lacks objects that were broken; the log names them"
                : report == NULL ? "it has ended without a report; see the log"
                                 : field_text(report, "error"));
        return ERR_POLICY;
    }
    summarize(report, &summary);
    return kube_update_secret(c->kube, &c->keys, json_pack("{s:s}", "restored", summary.text), why);
}

/* For as long as the values ask for the restore, the status says what it has brought. */
static void mention(struct controller *c, const char *from)
{
    const struct explain before = c->warning;

    if (from[0] != '\0' && !field_is(c->keys.data, "restored", "")) {
        explain(&c->warning, "%s; %s", before.text, field_text(c->keys.data, "restored"));
    }
}

enum err restore_finish(struct controller *c, struct explain *why)
{
    const char *from = kube_text(c->settings, "restore.from");

    if (!field_is(c->keys.data, "restore", "pending")) {
        mention(c, from);
        explain(why, "`restore` fills only a new cluster, and this one exists; remove the value");
        return from[0] != '\0' && !field_is(c->keys.data, "restore", "done") ? ERR_POLICY : OK;
    }
    TRY(rollout_check_spare(&c->seen, why));
    if (field_number(c->seen.health, "groups") < field_number(c->settings, "groups")) {
        explain(why, "waiting for the groups to be split");
        return ERR_UNAVAILABLE;
    }
    if (field_flag(c->seen.health, "paused")) {
        TRY(from[0] != '\0' ? restore(c, from, why) : OK);
        TRY(order(c, "resume", why));
    }
    mention(c, from);
    return kube_update_secret(c->kube, &c->keys, json_pack("{s:s}", "restore", "done"), why);
}
