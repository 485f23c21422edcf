// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps the invites of the pods in their Secrets, and revokes credentials that no Secret holds.
 *
 * The CAS outlives the Secrets, because its volumes survive `helm uninstall`. The owner's Secret is
 * the only record of the users that the values have named. So when a pod of the CAS finds that
 * Secret empty, it sets the key "reset" to "pending". The controller then revokes every client and
 * invite, and adds what the values name with new passwords.
 */
#include "admin/invite.h"
#include "admin/kubernetes/controller.h"
#include "os/log.h"
#include "trusted/cas/policy/cas_policy.h"

enum { POD_INVITE_USES = 1000000, POD_INVITE_VALID_S = 3650 * 86400 };

static enum err revoke_invite(struct controller *c, const json_t *invite, struct explain *why)
{
    const char *id = field_text(invite, "id");

    TRY(controller_call(c, "/v1/invite", json_pack("{s:s}", "revoke", id), NULL, why));
    node_log("info", "invite %s is revoked", id);
    return OK;
}

/* ---- the invites of pods ---- */

/* The number of uses tells these invites from the ones that the owner makes by hand. */
static bool is_pod_invite(const json_t *invite, const char *kind)
{
    return field_flag(invite, kind) && field_number(invite, "uses") > POD_INVITE_USES / 2;
}

/* `kind` is "cas" or "machines". Afterwards the Secret has the only pod invite of that kind. */
static enum err invite_pods(struct controller *c, const json_t *open, const char *kind,
                            const char *suffix, struct explain *why)
{
    struct kube_secret secret;
    bool is_current = false;
    json_t *invite;
    size_t i;

    TRY(kube_read_secret(c->kube, c->name, suffix, &secret, why));
    json_array_foreach(json_object_get(open, "invites"), i, invite)
    {
        if (field_is(invite, "id", field_text(secret.data, "id"))) {
            is_current = true;
        } else if (is_pod_invite(invite, kind)) {
            TRY(revoke_invite(c, invite, why));
        }
    }
    if (is_current) {
        return OK;
    }
    TRY(controller_call(c, "/v1/invite",
                        json_pack("{s:b,s:i,s:i}", kind, true, "uses", POD_INVITE_USES, "valid_s",
                                  POD_INVITE_VALID_S),
                        &invite, why));
    invite_compose(invite);
    return kube_update_secret(c->kube, &secret,
                              json_pack("{s:s,s:s}", "invite", field_text(invite, "invite"), "id",
                                        field_text(invite, "id")),
                              why);
}

enum err credentials_invite_pods(struct controller *c, struct explain *why)
{
    json_t *open;

    TRY(controller_call(c, "/v1/invite", NULL, &open, why));
    if (!c->in_enclaves) { /* There the policy names the addresses of the CAS instead. */
        TRY(invite_pods(c, open, "cas", "-cas-invite", why));
    }
    return invite_pods(c, open, "machines", "-invite", why);
}

/* ---- after the loss of the owner's Secret ---- */

/* The cluster needs the clients owner and backup, so those only lose their keys and passwords. */
static enum err revoke_client(struct controller *c, const json_t *client, struct explain *why)
{
    const char *name = field_text(client, "name");
    const bool is_reserved = strcmp(name, "owner") == 0 || strcmp(name, CAS_BACKUP_CLIENT) == 0;

    if (field_is(client, "state", "revoked") ||
        (is_reserved && !field_is(client, "state", "active"))) {
        return OK;
    }
    TRY(controller_call(
        c, "/v1/clients",
        json_pack("{s:s,s:s}", "order", is_reserved ? "rotate" : "revoke", "name", name), NULL,
        why));
    node_log("info", "the credentials of client %s are revoked", name);
    return OK;
}

static enum err revoke_all_clients(struct controller *c, struct explain *why)
{
    const char *name = "";
    json_t *page, *client;

    do {
        char path[128];
        size_t i;

        (void)snprintf(path, sizeof(path), "/v1/clients?after=%s", name);
        TRY(controller_call(c, path, NULL, &page, why));
        json_array_foreach(json_object_get(page, "clients"), i, client)
        {
            name = field_text(client, "name");
            TRY(revoke_client(c, client, why));
        }
    } while (field_flag(page, "more"));
    return OK;
}

static enum err revoke_all_invites(struct controller *c, struct explain *why)
{
    json_t *open, *invite;
    size_t i;

    TRY(controller_call(c, "/v1/invite", NULL, &open, why));
    json_array_foreach(json_object_get(open, "invites"), i, invite)
    {
        TRY(revoke_invite(c, invite, why));
    }
    return OK;
}

enum err credentials_reset(struct controller *c, struct explain *why)
{
    if (!field_is(c->keys.data, "reset", "pending")) {
        return OK;
    }
    /* Invites go first, so that none can add a client after the clients were listed. */
    TRY(revoke_all_invites(c, why));
    TRY(revoke_all_clients(c, why));
    return kube_update_secret(c->kube, &c->keys,
                              json_pack("{s:s,s:s}", "reset", "done", "users", "{}"), why);
}
