// SPDX-License-Identifier: Apache-2.0
/* Who may have a role: evidence of its own, or the word of a LAS. CAS-31, CAS-32 */
#include "trusted/cas/cas_internal.h"

#include "common/hex.h"
#include "trusted/attest/attest_record.h"
#include "trusted/collateral/collateral_keeper.h"
#include "trusted/las/las_token.h"

#include <openssl/x509.h>

#include <stdio.h>
#include <stdlib.h>

/* EVD-1: the two halves of the report data, each with its own reason. */
static bool check_binding(struct cas_turn *t, const uint8_t *key_hash, const uint8_t *nonce)
{
    const char *why = NULL;

    if (memcmp(key_hash, t->key_hash, sizeof(t->key_hash)) != 0) {
        cas_refuse(
            t, 403, "RELAYED",
            "relayed evidence: it is bound to another TLS key than this channel's; a process "
            "must bring its own evidence");
        return false;
    }
    if (!cas_nonce_is_good(t->c, t->c->clock.steady_s, nonce, &why)) {
        cas_refuse(t, 403, "REPLAYED", "%s", why);
        return false;
    }
    return true;
}

/* CAS-29: at no earlier time than we have known. */
static void verify_dated(const struct cas_clock *clock, struct attest_input *in,
                         struct attest_verdict *v)
{
    const struct attest_section *s = &in->policy->section[in->kind];
    uint64_t floor_s = cas_clock_floor(clock, in->kind, s->tcb.max_age_s);

    in->now_s = cas_clock_dated(clock);
    attest_verify(in, v);
    if (!v->accepted && floor_s < in->now_s) {
        in->now_s = floor_s;
        attest_verify(in, v);
    }
}

/* By the role's rules, or else by those of an emergency (CAS-13), and with no older word of the
 * vendor's than we have heard (CAS-29). */
static void verify_by_role(struct cas_turn *t, struct attest_input *in, enum cas_role_kind role)
{
    const struct cas_clock *clock = &t->c->clock;
    const struct attest_policy *wider =
        cas_policy_emergency(t->c->policy, role, in->kind, cas_clock_dated(clock));
    struct attest_verdict *v = &t->c->verdict;

    in->policy = &t->c->policy->role[role].evidence;
    verify_dated(clock, in, v);
    t->by_emergency = false;
    if (!v->accepted && v->signature_verifies && wider != NULL) {
        in->policy = wider;
        verify_dated(clock, in, v);
        t->by_emergency = v->accepted;
    }
    v->is_evaluation_low |= v->tcb_evaluation < clock->vendor[in->kind].evaluation;
}

/* Adds every failed rule to a refusal, and what the vendor says of the platform. */
static void describe_verdict(const struct attest_verdict *v, json_t *error)
{
    json_t *failures = json_array(), *advisories = json_array();
    char text[32];

    for (uint32_t i = 0; i < v->failures_n; i++) {
        (void)json_array_append_new(
            failures, json_pack("{s:s,s:s,s:s}", "rule", attest_rule_name(v->failure[i].rule),
                                "found", v->failure[i].found, "wanted", v->failure[i].wanted));
    }
    for (uint32_t i = 0; i < v->advisories_n; i++) {
        (void)json_array_append_new(advisories, json_string(v->advisory[i]));
    }
    (void)json_object_set_new(error, "failures", failures);
    (void)json_object_set_new(error, "advisories", advisories);
    if (v->tcb_status != ATTEST_TCB_NONE) {
        (void)json_object_set_new(error, "tcb_status", json_string(attest_tcb_name(v->tcb_status)));
        (void)json_object_set_new(error, "tcb_date", json_string(v->tcb_date));
    }
    if (v->valid_until_s != UINT64_MAX) {
        (void)json_object_set_new(error, "valid_from",
                                  json_string(attest_time_format(v->valid_from_s, text)));
        (void)json_object_set_new(error, "valid_until",
                                  json_string(attest_time_format(v->valid_until_s, text)));
    }
}

/* The CAS cannot tell whether a program is older or newer than those that it admits. */
#define UPGRADE_ADVICE                                                                             \
    "if the cluster was upgraded, run its programs here; "                                         \
    "otherwise admit these with 'avocado upgrade'"

