// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_IMPATIENT_H
#define SIM_GATEWAY_IMPATIENT_H

/*
 * GW-58: Redis clients that give up during a stall, and go on.
 *
 * There are three zones, each with a replica and a gateway. Around the beginning of one stall, each
 * impatient client writes its own keys in one of many ways. If the reply is late, it closes the
 * connection, and goes on at the same gateway or at another: it may repeat the command, and then
 * deletes or overwrites its keys. Patient clients increment a shared counter meanwhile, which some
 * of the impatient commands increment too. So batches are shared, and commands are forwarded.
 *
 * The checks of linearizability allow a write of unknown outcome at any later time. These do not:
 *
 *   - A command runs exactly once if no later write overwrites what it writes.
 *   - No gateway sends the value of a command that its client has given up on and overwritten.
 *     Nor does it before that, while no gateway can learn whether it was overwritten.
 *   - In the end, the keys of each client are as its last acknowledged command has left them. The
 *     exceptions are those of the manual: a timeout below 75 ms, and a write that has reached
 *     stalled replicas while its client has moved to another gateway.
 *   - Patient clients get no error, and the counter matches all replies.
 */

#include <stdbool.h>
#include <stdint.h>

enum impatient_stall {
    IMPATIENT_GATEWAY_CUT,  /* One gateway reaches no node. */
    IMPATIENT_GATEWAYS_CUT, /* No gateway does. */
    IMPATIENT_ZONE_CUT,     /* One gateway reaches only the node beside it, which is cut off too. */
    IMPATIENT_NODES_PARTED, /* Gateways reach all nodes, but those do not reach each other. */
    IMPATIENT_NODES_PAUSED, /* One of them resumes later than the others. */
    IMPATIENT_DISKS_STALLED, /* in durable mode */
    IMPATIENT_GATEWAY_PAUSED,
    IMPATIENT_TWO_GATEWAYS_CUT, /* One of them may be the executor of the other. */
    IMPATIENT_STALLS_N,
};

struct impatient_setup {
    enum impatient_stall stall;
    uint64_t seed;
    unsigned plants; /* of gateways and their clients */
    uint64_t replica_plants;
};

enum { IMPATIENT_VIOLATION_MAX = 200 };

struct impatient_result {
    char violation[IMPATIENT_VIOLATION_MAX]; /* the first; empty if all checks hold */
    uint32_t given_up_n;                     /* commands */
    uint64_t forwarded_n;
};

struct impatient_result impatient_run(const struct impatient_setup *setup);

#endif
