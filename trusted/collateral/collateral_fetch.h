// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_COLLATERAL_COLLATERAL_FETCH_H
#define TRUSTED_COLLATERAL_COLLATERAL_FETCH_H

/* Gets a set from Intel's PCS v4, a PCCS or AMD's KDS. ATT-52 */

#include "trusted/collateral/collateral_set.h"
#include "trusted/collateral/vendor_http.h"

/* As the owner gave them; each may be NULL. No other address is ever contacted. */
struct collateral_sources {
    const char *pcs, *pcs_root_crl, *kds;
    const char *tcb_update; /* "early" or "standard" */
    const char *vendor_ca;
};

/* USAGE; *why names the option. */
enum err collateral_sources_check(const struct collateral_sources *s, struct explain *why);
/* The service for this kind of evidence, or NULL. */
const char *collateral_source(const struct collateral_sources *s, enum attest_kind kind);

struct collateral_fetcher {
    struct collateral_folder folder;
    struct collateral_sources sources;
    struct vendor_http *http;
    uint32_t retry_after_s;       /* the last fetch ended because the service asks for this pause */
    struct explain early_trouble; /* why the last fetch got no early statements; may be empty */
};

/* A chip's certificate holds for years and never changes its meaning; all else may change daily. */
bool collateral_is_settled(const struct collateral_set *set, const struct collateral_dates *d,
                           uint64_t now_s);

/* Stores the set if it is genuine, in force and no older than the stored one. Its vendor must have
 * a source. UNAVAILABLE; POLICY: the vendor knows no such set; AUTH: the answer is refused; IO. */
enum err collateral_fetch(struct collateral_fetcher *f, const struct collateral_set *set,
                          uint64_t now_s, struct explain *why);

#endif
