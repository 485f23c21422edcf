// SPDX-License-Identifier: Apache-2.0
/* From a proof to a certificate: CAS-33 to CAS-35. */
#include "common/hex.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/cas/orders/cas_loss.h"

#include <openssl/x509.h>

#include <stdio.h>
#include <stdlib.h>

void cas_on_challenge(struct cas_turn *t)
{
    uint8_t nonce[EVIDENCE_NONCE_LEN];
    char hex[2 * EVIDENCE_NONCE_LEN + 1];

    cas_nonce_make(t->c, t->c->clock.steady_s, nonce);
    (void)hex_encode(nonce, sizeof(nonce), hex);
    cas_answer(t, 200, json_pack("{s:s,s:i}", "nonce", hex, "expires_in_s", CAS_NONCE_LIFE_S));
}

static void add_secrets(const struct cas *c, enum cas_role_kind role, json_t *to)
{
    json_t *secrets = json_object();

    for (uint32_t i = 0; i < c->policy->secrets_n; i++) {
        const struct cas_secret *s = &c->policy->secret[i];

        if (s->role == role) {
            (void)json_object_set_new(secrets, s->name, json_string(s->value));
        }
    }
    (void)json_object_set_new(to, "secrets", secrets);
}

/* CAS-50: a process that was started again comes before its former life is taken for gone. Whoever
 * shows itself since then lives, and what wants its place is a clone. */
static bool has_outlived(const struct cas_turn *t, struct cas_claim *claim)
{
    if (memcmp(claim->heir, t->key_hash, sizeof(claim->heir)) != 0) {
        memcpy(claim->heir, t->key_hash, sizeof(claim->heir));
        claim->heir_s = t->c->clock.steady_s;
    }
    return claim->seen_s > claim->heir_s;
}

static void keep_waiting(struct cas_turn *t, const struct cluster_member *m,
                         struct cas_claim *claim)
{
    uint32_t silent_s = CAS_SILENT_POLLS * cas_poll_s(t->c);
    char when[32];

    (void)attest_time_format(claim->at_s, when);
    if (has_outlived(t, claim)) {
        cas_refuse(
            t, 409, "CLONE",
            "incarnation %u of node %u was given to another process at %s, which still runs: "
            "a restarted or cloned replica has no vote under it; it joins as a new member "
            "once the other one is gone",
            m->incarnation, m->node, when);
        return;
    }
    cas_refuse(
        t, 503, "WAIT",
        "incarnation %u of node %u was given to another process at %s, which was here within "
        "the last %u s or is reached by others; this one joins as a new member once that one has "
        "been silent for so long, or the owner says that it has ended",
        m->incarnation, m->node, when, silent_s);
}

/* CAS-33: each incarnation is given away once. What another process has must not be given to this
 * one. The register has then been told that the former memory is lost, and has gone as far as it
 * could; *ret_done: the answer is given. */
static const struct cluster_member *succeed(struct cas_turn *t, const struct cluster_member *m,
                                            bool *ret_done)
{
    struct cas_claim *claim = cas_find_claim(t->c, m->incarnation);
    struct config_register next = t->c->reg;
    uint32_t node = m->node;
    struct cas_batch b;

    if (claim == NULL) { /* DUR-11: an incarnation may be lost without ever having run. */
        return register_is_lost(&next, m->incarnation) ? NULL : m;
    }
    if (memcmp(claim->key_hash, t->key_hash, sizeof(t->key_hash)) == 0) {
        return m;
    }
    if (!register_is_lost(&next, m->incarnation) && !claim->leaves &&
        (!cas_is_silent(t, claim) || cas_is_reached(t->c, m))) {
        *ret_done = true;
        keep_waiting(t, m, claim);
        return NULL;
    }
    register_on_lost(&next, m->incarnation);
    cas_batch_start(t->c, &b);
    if (!register_is_lost(&t->c->reg, m->incarnation)) {
        cas_batch_audit(&b, t->r->now_s, "lost", "replica", "node %u, incarnation %u: replaced",
                        m->node, m->incarnation);
    }
    if (!cas_register_commit(t, &next, &b)) {
        *ret_done = true;
        return NULL;
    }
    m = cas_find_member(&t->c->cluster, node);
    return m != NULL && cas_find_claim(t->c, m->incarnation) == NULL &&
                   !register_is_lost(&t->c->reg, m->incarnation)
               ? m
               : NULL;
}

