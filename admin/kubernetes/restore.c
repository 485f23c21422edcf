// SPDX-License-Identifier: Apache-2.0
/*
 * Fills a new cluster from a backup before any application can write. The key "restore" of the
 * owner's Secret is "pending" from before the first node joins until the clients are resumed, so a
 * value that is set later, or stays in the values, never touches a cluster with data.
 */
#include "admin/kubernetes/controller.h"
#include "admin/supervisor/capture.h"
#include "admin/verify_files.h"
#include "os/replace.h"

#include <errno.h>
#include <unistd.h>

static RESULT order(struct controller *c, const char *what, struct explain *why)
{
    return controller_call(c, "/v1/clients", json_pack("{s:s,s:s}", "order", what, "name", "owner"),
                           NULL, why);
}

RESULT restore_prepare(struct controller *c, struct explain *why)
{
    if (kube_text(c->settings, "restore.from")[0] == '\0' ||
        field_number(c->seen.health, "vacancies") == 0 || field_flag(c->seen.health, "paused")) {
        return OK;
    }
    TRY(kube_update_secret(c->kube, &c->keys, json_pack("{s:s}", "restore", "pending"), why));
    return order(c, "pause", why);
}

static RESULT restore(struct controller *c, const char *from, struct explain *why)
{
    const char *const argv[] = {
        "avocado", "restore", from, "--cluster=client.yaml", "--key=recovery.key", NULL};
    const char *key, *source = kube_text(c->settings, "restore.keySecret");
    const struct cas_link *cas = &c->upgrade.roll.cas;
    const struct verify_wishes login = {.out = "client.yaml",
                                        .client = "owner",
                                        .owner_key = "owner.key",
                                        .ca_pem = cas->ca_pem,
                                        .peer = &cas->at,
                                        .timeout_ms = CONTROLLER_ANSWER_MS};
    char last[CAPTURE_LINE_MAX];
    struct kube_secret secret;
    bool has_succeeded;
    int here;

    TRY(kube_read_secret(c->kube, source, "", &secret, why));
    key = field_text(secret.data, "recovery.key");
    if (key[0] == '\0' || !replace_file(AT_FDCWD, "recovery.key", 0600, key, strlen(key))) {
        explain(why, "cannot take recovery.key from the Secret %s: %s", source,
                key[0] == '\0' ? "it has no such key" : strerror(errno));
        return ERR_USAGE;
    }
    if (access(login.out, F_OK) != 0) { /* Later attempts leave the first one's error in view. */
        TRY(verify_files_write(&login, &(struct verify_written){0}, why));
        controller_publish(c, "working", "restoring the backup");
    }
    here = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC);
    has_succeeded = capture_last_line(here, argv, "", last);
    (void)close(here);
    (void)unlink("recovery.key");
    explain(why,
            "the restore has failed, and clients wait until `restore` is corrected or removed: %s",
            last);
    return has_succeeded ? OK : ERR_POLICY;
}

RESULT restore_finish(struct controller *c, struct explain *why)
{
    const char *from = kube_text(c->settings, "restore.from");

    if (!field_is(c->keys.data, "restore", "pending")) {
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
    return kube_update_secret(c->kube, &c->keys, json_pack("{s:s}", "restore", "done"), why);
}
