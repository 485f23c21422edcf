// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_COLLATERAL_COLLATERAL_KEEPER_H
#define TRUSTED_COLLATERAL_COLLATERAL_KEEPER_H

/* A thread that watches a collateral folder, and renews it if it has sources. No call here waits
 * for a vendor, and each takes NULL for a CAS without a folder. ATT-53, ATT-54 */

#include "trusted/collateral/collateral_fetch.h"
#include "trusted/collateral/collateral_find.h"

struct collateral_keeper;

struct collateral_keeper_options {
    const char *dir; /* NULL: no keeper */
    struct collateral_sources sources;
    __attribute__((format(printf, 2, 3))) void (*log)(const char *level, const char *format, ...);
};

/* The texts are borrowed. USAGE, UNAVAILABLE */
enum err collateral_keeper_start(const struct collateral_keeper_options *o,
                                 struct collateral_keeper **ret, struct explain *why);
void collateral_keeper_stop(struct collateral_keeper *k);
const char *collateral_keeper_dir(const struct collateral_keeper *k);

/* Requests the sets that this verdict shows to be missing or too old. True if they are being
 * fetched, so that the prover should ask again. *advice is a sentence for a refusal, or empty. */
bool collateral_keeper_notice(struct collateral_keeper *k, const struct collateral_found *found,
                              struct bytes evidence, const struct attest_verdict *v,
                              struct explain *advice);

/* Evidence of this process as JSON (EVD-2), with the collateral that its verifiers need. */
json_t *collateral_keeper_attach(struct collateral_keeper *k, const struct evidence *e);
/* Requests that collateral before anybody asks for it. `own` may be NULL. */
void collateral_keeper_prepare(struct collateral_keeper *k, const struct evidence_source *own);

/* Adds the keys collateral_* of the CAS's health. */
void collateral_keeper_describe(struct collateral_keeper *k, uint64_t now_s, json_t *to);

#endif
