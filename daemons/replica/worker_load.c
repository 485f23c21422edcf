// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/worker_load.h"

#include "common/arithmetic.h"

#include <string.h>

bool worker_load_is_due(const struct worker_load *l, uint64_t now_ns)
{
    return l->last.at_ns == 0 || now_ns >= l->last.at_ns + LOAD_PERIOD_NS;
}

void worker_load_add(struct worker_load *l, const struct load_sample *now)
{
    uint64_t percent = 0;

    /* The copies that end with a change of members say nothing about the clients' load. */
    if (now->epoch == l->last.epoch && now->at_ns > l->last.at_ns) {
        percent = (now->busy_ns - l->last.busy_ns) * 100 / (now->at_ns - l->last.at_ns);
    }
    memmove(l->busy_percent + 1, l->busy_percent, LOAD_PERIODS - 1);
    l->busy_percent[0] = (uint8_t)lesser(percent, 100);
    l->last = *now;
}

uint32_t worker_load_busy_percent(const struct worker_load *l)
{
    uint64_t least = 100;

    for (unsigned i = 0; i < LOAD_PERIODS; i++) {
        least = lesser(least, l->busy_percent[i]);
    }
    return (uint32_t)least;
}

uint32_t worker_load_spare_cores(const struct worker_load *l, uint32_t workers)
{
    const uint64_t permitted = l->cores - lesser(l->cores, workers);
    const uint64_t idle = l->machine_cores - lesser(l->machine_cores, l->last.running);

    return (uint32_t)lesser(permitted, idle);
}
