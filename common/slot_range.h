// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_SLOT_RANGE_H
#define COMMON_SLOT_RANGE_H

/* The keys of one group of slots. */

#include "common/slots.h"

struct slot_range {
    uint8_t cluster_id[SIPHASH_KEY_LEN];
    uint32_t first, end;
};

static inline bool slot_range_has(const struct slot_range *r, struct bytes key)
{
    return slot_of(r->cluster_id, key) - r->first < r->end - r->first;
}

#endif
