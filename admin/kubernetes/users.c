// SPDX-License-Identifier: Apache-2.0
/*
 * Adds and revokes the users of the values, and fills the Secret of each.
 *
 * The key "users" of the owner's Secret is a JSON object with a record for each user of the values:
 * its generated "password" with that one's "version", and the "granted" rights and the "applied"
 * password that the CAS is known to have. A password is recorded before the CAS gets it, and
 * reaches the user's Secret last, so a crash at any point loses none.
 */
#include "admin/gateways.h"
#include "admin/kubernetes/controller.h"
#include "common/hex.h"
#include "os/log.h"
#include "os/password.h"
#include "trusted/control/ca_kind.h"
#include "trusted/crypto/entropy.h"

#include <ctype.h>
#include <stdlib.h>
#include <time.h>

enum { PASSWORD_BYTES = 16, GATEWAYS_FOLLOW_S = 6 };

struct user {
    const char *name;
    const json_t *values;
    json_t *records, *record;
    const char *password;
};

static enum err save(struct controller *c, const json_t *records, struct explain *why)
{
    char *text = json_dumps(records, JSON_SORT_KEYS);
    json_t *changes = json_pack("{s:s}", "users", text);

    free(text);
    return kube_update_secret(c->kube, &c->keys, changes, why);
}

static enum err choose_password(struct controller *c, struct user *u, struct explain *why)
{
    const char *source = field_text(u->values, "passwordSecret");
    const uint64_t version = field_unsigned(u->values, "passwordVersion");
    struct kube_secret secret;

    if (source[0] != '\0') {
        size_t n;

        TRY(kube_read_secret(c->kube, source, "", &secret, why));
        u->password = field_text(secret.data, "password");
        n = strlen(u->password);
        explain(why, "the Secret %s needs a key `password` with 1 to %d bytes and no line break",
                source, PASSWORD_MAX);
        return n > 0 && n <= PASSWORD_MAX && strcspn(u->password, "\r\n") == n ? OK : ERR_USAGE;
    }
    /* A rollback lowers the version, and must not lock applications out. */
    if (field_is(u->record, "password", "") || version > field_unsigned(u->record, "version")) {
        uint8_t bytes[PASSWORD_BYTES];
        char hex[2 * PASSWORD_BYTES + 1];

        entropy_fill(bytes, sizeof(bytes));
        (void)hex_encode(bytes, sizeof(bytes), hex);
        (void)json_object_set_new(u->record, "password", json_string(hex));
    }
    field_set_unsigned(u->record, "version", version);
    u->password = field_text(u->record, "password");
    return OK;
}

static enum err apply_user(struct controller *c, const struct user *u, struct explain *why)
{
    json_t *rights = json_object_get(u->values, "rights"), *found, *command;
    const bool has_password = field_is(u->record, "applied", u->password);
    char path[96];
    bool exists;

    if (has_password && json_equal(rights, json_object_get(u->record, "granted"))) {
        return OK;
    }
    (void)snprintf(path, sizeof(path), "/v1/clients?name=%s", u->name);
    TRY(controller_call(c, path, NULL, &found, why));
    found = json_object_get(found, "client");
    exists = field_is(found, "state", "active");
    command = json_pack("[s,s,s,s*]", "client", exists ? "grant" : "add", u->name,
                        field_flag(found, "password") ? NULL : "--password-file=-");
    if (field_unsigned(found, "timeout_ms") != 0) { /* unless the rights give it again */
        (void)json_array_append_new(command, json_string("--timeout-ms=default"));
    }
    (void)json_array_extend(command, rights);
    TRY(controller_command(c, command, u->password, why));
    if (field_flag(found, "password") && !has_password) {
        TRY(controller_command(c,
                               json_pack("[s,s,s,s,O*]", "client", "rotate", u->name,
                                         "--password-file=-",
                                         json_object_get(u->values, "overlap")),
                               u->password, why));
    }
    node_log("info", "user %s is %s", u->name, exists ? "updated" : "added");
    (void)json_object_set(u->record, "granted", rights);
    (void)json_object_set_new(u->record, "applied", json_string(u->password));
    field_set_unsigned(u->record, "applied_at", (uint64_t)time(NULL));
    return save(c, u->records, why);
}

/*
 * Adds the CA files of `secret` to `changes`. Its ca.crt keeps its kind: a change to the CA for
 * Redis clients would cut off some libraries, and a change back would take away protection (ADR 6).
 */
static enum err add_cas(struct controller *c, const struct kube_secret *secret, json_t *changes,
                        struct explain *why)
{
    json_t *cluster_ca = json_object_get(c->keys.data, "ca.crt"), *redis_ca, *issuer;

    (void)json_object_set(changes, "cluster-ca.crt", cluster_ca);
    (void)json_object_set(changes, "ca.crt", cluster_ca);
    TRY(controller_call(c, "/v1/issuer", NULL, &issuer, why));
    if (field_is(issuer, "redis_ca", "")) {
        explain(why, "waiting for the CAS to make the CA for Redis clients");
        return ERR_UNAVAILABLE;
    }
    redis_ca = json_object_get(issuer, "redis_ca");
    (void)json_object_set(changes, "redis-ca.crt", redis_ca);
    if (ca_kind_of(field_text(secret->data, "ca.crt")) != CA_KIND_CLUSTER) {
        (void)json_object_set(changes, "ca.crt", redis_ca);
    }
    return OK;
}

