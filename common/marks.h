// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_MARKS_H
#define COMMON_MARKS_H

/* A mark is a position in a node's journal: an incarnation in the upper half, a count in the lower
 * (DUR-6). A table of marks merges by maximum, so its copies can meet in any order. */

#include "common/limits.h"

#include <stdbool.h>
#include <stdint.h>

struct marks {
    uint32_t node[CLUSTER_MAX]; /* 0: a free slot */
    uint64_t mark[CLUSTER_MAX];
};

static inline uint64_t mark_first(uint32_t incarnation)
{
    return (uint64_t)incarnation << 32;
}

/* Written at an orderly stop. Nothing follows it, so a journal that has it is complete. */
static inline uint64_t mark_final(uint32_t incarnation)
{
    return mark_first(incarnation) | UINT32_MAX;
}

/* 0: none is known. */
static inline uint64_t marks_get(const struct marks *m, uint32_t node)
{
    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        if (m->node[i] == node) {
            return m->mark[i];
        }
    }
    return 0;
}

/* True if the table has changed. A new node replaces the lowest mark if no slot is free. */
static inline bool marks_raise(struct marks *m, uint32_t node, uint64_t mark)
{
    uint32_t at = 0;

    for (uint32_t i = 1; i < CLUSTER_MAX && m->node[at] != node; i++) {
        at = m->node[i] == node || m->mark[i] < m->mark[at] ? i : at;
    }
    if (node == 0 || mark <= m->mark[at]) {
        return false;
    }
    m->node[at] = node;
    m->mark[at] = mark;
    return true;
}

static inline bool marks_merge(struct marks *m, const struct marks *other)
{
    bool has_changed = false;

    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        has_changed |= marks_raise(m, other->node[i], other->mark[i]);
    }
    return has_changed;
}

#endif