/* A prover that `waits` gets a status that makes it ask again (ATT-53). */
static void refuse_verdict(struct cas_turn *t, const char *who, bool waits, const char *advice)
{
    const struct attest_verdict *v = &t->c->verdict;
    const char *rule = v->accepted ? "tcb_evaluation" : attest_rule_name(v->failure[0].rule);
    struct explain reason;

    if (waits) {
        cas_refuse(t, 503, rule, "%s waits by rule %s: %s", who, rule, advice);
    } else if (v->accepted) {
        cas_refuse(
            t, 403, rule,
            "%s is refused by rule tcb_evaluation: its collateral is of TCB evaluation %u, and "
            "%u was shown here before; fetch the vendor's present collateral, the same kind "
            "(early or standard) for every machine",
            who, v->tcb_evaluation, t->c->clock.vendor[v->kind].evaluation);
    } else if (attest_unlisted_processor(v) != nullptr) { /* ROS-12 */
        cas_refuse(t, 403, rule,
                   "%s is refused by rule measurement: its processor is not approved, and whoever "
                   "has a processor can attack it physically; if the machine is yours, run "
                   "'avocado policy approve %s'",
                   who, attest_unlisted_processor(v));
    } else {
        attest_refusal(v, &reason);
        if (advice[0] == '\0' && strcmp(rule, "measurement") == 0) {
            advice = t->c->policy->guests_n == 0 ? UPGRADE_ADVICE : "see 'avocado owner accept'";
        }
        cas_refuse(t, 403, rule, "%s is refused by %s%s%s", who, reason.text,
                   advice[0] == '\0' ? "" : "; ", advice);
    }
    describe_verdict(v, json_object_get(t->to->body, "error"));
}

/* ATT-51: our own files first, so that a prover cannot choose an older word of the vendor's. */
static bool judge_platform(struct cas_turn *t, struct attest_input *in, enum cas_role_kind role)
{
    const struct attest_verdict *v = &t->c->verdict;
    struct collateral_found found;
    struct explain advice;
    bool waits;

    in->now_s = t->c->clock.time_s;
    collateral_find(collateral_keeper_dir(t->c->collateral), in, &found);
    in->collateral = found.preferred;
    verify_by_role(t, in, role);
    if ((found.has_shared || found.has_chip) && collateral_falls_short(v)) {
        in->collateral = found.fallback;
        verify_by_role(t, in, role);
    }
    waits = collateral_keeper_notice(t->c->collateral, &found, in->evidence, v, &advice);
    cas_roster_hear_statements(t->c, in, v);
    collateral_found_free(&found);
    if (!v->accepted || v->is_evaluation_low) {
        refuse_verdict(t, cas_role_name(role), waits, advice.text);
        return false;
    }
    return true;
}

static void note_program(struct cas_turn *t, const struct attest_verdict *v)
{
    for (uint32_t i = 0; i < v->fields_n; i++) {
        if (strcmp(v->field[i].name, "mrenclave") == 0 && v->field[i].value.n == MEASUREMENT_LEN) {
            (void)hex_encode(v->field[i].value.p, v->field[i].value.n, t->program);
        }
    }
}

/* EVD-11 */
static bool check_report_data(struct cas_turn *t, enum cas_role_kind role)
{
    const struct attest_verdict *v = &t->c->verdict;
    const uint8_t *nonce = v->report_data.p + EVIDENCE_KEY_HASH_LEN;
    struct evidence_binding bound = {0};

    memcpy(bound.key_hash, t->key_hash, sizeof(bound.key_hash));
    bound = evidence_bind_role(&bound, cas_role_name(role));
    if (memcmp(v->report_data.p, bound.key_hash, sizeof(bound.key_hash)) == 0) {
        return check_binding(t, t->key_hash, nonce);
    }
    if (t->c->policy->role[role].evidence.section[v->kind].requires_role_binding) {
        cas_refuse(
            t, 403, "role_binding",
            "%s is refused by rule role_binding: its evidence was not made for this role and "
            "TLS key; boot the guest with the role host",
            cas_role_name(role));
        return false;
    }
    return check_binding(t, v->report_data.p, nonce);
}

static bool judge_evidence(struct cas_turn *t, enum cas_role_kind role, enum attest_kind *ret_kind)
{
    struct attest_verdict *v = &t->c->verdict;
    struct evidence e = {0};
    struct explain why = {0};
    struct attest_input in = {0};
    bool good = false;

    if (evidence_from_json(json_object_get(t->body, "evidence"), &e, &why) != OK) {
        cas_refuse(t, 400, "MALFORMED", "%s", why.text);
        return false;
    }
    in.kind = e.kind;
    in.evidence = evidence_bytes(&e);
    in.collateral = e.collateral;
    cas_policy_roots(t->c->policy, e.kind, &in.roots);
    if (judge_platform(t, &in, role)) {
        const uint8_t *nonce = v->report_data.p + EVIDENCE_KEY_HASH_LEN;

        good = check_report_data(t, role);
        if (good) {
            cas_nonce_use(t->c, t->c->clock.steady_s, nonce);
            note_program(t, v);
            t->record = attest_record_make(v);
            cas_clock_learn(&t->c->clock, v);
        }
    }
    *ret_kind = e.kind;
    evidence_free(&e);
    return good;
}

static struct cas_las *find_las(struct cas *c, const char *name)
{
    for (uint32_t i = 0; i < c->las_n; i++) {
        if (strcmp(c->las[i].name, name) == 0) {
            return &c->las[i];
        }
    }
    return NULL;
}

