// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_STATE_ABD_BATCH_STATE_H
#define TRUSTED_ABD_STATE_ABD_BATCH_STATE_H

/* The state of operations on many keys, and of anti-entropy. */

#include "trusted/abd/abd.h"

/* Where anti-entropy stands. */
struct abd_sync {
    /* In a row, without news or a difference. */
    uint64_t calm_pages, calm_passes;
    uint64_t at_ns;        /* the next page */
    uint8_t urgent_passes; /* that are left since abd_sync_hurry() (SYNC-7) */
    bool active;           /* a page is under way */
    uint8_t peer;          /* who is compared with; any place when nobody is up */
    uint8_t fails;         /* of pages of one key in a row */
    uint16_t keys;         /* of the next page, at most */
    uint16_t low_n;
    uint8_t low[BOUND_MAX];
};

struct abd_batch_state {
    uint32_t n;
    struct abd_batch *places[BATCHES_MAX]; /* NULL: free */
    struct abd_sync sync;
};

#endif
