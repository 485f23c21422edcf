// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ATTEST_ATTEST_KIND_H
#define TRUSTED_ATTEST_ATTEST_KIND_H

/* The kinds of evidence: all that its makers need of the verifier's types. */

#include "common/bytes.h"
#include "common/result.h"
#include "trusted/config/cluster.h"

enum {
    ATTEST_EVIDENCE_MAX = 64 << 10,
    ATTEST_COLLATERAL_MAX = 1 << 20, /* one file of it */
};

enum attest_kind {
    ATTEST_SGX = 1,
    ATTEST_TDX,
    ATTEST_SNP,
    ATTEST_SOFTWARE, /* the layout of SGX under a deployment's own root: proves no hardware */
    ATTEST_KINDS_N
};

/* Which virtual TPM vouches for what the guest booted, ATT-66. Evidence has these numbers, and the
 * CAS stores them: only append. */
enum attest_vtpm {
    ATTEST_VTPM_NONE = 0,
    ATTEST_VTPM_AZURE, /* in Microsoft's paravisor, inside the TEE */
    ATTEST_VTPM_HOST,  /* outside the TEE */
    ATTEST_VTPMS_N
};

/* Members are named as the files of a collateral folder; n == 0: not there. ATT-2 */
struct attest_collateral {
    struct bytes pck_chain, tcb_info, qe_identity, tcb_signing_chain, pck_crl, root_ca_crl;
    struct bytes vcek, vlek, ask, asvk, ark, crl, auxblob;
};

/* The report data within `evidence`. Verifies nothing, so it is only for evidence that this process
 * has just had made, without a vTPM. MALFORMED. */
enum err attest_report_data(enum attest_kind kind, struct bytes evidence, struct bytes *ret);

/* "sgx", "tdx", "snp", "software"; NULL for anything else. */
const char *attest_kind_name(enum attest_kind kind);
/* False for anything else. */
bool attest_kind_parse(const char *name, enum attest_kind *ret);
/* False unless `name` is that of a vTPM which evidence of this kind can have. */
bool attest_vtpm_parse(enum attest_kind kind, const char *name, enum attest_vtpm *ret);
/* "azure", "host"; "" for NONE. */
const char *attest_vtpm_name(enum attest_vtpm vtpm);

#endif
