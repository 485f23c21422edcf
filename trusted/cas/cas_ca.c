// SPDX-License-Identifier: Apache-2.0
/* The cluster's CA and the one that follows it: CAS-41, CAS-43, CAS-44. */
#include "common/decimal.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/pki/pki_link.h"
#include "trusted/pki/pki_pem.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <stdio.h>
#include <stdlib.h>

enum { CA_DAYS = 3650 };

enum err cas_ca_make(uint64_t now_s, struct pki_pair *ret, struct explain *why)
{
    return pki_make_ca("avocado cluster CA", now_s, CA_DAYS, ret, why);
}

/* Every request needs these certificates, and parsing one costs more than the rest of a report. */
static bool parse_anchors(struct cas *c)
{
    X509_STORE *store = X509_STORE_new();
    X509 *ca = pki_cert_read(c->ca.cert_pem), *other = pki_cert_read(c->ca_other.cert_pem);
    struct identity_dates dates = {0};
    const bool good =
        store != NULL && ca != NULL && identity_dates_of(ca, &dates) &&
        X509_STORE_add_cert(store, ca) == 1 &&
        (c->ca_other.cert_pem == NULL || (other != NULL && X509_STORE_add_cert(store, other) == 1));

    X509_free(ca);
    X509_free(other);
    ERR_clear_error();
    if (!good) {
        X509_STORE_free(store);
        return false;
    }
    X509_STORE_free(c->ca_anchors);
    c->ca_anchors = store;
    c->ca_until_s = dates.until_s;
    return true;
}

bool cas_ca_set_bundle(struct cas *c)
{
    const char *other = c->ca_other.cert_pem == NULL ? "" : c->ca_other.cert_pem;
    char *text = NULL;
    size_t i, n = 0;
    FILE *f = open_memstream(&text, &n);
    bool good = f != NULL && fprintf(f, "%s%s", c->ca.cert_pem, other) > 0;
    const json_t *former;

    json_array_foreach(json_object_get(c->keys, "former_cas"), i, former)
    {
        good = good && fputs(field_text(former, "link"), f) >= 0;
    }
    if (f == NULL || fclose(f) != 0 || !good) {
        free(text);
        return false;
    }
    free(c->ca_bundle);
    c->ca_bundle = text;
    return parse_anchors(c);
}

bool cas_ca_issued(const struct cas *c, X509 *cert)
{
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    bool good = c->ca_anchors != NULL && ctx != NULL &&
                X509_STORE_CTX_init(ctx, c->ca_anchors, cert, NULL) == 1 &&
                X509_STORE_CTX_set_purpose(ctx, X509_PURPOSE_SSL_CLIENT) == 1;

    if (good) {
        X509_STORE_CTX_set_flags(ctx, X509_V_FLAG_NO_CHECK_TIME);
        good = X509_verify_cert(ctx) == 1;
    }
    X509_STORE_CTX_free(ctx);
    ERR_clear_error();
    return good;
}

void cas_ca_put(struct cas_batch *b, const struct pki_pair *ca, const struct pki_pair *other,
                struct cas_ca_step step)
{
    cas_batch_put(b, "meta", "ca",
                  json_pack("{s:s,s:s,s:I,s:I}", "cert", ca->cert_pem, "key", ca->key_pem, "step",
                            (json_int_t)step.n, "at", (json_int_t)step.at_s));
    cas_batch_put(b, "meta", "ca-other",
                  other->cert_pem == NULL
                      ? NULL
                      : json_pack("{s:s,s:s}", "cert", other->cert_pem, "key",
                                  other->key_pem == NULL ? "" : other->key_pem));
}

static bool copy_pair(const struct pki_pair *from, struct pki_pair *to)
{
    to->cert_pem = strdup(from->cert_pem);
    to->key_pem = from->key_pem == NULL ? NULL : OPENSSL_strdup(from->key_pem);
    return to->cert_pem != NULL && (from->key_pem == NULL || to->key_pem != NULL);
}

enum step { STEP_ADD, STEP_SWITCH, STEP_RETIRE };

static const struct {
    const char *name, *done;
} steps[] = {
    [STEP_ADD] = {"add", "a next CA is trusted beside the present one"},
    [STEP_SWITCH] = {"switch", "the next CA issues, the former one's key is gone"},
    [STEP_RETIRE] = {"retire", "the former CA is trusted no more"},
};

static enum step step_due(const struct cas *c)
{
    if (c->ca_other.cert_pem == NULL) {
        return STEP_ADD;
    }
    return c->ca_other.key_pem != NULL ? STEP_SWITCH : STEP_RETIRE;
}

