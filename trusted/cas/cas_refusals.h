// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_REFUSALS_H
#define TRUSTED_CAS_CAS_REFUSALS_H

/*
 * The programs that recently failed to join, for status and readiness probes. The record is kept in
 * memory only, and decides nothing. Its callers have proved nothing, so it quotes none of them.
 */

#include <jansson.h>
#include <stdint.h>

enum { CAS_REFUSALS_MAX = 16 };

struct cas_refusal {
    const char *role;     /* static */
    uint32_t node;        /* 0: the request named no known node */
    uint64_t until_s;     /* by clock.steady_s */
    char code[32];        /* of the error that the CAS answered */
    const char *firmware; /* static: the register, if a provider's firmware differs; or NULL */
    bool needs_approval;  /* Only its processor is not listed. */
};

struct cas;
struct cas_turn;

/* Called after each request. A successful join clears the refusal of that role and node. */
void cas_refusals_record(const struct cas_turn *t);
/* Adds "refusals". `live` has a bit for each member that reports. */
void cas_refusals_describe(const struct cas *c, uint32_t live, json_t *to);

#endif
