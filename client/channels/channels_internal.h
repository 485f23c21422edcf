// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CHANNELS_CHANNELS_INTERNAL_H
#define CLIENT_CHANNELS_CHANNELS_INTERNAL_H

/*
 *   channels.c           terms, and the exchanges with the voters
 *   channels_listener.c  pushes, and whether a message may have been lost
 */

#include "client/channels/channels.h"
#include "client/channels/inbox.h"
#include "client/channels/retained.h"
#include "common/plant.h"

static const uint64_t MS = UINT64_C(1000000);

enum {
    HEARTBEAT_MS = 1000,
    SETTLE_MS = 100, /* instead, while the client holds messages or waits for those of others */
    /* A client that renews its session with the broker is back within this time. */
    GRACE_MS = 250,
    REJOIN_MS = 2000, /* One that was cut off has all its sessions again within this time. */
    YOUNG_TERM_MS = 5000,
    EXCHANGE_MS = 5000, /* the longest that a message is on its way to the broker */
    SILENCE_MS = 5000,
    OWED_MS = 6000, /* A publisher that lives has sent its messages to a new broker by then. */
    PAUSE_MAX_MS = 64,
    HEAD_LEN = CHANNEL_REQUEST_HEAD_LEN,
    NOWHERE = CLUSTER_MAX,
};

enum listening {
    LISTENS_NOT,
    LISTENS_SOON,   /* The broker does not know this generation yet. */
    LISTENS_PARTLY, /* Subscriptions are still being sent again. */
    LISTENS_ENTIRELY,
};

/* PUB-2: one request to every voter. Only that to the broker has items. */
struct exchange {
    bool is_open, is_owners, has_items;
    struct channel_request request; /* without its items */
    uint64_t forgotten;             /* what it confesses */
    uint64_t began_ns;
    uint32_t broker;           /* NOWHERE: it only asks for the term */
    uint32_t voters, agreeing; /* places */
    enum { BROKER_SILENT, BROKER_ANSWERED, BROKER_REFUSED, BROKER_GONE } outcome;
    /* That of the broker, without results, and with the worst `missed` and `owed_ms` of all. */
    struct channel_answer answer;
};

struct channels {
    struct heap *heap;
    struct channels_port port;
    struct channels_view view;
    struct prng prng;
    uint64_t gateway, id, now_ns;
    uint32_t patience_ms; /* without a broker */

    struct channel_term term;
    uint64_t term_began_ns, rejoins_until_ns;
    bool is_term_in_doubt; /* A replica has said that it has begun a term (PUB-12). */
    bool is_term_checked;  /* A majority has confirmed it since its broker went away. */
    uint32_t refusing;     /* the place of a broker that has refused since `absent_ns` */
    uint64_t absent_ns;    /* since when the broker has not served; 0: it does */
    uint64_t pause_ends_ns, pause_ms;

    struct exchange exchange;
    uint32_t called; /* places */
    uint8_t head[HEAD_LEN], brokers_head[HEAD_LEN];
    struct mbytes list; /* the broker's request if it has items: room for the head, and those */
    struct mbytes results;

    struct retained retained;
    uint64_t told; /* A majority knows in this term that the messages up to here are settled. */
    uint64_t served_ns; /* when the broker has last answered, or no message was held */

    enum listening listening;
    uint32_t generation;
    struct inbox inbox;
    bool is_inbox_taken;
    uint64_t answered_ns; /* when the last exchange began that found the listener */
    uint64_t complete_ns; /* All messages from before this have arrived. 0: none are owed. */
    struct channel_epoch confirmed; /* It has missed no message up to this epoch. */
    uint64_t returned_ns; /* since when it is entire again and unsure of a loss; 0: it is sure */

    struct channels_event end; /* kind 0: none */
    bool has_forgotten, has_lost;
    unsigned plants;
};

/* ---- channels_listener.c ---- */

void channels_report_loss(struct channels *c);
/* Takes the answer of an exchange of the listener's present generation. */
void channels_note_listening(struct channels *c, const struct exchange *x);
/* Frees the messages that the owner has had. */
void channels_free_taken(struct channels *c);

#endif
