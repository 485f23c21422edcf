// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_RECLAIM_ABD_THROTTLE_H
#define TRUSTED_ABD_RECLAIM_ABD_THROTTLE_H

/* EXP-9: writers are told to ask again while deletion is behind, or is about to make room. */

#include "trusted/abd/eviction/abd_victims.h"

/* Credit for a key of the wheel or a collected tombstone. A key of the walk gives 1. */
enum { ABD_CREDIT = 4 };

enum err abd_admit_slowly(struct abd *a, enum err verdict, size_t len, uint64_t expires_at_ns);

/* Whether a client's write may begin, given what store_admit has said. BUSY: not yet. */
static inline enum err abd_admit(struct abd *a, enum err verdict, bool has_ttl, size_t len,
                                 uint64_t expires_at_ns)
{
    if (verdict == OK && (!has_ttl || a->expiry.throttle.until_ns <= a->now_ns)) {
        return OK;
    }
    return abd_admit_slowly(a, verdict, len, expires_at_ns);
}

/* Whether so many bytes are at least this part (1/n) of what the group holds. */
bool abd_is_share(const struct abd *a, uint64_t bytes, uint32_t share);
/* The reaper has made a step, which is worth this credit. */
void abd_throttle_update(struct abd *a, bool is_behind, uint32_t credit);

#endif
