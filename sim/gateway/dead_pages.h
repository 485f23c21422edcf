// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_DEAD_PAGES_H
#define SIM_GATEWAY_DEAD_PAGES_H

/*
 * The aim "dead-pages". Three gateways change, shrink, rename and delete one large object of any
 * type, beside readers that stall or lose their gateway. In half of the runs the store is nearly
 * full. The network has no faults, so the run can assert that:
 *
 * - removed entries take at most half as much as live ones, and a copy has none (OBJ-10, OBJ-11);
 * - each reader pins at most one copy, and only until it ends (OBJ-17);
 * - no write is refused and no key is evicted (OBJ-16, OBJ-18);
 * - a whole reply is of one instant, and only a nearly full store cuts a reply off.
 */

#include "sim/run.h"

void dead_pages_play(const struct run_spec *spec, struct run_result *ret);

#endif
