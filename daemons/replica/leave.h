// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_LEAVE_H
#define DAEMONS_REPLICA_LEAVE_H

/* The orderly end of a replica, MEM-14: it waits until the others can do without it, sends its
 * clients elsewhere, finishes what it coordinates, and ends. */

#include "daemons/replica/node.h"

#include <event2/event.h>

struct leave {
    struct event_base *base;
    struct event *look;             /* of the caller: asks for reports */
    uint64_t asked_ns;              /* SIGTERM came, and we wait for the others; 0: no */
    uint64_t progress, progress_ns; /* that of the others, and when it last changed */
    uint64_t hoped_ns;              /* when waiting could last have helped */
    uint64_t since_ns;              /* 0: we are not leaving */
    uint64_t idle_since_ns;         /* 0: something is pending */
    bool wants; /* as far as we see the others can do without us: the CAS is asked */
    bool said;  /* what we wait for */
};

/* A signal came, and `look` is due every 20 ms from now on. SIGTERM waits for the others first,
 * until they have made no progress for options.leave_s; SIGINT does not. The second signal ends the
 * loop at once. */
void leave_begin(struct leave *l, struct node *n, int sig);
/* Takes the next steps of leaving after the shards have reported; `up` are the members that have a
 * control connection. Ends the event loop once no request has been pending for 300 ms. */
void leave_advance(struct leave *l, struct node *n, uint32_t up);

#endif
