// SPDX-License-Identifier: Apache-2.0
/* Names while the node runs: our own renewed, those of clients judged anew. CTL-11, CTL-12 */
#include "trusted/control/control_internal.h"

#include "common/check.h"
#include "trusted/control/identity_internal.h"

#include <openssl/err.h>

#include <stdlib.h>

/* For the other ends to replace their streams, which takes milliseconds once they have the news. */
static const uint64_t DOUBTED_NS = UINT64_C(10000000000);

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

static X509_STORE *anchors_of(const struct identity *id)
{
    return SSL_CTX_get_cert_store(identity_ssl_ctx(id));
}

static bool is_trusted(const struct identity *id, X509 *cert)
{
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    bool is = ctx != NULL && X509_STORE_CTX_init(ctx, anchors_of(id), cert, NULL) == 1 &&
              X509_verify_cert(ctx) == 1;

    X509_STORE_CTX_free(ctx);
    ERR_clear_error();
    return is;
}

static bool has_lost_anchor(const struct identity *now, const struct identity *former)
{
    STACK_OF(X509) *all = X509_STORE_get1_all_certs(anchors_of(former));
    bool has = all == NULL;

    for (int i = 0; i < sk_X509_num(all); i++) {
        has = has || !is_trusted(now, sk_X509_value(all, i));
    }
    sk_X509_pop_free(all, X509_free);
    return has;
}

/* CTL-18: nothing that the retired CA has vouched for goes on. There is time to make new streams
 * first, as for new keys (CTL-17), so that no operation fails. */
static void end_streams_of_retired_ca(struct control *c)
{
    for (uint32_t i = 0; i < c->streams_end; i++) {
        struct stream *s = c->streams[i];

        if (s == NULL || s->phase == STREAM_CLOSING || s->is_former) {
            continue;
        }
        if (s->phase == STREAM_OPENING) { /* Its handshake still has the former anchors. */
            control_end(c, s);
        } else if (s->is_dialed || !is_trusted(c->c.identity, tls_peer_certificate(s->tls))) {
            s->is_doubted = true;
            if (c->due_at_ns[i] > c->now_ns + DOUBTED_NS) {
                control_due(c, s, c->now_ns + DOUBTED_NS);
            }
        }
    }
    for (uint32_t i = c->self + 1U; i < c->cluster.members_n; i++) {
        c->members[i].dial_at_ns = c->now_ns;
    }
}

enum err control_set_identity(struct control *c, uint64_t now_ns, const struct identity *id)
{
    const struct identity *former = c->c.identity;

    control_set_time(c, now_ns);
    if (!is_same_member(identity_self(id), identity_self(c->c.identity))) {
        return ERR_POLICY;
    }
    c->first_s = identity_loaded_at_s(id); /* CTL-15: the time that came with it */
    c->first_ns = c->now_ns;
    c->c.identity = id;
    if (has_lost_anchor(id, former)) {
        end_streams_of_retired_ca(c);
    }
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
        const bool is_new = sig.n != c->config_sig_n || memcmp(c->config_sig, sig.p, sig.n) != 0;

        memcpy(c->config_sig, sig.p, sig.n);
        c->config_sig_n = sig.n;
        if (is_new) { /* CTL-18: the signature tells clients which CA issues. */
            control_tell_clients(c);
        }
    }
}

static void judge_again(struct control *c, struct stream *s, const struct acl *former)
{
    struct access before, now;
    const char *refusal = acl_judge(c->acl, tls_peer(s->tls), &now);
    const enum log_access log_access =
        acl_log_access(c->acl, tls_peer(s->tls), s->gateway_list != 0);

    if (refusal != NULL) {
        control_refuse(c, s, ERR_POLICY, "%s", refusal);
        return;
    }
    (void)acl_judge(former, tls_peer(s->tls), &before);
    if (!s->has_sessions ||
        (memcmp(&before, &now, sizeof(now)) == 0 &&
         log_access == acl_log_access(former, tls_peer(s->tls), s->gateway_list != 0))) {
        return;
    }
    for (uint32_t i = 0; i < s->index_n; i++) {
        struct queued *e = control_queue_add(c, CONTROL_ACT_SESSION_RULES);

        e->stream = s->id;
        e->shard = control_shard_of(c, s, i);
        e->index = s->index[i];
        e->access = now;
        e->log_access = log_access;
    }
}

void control_set_acl(struct control *c, uint64_t now_ns, struct acl *list)
{
    struct acl *former = c->acl;

    control_set_time(c, now_ns);
    c->acl = list;
    for (uint32_t i = 0; i < c->streams_end; i++) {
        struct stream *s = c->streams[i];

        if (s != NULL && s->phase == STREAM_LIVE && s->role == ROLE_CLIENT &&
            control_check_gateway(c, s)) {
            judge_again(c, s, former);
        }
    }
    acl_free(former);
    if (list != NULL) {
        control_raise_floor(c, list->floor);
    }
}