/* The place of the node that the request names, if this process may have it. */
static const struct cluster_member *find_place(struct cas_turn *t)
{
    json_int_t node = json_integer_value(json_object_get(t->body, "node"));
    const struct cluster_member *m = cas_find_member(&t->c->cluster, node);
    struct explain why = {0};
    bool done = false;

    if (m == NULL && register_wish_find(&t->c->reg, cas_number(t->body, "node")) == NULL) {
        cas_refuse(t, 403, "NOT_A_MEMBER",
                   "node %lld is no member of epoch %llu; the owner adds it with 'avocado member "
                   "add'",
                   (long long)node, (unsigned long long)t->c->cluster.epoch);
        return NULL;
    }
    cas_troubles_hear_machine(t->c, (uint32_t)node);
    m = m == NULL ? NULL : succeed(t, m, &done);
    if (m == NULL && !done) {
        cas_loss_explain(t->c, &why);
        cas_refuse(t, 503, "WAIT", "node %lld cannot join yet: %s", (long long)node, why.text);
    }
    return m;
}

static bool take_place(struct cas_turn *t, const struct cluster_member *m, const char *by)
{
    struct cas_claim next = {.incarnation = m->incarnation,
                             .at_s = t->r->now_s,
                             .seen_s = t->c->clock.steady_s,
                             .is_hybrid = t->r->is_hybrid,
                             .ca_step = t->c->ca_step.n,
                             .tee = t->tee,
                             .policy = t->c->policy->version};
    const uint32_t node = m->node;
    struct cas_batch b;

    if (cas_find_claim(t->c, m->incarnation) != NULL) {
        return true;
    }
    memcpy(next.key_hash, t->key_hash, sizeof(next.key_hash));
    memcpy(next.program, t->program, sizeof(next.program));
    cas_batch_start(t->c, &b);
    cas_put_claim(&b, &next);
    cas_roster_add_replica(t->c, m, t->record, &b);
    cas_disks_create(t->c, m, &b);
    cas_batch_audit(&b, t->r->now_s, "join", "replica",
                    "node %u has incarnation %u of epoch %llu by %s", m->node, m->incarnation,
                    (unsigned long long)t->c->cluster.epoch, by);
    if (!cas_commit(t, &b)) {
        return false;
    }
    t->c->claim[t->c->claims_n++] = next;
    cas_troubles_hear_start(t->c, node);
    return true;
}

static void join_replica(struct cas_turn *t)
{
    struct identity_name name = {.role = ROLE_REPLICA};
    EVP_PKEY *key = X509_get0_pubkey(t->r->peer);
    enum attest_kind kind = ATTEST_SOFTWARE;
    const struct cluster_member *m = NULL;
    json_t *body = NULL;
    char by[96];

    if (!cas_judge(t, CAS_ROLE_REPLICA, &kind, by) || !cas_level_admits(t) || !cas_is_founded(t) ||
        !cas_take_back(t, cas_number(t->body, "node")) || !cas_disks_admit(t) ||
        (m = find_place(t)) == NULL || !take_place(t, m, by) ||
        !cas_roster_note_certificate(t, m->node)) {
        return;
    }
    name.node = m->node;
    name.incarnation = m->incarnation;
    name.epoch = t->c->cluster.epoch;
    memcpy(name.cluster, t->c->cluster.id, sizeof(name.cluster));
    body = cas_public(t->c);
    if (!cas_issue(t, &name, key, body)) {
        json_decref(body);
        return;
    }
    if (json_object_set_new(body, "access_list", cas_acl_json(t->c, CAS_ACL_NODE)) !=
        0) { /* ACL-11 */
        cas_refuse(t, 503, "WAIT", "out of memory");
        json_decref(body);
        return;
    }
    add_secrets(t->c, CAS_ROLE_REPLICA, body);
    cas_disks_grant(t->c, m->incarnation, body);
    (void)json_object_set_new(body, "incarnation", json_integer(m->incarnation));
    cas_tee_describe(&t->tee, body);
    (void)snprintf(t->to->log, sizeof(t->to->log), "node %u joins with incarnation %u by %s",
                   m->node, m->incarnation, by);
    cas_answer(t, 200, body);
}

