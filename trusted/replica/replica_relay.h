// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_RELAY_H
#define TRUSTED_REPLICA_REPLICA_RELAY_H

/* Looks and reads that a replica passes on to its partner. */

#include "trusted/replica/replica_errand.h"
#include "trusted/wire/read_wire.h"

struct replica_group;

/* ABD-26: how many clients ask in one turn. */
struct replica_crowd {
    uint64_t turn_ns;
    uint32_t session, n; /* the last one that asked, and how many did in this turn */
    uint32_t mean;       /* LOOK_CROWD_ONE for each */
};

static inline void replica_crowd_count(struct replica_crowd *c, uint64_t now_ns, uint32_t session)
{
    enum { SMOOTH = 32 };

    if (c->turn_ns != now_ns) {
        c->mean = c->mean - c->mean / SMOOTH + c->n * (LOOK_CROWD_ONE / SMOOTH);
        c->turn_ns = now_ns;
        c->n = 1;
    } else if (c->session != session && c->n < BURST_MAX) {
        c->n++;
    }
    c->session = session;
}

/* The crowd that clients are told of; 0 if they are not to ask for relays. */
uint32_t replica_relay_crowd(struct replica_group *g);
/* An errand that carries a READ to the next replica of its path (ATR-7). It has the head of a
 * CHECK, and room for n versions and `further_bytes`. Returns NULL if it cannot be passed on. */
struct replica_errand *replica_relay_check(struct replica_group *g, const struct rpc_event *e,
                                           const struct read_request *request, uint32_t n,
                                           size_t further_bytes);
/* Whether this replica can take part in the read, as the first or as the next one of its path. */
bool replica_read_has_path(const struct replica_group *g, const struct rpc_event *e,
                           const struct read_request *request);
/* For a CHECK that has a path: whether a further replica has to compare its versions. */
bool replica_read_goes_on(const struct replica_group *g, const struct rpc_event *e,
                          const struct read_request *request);
/* EXP-10: the round trip within which the timers of `member` and the rest of its path were read. */
uint64_t replica_read_trip_ns(const struct replica_group *g, uint8_t member);
void replica_relay(struct replica_group *g, const struct rpc_event *e);
void replica_relay_ended(struct replica *r, const struct replica_errand *errand,
                         struct bytes answer);
/* A member has passed a look on to this replica. */
void replica_on_relayed(struct replica *r, const struct rpc_event *e);

#endif
