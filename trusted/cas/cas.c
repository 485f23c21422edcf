// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_internal.h"

#include "common/decimal.h"
#include "common/hex.h"
#include "trusted/cas/recovery/cas_pack.h"
#include "trusted/crypto/entropy.h"
#include "trusted/crypto/key_exchange.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <malloc.h>
#include <stdcountof.h>
#include <stdlib.h>

enum { SELF_DAYS = 30 };

static enum err hash_pem(const char *pem, uint8_t ret[static EVIDENCE_KEY_HASH_LEN],
                         struct explain *why)
{
    BIO *bio = BIO_new_mem_buf(pem, -1);
    EVP_PKEY *key = bio == NULL ? NULL : PEM_read_bio_PUBKEY(bio, NULL, NULL, NULL);
    bool good = cas_hash_key(key, ret);

    EVP_PKEY_free(key);
    BIO_free(bio);
    ERR_clear_error();
    if (!good) {
        explain(why, "the owner's key is no public key in PEM");
    }
    return good ? OK : ERR_MALFORMED;
}

static void wipe_and_free(void *p)
{
    if (p != NULL) {
        wipe(p, malloc_usable_size(p));
        free(p);
    }
}

struct cas *cas_blank(struct cas_store *store)
{
    struct cas *c = OPENSSL_zalloc(sizeof(*c));

    json_set_alloc_funcs(malloc, wipe_and_free); /* our rows have keys of CAs in them, as JSON */
    if (c != NULL) {
        c->store = store;
        c->fleet.replace_after_s = CAS_REPLACE_AFTER_S;
        entropy_fill(c->nonce_key.b, sizeof(c->nonce_key.b));
    }
    return c;
}

static enum err found(struct cas *c, const struct cas_founding *f, struct explain *why)
{
    char hex[2 * EVIDENCE_KEY_HASH_LEN + 1];
    struct cas_batch b;

    TRY(cas_policy_parse(f->policy, f->policy_n, &c->policy, why));
    TRY(hash_pem(f->owner_key_pem, c->owner_hash, why));
    if (f->holders_pem != NULL) {
        TRY(cas_pack_make(cas_store_key(c->store), f->holders_pem, f->holders_needed, &c->pack,
                          why));
    }
    TRY(cas_ca_make(f->now_s, &c->ca, why));
    c->ca_step.at_s = f->now_s;
    c->clock = (struct cas_clock){.time_s = f->now_s, .kept_s = f->now_s, .born_s = f->now_s};
    TRY(cas_emergency_check(c, c->policy, why));
    c->policy->cluster.level = f->level;
    TRY(register_found(&c->reg, &c->policy->cluster, why));
    c->cluster = *register_latest(&c->reg);
    c->policy_text = OPENSSL_strndup(f->policy, f->policy_n);
    TRY(cas_sign_cluster(&c->ca, &c->cluster, &c->cluster_text, &c->cluster_signature, why));
    (void)hex_encode(c->owner_hash, sizeof(c->owner_hash), hex);
    cas_batch_start(c, &b);
    cas_ca_put(&b, &c->ca, &c->ca_other, c->ca_step);
    cas_clock_put(&b, &c->clock);
    c->keys = json_object();
    b.failed |= !cas_redis_ca_update(c->keys, c->ca.cert_pem, NULL);
    if (c->pack != NULL) {
        cas_batch_put(&b, "meta", "pack", json_incref(c->pack));
        cas_keys_set_recipients(c->keys, f->holders_pem, f->holders_needed, "");
    }
    if (json_object_size(c->keys) > 0) {
        cas_batch_put(&b, "meta", "keys", json_incref(c->keys));
    }
    cas_batch_put(&b, "meta", "owner", json_pack("{s:s}", "key", hex));
    cas_strictest_take(&c->strictest, c->policy);
    cas_put_policy(&b, c->policy_text == NULL ? "" : c->policy_text, &c->strictest);
    cas_put_register(&b, &c->reg);
    cas_put_epoch(&b, c->cluster_text, c->cluster_signature);
    cas_batch_audit(&b, f->now_s, "found", "owner", "cluster %s, epoch %llu, policy version %llu",
                    c->cluster.name, (unsigned long long)c->cluster.epoch,
                    (unsigned long long)c->policy->version);
    cas_emergency_audit(c, c->policy, &b);
    TRY(cas_batch_commit(c, &b, why));
    return cas_ca_set_bundle(c) ? OK : ERR_IO;
}

