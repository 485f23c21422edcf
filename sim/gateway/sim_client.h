// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_SIM_CLIENT_H
#define SIM_GATEWAY_SIM_CLIENT_H

/*
 * A `struct avo_client` on a simulated core. Requests, transactions, scans, watches and channels
 * run libavocado's own code, which is compiled with the clock and the entropy of this module. The
 * simulator moves the core's datagrams, so a call may wait only in a process with `wait`.
 */

#include "client/avocado.h"
#include "common/prng.h"
#include "sim/run.h"

/* What a process has in the place of the system's clock and entropy. */
struct sim_client_system {
    uint64_t now_ns;
    uint64_t stalled_until_ns; /* Transactions take no step before this time. */
    struct prng entropy;
    /* Runs the world while a call waits, at most until this time. NULL: no call may wait. */
    void (*wait)(struct sim_client_system *system, uint64_t until_ns);
};

/* All calls of libavocado belong to this process, until another one is entered. */
void sim_client_enter(struct sim_client_system *system);

struct avo_client *sim_client_open(struct run *r, uint8_t end, uint32_t timeout_ms);
/* Leaves the core to its endpoint. */
void sim_client_close(struct avo_client *c);
/* Tells the client what the cluster's configuration says by now. */
void sim_client_follow(struct avo_client *c, struct run *r, uint8_t end);
/* Whether the client's timer would ring at once. */
bool sim_client_is_due(const struct avo_client *c);
struct txns *sim_client_txns(const struct avo_client *c);

#endif
