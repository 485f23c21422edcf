// SPDX-License-Identifier: Apache-2.0
#include "client/login/cas_proof.h"

#include "trusted/attest/attest_internal.h"
#include "trusted/crypto/entropy.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { BUSY_PAUSE_MS = 100 };

/* The CAS makes evidence for one client at a time, and lets only a few wait. */
static enum err get(struct cas_proof *p, uint32_t timeout_ms, struct https_answer *ret,
                    struct explain *why)
{
    char hex[2 * EVIDENCE_NONCE_LEN + 1], path[sizeof(hex) + 32];
    const struct https_ask ask = {.method = "GET", .path = path, .timeout_ms = timeout_ms};
    struct https_peer anybody;

    TRY(https_peer_parse(p->address, &anybody, why));
    entropy_fill(p->binding.nonce, sizeof(p->binding.nonce));
    (void)snprintf(
        path, sizeof(path), "/v1/evidence?nonce=%s",
        attest_hex((struct bytes){p->binding.nonce, EVIDENCE_NONCE_LEN}, hex, sizeof(hex)));
    for (uint32_t i = 0; i <= timeout_ms / BUSY_PAUSE_MS; i++) {
        TRY(https_call(&anybody, &ask, ret, why));
        if (ret->status != 429) {
            return OK;
        }
        https_answer_free(ret);
        (void)usleep(BUSY_PAUSE_MS * 1000);
    }
    explain(why, "the CAS at %s is busy making evidence for others; try again", p->address);
    return ERR_UNAVAILABLE;
}

static enum err read_answer(struct cas_proof *p, unsigned status, const json_t *json,
                            struct explain *why)
{
    const char *text =
        json_string_value(json_object_get(json_object_get(json, "error"), "message"));
    const char *ca = json_string_value(json_object_get(json, "ca"));
    struct explain flaw = {"it names no CA"};

    if (json == NULL || status != 200) {
        p->refusal = "NO_EVIDENCE";
        explain(why, "who answers at %s %s%s", p->address,
                text == NULL ? "is no CAS" : "gives no evidence: ", text == NULL ? "" : text);
        return ERR_AUTH;
    }
    if (ca == NULL ||
        evidence_from_json(json_object_get(json, "evidence"), &p->evidence, &flaw) != OK) {
        p->refusal = "MALFORMED";
        explain(why, "who answers at %s is no CAS: %s", p->address, flaw.text);
        return ERR_AUTH;
    }
    p->founded_with = json_incref(json_object_get(json, "founded_with"));
    p->ca_pem = strdup(ca);
    if (p->ca_pem == NULL) {
        explain(why, "out of memory");
        return ERR_FULL;
    }
    return OK;
}

enum err cas_proof_ask(struct cas_proof *p, const char *address, uint32_t timeout_ms,
                       struct explain *why)
{
    struct https_answer answer = {0};
    json_t *json;
    enum err err;

    p->address = address;
    TRY(get(p, timeout_ms, &answer, why));
    memcpy(p->binding.key_hash, answer.key_hash, sizeof(p->binding.key_hash));
    json = json_loadb(answer.body, answer.body_n, JSON_REJECT_DUPLICATES, NULL);
    err = read_answer(p, answer.status, json, why);
    json_decref(json);
    https_answer_free(&answer);
    TRY(err);
    p->in.kind = p->evidence.kind;
    p->in.evidence = evidence_bytes(&p->evidence);
    p->in.collateral = p->evidence.collateral;
    p->in.policy = &p->policy;
    p->in.now_s = (uint64_t)time(NULL);
    p->in.roots = p->software_roots;
    if (p->in.kind != ATTEST_SOFTWARE) {
        attest_roots_vendor(p->in.kind, &p->in.roots);
    }
    return OK;
}

enum err cas_proof_judge(struct cas_proof *p, struct explain *why)
{
    const struct attest_verdict *v = &p->verdict;
    const struct evidence_binding bound = evidence_bind_role(&p->binding, "cas");
    struct explain reason;

    attest_verify(&p->in, &p->verdict);
    if (!v->accepted) {
        const char *advice = "";

        if (v->kind == ATTEST_SOFTWARE && p->software_roots.n == 0) {
            advice = "; software evidence proves no hardware, --software ROOT accepts it";
        } else if (attest_has_failed(v, ATTEST_RULE_INCOMPLETE) ||
                   attest_has_failed(v, ATTEST_RULE_NO_VCEK)) {
            advice = "; the CAS needs --collateral, or is still fetching it";
        }
        p->refusal = attest_rule_name(v->failure[0].rule);
        attest_refusal(v, &reason);
        explain(why, "who answers at %s is refused by %s%s", p->address, reason.text, advice);
        return ERR_AUTH;
    }
    if (v->report_data.n != EVIDENCE_REPORT_DATA_LEN ||
        memcmp(v->report_data.p + EVIDENCE_KEY_HASH_LEN, p->binding.nonce, EVIDENCE_NONCE_LEN) !=
            0) {
        p->refusal = "REPLAYED";
        explain(why,
                "forged CAS: who answers at %s shows evidence that was made for somebody "
                "else, at another time",
                p->address);
        return ERR_AUTH;
    }
    if (memcmp(v->report_data.p, bound.key_hash, EVIDENCE_KEY_HASH_LEN) == 0) { /* EVD-11 */
        return OK;
    }
    if (p->policy.section[v->kind].requires_role_binding) {
        p->refusal = "role_binding";
        explain(
            why,
            "who answers at %s is refused by rule role_binding: its evidence was not made for a "
            "CAS with its TLS key",
            p->address);
        return ERR_AUTH;
    }
    if (memcmp(v->report_data.p, p->binding.key_hash, EVIDENCE_KEY_HASH_LEN) != 0) {
        p->refusal = "RELAYED";
        explain(why,
                "forged CAS: who answers at %s shows evidence of another TLS key than its "
                "own: it hands on what the real one says",
                p->address);
        return ERR_AUTH;
    }
    return OK;
}

void cas_proof_end(struct cas_proof *p)
{
    evidence_free(&p->evidence);
    json_decref(p->founded_with);
    p->founded_with = NULL;
    free(p->ca_pem);
    p->ca_pem = NULL;
}
