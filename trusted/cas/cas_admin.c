// SPDX-License-Identifier: Apache-2.0
/* What members and the owner may ask of a cluster that exists: CAS-36 to CAS-39. */
#include "trusted/cas/cas_internal.h"

#include "common/decimal.h"
#include "common/hex.h"
#include "trusted/crypto/ct.h"

#include <openssl/err.h>
#include <openssl/x509.h>

#include <stdio.h>
#include <stdlib.h>

enum { AUDIT_PAGE_MAX = 1000 };

/* A new certificate, for a new key, for the name that the present one has. */
void cas_on_renew(struct cas_turn *t)
{
    struct identity_name name;
    EVP_PKEY *key = NULL;
    json_t *body = NULL;

    cas_issued_recognize(t);
    name = t->name;
    if (!cas_is_current(t) || (key = cas_read_key(t)) == NULL) {
        return;
    }
    if (name.role == ROLE_SERVICE || name.acl_version == CAS_ACL_EXEMPT) {
        cas_refuse(t, 403, "ROLE", "a LAS or an attested gateway proves itself again instead");
        EVP_PKEY_free(key);
        return;
    }
    if (name.role == ROLE_CLIENT &&
        cas_rules_of(t->c, name.client, &name.access) == CAS_RULES_NONE) {
        cas_refuse(t, 403, "CLIENT", "the policy names no client '%s' any more", name.client);
        EVP_PKEY_free(key);
        return;
    }
    if (name.role == ROLE_REPLICA && !cas_roster_note_certificate(t, name.node)) {
        EVP_PKEY_free(key);
        return;
    }
    name.acl_version = 0;
    body = cas_public(t->c);
    cas_add_redis_ca(t->c, body);
    if (cas_issue(t, &name, key, body) && cas_former_follow(t, key)) {
        cas_answer(t, 200, body);
    } else {
        json_decref(body);
    }
    EVP_PKEY_free(key);
}

/* CAS-23, the second witness: a member shows what it was told last, and that must be a state that
 * ours came from. The mark shows that we said so ourselves: else whoever has a certificate could
 * stop us. */
bool cas_check_seen(struct cas_turn *t)
{
    const char *at = strstr(t->r->query, "seen="), *mark = strstr(t->r->query, "mark=");
    unsigned long long version = decimal_after(at, "seen=");
    unsigned long long ours = cas_store_version(t->c->store);
    struct explain *why = &t->c->broken_why;
    enum cas_seen seen = CAS_SEEN_FOREIGN;
    uint8_t given[CAS_MARK_LEN];
    char who[96];

    if (at == NULL) {
        return true;
    }
    if (mark != NULL && hex_decode(mark + 5, strlen(mark + 5), HEX_LOWER, given, sizeof(given))) {
        seen = cas_store_seen(t->c->store, version, given);
    }
    if (seen == CAS_SEEN_FOREIGN) {
        cas_refuse(t, 400, "MARK", "the mark is not of state version %llu of this CAS", version);
        return false;
    }
    if (seen == CAS_SEEN_OURS && !cas_line_has_missed(t->c, ours, version)) {
        struct cas_claim *claim = (t->has_name || t->is_late) && t->name.role == ROLE_REPLICA
                                      ? cas_find_claim(t->c, t->name.incarnation)
                                      : NULL;

        if (claim != NULL) {
            claim->shown_version = version;
        }
        return true;
    }
    t->c->broken = t->c->rolled_back = true;
    explain(why,
            seen == CAS_SEEN_OURS
                ? "FORK: we were recovered alone, but %s lives and has seen state version "
                  "%llu, which ours, %llu, does not come from"
            : version / CAS_LINE > ours / CAS_LINE
                ? "a recovery has fenced this CAS off: %s has seen state version %llu, ours is %llu"
            : seen == CAS_SEEN_NEWER
                ? "our state is rolled back: %s has seen state version %llu, ours is %llu; restore "
                  "the newest copy of the state"
                : "our state was rolled back and went another way: %s has seen another state "
                  "version %llu than led to ours, %llu; restore the copy that was in use before",
            cas_who(t, who), version, ours);
    cas_refuse(t, 503, "ROLLED_BACK", "%s", why->text);
    return false;
}

void cas_on_config(struct cas_turn *t)
{
    if (cas_is_current(t)) {
        cas_ca_heard(t);
        cas_answer(t, 200, cas_public(t->c));
    }
}

/* ROS-9. Empty lists are left out. */
static void add_findings(struct cas *c, json_t *answer)
{
    json_t *findings = json_object(), *list;
    const char *name;

    (void)cas_roster_describe(c, findings);
    json_object_foreach(findings, name, list)
    {
        if (json_array_size(list) > 0) {
            (void)json_object_set(answer, name, list);
        }
    }
    json_decref(findings);
}

static bool is_same_log(const struct access_log_settings *a, const struct access_log_settings *b)
{
    return a->bytes == b->bytes && memcmp(&a->keys, &b->keys, sizeof(a->keys)) == 0;
}

