// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/backup_origin.h"

#include "admin/cas_link.h"
#include "admin/owner_files.h"
#include "admin/redis_ca.h"
#include "client/profile.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

static enum err load_identity(const struct profile *p, struct identity **ret, struct explain *why)
{
    return identity_from_files(p->ca_file, p->cert_file, p->key_file, clock_wall_ms() / 1000, ret,
                               why);
}

enum err backup_ask_cas(const struct cli *c, const char *path, json_t **ret, struct explain *why)
{
    struct identity *id = nullptr;
    struct cas_link cas = {0};
    struct owner_files local;
    char folder[PATH_MAX];
    struct profile p;
    enum err err;

    TRY(profile_load(cli_cluster_path(c), &p, why));
    /* The client of `avocado up` names no CAS, but lies in its folder. */
    if (p.cas[0] == '\0' && !owner_files_in(backup_beside_profile(c, ".", folder), &local)) {
        explain(why, "%.200s does not name the CAS, as a client of 'avocado login' would",
                cli_cluster_path(c));
        return ERR_USAGE;
    }
    TRY(load_identity(&p, &id, why));
    err = cas_link_open_files(
        AT_FDCWD,
        &(struct cas_link_files){p.cas[0] != '\0' ? p.cas : local.address, p.ca_file, nullptr},
        &cas, why);
    if (err == OK) {
        const struct cas_ask ask = {.method = "GET",
                                    .path = path,
                                    .cert = identity_certificate(id),
                                    .key = SSL_CTX_get0_privatekey(identity_ssl_ctx(id)),
                                    .timeout_ms = cas_link_wait_ms(CAS_LINK_TIMEOUT),
                                    .refused = ""};

        err = cas_call(&cas.at, &ask, ret, why);
    }
    cas_link_close(&cas);
    identity_free(id);
    return err;
}

/* The nodes refuse a revoked client, so a restore of its own backup need not ask the CAS. */
static bool is_own_certificate(const struct profile *p, const struct identity_name *signer)
{
    struct identity *id = nullptr;
    struct explain unused;
    const bool is_own = load_identity(p, &id, &unused) == OK &&
                        strcmp(identity_self(id)->client, signer->client) == 0 &&
                        identity_self(id)->acl_version <= signer->acl_version;

    identity_free(id);
    return is_own;
}

/* A CAS that ignores `signer` answers the owner with the whole access list, and others with their
 * own entry (ACL-9). Only the whole list has "closed". */
static enum err ask_if_revoked(const struct cli *c, const struct identity_name *signer,
                               bool *ret_is_revoked, struct explain *why)
{
    char path[64 + NAME_MAX_LEN];
    json_t *list = nullptr;
    const json_t *entry;
    enum err err = OK;

    (void)snprintf(path, sizeof(path), "/v1/acl?deny=1&log=1&signer=%s", signer->client);
    TRY(backup_ask_cas(c, path, &list, why));
    entry = json_object_get(json_object_get(list, "clients"), signer->client);
    if (entry != nullptr) {
        *ret_is_revoked =
            field_flag(entry, "revoked") || signer->acl_version < field_unsigned(entry, "since");
    } else if (json_object_get(list, "closed") != nullptr) {
        *ret_is_revoked = field_flag(list, "closed");
    } else {
        explain(why, "until its upgrade, the CAS tells that only to the client owner");
        err = ERR_POLICY;
    }
    json_decref(list);
    return err;
}

static enum err check_revocation(const struct cli *c, const struct profile *p,
                                 const struct backup_link *l, enum backup_use use,
                                 struct explain *why)
{
    const struct identity_name *signer = &l->reader.name;
    bool is_revoked = false;
    struct explain reason;

