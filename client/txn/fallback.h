// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_TXN_FALLBACK_H
#define CLIENT_TXN_FALLBACK_H

/* Why a commit uses intents instead of being staged (STG-1). Intents take about three round trips
 * instead of one, so operators need to know. Of several reasons, the first in this list counts. */

#include <stdint.h>

enum txn_fallback : uint8_t {
    FALLBACK_NONE,
    FALLBACK_CLUSTER,  /* Its keys lie in several parts, or in one that stages no commits. */
    FALLBACK_SIZE,     /* It has too many keys or bytes. */
    FALLBACK_SCAN,     /* It has read a range. */
    FALLBACK_LONG,     /* It has locked its keys, and is long or large (TXN-21, TXN-26). */
    FALLBACK_LOCKED,   /* It has locked them after conflicts, or for update (TXN-14, TXN-24). */
    FALLBACK_DECLINED, /* A replica has declined it. */
    FALLBACK_ABORTED,  /* Each staged attempt was aborted, or met a held key. */
    FALLBACK_N,
};

struct txn_fallbacks {
    uint32_t by_reason[FALLBACK_N];
};

#endif