/* LOG-3: the versions that nodes report once the log's new settings are in force. */
static void add_log_versions(const struct cas *c, json_t *answer)
{
    field_set_unsigned(answer, "acl", c->clients.version);
    field_set_unsigned(answer, "floor", c->clients.wanted.list);
}

/* Takes `next` over, with a text of its own, and commits `reg` with it. */
static void bring_policy(struct cas_turn *t, struct cas_policy *next, const char *text,
                         const char *is_new, struct config_register *reg)
{
    struct cas *c = t->c;
    const bool has_more = register_latest(reg)->host_memory > c->cluster.host_memory ||
                          register_latest(reg)->enclave_memory > c->cluster.enclave_memory;
    const char *at_restart =
        next->is_durable != c->policy->is_durable || next->flush_ms != c->policy->flush_ms ? "disks"
        : has_more ? "memory"
                   : NULL;
    const bool changes_log = !is_same_log(&next->access_log, &c->policy->access_log);
    struct cas_strictest strictest = c->strictest;
    char *copy = OPENSSL_strdup(text);
    struct cas_batch b;

    cas_strictest_take(&strictest, next);
    cas_batch_start(c, &b);
    cas_acl_advance(c, c->clients.is_paused, cas_change_of_policy(c, next), &b);
    cas_put_policy(&b, text, &strictest);
    cas_batch_audit(&b, t->r->now_s, "policy", "owner", "version %llu follows version %llu%s%s",
                    (unsigned long long)next->version, (unsigned long long)c->policy->version,
                    is_new[0] == '\0' ? "" : "; new evidence: ", is_new);
    cas_emergency_audit(c, next, &b);
    if (copy == NULL ||
        !(reg->version == c->reg.version ? cas_commit(t, &b) : cas_register_commit(t, reg, &b))) {
        cas_policy_free(next);
        cas_secret_free(copy);
        return;
    }
    cas_policy_free(c->policy);
    cas_secret_free(c->policy_text);
    c->policy = next;
    c->policy_text = copy;
    c->strictest = strictest;
    cas_answer(
        t, 200,
        json_pack("{s:I,s:s*}", "policy", (json_int_t)next->version, "at_restart", at_restart));
    add_findings(c, t->to->body);
    if (changes_log && next->access_log.bytes != 0) {
        add_log_versions(c, t->to->body);
    }
}

void cas_on_policy(struct cas_turn *t)
{
    struct cas_succession s = {.now = t->c->policy, .strictest = &t->c->strictest};
    struct config_register reg = t->c->reg;
    char is_new[CAS_NEW_EVIDENCE_LEN];
    struct cas_policy *next = NULL;
    struct explain why = {0};
    const char *text = NULL;

    if (!cas_is_owner(t) || (text = cas_text(t, "policy")) == NULL) {
        return;
    }
    if (cas_policy_parse(text, strlen(text), &next, &why) != OK) {
        cas_refuse(t, 400, "POLICY", "%s", why.text);
        return;
    }
    s.next = next;
    s.new_evidence = json_string_value(json_object_get(t->body, "new_evidence"));
    if (cas_policy_succeeds(&s, is_new, &why) != OK ||
        cas_emergency_check(t->c, next, &why) != OK ||
        cas_policy_has_effect(t->c, next, &why) != OK) {
        cas_refuse(t, 403, "POLICY", "%s", why.text);
        cas_policy_free(next);
        return;
    }
    if (cas_limits_propose(t, next, &reg)) {
        bring_policy(t, next, text, is_new, &reg);
    } else {
        cas_policy_free(next);
    }
}

void cas_on_policy_text(struct cas_turn *t)
{
    if (cas_is_owner(t)) {
        cas_answer(t, 200,
                   json_pack("{s:I,s:I,s:s}", "policy", (json_int_t)t->c->policy->version,
                             "acl_ordered", (json_int_t)t->c->clients.ordered, "text",
                             t->c->policy_text));
    }
}

/* FULL ends the reading once the page is complete. */
static enum err add_entry(void *list, const struct cas_row *row)
{
    json_t *entry = json_loadb((const char *)row->value.p, row->value.n, 0, NULL);

    if (json_array_append_new(list, entry) != 0) {
        return ERR_IO;
    }
    return json_array_size(list) < AUDIT_PAGE_MAX ? OK : ERR_FULL;
}

void cas_on_audit(struct cas_turn *t)
{
    const uint64_t from = decimal_after(strstr(t->r->query, "from="), "from=");
    struct explain why = {"out of memory"};
    char hex[2 * SHA256_LEN + 1];
    json_t *list;
    enum err err;

    if (!cas_is_owner(t)) {
        return;
    }
    list = json_array();
    err = cas_store_read_log(t->c->store, from, add_entry, list, &why);
    if (err != OK && err != ERR_FULL) {
        json_decref(list);
        cas_refuse(t, 503, "STORE", "%s", why.text);
        return;
    }
    (void)hex_encode(t->c->audit_head, SHA256_LEN, hex);
    cas_answer(
        t, 200,
        json_pack("{s:I,s:s,s:o}", "entries", (json_int_t)t->c->audit_n, "head", hex, "log", list));
}
