// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_PROGRESS_WAIT_H
#define ADMIN_PROGRESS_WAIT_H

/* A timeout for work that grows with the data. It begins again whenever the CAS says that a node
 * has loaded or copied something (MEM-35). */

#include "os/clock.h"
#include "os/json_field.h"

struct progress_wait {
    uint64_t until_ms;
    uint64_t stall_ms; /* 0: the deadline is fixed */
    uint64_t progress;
};

/* A `timeout_ms` that is not 0 is the user's, and bounds the whole wait. */
static inline struct progress_wait progress_wait_begin(uint64_t timeout_ms, uint64_t stall_ms)
{
    if (timeout_ms != 0) {
        return (struct progress_wait){.until_ms = clock_now_ms() + timeout_ms};
    }
    return (struct progress_wait){.until_ms = clock_now_ms() + stall_ms, .stall_ms = stall_ms};
}

/* `status` is an answer of /v1/health or /v1/members, or NULL. Returns whether it shows
 * progress. */
static inline bool progress_wait_note(struct progress_wait *w, const json_t *status)
{
    const uint64_t progress = field_unsigned(status, "progress");

    if (progress == 0 || progress == w->progress) {
        return false;
    }
    w->progress = progress;
    if (w->stall_ms != 0) {
        w->until_ms = clock_now_ms() + w->stall_ms;
    }
    return true;
}

static inline bool progress_wait_is_over(const struct progress_wait *w)
{
    return clock_now_ms() >= w->until_ms;
}

#endif
