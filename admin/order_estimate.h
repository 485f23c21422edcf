// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_ORDER_ESTIMATE_H
#define ADMIN_ORDER_ESTIMATE_H

/* Asks the CAS what an order about members would cost, and prints its answer (MEM-40). */

#include "admin/cli.h"

/* Sends a request for /v1/member, and takes it over. The answer has "status", and "why" unless
 * that is "OK". NULL: nobody answers. */
typedef json_t *order_sender(const void *context, json_t *request);

/* Returns the last answer, which has "estimate" if all went well. It first waits for a while if the
 * nodes' reports are too old to rely on, or if a machine is returning. */
json_t *order_estimate(const struct cli *c, const json_t *order, order_sender *send,
                       const void *context);

/* The CAS estimates only how groups move. A node that restarts also copies all that it holds. */
struct order_restarts {
    uint64_t before_split, after_split; /* how often the node restarts */
    uint64_t enclave_memory;            /* afterwards */
    uint64_t fixed_before, fixed_added; /* the part of it that does not depend on the data */
};
/* Adds those of one entry of /v1/members to an estimate. */
void order_estimate_add_restarts(json_t *estimate, const json_t *member,
                                 const struct order_restarts *r);

void order_estimate_print(const json_t *estimate);
/* Ends a dry run with the exit code that the order would have. Takes `result` over, to which the
 * estimate is added for --json. */
int order_estimate_conclude(const struct cli *c, const json_t *answer, json_t *result);

/* "node 1", "nodes 1, 3" or "no node", for a list of numbers. */
enum { ORDER_NODES_TEXT = 400 };
const char *order_nodes_text(const json_t *nodes, char to[static ORDER_NODES_TEXT]);

#endif
