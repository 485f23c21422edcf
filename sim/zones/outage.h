// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_ZONES_OUTAGE_H
#define SIM_ZONES_OUTAGE_H

/*
 * The loss of a zone (MEM-21). At some moment the register is told the zones of the hosts. From
 * then on, while it says that the cluster is whole and there are enough zones, all processes of one
 * zone may end at once. Unlike other faults this one does not ask whether a majority is left: if
 * none is, the run fails.
 */

#include "sim/run.h"

struct outage {
    bool is_named; /* The keeper has named the zones at least once. */
    uint32_t n;
};

void aim_outages(struct swarm *s, struct prng *p, enum level level);
/* In each turn of the keeper. */
void outage_turn(struct run *r);

#endif
