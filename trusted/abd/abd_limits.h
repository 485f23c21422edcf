// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ABD_LIMITS_H
#define TRUSTED_ABD_ABD_LIMITS_H

/*
 * Bounds that an operation meets inside the machine, seldom or after years. Production has
 * ABD_LIMITS; the simulator has worlds in which they are small, so that a run meets them
 * (docs/internals/testing.md).
 */

#include "common/arithmetic.h"
#include "common/level.h"
#include "common/limits.h"
#include "common/patch.h"

#include <stdint.h>

struct abd_limits {
    uint64_t ts_jump;        /* a larger step of ts is refused (ABD-17) */
    uint32_t floors;         /* promises that were forgotten share so many (RMW-5) */
    uint32_t records_soft;   /* above this, old records are looked at for what can go, */
    uint32_t records_tidied; /* so many for each new one */
    uint32_t records_max;
    uint32_t patch_gain;       /* bytes that a patch must save (PCH-2) */
    uint32_t offer_bytes;      /* longer values count as long (ABD-21, RMW-20) */
    uint32_t offer_level;      /* 0, but for the simulator's upgrades (sim/faults/releases.h) */
    uint32_t rounds_max;       /* of the ballots of one configuration (RMW-4) */
    uint32_t first_stamp;      /* of a group's first barrier (COL-2) */
    uint32_t first_rmwc;       /* of a put; not 0 only without times to live (RMW-26) */
    uint32_t session_barriers; /* that a question may have been held back for (COL-12) */
    uint32_t collect_keys;     /* of one round, at most */
    uint32_t convoy_bytes;     /* of the values that the riders of one convoy see (RMW-23) */
    uint32_t notes_bytes;      /* at most, whatever the memory (ONCE-15) */
    uint32_t copy_bytes;       /* of a page of a copy, unless its first entry is longer (MEM-32) */
    uint32_t copy_keys;        /* that a question for a page lists, at most (MEM-31) */
};

enum { ABD_FLOORS = 1024 };

static const struct abd_limits ABD_LIMITS = {
    .ts_jump = TAG_JUMP_MAX,
    .floors = ABD_FLOORS,
    .records_soft = 512,
    .records_tidied = 2,
    .records_max = 65536,
    .patch_gain = PATCH_GAIN_MIN,
    .offer_bytes = 16384,
    .rounds_max = (1 << 28) - 1,
    .first_stamp = 1,
    .session_barriers = 1 << 30,
    .collect_keys = BATCH_KEYS_MAX,
    .convoy_bytes = 32768,
    .notes_bytes = UINT32_MAX,
    .copy_bytes = 32768,
    .copy_keys = 1024,
};

#endif
