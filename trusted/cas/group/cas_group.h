// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_GROUP_CAS_GROUP_H
#define TRUSTED_CAS_GROUP_CAS_GROUP_H

/*
 * One member of the CAS, without its sockets. The leader handles each request as a single CAS does,
 * and holds the answer back until a quorum has the state that it came from. The others hand
 * requests on to it. A CAS that is alone answers at once. docs/internals/protocol/quorum.md
 *
 * One thread. Time is an argument, and decides only when something is tried.
 */

#include "trusted/cas/cas.h"

struct cas_group;

enum { CAS_LANES = 2 * CAS_SEATS_MAX, CAS_TICK_MS = 50 };

#define CAS_PEER_PATH "/v1/peer"

/* None of these may call back into the group. */
struct cas_group_io {
    void *ctx;
    /* Posts `body` (heap, taken over) to CAS_PEER_PATH. One cas_group_hear must follow, and until
     * then nothing else is sent on this lane. */
    void (*send)(void *ctx, unsigned lane, const char *address, char *body, uint32_t timeout_ms);
    /* The answer to a request; borrowed. */
    void (*answer)(void *ctx, void *request, const struct cas_response *answer);
    void (*log)(void *ctx, const char *level, const char *text);
};

struct cas_now {
    uint64_t ms;     /* of a clock that nobody sets */
    uint64_t unix_s; /* for the audit log */
};

/* `c` is borrowed, and may be blank. `seed` spreads the timeouts. NULL: no memory. */
struct cas_group *cas_group_open(struct cas *c, const struct cas_group_io *io, uint64_t seed,
                                 struct cas_now now);
/* Answers what still waits. NULL is allowed. */
void cas_group_close(struct cas_group *g);

/* Exactly one io.answer with `request` follows, perhaps before this returns. */
void cas_group_request(struct cas_group *g, const struct cas_request *r, void *request,
                       struct cas_now now);
/* The body of the answer on a lane; empty if there was none. */
void cas_group_hear(struct cas_group *g, unsigned lane, struct bytes body, struct cas_now now);
/* Every CAS_TICK_MS, unless it is idle. */
void cas_group_tick(struct cas_group *g, struct cas_now now);
bool cas_group_is_idle(const struct cas_group *g);
bool cas_group_leads(const struct cas_group *g);
/* It was part of a working group a moment ago. */
bool cas_group_is_led(const struct cas_group *g);

/* The process must end unless this is OK. IO: its store has failed; REPLAY: the state is rolled
 * back; POLICY: the owner has removed it; EPOCH: it must ask for a seat again (QRM-28, ROS-6). */
enum err cas_group_fate(const struct cas_group *g, struct explain *why);

#endif
