// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/allocations.h"

#include "common/check.h"
#include "sim/reach/points.h"

#include <string.h>

/* The product's calls name no run, so this is global. A process has one run at a time. */
static struct {
    struct run *run; /* NULL: nothing fails */
    struct prng prng;
    bool is_paused, is_forced;
    const struct alloc_site *forced;
    struct allocations met;
} state;

void allocations_begin(struct run *r)
{
    state.run = r->swarm.failing_site != 0 || state.is_forced ? r : NULL;
    state.prng = (struct prng){r->seed};
    state.is_paused = false;
    state.met = (struct allocations){.failing = state.forced};
}

void allocations_pause(bool is_paused)
{
    state.is_paused = is_paused;
}

void allocations_force(const struct alloc_site *site)
{
    state.is_forced = true;
    state.forced = site;
}

const struct allocations *allocations_met(void)
{
    return &state.met;
}

static void note(struct allocations *met, const struct alloc_site *site)
{
    for (uint32_t i = 0; i < met->reached_n; i++) {
        if (met->reached[i] == site) {
            return;
        }
    }
    CHECK(met->reached_n < ALLOC_SITES_MAX);
    met->reached[met->reached_n++] = site;
    if (!state.is_forced && met->reached_n == state.run->swarm.failing_site) {
        met->failing = site;
    }
}

bool alloc_site_fails(const struct alloc_site *site)
{
    struct run *r = state.run;

    /* Before the first event, at time 1, the simulator fills the stores. */
    if (r == NULL || r->world.now_ns == 1 || r->healed || state.is_paused ||
        strstr(site->file, "trusted/") == NULL) {
        return false;
    }
    note(&state.met, site);
    /* The first call always fails, because many sites are reached only once. */
    if (site != state.met.failing || (state.met.failed_n > 0 && prng_chance(&state.prng, 1, 2))) {
        return false;
    }
    state.met.failed_n++;
    trace_event(&r->trace, r->world.now_ns, "no memory at line", (uint64_t)site->line, 0, 0);
    reach_mark("failed allocation");
    return true;
}
