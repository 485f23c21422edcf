// SPDX-License-Identifier: Apache-2.0
/* Attested gateways, GW-16. */
#include "trusted/cas/cas_internal.h"

#include "common/arithmetic.h"
#include "common/hex.h"
#include "trusted/pki/pki.h"
#include "trusted/pki/pki_cert.h"
#include "trusted/pki/pki_pem.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <stdio.h>
#include <stdlib.h>

static json_int_t digest_of_addresses(const struct cluster *k)
{
    uint8_t hash[SHA256_LEN] = {0};
    uint32_t digest;

    for (const struct cluster_member *m = k->members; m < k->members + k->members_n; m++) {
        char text[HOST_MAX_LEN + 24];
        int n = snprintf(text, sizeof(text), "%u %s %u", m->node, m->address, m->control_port);
        const struct bytes parts[] = {{hash, sizeof(hash)}, {(const uint8_t *)text, (size_t)n}};

        sha256(parts, 2, hash);
    }
    memcpy(&digest, hash, sizeof(digest));
    return digest;
}

/* Changes whenever a gateway would get other users, certificates or addresses of nodes. It ends
 * with the constant of release 0.8, so that an upgrade of the CAS does not change it. */
static json_t *edition(const struct cas *c)
{
    return json_pack("[I,I,I,I,o*,i]", (json_int_t)c->policy->version, (json_int_t)c->ca_step.n,
                     (json_int_t)c->clients.version, digest_of_addresses(&c->cluster),
                     cas_redis_ca_cross(c)[0] != '\0' ? json_true() : NULL, 5);
}

enum gateway_standing {
    GATEWAY_UNPROVEN, /* Its key has no attestation that stands, or it has shown no key. */
    GATEWAY_ATTESTED,
    GATEWAY_SHUT_OUT,
};

/* ACL-19: every request that a gateway makes without evidence is judged here. With
 * GATEWAY_SHUT_OUT it has already sent the error. */
static enum gateway_standing standing_of(struct cas_turn *t)
{
    const json_t *row = cas_gateways_find(t);
    const char *refusal = row == NULL ? NULL : cas_gateways_refusal(t);

    if (refusal != NULL) {
        cas_refuse(t, 403, "SHUT_OUT", "the policy no longer accepts this gateway: %s", refusal);
        return GATEWAY_SHUT_OUT;
    }
    if (cas_gateways_attested_until(t->c, row) == 0 || cas_gateways_is_expelled(t)) {
        return GATEWAY_UNPROVEN;
    }
    return GATEWAY_ATTESTED;
}

void cas_on_edition(struct cas_turn *t)
{
    const bool is_known = cas_gateway_roll_hear(t);
    const enum gateway_standing standing = standing_of(t);

    if (standing == GATEWAY_SHUT_OUT) {
        return;
    }
    cas_gateways_hear(t);
    cas_answer(t, 200,
               json_pack("{s:b,s:o,s:I,s:s*,s:o*,s:o*}", "requires_post_quantum",
                         cas_requires_post_quantum(t->c), "edition", edition(t->c), "acl",
                         (json_int_t)t->c->clients.version, "report", cas_reports_demand(t->c),
                         "attested", standing == GATEWAY_ATTESTED ? json_true() : NULL, "introduce",
                         is_known ? NULL : json_true()));
}

static bool names_host(struct cas_turn *t, const char *host)
{
    const struct gateway_users *g = &t->c->policy->gateway;

    for (uint32_t i = 0; i < g->hosts_n; i++) {
        if (strcmp(g->hosts[i], host) == 0) {
            return true;
        }
    }
    for (uint32_t i = 0; g->port != 0 && i < t->c->fleet.machines_n; i++) { /* GW-50 */
        if (strcmp(t->c->fleet.machine[i].place.address, host) == 0) {
            return true;
        }
    }
    for (uint32_t i = 0; g->port != 0 && i < t->c->cluster.members_n; i++) { /* QRM-36 */
        if (strcmp(t->c->cluster.members[i].address, host) == 0) {
            return true;
        }
    }
    cas_refuse(t, 403, "NAME", "'%.64s' is not among the hosts in the policy's block gateway",
               host);
    return false;
}

