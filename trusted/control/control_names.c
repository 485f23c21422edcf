// SPDX-License-Identifier: Apache-2.0
/* Names while the node runs: our own renewed, those of clients judged anew. CTL-11, CTL-12 */
#include "trusted/control/control_internal.h"

#include "common/check.h"
#include "trusted/control/identity_internal.h"

#include <stdlib.h>

/* One process has one incarnation, so that is who it is. The epoch only says when that began, or
 * when the certificate was renewed; it ends nobody's name. */
static bool is_same_member(const struct identity_name *a, const struct identity_name *b)
{
    return a->role == ROLE_REPLICA && b->role == ROLE_REPLICA &&
           memcmp(a->cluster, b->cluster, sizeof(a->cluster)) == 0 && a->node == b->node &&
           a->incarnation == b->incarnation;
}

uint64_t control_expiry(const struct control *c, const struct stream *s)
{
    const uint64_t ns_per_s = UINT64_C(1000000000);
    uint64_t until_s = tls_peer_until(s->tls), left_s;

    left_s = until_s >= c->first_s ? until_s - c->first_s + 1 : 0;
    return left_s > UINT32_MAX ? UINT64_MAX : c->first_ns + left_s * ns_per_s;
}

const struct identity *control_identity(const struct control *c)
{
    return c->c.identity;
}

RESULT control_set_identity(struct control *c, uint64_t now_ns, const struct identity *id)
{
    control_set_time(c, now_ns);
    if (!is_same_member(identity_self(id), identity_self(c->c.identity))) {
        return ERR_POLICY;
    }
    c->first_s = identity_loaded_at_s(id); /* CTL-15: the time that came with it */
    c->first_ns = c->now_ns;
    c->c.identity = id;
    return OK;
}

void control_set_trust(struct control *c, struct bytes ca_pem, struct bytes text, struct bytes sig)
{
    if (c->ca_pem_n == 0) {
        return; /* this node tells and takes none */
    }
    free(c->ca_pem);
    c->ca_pem = malloc(ca_pem.n);
    CHECK(c->ca_pem != NULL);
    memcpy(c->ca_pem, ca_pem.p, ca_pem.n);
    c->ca_pem_n = ca_pem.n;
    if (text.n == c->config_n && memcmp(text.p, c->config, text.n) == 0 && sig.n > 0 &&
        sig.n <= sizeof(c->config_sig)) {
        memcpy(c->config_sig, sig.p, sig.n);
        c->config_sig_n = sig.n;
    }
}

static void judge_again(struct control *c, struct stream *s, const struct acl *former)
{
    struct access before, now;
    const char *refusal = acl_judge(c->acl, tls_peer(s->tls), &now);

    if (refusal != NULL) {
        control_refuse(c, s, ERR_POLICY, "%s", refusal);
        return;
    }
    (void)acl_judge(former, tls_peer(s->tls), &before);
    if (!s->has_sessions || memcmp(&before, &now, sizeof(now)) == 0) {
        return;
    }
    for (uint32_t i = 0; i < s->index_n; i++) {
        struct queued *e = control_queue_add(c, CONTROL_ACT_SESSION_RULES);

        e->stream = s->id;
        e->shard = control_shard_of(c, s, i);
        e->index = s->index[i];
        e->access = now;
    }
}

void control_set_acl(struct control *c, uint64_t now_ns, struct acl *list)
{
    struct acl *former = c->acl;

    control_set_time(c, now_ns);
    c->acl = list;
    for (uint32_t i = 0; i < c->streams_end; i++) {
        struct stream *s = c->streams[i];

        if (s != NULL && s->phase == STREAM_LIVE && s->role == ROLE_CLIENT) {
            judge_again(c, s, former);
        }
    }
    acl_free(former);
}
