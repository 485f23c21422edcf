// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_TRACE_COUNTERS_H
#define SIM_TRACE_COUNTERS_H

/* Adds a replica's counters to the transcript. Those from `declined_paused` to the end of the list
 * are left out, so that a build with a new counter can be compared with the one before. */

#include "sim/trace.h"
#include "trusted/abd/abd.h"

static inline void trace_counters(struct trace *t, const struct abd_counters *c)
{
    enum { TRACED_N = offsetof(struct abd_counters, declined_paused) / sizeof(uint64_t) };
    uint64_t values[TRACED_N + 1];

    memcpy(values, c, TRACED_N * sizeof(uint64_t));
    values[TRACED_N] = c->diverged_from;
    trace_bytes(t, (struct bytes){(const uint8_t *)values, sizeof(values)});
}

#endif
