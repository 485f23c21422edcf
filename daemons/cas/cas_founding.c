// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/cas_founding.h"

#include "common/hex.h"
#include "os/address.h"
#include "trusted/cas/recovery/cas_pack.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/kdf.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

enum { PROBE_MS = 300 };

/* Does something answer where a member is to live? */
static bool answers(const struct cluster_member *m)
{
    struct address a;
    int fd, error = 1;
    socklen_t n = sizeof(error);
    struct pollfd p;

    if (!address_parse(m->address, m->control_port, &a)) {
        return false;
    }
    fd = socket(a.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    p = (struct pollfd){.fd = fd, .events = POLLOUT};
    if (connect(fd, &a.any, a.len) == 0) {
        error = 0;
    } else if (errno != EINPROGRESS || poll(&p, 1, PROBE_MS) != 1 ||
               getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &n) != 0) {
        error = 1;
    }
    (void)close(fd);
    return error == 0;
}

/* CAS-4: a second cluster over a living one would be a fork of it. */
static enum err check_no_cluster(const struct cluster *c, struct explain *why)
{
    for (uint32_t i = 0; i < c->members_n; i++) {
        if (strcmp(c->members[i].address, CLUSTER_VACANT) != 0 && answers(&c->members[i])) {
            explain(why,
                    "something answers at %s:%u already, where node %u is to live: a cluster "
                    "exists; its CAS is to be started without --found",
                    c->members[i].address, (unsigned)c->members[i].control_port,
                    c->members[i].node);
            return ERR_POLICY;
        }
    }
    return OK;
}

enum err cas_founding_check(const struct cas_founding *f, const char *policy_name,
                            struct explain *why)
{
    struct cas_policy *policy = NULL;
    struct explain inner = {0};
    json_t *pack = NULL;
    enum err err;

    if (f->holders_pem != NULL) {
        TRY(cas_pack_make(&(struct secret){{0}}, f->holders_pem, f->holders_needed, &pack, why));
        json_decref(pack);
    }
    if (cas_policy_parse(f->policy, f->policy_n, &policy, &inner) != OK) {
        explain(why, "%s: %s", policy_name, inner.text);
        return ERR_MALFORMED;
    }
    err = check_no_cluster(&policy->cluster, why);
    cas_policy_free(policy);
    return err;
}

static json_t *digest_of(const char *text, size_t n)
{
    uint8_t hash[SHA256_LEN];
    char hex[2 * SHA256_LEN + 1];

    sha256(&(struct bytes){(const uint8_t *)text, n}, 1, hash);
    (void)hex_encode(hash, sizeof(hash), hex);
    return json_string(hex);
}

/* The host supplies these texts, and could name its own keys in them. So the owner is shown their
 * hashes with the evidence. */
static json_t *describe_founding(const struct cas_founding *f)
{
    const char *holders = f->holders_pem;

    return json_pack("{s:o,s:o,s:o?,s:i}", "policy", digest_of(f->policy, f->policy_n), "owner_key",
                     digest_of(f->owner_key_pem, strlen(f->owner_key_pem)), "recovery_keys",
                     holders == NULL ? NULL : digest_of(holders, strlen(holders)), "recovery_need",
                     (int)f->holders_needed);
}

enum err cas_founding_commit(const struct cas_founding *f, struct cas_home *h, struct explain *why)
{
    TRY(cas_found(f, h->store, &h->cas, why));
    h->founded_with = describe_founding(f);
    cas_home_introduce(h);
    return OK;
}
