// SPDX-License-Identifier: Apache-2.0
#include "trusted/collateral/collateral_find.h"

#include "trusted/attest/attest_internal.h"
#include "trusted/attest/attest_pck.h"
#include "trusted/attest/attest_quote.h"
#include "trusted/attest/attest_snp_certs.h"
#include "trusted/evidence/evidence_internal.h"

#include <limits.h>
#include <stdio.h>

/* Gives `to` the files that it lacks. */
static void complete(struct attest_collateral *to, struct attest_collateral from)
{
    for (size_t i = 0, at; i < EVIDENCE_FILES_N; i++) {
        struct bytes *slot = evidence_slot(to, evidence_file_name(i), &at);

        if (slot->n == 0) {
            *slot = *evidence_slot(&from, evidence_file_name(i), &at);
        }
    }
}

static void name_family(const struct attest_input *in, struct collateral_found *f)
{
    char name[COLLATERAL_NAME_MAX], fmspc[16], issuer[96];
    struct attest_quote q;
    struct attest_pck pck;
    X509 *leaf;

    if (attest_quote_parse(attest_hardware_part(in->evidence), &q, NULL) != OK) {
        return;
    }
    leaf = attest_chain_leaf(q.cert_type == ATTEST_CERT_PCK_CHAIN ? q.cert : f->fallback.pck_chain);
    if (leaf != NULL && attest_pck_read(leaf, &pck) == OK) {
        (void)snprintf(
            name, sizeof(name), "%s/%s-%s", attest_kind_name(in->kind),
            attest_hex((struct bytes){pck.fmspc, sizeof(pck.fmspc)}, fmspc, sizeof(fmspc)),
            strstr(attest_cert_issuer(leaf, issuer), "Platform") != NULL ? "platform"
                                                                         : "processor");
        (void)collateral_set_parse(name, &f->shared);
    }
    X509_free(leaf);
}

static void find_chip(const char *dir, const struct attest_input *in, struct collateral_found *f)
{
    static const uint8_t masked[ATTEST_HWID_MAX];
    char name[COLLATERAL_NAME_MAX], chip[2 * ATTEST_HWID_MAX + 4], tcb[20];
    struct attest_snp s;
    bool is_vlek;

    if (attest_snp_parse(attest_hardware_part(in->evidence), &s, NULL) != OK ||
        (s.has_cpuid && s.product == ATTEST_PRODUCT_UNKNOWN)) {
        return;
    }
    is_vlek = attest_snp_key_of(&s) == ATTEST_SNP_VLEK;
    if (!is_vlek && memcmp(s.chip_id.p, masked, sizeof(masked)) != 0) {
        (void)snprintf(name, sizeof(name), "snp/%s-%s", attest_hex(s.chip_id, chip, sizeof(chip)),
                       attest_hex(s.reported_tcb, tcb, sizeof(tcb)));
        (void)collateral_set_parse(name, &f->chip);
        collateral_read(dir, &f->chip, &f->chip_files);
    }
    /* Reports of version 2 do not name their processor; their certificates do. */
    if (!s.has_cpuid) {
        const struct attest_collateral *stored = &f->chip_files.collateral;

        s.product = attest_snp_product_of(stored->vcek.n > 0 ? stored : &f->fallback, &s, is_vlek);
    }
    f->shared = collateral_set_of_product(s.product, is_vlek);
}

void collateral_find(const char *dir, const struct attest_input *in, struct collateral_found *ret)
{
    struct attest_collateral sets;
    char path[PATH_MAX];

    memset(ret, 0, sizeof(*ret));
    ret->preferred = ret->fallback = in->collateral;
    if (dir == NULL) {
        return;
    }
    (void)snprintf(path, sizeof(path), "%s/%s", dir, attest_kind_name(in->kind));
    (void)evidence_load_folder(path, &ret->flat_files, NULL);
    complete(&ret->fallback, ret->flat_files.collateral);
    if (in->kind == ATTEST_SNP) {
        find_chip(dir, in, ret);
    } else if (in->kind != ATTEST_SOFTWARE) {
        name_family(in, ret);
    }
    collateral_read(dir, &ret->shared, &ret->shared_files);
    sets = ret->shared_files.collateral;
    sets.vcek = ret->chip_files.collateral.vcek;
    ret->has_shared = sets.tcb_info.n > 0 || sets.ark.n > 0;
    ret->has_chip = sets.vcek.n > 0;
    ret->preferred = sets;
    complete(&ret->preferred, ret->fallback);
    /* AMD's list judges whatever chain a prover brings. It is optional unless the policy says
     * otherwise, so an expired one stops nobody. */
    if (attest_crl_until(sets.crl) > in->now_s) {
        ret->fallback.crl = sets.crl;
    }
    sets.crl = (struct bytes){0};
    complete(&ret->fallback, sets);
}

void collateral_found_free(struct collateral_found *f)
{
    evidence_free(&f->shared_files);
    evidence_free(&f->chip_files);
    evidence_free(&f->flat_files);
}

bool collateral_falls_short(const struct attest_verdict *v)
{
    /* Without the right certificate, an SNP report cannot be told from a forged one. */
    bool may_be_genuine = v->signature_verifies || (v->parsed && v->kind == ATTEST_SNP);

    if (!may_be_genuine || attest_has_failed(v, ATTEST_RULE_REVOKED) ||
        attest_has_failed(v, ATTEST_RULE_QE_IDENTITY) || v->tcb_status == ATTEST_TCB_REVOKED) {
        return false;
    }
    return !v->verifies || v->is_evaluation_low || attest_has_failed(v, ATTEST_RULE_FRESHNESS) ||
           attest_has_failed(v, ATTEST_RULE_CRL_REQUIRED);
}

void collateral_verify(const struct collateral_found *f, struct attest_input *in,
                       struct attest_verdict *ret)
{
    in->collateral = f->preferred;
    attest_verify(in, ret);
    if ((f->has_shared || f->has_chip) && collateral_falls_short(ret)) {
        in->collateral = f->fallback;
        attest_verify(in, ret);
    }
}
