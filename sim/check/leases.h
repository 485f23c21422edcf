// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_CHECK_LEASES_H
#define SIM_CHECK_LEASES_H

/* Conditions and keys that expire. All of this does nothing unless swarm.ttl_ms_max is set. */

#include "sim/run.h"

/* Sets the hosts' clocks apart, and gives all replicas a key whose lease outlasts the run. */
void leases_sow(struct run *r);
/* May give terms to an operation on one key. */
void leases_draw(struct run *r, struct history_op *op);
/* After the network has healed: what is still to come, or NULL. Also judges the sown key. */
const char *leases_want(struct run *r);

#endif
