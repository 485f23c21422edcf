// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ATTEST_ATTEST_POLICY_H
#define TRUSTED_ATTEST_ATTEST_POLICY_H

/* Whose evidence is wanted: the rules beyond "it is genuine". ATT-30 and following. */

#include "common/bytes.h"
#include "common/result.h"
#include "trusted/attest/attest_kind.h"
#include "trusted/attest/attest_product.h"
#include "trusted/config/cluster.h"

enum {
    ATTEST_DIGEST_MAX = 64,
    ATTEST_ALLOWED_MAX = 16, /* values of one register */
    ATTEST_PCRS_N = 16,      /* the others can be reset while the guest runs */
    ATTEST_REGISTERS_MAX = 12 + ATTEST_PCRS_N,
    ATTEST_ADVISORY_LEN = 31,
    ATTEST_LISTED_MAX = 32, /* advisories in one list */
    ATTEST_REGISTER_LEN = 31,
    ATTEST_SECTIONS_N = 5,
};

/* Numbers of the evidence for which a policy can give a minimum. */
enum attest_svn {
    ATTEST_ISVSVN,
    ATTEST_CONFIGSVN,
    ATTEST_EVALUATION,
    ATTEST_MODULE_MAJOR,
    ATTEST_MODULE_MINOR,
    ATTEST_GUEST_SVN,
    ATTEST_BOOTLOADER, /* AMD's reported TCB */
    ATTEST_TEE,
    ATTEST_FIRMWARE,
    ATTEST_MICROCODE,
    ATTEST_FMC,
    ATTEST_LAUNCH_BOOTLOADER, /* the TCB at launch, in the same order */
    ATTEST_LAUNCH_TEE,
    ATTEST_LAUNCH_FIRMWARE,
    ATTEST_LAUNCH_MICROCODE,
    ATTEST_LAUNCH_FMC,
    ATTEST_SVNS_N
};

/* The numbers that a program's author sets. The others belong to the platform. */
enum { ATTEST_PROGRAM_SVNS = 1 << ATTEST_ISVSVN | 1 << ATTEST_CONFIGSVN | 1 << ATTEST_GUEST_SVN };

/* How a machine is set up, ATT-41. The first six are the bits of AMD's PLATFORM_INFO. The CAS
 * stores these numbers: only append. */
enum attest_flag {
    ATTEST_SMT,
    ATTEST_TSME,
    ATTEST_ECC,
    ATTEST_RAPL_DISABLED,
    ATTEST_CIPHERTEXT_HIDING,
    ATTEST_ALIAS_CHECK,
    ATTEST_DYNAMIC_PLATFORM,
    ATTEST_CACHED_KEYS,
    ATTEST_FLAGS_N
};

enum {
    ATTEST_AMD_FLAGS = (2 << ATTEST_ALIAS_CHECK) - 1,
    ATTEST_INTEL_FLAGS = 1 << ATTEST_SMT | 1 << ATTEST_DYNAMIC_PLATFORM | 1 << ATTEST_CACHED_KEYS,
};

/* A register and the values it may have: at least one. */
struct attest_register {
    char name[ATTEST_REGISTER_LEN + 1];
    bool is_text;
    uint32_t n;
    struct {
        uint8_t n;
        uint8_t b[ATTEST_DIGEST_MAX];
    } allowed[ATTEST_ALLOWED_MAX];
};

struct attest_minimums {
    uint32_t given; /* bit (1 << enum attest_svn) */
    uint32_t min[ATTEST_SVNS_N];
};

struct attest_advisories {
    uint32_t n; /* 0: there is no such rule */
    char id[ATTEST_LISTED_MAX][ATTEST_ADVISORY_LEN + 1];
};

/* What is asked of the platform, whichever program runs on it. These only get stricter: CAS-12. */
struct attest_tcb_rules {
    bool debug_allowed, migration_allowed;
    bool crl_required; /* SNP; Intel's lists are always required */
    bool has_vmpl_max;
    uint32_t vmpl_max;
    uint32_t statuses;                        /* bit (1 << enum attest_tcb) */
    uint32_t products;                        /* bit (1 << enum attest_product) */
    uint32_t flags_required, flags_forbidden; /* bit (1 << enum attest_flag) */
    uint64_t max_age_s;    /* of collateral since its issue; 0: only its own dates count */
    uint64_t unused_age_s; /* the same in a section where it has no effect, ATT-36 */
    uint64_t bits_set;     /* bits of the TD attributes or the guest policy that must be set */
    uint64_t bits_clear;   /* ... that must be clear */
    uint64_t mitigations;  /* bits of AMD's mitigation vectors that must be set */
    struct attest_minimums minimums[ATTEST_PRODUCTS_N];
    struct attest_advisories advisories_allowed, advisories_forbidden;
};

/* What is asked of one kind of evidence. */
struct attest_section {
    bool given; /* evidence of this kind is accepted at all */
    enum attest_vtpm vtpm;
    bool requires_role_binding; /* EVD-11 */
    bool names_products;
    bool has_isvprodid;
    bool has_report_data; /* else whoever asks compares it himself */
    uint16_t isvprodid;
    uint8_t report_data[64];
    uint32_t registers_n;
    struct attest_register reg[ATTEST_REGISTERS_MAX];
    struct attest_tcb_rules tcb;
};

struct attest_policy {
    struct attest_section section[ATTEST_SECTIONS_N]; /* by enum attest_kind */
};

/* As in verdicts, and in policies before "_min". */
const char *attest_svn_name(enum attest_svn svn);
const char *attest_flag_name(enum attest_flag flag);
/* Whom a vTPM makes its verifier trust, as words that follow "trusts"; NULL for NONE. */
const char *attest_vtpm_trusts(enum attest_vtpm vtpm);
/* "pcr4" */
const char *attest_pcr_name(size_t index);
bool attest_advisories_has(const struct attest_advisories *list, const char *id);

/* Does the section list values for this register? */
bool attest_section_names(const struct attest_section *s, const char *name);

/* Reads the YAML text of a policy: strict schema, ATT-31. MALFORMED; *why names line, key, found
 * and permitted. The text may hold one or more of the sections sgx, tdx, snp, software. */
enum err attest_policy_parse(const char *yaml, size_t n, struct attest_policy *ret,
                             struct explain *why);
/* ATT-42: *ret is `base` with the TCB rules that the text names in the place of its own. */
enum err attest_policy_amend(const struct attest_policy *base, const char *yaml, size_t n,
                             struct attest_policy *ret, struct explain *why);

#endif