/* The two CAs after a step. */
static bool prepare(const struct cas *c, enum step step, uint64_t now_s, struct pki_pair *ca,
                    struct pki_pair *other)
{
    struct explain why = {0};

    switch (step) {
    case STEP_ADD:
        return copy_pair(&c->ca, ca) && cas_ca_make(now_s, other, &why) == OK;
    case STEP_SWITCH:
        other->cert_pem = strdup(c->ca.cert_pem);
        return other->cert_pem != NULL && copy_pair(&c->ca_other, ca);
    case STEP_RETIRE:
        return copy_pair(&c->ca, ca);
    }
    return false;
}

static bool is_automatic(const struct cas *c)
{
    return c->ca_step.n < field_unsigned(c->keys, "ca_ends");
}

/* CAS-44: the last thing that a CA's key signs is the link to its successor. */
static bool add_link(const struct cas *c, json_t *keys)
{
    char *link = pki_link_make(&c->ca, c->ca_other.cert_pem);
    json_t *former = json_pack("{s:s,s:s}", "cert", c->ca.cert_pem, "link", link);

    free(link);
    return cas_keys_append(keys, "former_cas", former, CAS_FORMER_CAS_MAX);
}

static void exchange(struct pki_pair *a, struct pki_pair *b)
{
    const struct pki_pair was = *a;

    *a = *b;
    *b = was;
}

/* Commits what the two CAs are from now on, the configuration signed by the first, and `keys`,
 * which it takes over. False: the answer is given. */
static bool take_step(struct cas_turn *t, json_t *keys, const char *who)
{
    struct cas *c = t->c;
    const struct cas_ca_step step = {.n = c->ca_step.n + 1, .at_s = c->clock.time_s};
    const enum step due = step_due(c);
    struct pki_pair ca = {0}, other = {0};
    char *yaml = NULL, *signature = NULL;
    struct explain why;
    struct cas_batch b;
    bool good;

    cas_batch_start(c, &b);
    b.failed = !prepare(c, due, cas_clock_dated(&c->clock), &ca, &other) ||
               cas_sign_cluster(&ca, &c->cluster, &yaml, &signature, &why) != OK ||
               (due == STEP_SWITCH && is_automatic(c) && !add_link(c, keys)) ||
               !cas_redis_ca_update(keys, ca.cert_pem, other.cert_pem);
    if (!b.failed) {
        cas_ca_put(&b, &ca, &other, step);
        cas_put_epoch(&b, yaml, signature);
        cas_batch_audit(&b, t->r->now_s, "ca", who, "%s, step %llu", steps[due].done,
                        (unsigned long long)step.n);
    }
    good = cas_keys_commit(t, keys, &b);
    if (good) {
        exchange(&c->ca, &ca);
        exchange(&c->ca_other, &other);
        c->ca_step = step;
    }
    free(good ? c->cluster_text : yaml);
    free(good ? c->cluster_signature : signature);
    c->cluster_text = good ? yaml : c->cluster_text;
    c->cluster_signature = good ? signature : c->cluster_signature;
    if (good && !cas_ca_set_bundle(c)) {
        c->broken = true;
        explain(&c->broken_why, "out of memory");
    }
    pki_pair_free(&ca);
    pki_pair_free(&other);
    return good;
}

/* ---- when a step is due ---- */

/* A member that has not taken the present step; 0: there is none. A lost one never will. */
static uint32_t node_behind(struct cas *c)
{
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_claim *m = cas_find_claim(c, c->cluster.members[i].incarnation);

        if (m != NULL && m->ca_step != c->ca_step.n && !register_is_lost(&c->reg, m->incarnation)) {
            return c->cluster.members[i].node;
        }
    }
    return 0;
}

static bool is_hurried(const struct cas *c)
{
    return is_automatic(c) && field_flag(c->keys, "ca_hurries");
}

/* The time that clients get before this step. */
static uint64_t pause_before_s(const struct cas *c, enum step step)
{
    return !is_hurried(c) ? c->policy->certificate_s : step == STEP_RETIRE ? CAS_HURRIED_S : 0;
}

static uint64_t left_s(const struct cas *c)
{
    const uint64_t due_s = c->ca_step.at_s + pause_before_s(c, step_due(c));

    return due_s > c->clock.time_s ? due_s - c->clock.time_s : 0;
}

