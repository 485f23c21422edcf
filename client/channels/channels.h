// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CHANNELS_CHANNELS_H
#define CLIENT_CHANNELS_CHANNELS_H

/*
 * A client's side of publish and subscribe: it finds the broker, sends it one list of items at a
 * time, takes its pushes, and notices when messages may have been lost. Pure.
 * docs/internals/protocol/channels.md
 *
 * The owner calls channels_update, then channels_take until there is nothing, and then
 * channels_send if channels_is_ready. It keeps the subscriptions, and sends them again when asked.
 */

#include "common/prng.h"
#include "trusted/mem/heap.h"
#include "trusted/wire/channel_wire.h"

/* None of these may call the machine. Places are those of the client's core. */
struct channels_port {
    void *arg;
    /* Sends a CLIENT_CHANNEL. The request is borrowed until channels_ended or `cancel`. False:
     * nothing was sent. */
    bool (*call)(void *arg, uint32_t place, struct bytes request);
    void (*cancel)(void *arg, uint32_t place);
    /* Answers the push that channels_pushed has accepted last. */
    void (*acknowledge)(void *arg);
};

/* The replicas of group 0. */
struct channels_view {
    uint32_t voters, able; /* places, as bits */
    uint32_t silent; /* These are suspected to be lost, although their sessions stand (CLI-43). */
    uint32_t nodes[CLUSTER_MAX];
};

enum channels_event_kind {
    /* The ends of a list. */
    CHANNELS_DONE = 1, /* `bytes` has the results of its first items; the others were not done */
    CHANNELS_NOT_DONE,
    /* PUB-2: the machine sends its messages again, and the owner must not. They count as published
     * when the next list with CHANNELS_PUBLISHES is done. Its other items may be repeated. */
    CHANNELS_IN_DOUBT,

    CHANNELS_MESSAGES,  /* `bytes` has PUBLISH items */
    CHANNELS_FORGOTTEN, /* send all subscriptions again, first and in lists of their own */
    CHANNELS_LOST,      /* PUB-4: messages may have been lost */
};

struct channels_event {
    enum channels_event_kind kind;
    struct bytes bytes; /* valid until the next call */
    bool is_listening;  /* DONE: its LISTEN items are in force */
};

/* What the owner says about a list, as bits. */
enum channels_list {
    CHANNELS_LISTENS = 1,   /* it has LISTEN items */
    CHANNELS_PUBLISHES = 2, /* it has PUBLISH items, or stands for some that are in doubt */
    CHANNELS_REPLAYS = 4,   /* subscriptions that were asked for again have yet to follow it */
};

struct channels;

/* `gateway` is the same for all clients of one gateway, and random, as is the seed. */
struct channels *channels_new(struct heap *heap, const struct channels_port *port, uint64_t gateway,
                              uint64_t seed);
/* It cancels its calls. NULL is allowed. */
void channels_free(struct channels *c);

/* Call it a few times a second, and within milliseconds while channels_is_waiting. */
void channels_update(struct channels *c, uint64_t now_ns, const struct channels_view *view);
/* Messages that are not wanted yet stay unacknowledged, so the broker sends no more (PUB-16). */
bool channels_take(struct channels *c, bool wants_messages, struct channels_event *ret);
bool channels_has_events(const struct channels *c, bool wants_messages);
bool channels_has_majority(const struct channels *c);
/* PUB-2, PUB-4: for how long it waits for a broker, if that is to be longer than 5 s. */
void channels_set_patience(struct channels *c, uint32_t ms);
bool channels_is_ready(const struct channels *c);
/* It waits for time to pass, and not only for an answer. */
bool channels_is_waiting(const struct channels *c);
/* Copies the items. An event ends the list. */
void channels_send(struct channels *c, struct bytes items, unsigned about);
/* The owner has left out a LISTEN item. CHANNELS_FORGOTTEN follows. */
void channels_start_over(struct channels *c);
/* The owner has left out a message, and its publisher will not know. The listeners are told. */
void channels_confess(struct channels *c);
/* The owner has told the publishers of all messages in doubt that they have failed. They are not
 * sent again, and no listener is told of their loss. */
void channels_give_up_doubts(struct channels *c);

/* ---- for the port ---- */

/* The call to a place has ended. `status` is that of the answer, or INDETERMINATE without one. */
void channels_ended(struct channels *c, uint32_t place, enum err status, struct bytes body);
/* True: it will acknowledge the push. False: the port does so at once. */
bool channels_pushed(struct channels *c, struct bytes body);

/* Tests only. */
enum channels_plant {
    CHANNELS_PLANT_DOUBT_STAYS = 1, /* PUB-2: a list in doubt is not sent again */
    CHANNELS_PLANT_NO_REPEAT,       /* PUB-2: a new broker does not get the unsettled messages */
    CHANNELS_PLANT_TAKES_REPEATED,  /* PUB-3 */
    CHANNELS_PLANT_HIDES_LOSS,      /* PUB-4 */
    CHANNELS_PLANT_BUSY_IS_SILENT,  /* PUB-16: messages in the inbox hold up the heartbeat */
};
void channels_plant(struct channels *c, unsigned plants);

#endif
