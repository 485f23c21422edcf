// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_JSON_WORK_H
#define GATEWAY_JSON_WORK_H

/* Counts the work of a JSON path or a search, to limit it and to let other clients run. A step is
 * what takes about a nanosecond, such as passing one byte of a document. Pure. */

#include "gateway/resp/reply.h"

enum { WORK_POLL_STEPS = 1 << 16, WORK_STEPS_PER_UNIT = 1000000 };

struct work {
    uint64_t steps, steps_max;
    uint64_t polled_steps;
    /* May pause the caller's fiber. False: the command has failed, and is to end. May be NULL. */
    bool (*poll)(void *context);
    void *context;
    bool has_stopped;
};

/* False: the caller has to stop. That stays so. */
static inline bool work_spend(struct work *w, uint64_t steps)
{
    w->steps += steps;
    if (w->steps - w->polled_steps >= WORK_POLL_STEPS && !w->has_stopped) {
        w->polled_steps = w->steps;
        w->has_stopped = w->steps > w->steps_max || (w->poll != nullptr && !w->poll(w->context));
    }
    return !w->has_stopped;
}

static inline bool work_is_over_limit(const struct work *w)
{
    return w->has_stopped && w->steps > w->steps_max;
}

static inline void work_refuse(const struct work *w, struct reply *r)
{
    reply_error(r,
                "ERR this takes over %llu million steps, which is the gateway's --query-work; "
                "simplify the path or query, or raise that setting",
                (unsigned long long)(w->steps_max / WORK_STEPS_PER_UNIT));
}

#endif
