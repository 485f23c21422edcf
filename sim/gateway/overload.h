// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_OVERLOAD_H
#define SIM_GATEWAY_OVERLOAD_H

/*
 * The aim "overload". Hundreds of clients send bursts of large and small commands to a gateway
 * that has little memory and a slow processor, and that sometimes stands still. They read their
 * replies at different speeds. The cluster is healthy, so the run asserts that (GW-53, GW-54):
 *
 * - every command gets its true reply, or OVERLOADED after the queue timeout (but see CLI-44);
 * - a command that was refused has had no effect, and any other has had it once;
 * - no connection is closed;
 * - the gateway's memory stays within its bound, and is free again afterwards.
 */

#include "sim/run.h"

void overload_play(const struct run_spec *spec, struct run_result *ret);

#endif
