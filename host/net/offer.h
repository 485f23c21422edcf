// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_NET_OFFER_H
#define HOST_NET_OFFER_H

/* The host's end of the handover (handover.h). All failures are IO, and errno tells why. */

#include "host/net/handover.h"

struct offer {
    struct handover h;
    int fd;          /* the file of the rings */
    const char *dir; /* where an enclave finds it; NULL: the replica inherits `fd` */
    char name[HANDOVER_NAME];
    int listener;
    struct ring_offer said;
};

/* Before the replica's process is forked off: an empty file to inherit, or a name in `dir`. */
enum err offer_begin(const char *dir, struct offer *ret);
/* Makes rings and arenas, and listens for doorbells. Removes what killed hosts left in `dir`. */
enum err offer_make(struct offer *o, uint32_t shards);
/* Waits until the replica has connected all doorbells, and withdraws the offer. Gives up, with
 * ECANCELED, when `gone` becomes readable. */
enum err offer_accept(struct offer *o, int gone);
/* Removes the names in `dir` and stops listening; o->h stays. May be called again. */
void offer_withdraw(struct offer *o);

#endif
