// SPDX-License-Identifier: Apache-2.0
/*
 * Finds the vendor's newest statements for a machine family (ROS-3). They come from the host's
 * folders or from a prover, so each pair is verified, once for each content. Their dates do not
 * matter here: they only lead to warnings, and an expired rating is still the newest one known.
 */
#include "trusted/cas/roster/roster_internal.h"

#include "trusted/collateral/collateral_keeper.h"
#include "trusted/evidence/evidence_internal.h"

#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

/* The cache entry of a source: {"digest", "read", and if they verify "tcb_info", "qe_identity"}. */
static json_t *entry_of(struct cas *c, const char *source)
{
    if (c->roster.statements == NULL) {
        c->roster.statements = json_object();
    }
    if (json_object_get(c->roster.statements, source) == NULL) {
        (void)json_object_set_new(c->roster.statements, source, json_object());
    }
    return json_object_get(c->roster.statements, source);
}

static struct attest_statement statement_of(const json_t *entry, const char *name)
{
    json_t *root = json_object_get(entry, name);

    return (struct attest_statement){root, cas_number(root, "version"),
                                     cas_number(root, "tcbEvaluationDataNumber")};
}

static void verify_into(const struct cas *c, enum attest_kind kind,
                        const struct attest_collateral *files, json_t *entry)
{
    const struct bytes parts[] = {files->tcb_info, files->qe_identity, files->tcb_signing_chain};
    struct attest_input in = {.kind = kind, .collateral = *files};
    char digest[2 * SHA256_LEN + 1];
    uint8_t hash[SHA256_LEN];
    struct attest_statements s;
    struct attest_verdict *scratch;

    if (parts[0].n == 0 || parts[1].n == 0 || parts[2].n == 0) {
        return;
    }
    sha256(parts, 3, hash);
    if (field_is(entry, "digest", hex_encode(hash, sizeof(hash), digest))) {
        return;
    }
    scratch = calloc(1, sizeof(*scratch));
    if (scratch == NULL) {
        return;
    }
    cas_policy_roots(c->policy, kind, &in.roots);
    attest_statements_judge(&in, attest_names_of(kind), kind == ATTEST_TDX, NULL, scratch, &s);
    if (s.tcb_info.root != NULL && s.qe_identity.root != NULL) {
        (void)json_object_set(entry, "tcb_info", s.tcb_info.root);
        (void)json_object_set(entry, "qe_identity", s.qe_identity.root);
    }
    (void)json_object_set_new(entry, "digest", json_string(digest));
    attest_statements_free(&s);
    free(scratch);
}

static json_t *entry_of_provers(struct cas *c, enum attest_kind kind, const char *fmspc)
{
    char source[64];

    (void)snprintf(source, sizeof(source), "provers of %s %.12s", attest_kind_name(kind), fmspc);
    return entry_of(c, source);
}

void cas_roster_hear_statements(struct cas *c, const struct attest_input *in,
                                const struct attest_verdict *v)
{
    char fmspc[2 * sizeof(v->fmspc) + 1];
    json_t *entry;

    /* A stranger's newer statements do not bind this cluster, and must not raise its alerts. */
    if (!v->verifies || v->kind == ATTEST_SNP || !in->policy->section[v->kind].given ||
        attest_has_failed(v, ATTEST_RULE_MEASUREMENT)) {
        return;
    }
    entry = entry_of_provers(c, v->kind, hex_encode(v->fmspc, sizeof(v->fmspc), fmspc));
    if (v->tcb_evaluation > statement_of(entry, "tcb_info").evaluation) {
        verify_into(c, v->kind, &in->collateral, entry);
        c->roster.judged_s = 0;
    }
}

static const json_t *entry_of_folder(struct cas *c, enum attest_kind kind, const char *path)
{
    json_t *entry = entry_of(c, path);
    struct evidence files = {0};

    if (field_unsigned(entry, "read") != c->clock.steady_s) {
        field_set_unsigned(entry, "read", c->clock.steady_s);
        if (evidence_load_folder(path, &files, NULL) == OK) {
            verify_into(c, kind, &files.collateral, entry);
        }
        evidence_free(&files);
    }
    return entry;
}

struct search {
    struct cas *cas;
    enum attest_kind kind;
    const char *fmspc;
    uint32_t recorded; /* Statements before this evaluation would say less than the record. */
    struct roster_statements *found;
};

static void consider(const struct search *s, const json_t *entry, struct attest_statements *best)
{
    const struct attest_statement info = statement_of(entry, "tcb_info");

    if (strcasecmp(field_text(info.root, "fmspc"), s->fmspc) == 0 &&
        info.evaluation >= s->recorded && info.evaluation >= best->tcb_info.evaluation) {
        *best = (struct attest_statements){info, statement_of(entry, "qe_identity")};
    }
}

static void consider_folder(const struct search *s, const char *dir, const char *set)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/%s", dir, set);
    consider(s, entry_of_folder(s->cas, s->kind, path), &s->found->present);
    (void)snprintf(path, sizeof(path), "%s/" COLLATERAL_EARLY "/%s", dir, set);
    consider(s, entry_of_folder(s->cas, s->kind, path), &s->found->early);
}

void roster_find_statements(struct cas *c, const json_t *record, struct roster_statements *ret)
{
    static const char *const issuers[] = {"processor", "platform"};
    const char *dir = collateral_keeper_dir(c->collateral), *kind = field_text(record, "kind");
    struct search s = {.cas = c,
                       .fmspc = field_text(record, "fmspc"),
                       .recorded = cas_number(json_object_get(record, "numbers"), "tcb_evaluation"),
                       .found = ret};
    char set[COLLATERAL_NAME_MAX];

    *ret = (struct roster_statements){0};
    if (s.fmspc[0] == '\0' || !attest_kind_parse(kind, &s.kind)) {
        return;
    }
    consider(&s, entry_of_provers(c, s.kind, s.fmspc), &ret->present);
    if (s.kind == ATTEST_SOFTWARE && c->self.software_dir != NULL) {
        consider_folder(&s, c->self.software_dir, ".");
    }
    if (dir == NULL) {
        return;
    }
    consider_folder(&s, dir, kind);
    for (size_t i = 0; s.kind != ATTEST_SOFTWARE && i < countof(issuers); i++) {
        (void)snprintf(set, sizeof(set), "%s/%s-%s", kind, s.fmspc, issuers[i]);
        consider_folder(&s, dir, set);
    }
}
