// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_LEVEL_H
#define COMMON_LEVEL_H

/*
 * The level of a cluster says which messages and formats its members may use. It is part of the
 * configuration and rises only when every member knows the next one. Rules:
 * docs/internals/protocol/levels.md. How to add to a level: docs/internals/releases.md.
 */

#include <stdbool.h>
#include <stdint.h>

enum {
    LEVEL_0_8 = 7,
    LEVEL_0_9 = 8,

    LEVEL_FLOOR = LEVEL_0_8, /* No cluster runs below it, and stored state is lifted to it. */
    LEVEL_NEWEST = LEVEL_0_9,

    LEVEL_LIMIT = 255, /* no release will have a higher one */
};

/* What every program says to a running cluster below the floor. */
#define LEVEL_FLOOR_REFUSAL                                                                        \
    "the cluster runs at a format level below 7, which this release does not serve; "              \
    "upgrade to 0.8 first, with the programs of 0.8, and finish that upgrade"

/* The levels at which a program can work, both ends included. */
struct levels {
    uint32_t oldest, newest;
};

static inline bool levels_include(struct levels known, uint32_t level)
{
    return known.oldest <= level && level <= known.newest;
}

#endif