static bool judge_claim(struct cas_turn *t, const struct cas_role *role, const char *who,
                        const struct las_claim *claim)
{
    const struct attest_section *s = &role->evidence.section[claim->kind];

    if (!s->given) {
        cas_refuse(t, 403, "kind_not_accepted",
                   "%s is refused by rule kind_not_accepted: the policy "
                   "has no section %s for it",
                   who, attest_kind_name(claim->kind));
        return false;
    }
    if (claim->debug && !s->tcb.debug_allowed) {
        cas_refuse(t, 403, "debug", "%s is refused by rule debug: its enclave can be looked into",
                   who);
        return false;
    }
    (void)hex_encode(claim->measurement, MEASUREMENT_LEN, t->program);
    if (!cas_role_names_program(role, claim->kind, claim->measurement)) {
        cas_refuse(t, 403, "measurement",
                   "%s is refused by rule measurement: LAS '%s' measured %s, "
                   "which the policy does not name; " UPGRADE_ADVICE,
                   who, claim->las, t->program);
        return false;
    }
    return check_binding(t, claim->binding.key_hash, claim->binding.nonce);
}

static bool judge_token(struct cas_turn *t, const struct cas_role *role, const char *who,
                        struct las_claim *ret)
{
    const char *text = cas_text(t, "token");
    const unsigned char *at = NULL;
    struct explain why = {0};
    struct cas_las *las = NULL;
    EVP_PKEY *key = NULL;
    uint8_t *token = NULL;
    size_t n = 0;
    bool good = false;

    if (text == NULL) {
        return false;
    }
    token = evidence_unbase64(text, strlen(text), &n);
    if (token == NULL || las_token_read((struct bytes){token, n}, ret) != OK) {
        cas_refuse(t, 400, "MALFORMED", "the token is malformed");
        goto out;
    }
    las = find_las(t->c, ret->las);
    if (las == NULL || las->until_s < t->c->clock.time_s || cas_is_revoked(t->c, ret->las) ||
        cas_roster_refusal(t->c, CAS_ROLE_LAS, ret->las) != NULL) {
        cas_refuse(t, 403, "LAS",
                   "LAS '%s' is not attested here, or no longer; start it, and try "
                   "again",
                   ret->las);
        goto out;
    }
    at = las->spki;
    key = d2i_PUBKEY(NULL, &at, (long)las->spki_n);
    if (key == NULL || las_token_verify((struct bytes){token, n}, key, ret, &why) != OK) {
        cas_refuse(t, 403, "TOKEN", "%s", key == NULL ? "out of memory" : why.text);
        goto out;
    }
    if (ret->kind != las->kind) {
        cas_refuse(t, 403, "TOKEN", "LAS '%s' is of kind %s and vouches for kind %s", ret->las,
                   attest_kind_name(las->kind), attest_kind_name(ret->kind));
        goto out;
    }
    good = judge_claim(t, role, who, ret);
out:
    EVP_PKEY_free(key);
    free(token);
    return good;
}

bool cas_judge(struct cas_turn *t, enum cas_role_kind kind, enum attest_kind *ret_kind,
               char ret_by[static 96])
{
    const struct cas_role *role = &t->c->policy->role[kind];
    bool has_token = json_object_get(t->body, "token") != NULL;
    bool has_evidence = json_object_get(t->body, "evidence") != NULL;
    struct las_claim claim = {0};
    const char *who = cas_role_name(kind);

    if (!t->has_key) {
        cas_refuse(t, 403, "NO_KEY", "show a certificate in TLS: evidence is bound to its key");
        return false;
    }
    if (!role->given) {
        cas_refuse(t, 403, "ROLE", "the policy has no role %s", who);
        return false;
    }
    if (has_token == has_evidence) {
        cas_refuse(t, 400, "MALFORMED", "give either evidence or a token");
        return false;
    }
    if (has_token && role->las == CAS_LAS_FORBIDDEN) {
        cas_refuse(t, 403, "LAS", "role %s needs evidence of its own: the policy forbids tokens",
                   who);
        return false;
    }
    if (has_evidence && role->las == CAS_LAS_REQUIRED) {
        cas_refuse(t, 403, "LAS", "role %s needs the token of a LAS: the policy requires it", who);
        return false;
    }
    if (has_token) {
        if (!judge_token(t, role, who, &claim)) {
            return false;
        }
        const struct cas_las *las = find_las(t->c, claim.las);

        *ret_kind = claim.kind;
        t->record = cas_roster_hash_record(claim.kind, claim.debug, t->program);
        if (!cas_roster_add_platform(t->c, claim.las, t->record)) {
            cas_refuse(t, 503, "WAIT", "out of memory");
            return false;
        }
        t->tee = cas_tee_of(claim.kind, las->vtpm, claim.debug || las->is_debug);
        (void)snprintf(ret_by, 96, "LAS '%s' (%s)", claim.las, t->tee.name);
        cas_nonce_use(t->c, t->c->clock.steady_s, claim.binding.nonce);
        return true;
    }
    if (!judge_evidence(t, kind, ret_kind)) {
        return false;
    }
    t->tee = cas_tee_of(*ret_kind, t->c->verdict.vtpm, t->c->verdict.debug);
    (void)snprintf(ret_by, 96, "evidence of %s%s", t->tee.name,
                   t->by_emergency ? " under the emergency rules" : "");
    return true;
}