static bool is_signed_by(X509 *cert, const char *ca_pem)
{
    X509 *ca = pki_cert_read(ca_pem);
    bool is = ca != NULL && X509_verify(cert, X509_get0_pubkey(ca)) == 1;

    X509_free(ca);
    return is;
}

/* GW-31: a gateway that has served another CAS may still have that one's connections. Only a proven
 * gateway gets a certificate for a host, whereas clients can have any key certified. */
static bool has_served_only_us(struct cas_turn *t, const char *host)
{
    const json_t *former_cas = json_object_get(t->c->keys, "former_cas");
    X509 *cert;
    bool good;

    if (json_object_get(t->body, "previous") == NULL) {
        return true;
    }
    cert = pki_cert_read(field_text(t->body, "previous"));
    good = cert != NULL &&
           (is_signed_by(cert, t->c->ca.cert_pem) || is_signed_by(cert, t->c->ca_other.cert_pem));
    for (size_t i = 0; cert != NULL && !good && i < json_array_size(former_cas); i++) {
        good = is_signed_by(cert, field_text(json_array_get(former_cas, i), "cert"));
    }
    good = good && (X509_check_ip_asc(cert, host, 0) == 1 ||
                    X509_check_host(cert, host, 0, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT, NULL) == 1);
    X509_free(cert);
    ERR_clear_error();
    if (!good) {
        cas_refuse(t, 403, "OTHER_CAS",
                   "this gateway has served under a CA that is not this cluster's; restart it with "
                   "the present ca.crt");
    }
    return good;
}

static bool certify_host(struct cas_turn *t, const char *host, uint32_t life_s, json_t *to)
{
    const struct pki_dates dates = {cas_clock_dated(&t->c->clock), life_s};
    struct explain why = {0};
    const struct gateway_users *g = &t->c->policy->gateway;
    const char *hosts[GATEWAY_HOSTS_MAX + 2] = {host};
    char *pem = NULL;

    for (uint32_t i = 0; g->port != 0 && i < g->hosts_n; i++) {
        hosts[i + 1] = g->hosts[i];
    }
    if (pki_issue_host(&t->c->ca, &(struct pki_host){.names = hosts, .is_gateway = true}, &dates,
                       X509_get0_pubkey(t->r->peer), &pem, &why) != OK) {
        cas_refuse(t, 400, "CERTIFICATE", "%s", why.text);
        return false;
    }
    (void)json_object_set_new(to, "certificate",
                              json_sprintf("%s%s", pem, cas_redis_ca_cross(t->c)));
    (void)json_object_set_new(to, "renew_after_s", json_integer(life_s / 2));
    free(pem);
    return true;
}

/* ACL-16: replicas know a gateway's certificates by their gateway_version. */
static bool certify_client(struct cas_turn *t, struct identity_name *name, uint32_t life_s,
                           json_t *to)
{
    memcpy(name->cluster, t->c->cluster.id, sizeof(name->cluster));
    name->gateway_version = cas_later(t->c->clients.version, 1);
    return cas_issue_for(t, name, X509_get0_pubkey(t->r->peer), life_s, to);
}

static bool certify_clients(struct cas_turn *t, uint32_t life_s, json_t *to)
{
    const struct cas_policy *p = t->c->policy;
    json_t *clients = json_object(), *issued = json_object();
    bool good = true;

    for (uint32_t i = 0; good && i < p->gateway.users_n; i++) {
        struct identity_name name = {.role = ROLE_CLIENT};

        (void)snprintf(name.client, sizeof(name.client), "%.*s", NAME_MAX_LEN,
                       p->gateway.users[i].client);
        if (cas_rules_of(t->c, name.client, &name.access) != CAS_RULES_NONE &&
            !cas_is_revoked(t->c, name.client)) {
            good = certify_client(t, &name, life_s, issued);
            (void)json_object_set(clients, name.client, json_object_get(issued, "certificate"));
        }
    }
    json_decref(issued);
    (void)json_object_set_new(to, "clients", clients);
    return good;
}

/* GW-30: the access list, and the client through which the gateway serves its users. */
static bool add_acl(struct cas_turn *t, uint32_t life_s, json_t *to)
{
    struct identity_name name = {
        .role = ROLE_CLIENT, .client = IDENTITY_GATEWAY_CLIENT, .acl_version = CAS_ACL_EXEMPT};
    json_t *list = cas_acl_json(
        t->c, cas_acl_reader_of(field_flag(t->body, "deny"), field_flag(t->body, "log")));

    if (json_object_set_new(to, "access_list", list) != 0) {
        cas_answer(t, 503, NULL);
        return false;
    }
    return !cas_acl_needs_gateway_client(t->c) || certify_client(t, &name, life_s, list);
}

