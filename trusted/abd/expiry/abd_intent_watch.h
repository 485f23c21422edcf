// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_EXPIRY_ABD_INTENT_WATCH_H
#define TRUSTED_ABD_EXPIRY_ABD_INTENT_WATCH_H

/*
 * An intent has two timers: that of the old value's lease, and its own age (TXN-30). A head has
 * room for one, so in the local stopwatch of an intent the word `heard_ms` is divided:
 *
 *   time of placement, modulo 2^28 ms | lease_lead_ms in 18 bits | age_lead_ms in 18 bits
 *
 * No other replica and no disk reads this form. Whatever does not fit is rounded so that a lease
 * ends later, never sooner.
 */

#include "trusted/abd/expiry/abd_timers.h"

struct intent_watch {
    uint64_t age_ms;
    /* During a copy: the least by which the witnesses' timers were ahead of these (EXP-6). */
    uint64_t lease_lead_ms, age_lead_ms;
};

enum {
    INTENT_TIME_BITS = 28,
    INTENT_AGE_MS_MAX = (1 << (INTENT_TIME_BITS - 1)) - 1, /* 37 hours */
    INTENT_LEAD_BITS = 18,
    INTENT_MANTISSA_BITS = 13,
};

static inline uint64_t low_bits(uint64_t word, unsigned n)
{
    return word & ((UINT64_C(1) << n) - 1);
}

/* A lead is a mantissa and a shift. It is exact up to 8 s, and loses less than 1/4096 above. */
static inline uint64_t intent_lead_pack(uint64_t ms)
{
    uint64_t shift = 0;

    for (; ms >> INTENT_MANTISSA_BITS != 0; ms >>= 1) {
        shift++;
    }
    return lesser(shift << INTENT_MANTISSA_BITS | ms, low_bits(UINT64_MAX, INTENT_LEAD_BITS));
}

static inline uint64_t intent_lead_unpack(uint64_t word)
{
    const uint64_t shift = low_bits(word, INTENT_LEAD_BITS) >> INTENT_MANTISSA_BITS;

    return low_bits(word, INTENT_MANTISSA_BITS) << shift;
}

static inline uint64_t intent_watch_pack(struct intent_watch w, uint64_t now_ms)
{
    return (now_ms - lesser(w.age_ms, INTENT_AGE_MS_MAX)) << (2 * INTENT_LEAD_BITS) |
           intent_lead_pack(w.lease_lead_ms) << INTENT_LEAD_BITS | intent_lead_pack(w.age_lead_ms);
}

static inline struct intent_watch intent_watch_unpack(uint64_t word, uint64_t now_ms)
{
    const uint64_t age_ms = low_bits(now_ms - (word >> (2 * INTENT_LEAD_BITS)), INTENT_TIME_BITS);

    /* A greater number may be a placement just ahead of the clock, as after a replay. */
    return (struct intent_watch){.age_ms = age_ms <= INTENT_AGE_MS_MAX ? age_ms : 0,
                                 .lease_lead_ms = intent_lead_unpack(word >> INTENT_LEAD_BITS),
                                 .age_lead_ms = intent_lead_unpack(word)};
}

#endif
