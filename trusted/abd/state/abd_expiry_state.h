// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_STATE_ABD_EXPIRY_STATE_H
#define TRUSTED_ABD_STATE_ABD_EXPIRY_STATE_H

/* The state of expiry. The timer of each key is stored with its value. */

#include "trusted/abd/abd.h"

struct abd_reaper {
    uint64_t at_ns;      /* the next step */
    uint64_t soonest_ms; /* No key that this pass has left behind needs a look before then. */
    uint32_t running;    /* checks */
    bool walking;
    uint16_t low_n;
    uint8_t low[BOUND_MAX];
};

struct abd_expiry_state {
    struct abd_reaper reaper;
    uint64_t replayed_ms; /* Timers are so far ahead of the replica's clock (DUR-21). */
    uint16_t copies;      /* that were begun (EXP-6) */
};

#endif