/* FWD-2: only attested gateways learn this, so no other gateway can join their pools. A new policy
 * may reject code that the old one has admitted, and therefore changes it. */
static json_t *pool_secret(const struct cas *c)
{
    static const char purpose[] = "avocado gateway pools";
    const uint64_t version = c->policy->version;
    const struct bytes parts[] = {{(const uint8_t *)purpose, sizeof(purpose)},
                                  {(const uint8_t *)&version, sizeof(version)}};
    uint8_t mac[SHA256_LEN];
    char text[SHA256_LEN + 1];

    hmac_sha256((struct bytes){(const uint8_t *)c->ca.key_pem, strlen(c->ca.key_pem)}, parts, 2,
                mac);
    (void)hex_encode(mac, SHA256_LEN / 2, text);
    return json_string(text);
}

static bool record(struct cas_turn *t, const char *host, const char *by)
{
    X509 *previous = pki_cert_read(field_text(t->body, "previous"));
    struct cas_batch b;

    cas_batch_start(t->c, &b);
    cas_gateways_add(t, host, previous == NULL ? NULL : X509_get0_pubkey(previous), &b);
    X509_free(previous);
    ERR_clear_error();
    cas_batch_audit(&b, t->r->now_s, "gateway", "gateway", "%.64s attested by %s", host, by);
    return cas_commit(t, &b);
}

/* All that a gateway serves with. Returns NULL if it has already sent an error. */
static json_t *make_answer(struct cas_turn *t, const char *host, uint32_t life_s)
{
    json_t *body = cas_public(t->c);

    if (!certify_host(t, host, life_s, body) || !certify_clients(t, life_s, body) ||
        !add_acl(t, life_s, body)) {
        json_decref(body);
        return NULL;
    }
    (void)json_object_set_new(body, "gateway", json_string(t->c->policy->gateway_text));
    (void)json_object_set_new(body, "edition", edition(t->c));
    (void)json_object_set_new(body, "requires_post_quantum",
                              json_boolean(cas_requires_post_quantum(t->c)));
    (void)json_object_set_new(body, "pool_secret", pool_secret(t->c));
    return body;
}

/* ACL-19. The new certificates end with the attestation, so there is nothing new to record. */
void cas_on_gateway_update(struct cas_turn *t)
{
    const enum gateway_standing standing = standing_of(t);
    json_t *row = cas_gateways_find(t), *body;
    const uint64_t until_s = cas_gateways_attested_until(t->c, row);
    const uint64_t now_s = cas_clock_dated(&t->c->clock);
    const char *host = field_text(row, "host");

    if (standing == GATEWAY_SHUT_OUT) {
        return;
    }
    if (standing == GATEWAY_UNPROVEN || until_s <= now_s) {
        cas_refuse(t, 403, "EVIDENCE",
                   "this key has no valid attestation as a gateway; show new evidence");
        return;
    }
    if (!names_host(t, host) || !has_served_only_us(t, host)) {
        return;
    }
    body = make_answer(t, host, (uint32_t)lesser(until_s - now_s, t->c->policy->certificate_s));
    if (body != NULL) {
        field_set_unsigned(row, "acl", t->c->clients.version);
        cas_answer(t, 200, body);
    }
}

void cas_on_gateway(struct cas_turn *t)
{
    const char *host = cas_text(t, "host");
    enum attest_kind kind = ATTEST_SOFTWARE;
    json_t *body;
    char by[96];

    if (host == NULL || !cas_judge(t, CAS_ROLE_GATEWAY, &kind, by) || !names_host(t, host) ||
        !has_served_only_us(t, host) || !cas_is_founded(t)) {
        return;
    }
    body = make_answer(t, host, t->c->policy->certificate_s);
    if (body == NULL || !record(t, host, by)) {
        json_decref(body);
        return;
    }
    cas_tee_describe(&t->tee, body);
    (void)snprintf(t->to->log, sizeof(t->to->log), "gateway %.64s is attested by %s", host, by);
    cas_answer(t, 200, body);
}