/* A member says, with its certificate, which step it has taken. */
void cas_ca_heard(struct cas_turn *t)
{
    const char *at = strstr(t->r->query, "ca=");
    uint64_t step = decimal_after(at, "ca=");
    struct cas *c = t->c;
    struct cas_claim *claim =
        t->name.role == ROLE_REPLICA ? cas_find_claim(c, t->name.incarnation) : NULL;

    if (claim != NULL && step == c->ca_step.n && claim->ca_step != step) {
        struct cas_claim next = *claim;
        struct cas_batch b;

        next.ca_step = step;
        cas_batch_start(c, &b);
        cas_put_claim(&b, &next);
        if (cas_commit(t, &b)) {
            *claim = next;
        }
    }
    if (claim != NULL && is_automatic(c) && node_behind(c) == 0 && left_s(c) == 0) {
        (void)take_step(t, cas_keys_copy(c), "cas");
    }
}

void cas_ca_describe(struct cas *c, json_t *to)
{
    const enum step due = step_due(c);

    field_set_unsigned(to, "ca_step", c->ca_step.n);
    field_set_unsigned(to, "ca_step_at", c->ca_step.at_s);
    field_set_unsigned(to, "ca_until", c->ca_until_s);
    field_set_unsigned(to, "ca_waits_for_node", node_behind(c));
    if (due != STEP_ADD) {
        const char *pace = is_hurried(c) ? "now" : is_automatic(c) ? "gradual" : "manual";

        (void)json_object_set_new(to, "ca_next", json_string(steps[due].name));
        (void)json_object_set_new(to, "ca_pace", json_string(pace));
        field_set_unsigned(to, "ca_next_in_s", left_s(c));
        field_set_unsigned(to, "ca_done_in_s",
                           left_s(c) + (due == STEP_SWITCH ? pause_before_s(c, STEP_RETIRE) : 0));
    }
}

/* ---- the owner's orders ---- */

/* Every member has taken the present step, and clients have had the time to; else the answer. */
static bool may_go_on(struct cas_turn *t)
{
    if (node_behind(t->c) != 0) {
        cas_refuse(t, 409, "MEMBERS",
                   "node %u has not taken the present step yet; it asks every few seconds: try "
                   "again, or replace it if it is gone",
                   node_behind(t->c));
        return false;
    }
    if (left_s(t->c) > 0 && !field_flag(t->body, "clients_know")) {
        cas_refuse(t, 409, "CLIENTS",
                   "clients that renew at half of a certificate's life have all taken the present "
                   "step in %llu s; say \"clients_know\": true if they have it already",
                   (unsigned long long)left_s(t->c));
        return false;
    }
    return true;
}

/* CAS-43: begins a rotation, or sets the pace of the one that is under way. */
static bool set_pace(struct cas_turn *t)
{
    const bool hurries = field_is(t->body, "rotate", "now");
    const enum step due = step_due(t->c);
    struct cas_batch b;
    json_t *keys;

    if (!hurries && !field_is(t->body, "rotate", "gradual")) {
        cas_refuse(t, 400, "USAGE", "'rotate' is neither \"gradual\" nor \"now\"");
        return false;
    }
    if (is_automatic(t->c) && (is_hurried(t->c) || !hurries)) {
        return true;
    }
    keys = cas_keys_copy(t->c);
    field_set_unsigned(keys, "ca_ends", t->c->ca_step.n + 1 + (uint64_t)(STEP_RETIRE - due));
    (void)json_object_set_new(keys, "ca_hurries", json_boolean(hurries));
    if (due == STEP_ADD) {
        return take_step(t, keys, "owner");
    }
    cas_batch_start(t->c, &b);
    cas_batch_audit(&b, t->r->now_s, "ca", "owner", "the rotation goes on %s",
                    hurries ? "without waiting for clients" : "by itself");
    return cas_keys_commit(t, keys, &b);
}

void cas_on_ca(struct cas_turn *t)
{
    enum step due = step_due(t->c);
    const char *name = NULL;

    if (!cas_is_owner(t)) {
        return;
    }
    if (json_object_get(t->body, "rotate") != NULL) {
        if (set_pace(t)) {
            cas_on_health(t);
        }
        return;
    }
    if ((name = cas_text(t, "step")) == NULL) {
        return;
    }
    if (strcmp(name, steps[due].name) != 0) {
        cas_refuse(t, 409, "STEP", "the steps are add, switch, retire; now is due: %s",
                   steps[due].name);
    } else if ((due == STEP_ADD || may_go_on(t)) && take_step(t, cas_keys_copy(t->c), "owner")) {
        cas_answer(t, 200, cas_public(t->c));
    }
}
