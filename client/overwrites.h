// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_OVERWRITES_H
#define CLIENT_OVERWRITES_H

/* Takes a gateway's notes and questions (trusted/wire/overwrite_wire.h) to a majority of the
 * replicas of the first part (GW-76). It needs level 8, and is not exported. */

#include "client/avocado.h"
#include "trusted/wire/overwrite_wire.h"

#include <sys/queue.h>

/* All members behind `done` begin as zeros. */
struct overwrite_exchange {
    enum overwrite_step step;
    struct bytes items; /* notes or questions; borrowed until the end */
    uint8_t *verdicts;  /* of an ASK: one for each question, all zero at first */
    uint64_t from_ms;   /* It asks nobody before this time. */
    uint64_t until_ms;  /* Without a majority by then, it ends with AVO_UNAVAILABLE. */
    void (*done)(struct overwrite_exchange *x, enum avo_status status);

    TAILQ_ENTRY(overwrite_exchange) link;
    size_t round_bytes, round_n; /* the first items, which the present round carries */
    uint32_t round;              /* its number; 0: none has begun */
    uint32_t asked, answered;    /* places of nodes */
    uint64_t round_ends_ms;
    bool is_refused;
};

struct client_overwrites;

/* Returns null without memory. */
struct client_overwrites *client_overwrites_open(struct avo_client *c);
/* Ends the exchanges that are left with AVO_UNAVAILABLE. Null is allowed. */
void client_overwrites_close(struct client_overwrites *o);
void client_overwrites_start(struct client_overwrites *o, struct overwrite_exchange *x);
/* Makes the requests that are due, and ends the exchanges that are over. It never waits. Returns
 * whether it has made requests, which leave with the next avo_collect. */
bool client_overwrites_step(struct client_overwrites *o);

#endif
