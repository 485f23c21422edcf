// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_REPLICA_COST_GATEWAY_H
#define TESTS_REPLICA_COST_GATEWAY_H

/* A gateway with one connection, for operation_cost.c. The engine, the driver and the calls of
 * libavocado are the product's. The caller moves the core's datagrams and tells the time. */

#include "client/core/core.h"

void cost_gateway_open(struct core *core, struct heap *heap, uint64_t now_ns);
void cost_gateway_close(void);
/* Hands it bytes from the Redis client. */
void cost_gateway_send(struct bytes request);
/* Runs a turn of its loop, and returns the number of replies. Each must match `expected`, in which
 * # stands for a number. */
uint64_t cost_gateway_turn(uint64_t now_ns, const char *expected);

#endif