enum err cas_found(const struct cas_founding *f, struct cas_store *store, struct cas **ret,
                   struct explain *why)
{
    struct cas *c = cas_blank(store);
    enum err err = ERR_IO;

    if (c == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    err = found(c, f, why);
    if (err != OK) {
        cas_free(c);
        return err;
    }
    *ret = c;
    return OK;
}

enum err cas_load(struct cas_store *store, struct cas **ret, struct explain *why)
{
    struct cas *c = cas_blank(store);
    enum err err = ERR_IO;

    if (c == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    err = cas_read_records(c, NULL, why);
    if (err != OK) {
        cas_free(c);
        return err;
    }
    *ret = c;
    return OK;
}

static void release(struct cas *c)
{
    for (uint32_t i = 0; i < c->las_n; i++) {
        free(c->las[i].spki);
    }
    free(c->clients.record);
    cas_policy_free(c->policy);
    pki_pair_free(&c->ca);
    pki_pair_free(&c->ca_other);
    free(c->ca_bundle);
    X509_STORE_free(c->ca_anchors);
    cas_secret_free(c->policy_text);
    json_decref(c->annex);
    json_decref(c->keys);
    json_decref(c->issued);
    json_decref(c->gateways);
    json_decref(c->reports.rows);
    json_decref(c->gateway_roll);
    json_decref(c->platform);
    json_decref(c->seat_zones);
    free(c->cluster_text);
    free(c->cluster_signature);
    json_decref(c->pack);
    json_decref(c->capsule);
    cas_roster_free(&c->roster);
}

void cas_free(struct cas *c)
{
    if (c != NULL) {
        release(c);
        OPENSSL_clear_free(c, sizeof(*c));
    }
}

enum err cas_take_core(struct cas *c, const json_t *core, struct explain *why)
{
    struct cas *next = cas_blank(c->store);
    enum err err;

    explain(why, "out of memory");
    err = next == NULL ? ERR_IO : cas_read_records(next, json_object_get(core, "rows"), why);
    if (err != OK) {
        cas_free(next);
        return err;
    }
    next->self = c->self;
    next->collateral = c->collateral;
    cas_roster_inherit(&next->roster, &c->roster);
    release(c);
    *c = *next;
    OPENSSL_clear_free(next, sizeof(*next));
    return OK;
}

enum err cas_reload(struct cas *c, struct explain *why)
{
    json_t *core = NULL;
    enum err err;

    TRY(cas_core_read(c->store, &core, why));
    err = cas_take_core(c, core, why);
    json_decref(core);
    return err;
}

void cas_set_collateral(struct cas *c, struct collateral_keeper *keeper)
{
    c->collateral = keeper;
}

struct collateral_keeper *cas_collateral(const struct cas *c)
{
    return c->collateral;
}

enum err cas_identity(const struct cas *c, uint64_t now_s, EVP_PKEY *key, char **ret_pem,
                      struct explain *why)
{
    const struct pki_dates dates = {now_s, (uint64_t)SELF_DAYS * 86400};
    struct identity_name name = {.role = ROLE_SERVICE, .client = "cas"};

