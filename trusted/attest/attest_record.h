// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ATTEST_ATTEST_RECORD_H
#define TRUSTED_ATTEST_ATTEST_RECORD_H

/*
 * A record is what verified evidence says about a program and its platform, without the signatures.
 * It can be judged again when the policy or the vendor's statements change (ATT-70).
 */

#include "trusted/attest/attest_collateral.h"

/* Returns NULL if memory runs out. The CAS stores this object, so its keys are a format. */
json_t *attest_record_make(const struct attest_verdict *v);

/* Sets "advisories", and "more_advisories" if the vendor may know further ones. Returns 0 or -1. */
int attest_record_add_advisories(const struct attest_verdict *v, json_t *to);

/* Too large for a stack. The verdict borrows from `values` and from the record. */
struct attest_review {
    struct attest_verdict verdict;
    uint8_t values[ATTEST_FIELDS_MAX][ATTEST_DIGEST_MAX];
};

/*
 * Judges a record by the policy, without the groups of rules in `skipped`. If `statements` is not
 * NULL, they must be those of the record's machine family, and they rate its TCB level anew.
 */
void attest_record_judge(const json_t *record, const struct attest_statements *statements,
                         const struct attest_policy *policy, unsigned skipped,
                         struct attest_review *ret);

#endif
