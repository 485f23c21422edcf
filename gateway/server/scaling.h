// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_SCALING_H
#define GATEWAY_SERVER_SCALING_H

/*
 * Decides how many engines and I/O threads a gateway uses, from its load in each period. It reads
 * no clock and knows no thread, so tests can feed it any load.
 */

#include <stdbool.h>
#include <stdint.h>

/* The load of all engines, or of all I/O threads, during one period. */
struct scaling_load {
    uint64_t busy_ns;
    uint64_t work_ns; /* as busy_ns, but without the time in which a thread has had no core */
    /* How many other connections a request has met in its turn, on average, and summed over the
     * threads. Unlike the time, this also shows a load while the threads wait for a core. */
    uint32_t backlog;
};

struct scaling_sample {
    uint64_t period_ns;
    struct scaling_load engines, io; /* Without I/O threads, the engine has all the load. */
    uint32_t connections_n;          /* that have sent anything */
    bool needs_one_engine;
};

struct scaling {
    uint32_t threads_max;
    uint32_t engines_n, io_n; /* the decision */

    /* Periods in a row that have needed more threads, fewer, or only one. */
    uint32_t high_periods, low_periods, light_periods;
    uint32_t low_peak; /* the most threads that those low ones have needed */
    uint64_t silent_ns;
    uint64_t engines_work_ns, io_work_ns; /* lately */
};

/* Begins with one thread, or with all of them. */
void scaling_init(struct scaling *s, uint32_t threads_max, bool uses_all);
/* Returns whether the decision has changed. */
bool scaling_step(struct scaling *s, const struct scaling_sample *sample);

#endif