    memcpy(name.cluster, c->cluster.id, sizeof(name.cluster));
    return pki_issue_for(&c->ca, &name, &dates, key, ret_pem, why);
}

enum err cas_host_certificate(const struct cas *c, const char *host, uint64_t now_s, EVP_PKEY *key,
                              char **ret_pem, struct explain *why)
{
    const struct pki_dates dates = {now_s, (uint64_t)SELF_DAYS * 86400};

    return pki_issue_host(&c->ca, &(struct pki_host){.names = (const char *[]){host, NULL}}, &dates,
                          key, ret_pem, why);
}

uint64_t cas_epoch(const struct cas *c)
{
    return c->cluster.epoch;
}

bool cas_is_broken(const struct cas *c, struct explain *why)
{
    if (c->broken) {
        *why = c->broken_why;
    }
    return c->broken;
}

bool cas_is_rolled_back(const struct cas *c)
{
    return c->rolled_back;
}

/* ---- requests ---- */

void cas_look_at_peer(struct cas_turn *t)
{
    X509 *cert = t->r->peer;
    time_t now = (time_t)t->c->clock.time_s;
    unsigned char *der = NULL;
    int n = cert == NULL ? 0 : i2d_X509_PUBKEY(X509_get_X509_PUBKEY(cert), &der);

    if (n <= 0) {
        return;
    }
    evidence_key_hash((struct bytes){der, (size_t)n}, t->key_hash);
    OPENSSL_free(der);
    t->has_key = true;
    if (t->c->policy != NULL && cas_ca_issued(t->c, cert) &&
        identity_name_of(cert, &t->name) == OK &&
        memcmp(t->name.cluster, t->c->cluster.id, CLUSTER_ID_LEN) == 0) {
        t->has_name = X509_cmp_time(X509_get0_notAfter(cert), &now) > 0;
        t->is_late = !t->has_name;
    }
}

/* CAS-28: the state has the time of the last commit only, which may be months old after a restart.
 * Members remember the rest. A client is not believed: it could end everybody's certificates. */
static void hear_time(struct cas_turn *t)
{
    const char *at = strstr(t->r->query, "time=");

    if (at != NULL && (t->has_name || t->is_late) && t->name.role == ROLE_REPLICA &&
        cas_find_claim(t->c, t->name.incarnation) != NULL) {
        cas_clock_witness(&t->c->clock, decimal_after(at, "time="));
    }
}

static const struct route {
    const char *method, *path;
    void (*on)(struct cas_turn *t);
} routes[] = {
    {"GET", "/v1/health", cas_on_health},
    {"POST", "/v1/challenge", cas_on_challenge},
    {"POST", "/v1/join", cas_on_join},
    {"POST", "/v1/las", cas_on_las},
    {"POST", "/v1/renew", cas_on_renew},
    {"GET", "/v1/config", cas_on_config},
    {"POST", "/v1/policy", cas_on_policy},
    {"POST", "/v1/client", cas_on_client},
    {"POST", "/v1/revoke", cas_on_revoke},
    {"POST", "/v1/epoch", cas_on_epoch},
    {"GET", "/v1/audit", cas_on_audit},
    {"POST", "/v1/report", cas_on_report},
    {"GET", "/v1/members", cas_on_members},
    {"POST", "/v1/member", cas_on_member},
    {"POST", "/v1/ca", cas_on_ca},
    {"GET", "/v1/keys", cas_on_keys},
    {"POST", "/v1/owner", cas_on_owner},
    {"POST", "/v1/root", cas_on_root},
    {"GET", "/v1/policy", cas_on_policy_text},
    {"POST", "/v1/level", cas_on_level},
    {"GET", "/v1/ready", cas_on_health},
    {"POST", "/v1/invite", cas_on_invite},
    {"GET", "/v1/invite", cas_on_invites},
    {"GET", "/v1/issuer", cas_on_issuer},
    {"GET", "/v1/admission", cas_on_admission},
    {"POST", "/v1/enroll", cas_on_enroll},
    {"POST", "/v1/place", cas_on_place},
    {"POST", "/v1/backup", cas_on_backup},
    {"POST", "/v1/backup-reader", cas_on_backup_reader},
    {"POST", "/v1/seat", cas_on_seat},
    {"POST", "/v1/seat-files", cas_on_seat_files},
    {"POST", "/v1/unseat", cas_on_unseat},
    {"POST", "/v1/holders", cas_on_holders},
    {"GET", "/v1/holders", cas_on_recipients},
    {"POST", "/v1/restart", cas_on_restart},
    {"POST", "/v1/programs", cas_on_programs},
    {"POST", "/v1/journal", cas_on_journal},
    {"GET", "/v1/gateway", cas_on_edition},
    {"POST", "/v1/gateway", cas_on_gateway},
    {"POST", "/v1/gateway-update", cas_on_gateway_update},
    {"GET", "/v1/gateway-reports", cas_on_gateway_reports},
    {"POST", "/v1/gateway-reports", cas_on_gateway_report},
    {"POST", "/v1/gateway-roll", cas_on_gateway_roll},
    {"POST", "/v1/zone", cas_on_zone},
    {"POST", "/v1/turn", cas_on_turn},
    {"GET", "/v1/acl", cas_on_acl},
    {"GET", "/v1/clients", cas_on_clients},
    {"POST", "/v1/clients", cas_on_client_order},
};

static const struct route *find_route(struct cas_turn *t)
{
    bool known = false;

    for (size_t i = 0; i < countof(routes); i++) {
        if (strcmp(routes[i].path, t->r->path) == 0) {
            known = true;
            if (strcmp(routes[i].method, t->r->method) == 0) {
                return &routes[i];
            }
        }
    }
    cas_refuse(t, known ? 405 : 404, "NO_SUCH", "%s %.64s is not here", t->r->method, t->r->path);
    return NULL;
}

static void dispatch(struct cas_turn *t)
{
    const struct route *route = find_route(t);

    /* CTL-20. The health is public, and load balancers ask for it. */
    if (route != NULL && route->on != cas_on_health && cas_requires_post_quantum(t->c) &&
        !t->r->is_hybrid) {
        cas_refuse(t, 403, "KEY_EXCHANGE", KEY_EXCHANGE_REQUIRED);
    } else if (route != NULL && strcmp(route->method, "POST") == 0 && !json_is_object(t->body)) {
        cas_refuse(t, 400, "MALFORMED", "the request is no JSON object");
    } else if (route != NULL) {
        route->on(t);
        cas_refusals_record(t);
    }
}

void cas_handle(struct cas *c, const struct cas_request *r, struct cas_response *ret)
{
    struct cas_turn t = {.c = c, .r = r, .to = ret};

    *ret = (struct cas_response){0};
    if (c->broken) {
        cas_refuse(&t, 503, "BROKEN", "%s", c->broken_why.text);
        return;
    }
    cas_clock_read(&c->clock, r->now_s, r->up_s, c->policy->certificate_s);
    cas_look_at_peer(&t);
    cas_watch(c);
    cas_seen(&t);
    if (t.has_name && t.name.role == ROLE_REPLICA) {
        cas_troubles_hear_load(t.c, t.name.incarnation, t.r->query);
    }
    if (!cas_check_seen(&t)) { /* first of all: a state that was set back must judge nobody */
        return;
    }
    hear_time(&t);
    if (strcmp(r->method, "POST") == 0) {
        t.body = r->body.n > CAS_BODY_MAX
                     ? NULL
                     : json_loadb((const char *)r->body.p, r->body.n, JSON_REJECT_DUPLICATES, NULL);
    }
    if (cas_lift(&t) && cas_missed_check(&t) && cas_redis_ca_ensure(&t) && cas_roster_enforce(&t)) {
        cas_root_advance(&t); /* of an order that a crash has interrupted */
        dispatch(&t);
    }
    if (!c->broken && ret->status == 200) {
        cas_capsule_attach(&t);
    }
    json_decref(t.body);
    json_decref(t.record);
    if (c->broken && ret->status == 200) { /* what is in the answer may not be on disk */
        cas_refuse(&t, 503, "BROKEN", "%s", c->broken_why.text);
    }
}
