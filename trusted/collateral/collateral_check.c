// SPDX-License-Identifier: Apache-2.0
/* Judges a set by itself, with the parts of the verifier. ATT-52 */
#include "trusted/collateral/collateral_set.h"

#include "trusted/attest/attest_collateral.h"
#include "trusted/attest/attest_snp_certs.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

struct check {
    const struct collateral_set *set;
    struct attest_input in;
    struct attest_verdict v;
    struct collateral_dates dates;
    size_t dated_n;
};

static bool has(struct check *c, struct bytes file, const char *name)
{
    if (file.n == 0) {
        attest_fail(&c->v, ATTEST_RULE_INCOMPLETE, name, "there is no readable %s", name);
    }
    return file.n > 0;
}

/* An intermediate of the given name under a pinned root. */
static bool check_issuers(struct check *c, const struct attest_chain *chain, const char *name)
{
    const char *const names[] = {name, ""};
    const struct attest_chain_rules rules = {.what = "the chain of issuers",
                                             .signature = ATTEST_RULE_CERT_CHAIN_SIGNATURE,
                                             .root = ATTEST_RULE_UNTRUSTED_ROOT,
                                             .names = names,
                                             .has_no_leaf = true};

    if (chain->n != 2 || chain->cert[0] == NULL || chain->cert[1] == NULL) {
        attest_fail(&c->v, ATTEST_RULE_MALFORMED_CHAIN, "",
                    "the certificates of '%s' and its root are missing or malformed", name);
        return false;
    }
    return attest_chain_judge(&c->in, chain, &rules, &c->v);
}

/* Whom the list names is left to the verifier: a list that revokes somebody must be stored. */
static void check_list(struct check *c, const char *name, struct bytes der, X509 *issuer)
{
    if (has(c, der, name)) {
        c->v.issued_s = 0;
        attest_crl_judge(&c->in, &(struct attest_crl){.what = name, .der = der, .issuer = issuer},
                         &c->v);
        c->dates.issued_s[c->dated_n++] = c->v.issued_s;
    }
}

static void note_statement(struct check *c, const struct attest_statement *s)
{
    const char *date = json_string_value(json_object_get(s->root, "issueDate"));

    if (date == NULL || attest_time_parse(date, &c->dates.issued_s[c->dated_n++]) != OK) {
        attest_fail(&c->v, ATTEST_RULE_COLLATERAL_MALFORMED, "", "a statement has no date");
    }
}

static void check_family(struct check *c)
{
    const struct attest_collateral *files = &c->in.collateral;
    struct attest_chain issuers = {0};
    struct attest_statements s;
    const char *fmspc;

    if (!has(c, files->tcb_info, "tcb_info.json") ||
        !has(c, files->qe_identity, "qe_identity.json") ||
        !has(c, files->tcb_signing_chain, "tcb_signing_chain.pem")) {
        return;
    }
    attest_statements_judge(&c->in, &attest_intel_names, c->set->kind == ATTEST_TDX, NULL, &c->v,
                            &s);
    note_statement(c, &s.tcb_info);
    note_statement(c, &s.qe_identity);
    c->dates.evaluation = s.tcb_info.evaluation < s.qe_identity.evaluation
                              ? s.tcb_info.evaluation
                              : s.qe_identity.evaluation;
    fmspc = json_string_value(json_object_get(s.tcb_info.root, "fmspc"));
    if (fmspc == NULL || strcasecmp(fmspc, c->set->fmspc) != 0) {
        attest_fail(&c->v, ATTEST_RULE_FMSPC, "", "tcb_info.json is for another FMSPC");
    }
    attest_statements_free(&s);
    (void)attest_chain_load(c->in.evidence, &issuers, NULL);
    if (check_issuers(c, &issuers,
                      c->set->is_platform_ca ? "Intel SGX PCK Platform CA"
                                             : "Intel SGX PCK Processor CA")) {
        check_list(c, "pck_crl.der", files->pck_crl, issuers.cert[0]);
        check_list(c, "root_ca_crl.der", files->root_ca_crl, issuers.cert[1]);
    }
    attest_chain_free(&issuers);
}

static void check_product(struct check *c)
{
    const struct attest_collateral *files = &c->in.collateral;
    struct attest_chain issuers = {.n = 2};
    char name[32];

    (void)snprintf(name, sizeof(name), "SEV-%s%s", c->set->is_vlek ? "VLEK-" : "",
                   attest_product_name(c->set->product));
    (void)attest_cert_load(c->set->is_vlek ? files->asvk : files->ask, &issuers.cert[0], NULL);
    (void)attest_cert_load(files->ark, &issuers.cert[1], NULL);
    if (check_issuers(c, &issuers, name)) {
        check_list(c, "crl.der", files->crl, issuers.cert[1]);
    }
    attest_chain_free(&issuers);
}

static void check_chip(struct check *c, const char *dir)
{
    struct collateral_set product;
    struct evidence issuers;

    if (!has(c, c->in.collateral.vcek, "vcek.der") || !has(c, c->in.evidence, "report.bin")) {
        return;
    }
    product =
        collateral_set_of_product(attest_snp_product_of(&c->in.collateral, NULL, false), false);
    collateral_read(dir, &product, &issuers);
    c->in.collateral.ask = issuers.collateral.ask;
    c->in.collateral.ark = issuers.collateral.ark;
    attest_verify(&c->in, &c->v);
    evidence_free(&issuers);
}

enum err collateral_check(const struct collateral_folder *f, const struct collateral_set *set,
                          const struct evidence *files, struct collateral_dates *ret,
                          struct explain *why)
{
    struct check *c = calloc(1, sizeof(*c));
    enum err err = OK;

    *ret = (struct collateral_dates){0};
    if (c == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    c->set = set;
    c->in.kind = set->kind;
    c->in.evidence = evidence_bytes(files);
    c->in.collateral = files->collateral;
    c->v.valid_until_s = UINT64_MAX;
    if (f->roots != NULL) {
        c->in.roots = *f->roots;
    } else {
        attest_roots_vendor(set->kind, &c->in.roots);
    }
    if (set->scope == COLLATERAL_FAMILY) {
        check_family(c);
    } else if (set->scope == COLLATERAL_PRODUCT) {
        check_product(c);
    } else {
        check_chip(c, f->dir);
    }
    /* It was judged at the time 0, where nothing is valid yet and nothing has ended. */
    for (uint32_t i = 0; err == OK && i < c->v.failures_n; i++) {
        if (c->v.failure[i].rule != ATTEST_RULE_NOT_YET_VALID) {
            explain(why, "%s (rule %s)", c->v.failure[i].found,
                    attest_rule_name(c->v.failure[i].rule));
            err = ERR_AUTH;
        }
    }
    if (err == OK) {
        *ret = c->dates;
        ret->from_s = c->v.valid_from_s;
        ret->until_s = c->v.valid_until_s;
    }
    free(c);
    return err;
}

enum err collateral_inspect(const struct collateral_folder *f, const struct collateral_set *set,
                            struct collateral_dates *ret, struct explain *why)
{
    struct evidence files;
    enum err err;

    collateral_read(f->dir, set, &files);
    err = collateral_check(f, set, &files, ret, why);
    evidence_free(&files);
    return err;
}
