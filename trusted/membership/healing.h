// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEMBERSHIP_HEALING_H
#define TRUSTED_MEMBERSHIP_HEALING_H

/*
 * Self-healing (MEM-13): which running member is to be ended, so that it comes back as a new one
 * that copies from the others. The CAS decides this for every kind of cluster, and the member's
 * supervisor carries it out. Pure.
 */

#include "trusted/membership/register.h"

/* What the members report. The sets are of places in register_latest. A member of a
 * release that does not report lost keys is neither sound nor damaged. */
struct healing_reports {
    uint32_t sound;   /* live, and no key is lost */
    uint32_t damaged; /* live, and keys are lost */
    uint32_t silent;
    bool is_held_up; /* some live member, by healing_is_held_up */
    bool is_leaving; /* some member was allowed to leave, and has not ended yet */
};

/* Kept in memory only; it starts as zeros. */
struct healing {
    uint32_t chosen; /* an incarnation that may have been told to end */
    uint32_t in_a_row;
    uint64_t not_before_s;
};

/* The incarnation that is to end now, or 0. */
uint32_t healing_choose(struct healing *h, const struct config_register *r,
                        const struct healing_reports *reports, uint64_t now_s);

/* Host memory is 80 % full, and over a quarter of the entries are tombstones, which stay until
 * every member has heard of them (COL-4). */
static inline bool healing_is_held_up(uint64_t keys, uint64_t tombstones, uint64_t host_used,
                                      uint64_t host_limit)
{
    return host_limit != 0 && host_used * 5 >= host_limit * 4 &&
           tombstones > (keys + tombstones) / 4;
}

#endif
