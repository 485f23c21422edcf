// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CHANNELS_INBOX_H
#define CLIENT_CHANNELS_INBOX_H

/* PUB-3: the messages that have arrived for a listener, each once. Pure. */

#include "trusted/mem/heap.h"
#include "trusted/wire/channel_wire.h"

/* Begins as zeros, but for the heap. */
struct inbox {
    struct heap *heap;
    struct mbytes room;
    size_t n;                     /* of PUBLISH items in the room */
    struct inbox_origin *origins; /* the latest first */
    size_t origins_n;
};

/* Appends those of a push's messages that have not come before. False: there is no memory. */
bool inbox_add(struct inbox *box, struct bytes messages);
void inbox_empty(struct inbox *box);
/* It also forgets which messages have come. */
void inbox_clear(struct inbox *box);

#endif