void cas_on_join(struct cas_turn *t)
{
    const char *role = cas_text(t, "role");

    if (role == NULL) {
        return;
    }
    if (strcmp(role, "replica") != 0) {
        cas_refuse(t, 400, "ROLE", "role '%s' does not join here; replica does", role);
        return;
    }
    join_replica(t);
}

/* A place for a LAS: the one it had, else that of a registration that has ended, else a new one. */
static struct cas_las *las_place(struct cas_turn *t, const char *name)
{
    struct cas *c = t->c;
    struct cas_las *place = c->las_n < CAS_LAS_MAX ? &c->las[c->las_n] : NULL;

    for (uint32_t i = 0; i < c->las_n; i++) {
        if (strcmp(c->las[i].name, name) == 0) {
            return &c->las[i];
        }
        place = c->las[i].until_s < c->clock.time_s ? &c->las[i] : place;
    }
    return place;
}

static bool keep_las(struct cas_turn *t, const char *name, enum attest_kind kind, const char *by)
{
    struct cas_las *place = las_place(t, name);
    struct cas_las next = {
        .kind = kind, .vtpm = t->c->verdict.vtpm, .is_debug = t->c->verdict.debug};
    unsigned char *der = NULL;
    struct cas_batch b;
    int n = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(t->r->peer), &der);

    if (place == NULL || n <= 0) {
        cas_refuse(t, 409, "FULL",
                   "%u machines have a LAS that is registered; a registration ends one "
                   "certificate_lifetime after its LAS",
                   CAS_LAS_MAX);
        OPENSSL_free(der);
        return false;
    }
    (void)snprintf(next.name, sizeof(next.name), "%s", name);
    next.spki = malloc((size_t)n);
    next.spki_n = (size_t)n;
    next.until_s = cas_clock_dated(&t->c->clock) + t->c->policy->certificate_s;
    if (t->by_emergency && next.until_s >= t->c->policy->emergency.until_s) {
        next.until_s = t->c->policy->emergency.until_s - 1; /* CAS-13 */
    }
    if (next.spki != NULL) {
        memcpy(next.spki, der, (size_t)n);
    }
    OPENSSL_free(der);
    cas_batch_start(t->c, &b);
    if (place->name[0] != '\0' && strcmp(place->name, name) != 0) {
        cas_batch_put(&b, "las", place->name, NULL);
    }
    cas_put_las(&b, &next);
    cas_roster_add(t->c, CAS_ROLE_LAS, name, name, t->record, &b);
    cas_batch_audit(&b, t->r->now_s, "las", name, "attested for %u s by %s",
                    (unsigned)(next.until_s - cas_clock_dated(&t->c->clock)), by);
    if (next.spki == NULL || !cas_commit(t, &b)) {
        free(next.spki);
        return false;
    }
    t->c->las_n += place == &t->c->las[t->c->las_n];
    free(place->spki);
    *place = next;
    return true;
}

void cas_on_las(struct cas_turn *t)
{
    const char *name = cas_text(t, "name");
    struct identity_name id = {.role = ROLE_SERVICE, .is_client_only = true};
    enum attest_kind kind = ATTEST_SOFTWARE;
    json_t *body = NULL;
    char by[96];

    if (name == NULL) {
        return;
    }
    if (strncmp(name, "las.", 4) != 0 || strlen(name) < 5 || !identity_is_name(name) ||
        cas_is_revoked(t->c, name)) {
        cas_refuse(t, 400, "NAME",
                   "'%.64s' is no name of a LAS, or is revoked: permitted is las.NAME", name);
        return;
    }
    (void)snprintf(id.client, sizeof(id.client), "%s", name);
    memcpy(id.cluster, t->c->cluster.id, sizeof(id.cluster));
    if (!cas_judge(t, CAS_ROLE_LAS, &kind, by) || !keep_las(t, name, kind, by)) {
        return;
    }
    body = cas_public(t->c);
    if (!cas_issue(t, &id, X509_get0_pubkey(t->r->peer), body)) {
        json_decref(body);
        return;
    }
    add_secrets(t->c, CAS_ROLE_LAS, body);
    (void)json_object_set_new(body, "requires_post_quantum",
                              json_boolean(cas_requires_post_quantum(t->c)));
    (void)snprintf(t->to->log, sizeof(t->to->log), "%s is attested by %s", name, by);
    cas_answer(t, 200, body);
}
