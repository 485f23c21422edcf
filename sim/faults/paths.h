// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_PATHS_H
#define SIM_FAULTS_PATHS_H

/* Narrow paths and bottlenecks at level replica (RPC-25, RPC-27, RPC-28). All zero: none. */

#include "common/prng.h"

#include <stddef.h>

struct paths {
    /* Each direction between two endpoints drops what is longer than its MTU, which is drawn from
     * this range, anew in each period. When the network heals, the paths stay as narrow as they
     * are. */
    uint32_t mtu_min, mtu_max;
    uint64_t period_ns; /* 0: an MTU never changes. */
    /* Each endpoint sends at this rate, and drops what would wait longer. */
    uint64_t bytes_per_s, queue_ns;
    bool is_lasting;       /* Otherwise that ends when the network heals. */
    bool spares_members;   /* It applies only from and to clients. */
    bool extends_timeouts; /* Clients do, as the gateway does (CLI-1). */
};

struct run;
struct swarm;
struct datagrams;

void paths_draw(struct swarm *s, struct prng *p);
/* False: the datagram is dropped. Otherwise it is so long in the queue and on the link. */
bool paths_carry(struct run *r, struct datagrams *s, uint8_t from, uint8_t to, size_t bytes,
                 uint64_t *ret_ns);

#endif