    if (use == BACKUP_RESTORE && is_own_certificate(p, signer)) {
        return OK;
    }
    if (ask_if_revoked(c, signer, &is_revoked, &reason) != OK && use == BACKUP_RESTORE) {
        explain(why,
                "cannot ask the CAS whether the backup's signer %s is revoked: %.250s; try again, "
                "or do without that check with --ca FILE --any-signer",
                signer->client, reason.text);
        return ERR_UNAVAILABLE;
    }
    if (is_revoked) {
        explain(why,
                "%.250s was signed by the client %s, whose key has been revoked; use another "
                "backup, or add --any-signer if you know that this one is genuine",
                l->path, signer->client);
        return ERR_AUTH;
    }
    return OK;
}

bool backup_may_be_signed_by(const struct identity_name *signer, const struct backup_head *h)
{
    return access_lacks_key(&signer->access, ACCESS_READ | ACCESS_SCAN,
                            (struct bytes){h->prefix, h->prefix_len}) == 0;
}

static bool is_of_cluster(const struct backup_link *l, const struct profile *p)
{
    return p != nullptr && memcmp(l->reader.name.cluster, p->cluster, CLUSTER_ID_LEN) == 0;
}

/* `p` is null without a client.yaml. Another cluster's revocations are not known here. */
static enum err check_signer(const struct cli *c, const struct profile *p,
                             const struct backup_link *l, enum backup_use use, struct explain *why)
{
    if (!backup_may_be_signed_by(&l->reader.name, &l->reader.head)) {
        explain(why,
                "%.250s was signed by the client %s, whose certificate has no right to read all of "
                "its keys; use another backup, or add --any-signer if you know that this one is "
                "genuine",
                l->path, l->reader.name.client);
        return ERR_AUTH;
    }
    return is_of_cluster(l, p) ? check_revocation(c, p, l, use, why) : OK;
}

static enum err check_issuer(const struct backup_link *l, const char *named_ca,
                             const struct profile *p, struct explain *why)
{
    const char *ca = named_ca != nullptr ? named_ca : p->ca_file;

    if (named_ca == nullptr && !is_of_cluster(l, p)) {
        explain(why,
                "%.300s was not signed by a client of this cluster; to use another cluster's "
                "backup, name that cluster's ca.crt with --ca",
                l->path);
        return ERR_AUTH;
    }
    if (!backup_is_signed_under(&l->reader, ca)) {
        explain(why,
                "%.200s was not signed by a client of the CA in %.150s; for a backup from before a "
                "rotation, give --ca with the CA of its time, which is in ca/former.crt",
                l->path, ca);
        return ERR_AUTH;
    }
    return OK;
}

enum err backup_trust_check(const struct backup_trust *t, struct explain *why)
{
    struct explain reason;

    if (t->ca != nullptr && access(t->ca, R_OK) != 0) {
        explain(why, "--ca %s: %s", t->ca, strerror(errno));
        return ERR_USAGE;
    }
    if (t->ca != nullptr && ca_file_refuse_redis(t->ca, &reason) != OK) {
        explain(why, "%s. If all of them are lost, give --any-signer in place of --ca",
                reason.text);
        return ERR_USAGE;
    }
    return OK;
}

enum err backup_origin_check(const struct cli *c, const struct backup_chain *b,
                             const struct backup_trust *t, bool *ret_is_proven, struct explain *why)
{
    struct profile loaded;
    const struct profile *p =
        profile_load(cli_cluster_path(c), &loaded, why) == OK ? &loaded : nullptr;

    *ret_is_proven = false;
    TRY(backup_trust_check(t, why));
    if (t->ca == nullptr && t->allows_any_signer) {
        return OK;
    }
    if (t->ca == nullptr && p == nullptr) {
        return t->use == BACKUP_RESTORE ? ERR_USAGE : OK;
    }
    for (size_t i = 0; i < b->n; i++) {
        if (check_issuer(&b->link[i], t->ca, p, why) != OK) {
            return t->ca == nullptr && t->use == BACKUP_INSPECT ? OK : ERR_AUTH;
        }
        if (!t->allows_any_signer) {
            TRY(check_signer(c, p, &b->link[i], t->use, why));
        }
    }
    *ret_is_proven = true;
    return OK;
}
