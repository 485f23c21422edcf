// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_CAS_GROUP_NET_H
#define TESTS_CAS_GROUP_NET_H

/* Members of a CAS on real stores, with a simulated clock and network. A seed replays exactly.
 * world_ask goes to the member `asked`, and runs the simulation until the answer comes. */

#include "common/prng.h"
#include "tests/cas/cas_world.h"
#include "trusted/cas/group/cas_group.h"

enum { NET_MEMBERS = 7, NET_POSTS = 256 };

struct member {
    struct net *net;
    char path[128], anchor[128];
    struct cas_self self;
    struct cas_store *store;
    struct cas *cas;
    struct cas_group *group; /* NULL: it does not run */
    enum err fate;
    struct secret root; /* of a blank state; otherwise that is the seal key */
    bool has_root;
    unsigned side;                /* members reach those on their own side */
    unsigned period_ms, phase_ms; /* It runs for only one tick of each period; 0: all the time. */
};

/* A message, and later its answer. */
struct post {
    enum { POST_FREE, POST_THERE, POST_TAKEN, POST_BACK } state;
    struct member *from; /* NULL: nobody waits for it any more */
    unsigned lane, side;
    char address[CAS_SEAT_ADDRESS_MAX], *body;
    uint64_t due_ms, timeout_ms;
};

struct net {
    struct cas_world w; /* first: the world's hook casts it */
    struct process owner;
    struct prng random;
    uint64_t ms;
    struct member member[NET_MEMBERS];
    struct post post[NET_POSTS];
    unsigned asked;
    unsigned timeouts; /* of messages so far; each would cost a real member a handshake */
    unsigned mischief; /* of 100 messages so many are lost, late or repeated */
    void (*meddle)(struct net *n); /* called between any two steps; may be NULL */
    struct cas_response *awaited;
    char invite[64];
};

/* Member 0 founds the cluster at this level and runs. */
void net_open(struct net *n, uint64_t seed, uint32_t level);
void net_close(struct net *n);
void net_run(struct net *n, uint64_t ms);
/* From its disk; without one, blank. */
void net_start(struct member *m);
void net_kill(struct member *m);
/* Asks for a seat as the program whose measurement repeats this byte; the answer stays in the
 * world. */
void net_apply(struct net *n, const struct member *m, uint8_t program);
/* Members 1 to `size` - 1 join, and the group settles. */
void net_grow(struct net *n, unsigned size);
/* NULL: none. */
struct member *net_leader(struct net *n);

#endif
