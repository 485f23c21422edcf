// SPDX-License-Identifier: Apache-2.0
/*
 * The first CAS creates the keys, and `avocado rotate` in any pod of the CAS replaces them. The
 * controller and the other members need them too. The CAS decides which way they travel: a folder
 * whose owner's key it accepts may publish, and a key that it accepts may replace a folder's.
 *
 * A CAS in an enclave has none of those keys. Its pods publish only the operator's key and the CA.
 */
#include "admin/cas_link.h"
#include "admin/kubernetes/pod.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

enum { FILE_MAX = 64 << 10 };

struct sharing {
    const struct pod *pod;
    int dir;
    struct kube_secret secret; /* of the owner or the operator */
};

/* Returns "" if there is no such file. */
static const char *read_text(const struct sharing *s, const char *path)
{
    const char *copy = NULL;
    uint8_t *text = NULL;
    size_t n;

    if (slurp_at(s->dir, path, FILE_MAX, &text, &n) == SLURP_OK) {
        copy = json_string_value(kube_hold(s->pod->kube, json_string((const char *)text)));
    }
    free(text);
    return copy == NULL ? "" : copy;
}

static enum err write_text(const struct sharing *s, const char *path, const char *text,
                           struct explain *why)
{
    if (strcmp(read_text(s, path), text) != 0 &&
        !replace_file(s->dir, path, 0600, text, strlen(text))) {
        explain(why, "cannot write %s: %s", path, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

/* OK if the CAS answers `route` to the key in the file `path`. */
static enum err check_key(const struct sharing *s, const char *path, const char *route,
                          struct explain *why)
{
    json_t *response = NULL;
    struct cas_link cas;
    enum err err;

    TRY(cas_link_open_files(s->dir, &(struct cas_link_files){NULL, "ca/ca.crt", path}, &cas, why));
    err = cas_link_call(&cas, &(struct cas_link_ask){"GET", route, NULL, CAS_LINK_TIMEOUT},
                        &response, why);
    json_decref(response);
    cas_link_close(&cas);
    return err;
}

static enum err share_owner_key(struct sharing *s, struct explain *why)
{
    static const char candidate[] = "run/owner.key.candidate";
    const char *ours = read_text(s, "owner.key"), *theirs = field_text(s->secret.data, "owner.key");
    enum err err;

    if (ours[0] != '\0' && strcmp(ours, theirs) == 0) {
        return OK;
    }
    if (theirs[0] != '\0') {
        TRY(write_text(s, candidate, theirs, why));
        err = check_key(s, candidate, "/v1/keys", why);
        (void)unlinkat(s->dir, candidate, 0);
        if (err != ERR_POLICY && err != ERR_IO) {
            return err == OK ? write_text(s, "owner.key", theirs, why) : err;
        }
    }
    TRY(check_key(s, "owner.key", "/v1/keys", why));
    /* An empty Secret has also lost its record of the users; see credentials.c. */
    return kube_update_secret(
        s->pod->kube, &s->secret,
        json_pack("{s:s,s:s*}", "owner.key", ours, "reset", theirs[0] == '\0' ? "pending" : NULL),
        why);
}

/* A copy of what was last shared tells whether this folder or the Secret has changed. */
static enum err share_public(struct sharing *s, const char *key, const char *path, bool adopts,
                             struct explain *why)
{
    const char *ours = read_text(s, path), *theirs = field_text(s->secret.data, key), *last;
    char copy[64];

    (void)snprintf(copy, sizeof(copy), "run/%s.shared", key);
    last = read_text(s, copy);
    if (ours[0] != '\0' && (theirs[0] == '\0' || (last[0] != '\0' && strcmp(ours, last) != 0))) {
        TRY(kube_update_secret(s->pod->kube, &s->secret, json_pack("{s:s}", key, ours), why));
    } else if (adopts) {
        TRY(write_text(s, path, theirs, why));
        ours = theirs;
    }
    return write_text(s, copy, ours, why);
}

/* Former keys still open former backups, so the Secret keeps each under a name of its own. */
static enum err share_recovery_key(const struct sharing *s, struct explain *why)
{
    const char *ours = read_text(s, "recovery.key"), *key;
    struct kube_secret secret;
    char former[32];
    unsigned n = 0;
    json_t *value;

    if (ours[0] == '\0') {
        return OK;
    }
    TRY(kube_read_secret(s->pod->kube, s->pod->installation, "-recovery", &secret, why));
    json_object_foreach(secret.data, key, value)
    {
        if (field_is(secret.data, key, ours)) {
            return OK;
        }
    }
    do {
        (void)snprintf(former, sizeof(former), "former-%u.key", ++n);
    } while (json_object_get(secret.data, former) != NULL);
    return kube_update_secret(s->pod->kube, &secret,
                              json_pack("{s:s,s:s}", "recovery.key", ours, former,
                                        field_text(secret.data, "recovery.key")),
                              why);
}

static enum err share_all(struct sharing *s, struct explain *why)
{
    if (faccessat(s->dir, "cas/founded", F_OK, 0) != 0) {
        explain(why, "waiting for the CAS to start");
        return ERR_UNAVAILABLE;
    }
    TRY(kube_read_secret(s->pod->kube, s->pod->installation, "-owner", &s->secret, why));
    TRY(share_owner_key(s, why));
    TRY(share_public(s, "ca.crt", "ca/ca.crt", false, why));
    TRY(share_recovery_key(s, why));
    return share_public(s, "recovery.pub", "recovery.pub", true, why);
}

static enum err share_operator_key(struct sharing *s, struct explain *why)
{
    const char *ours = read_text(s, "operator.key"), *ca = read_text(s, "ca/ca.crt");

    if (ours[0] == '\0' || ca[0] == '\0') {
        explain(why,
                "waiting for the owner to bootstrap the CAS, with `operator: yes` in the policy");
        return ERR_UNAVAILABLE;
    }
    TRY(kube_read_secret(s->pod->kube, s->pod->installation, "-operator", &s->secret, why));
    if (!field_is(s->secret.data, "operator.key", ours)) {
        TRY(check_key(s, "operator.key", "/v1/members", why));
        TRY(kube_update_secret(s->pod->kube, &s->secret,
                               json_pack("{s:s,s:s}", "operator.key", ours, "ca.crt", ca), why));
    }
    return share_public(s, "ca.crt", "ca/ca.crt", false, why);
}

static enum err in_folder(const struct pod *p,
                          enum err (*share)(struct sharing *s, struct explain *why),
                          struct explain *why)
{
    struct sharing s = {.pod = p, .dir = open(p->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    const enum err err = share(&s, why);

    if (s.dir >= 0) {
        (void)close(s.dir);
    }
    return err;
}

enum err pod_share_keys(const struct pod *p, struct explain *why)
{
    return in_folder(p, share_all, why);
}

enum err pod_share_operator_key(const struct pod *p, struct explain *why)
{
    return in_folder(p, share_operator_key, why);
}

enum err pod_fetch_invite(const struct pod *p, struct explain *why)
{
    struct kube_secret secret;
    char state[PATH_MAX];

    if (kube_read_secret(p->kube, p->installation, "-cas-invite", &secret, why) == OK) {
        if (!field_is(secret.data, "invite", "")) {
            return write_text(&(struct sharing){.pod = p, .dir = AT_FDCWD}, "invite",
                              field_text(secret.data, "invite"), why);
        }
        explain(why, "waiting for the controller to fill the Secret %s-cas-invite",
                p->installation);
    }
    (void)snprintf(state, sizeof(state), "%s/cas/founded", p->dir);
    return access(state, F_OK) == 0 ? OK : ERR_UNAVAILABLE;
}