/* Running gateways take a moment to fetch the certificate that links them to the first CA for Redis
 * clients, so a Secret that has only the cluster's own CA waits that long for the other. */
static bool is_too_early(struct controller *c, const struct kube_secret *secret)
{
    if (!field_is(secret->data, "redis-ca.crt", "") ||
        ca_kind_of(field_text(secret->data, "ca.crt")) != CA_KIND_CLUSTER) {
        return false;
    }
    if (c->redis_ca_seen_s == 0) {
        c->redis_ca_seen_s = c->seen.now_s;
    }
    return llabs(c->seen.now_s - c->redis_ca_seen_s) < GATEWAYS_FOLLOW_S;
}

static enum err publish_user(struct controller *c, const struct user *u, struct explain *why)
{
    const char *host = field_text(c->settings, "host"), *port = field_text(c->settings, "port");
    char escaped[3 * PASSWORD_MAX + 1] = "";
    struct kube_secret secret;
    json_t *changes;
    size_t n = 0;

    for (const unsigned char *p = (const unsigned char *)u->password;
         *p != '\0' && n + 3 < sizeof(escaped); p++) {
        n += (size_t)snprintf(escaped + n, sizeof(escaped) - n, isalnum(*p) ? "%c" : "%%%02X", *p);
    }
    TRY(kube_read_secret(c->kube, field_text(u->values, "secret"), "", &secret, why));
    changes = kube_hold(
        c->kube,
        json_pack("{s:o,s:s,s:s,s:s,s:s}", "url",
                  json_sprintf("rediss://%s:%s@%s:%s", u->name, escaped, host, port), "host", host,
                  "port", port, "username", u->name, "password", u->password));
    TRY(add_cas(c, &secret, changes, why));
    /* Applications start as soon as their Secret is filled, so it has to work by then. */
    if (llabs(time(NULL) - field_number(u->record, "applied_at")) < GATEWAYS_FOLLOW_S ||
        is_too_early(c, &secret) ||
        (field_is(secret.data, "url", "") && !rollout_serves(&c->seen))) {
        explain(why, "waiting for the gateways");
        return ERR_UNAVAILABLE;
    }
    return kube_update_secret(c->kube, &secret, json_incref(changes), why);
}

static enum err reconcile_user(struct controller *c, struct user *u, struct explain *why)
{
    if (json_object_get(u->records, u->name) == NULL) {
        (void)json_object_set_new(u->records, u->name, json_object());
    }
    u->record = json_object_get(u->records, u->name);
    TRY(choose_password(c, u, why));
    TRY(save(c, u->records, why));
    TRY(apply_user(c, u, why));
    return publish_user(c, u, why);
}

enum err users_reconcile(struct controller *c, struct explain *why)
{
    json_t *records = json_loads(field_text(c->keys.data, "users"), 0, NULL), *values;
    json_t *users = json_object_get(c->settings, "users");
    enum err first = OK;
    const char *name;
    void *next;

    records = kube_hold(c->kube, records != NULL ? records : json_object());
    json_object_foreach_safe(records, next, name, values)
    {
        if (json_object_get(users, name) == NULL) {
            TRY(controller_call(
                c, "/v1/clients",
                json_pack("{s:s,s:s,s:b}", "order", "revoke", "name", name, "force", true), NULL,
                why));
            node_log("info", "user %s is revoked", name);
            (void)json_object_del(records, name);
            TRY(save(c, records, why));
        }
    }
    json_object_foreach(users, name, values)
    {
        struct explain reason = {{0}};
        const enum err err = reconcile_user(
            c, &(struct user){.name = name, .values = values, .records = records}, &reason);

        if (err != OK && first == OK) {
            first = err;
            explain(why, "user %s: %s", name, reason.text);
        }
    }
    return first;
}

enum err users_publish_service(struct controller *c, struct explain *why)
{
    struct kube_secret secret;
    json_t *changes;

    TRY(kube_read_secret(c->kube, c->name, "-redis", &secret, why));
    changes = kube_hold(c->kube, json_pack("{s:s,s:s}", "host", field_text(c->settings, "host"),
                                           "port", field_text(c->settings, "port")));
    TRY(add_cas(c, &secret, changes, why));
    return kube_update_secret(c->kube, &secret, json_incref(changes), why);
}

enum err users_await_gateways(const struct controller *c, struct explain *why)
{
    const json_t *node;
    size_t i;

    json_array_foreach(json_object_get(c->seen.health, "nodes"), i, node)
    {
        if (strcmp(gateways_state(node), "serving") != 0) {
            explain(why, "waiting for the gateway of node %lld",
                    (long long)field_number(node, "node"));
            return ERR_UNAVAILABLE;
        }
    }
    return OK;
}

enum err users_open_gateways(struct controller *c, struct explain *why)
{
    const struct gateways_settings settings = {.port = GATEWAYS_PORT,
                                               .names = field_text(c->settings, "names")};

    TRY(gateways_enable(&c->upgrade.roll.cas, &settings, -1, why));
    return users_await_gateways(c, why);
}
