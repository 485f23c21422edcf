// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_SCANS_H
#define SIM_GATEWAY_SCANS_H

/* The engine's scans from a start to an end, over the groups of a simulated cluster. */

#include "client/core/core.h"
#include "gateway/engine/engine.h"

struct proxy_scans {
    struct core *core;
    const uint64_t *now_ns;
    uint32_t groups_n;
    uint64_t empty_passes; /* scans that found no page of any object */
};

/* Asks for the next page of each scan that waits for none. Returns whether there was one. */
bool proxy_scans_serve(struct proxy_scans *all, struct user *u);
/* False: it is no scan's. */
bool proxy_scans_take(const struct core_completion *done);
void proxy_scans_close(struct user *u);

#endif
