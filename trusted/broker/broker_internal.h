// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_BROKER_BROKER_INTERNAL_H
#define TRUSTED_BROKER_BROKER_INTERNAL_H

/*
 *   broker.c        terms, listeners, and the items of a request
 *   broker_names.c  who listens to what
 *   broker_peers.c  what tells a listener whether it has missed a message
 *   broker_log.c    the messages that have yet to arrive
 */

#include "common/plant.h"
#include "trusted/broker/broker.h"

enum { BROKER_BUCKETS = 4096, BROKER_PEERS_MAX = 2 * BROKER_LISTENERS_MAX };
enum { BROKER_SILENCE_MS = 5000 };

struct listener_set {
    uint64_t words[BROKER_LISTENERS_MAX / 64];
};

struct listener {
    uint64_t id, gateway;
    uint32_t slot, generation, session;
    struct access rules; /* as last seen, for the time between two sessions */
    uint64_t heard_ns;
    uint64_t connected_ns; /* when it last had a session in the term */
    bool takes_all;        /* Some of its subscriptions had no room (PUB-6). */
    bool is_entire;
    bool is_carried;  /* It takes all messages from the start of the term until it is entire. */
    bool is_expected; /* It has not begun a generation yet. */
    struct channel_epoch missed; /* as of when it became entire, or was carried over */

    uint32_t backlog; /* messages in the log that are for it */
    /* The push that it has to acknowledge next. It stays the same when it is repeated. */
    uint64_t push_number; /* of its last message; 0: there is none */
    struct bytes push_items;
    uint8_t *push_block; /* NULL: the items are those of one message in the log */
    bool is_pushing;
};

/* A client, as every voter knows it. The serials and epochs are those of its requests. */
struct peer {
    uint64_t id, gateway, heard_ns;
    uint64_t issued, issued_ns, settled;
    uint64_t owed, owed_ns; /* `issued` and its time, when the term began */
    struct channel_epoch latest, past;
    uint32_t session;
    bool listens, is_awaited, is_carried;
};

struct broker {
    struct broker_config config;
    struct channel_epoch epoch;
    bool serves;  /* It is the broker of the term. */
    bool is_open; /* PUB-12 */
    uint64_t now_ns, swept_ns, term_began_ns;
    uint64_t heard_ns;       /* the last request; 0: there has been none */
    uint64_t hears_since_ns; /* the first request after its start, or after a silence */
    uint64_t resumed_ns;     /* of the first request after a pause that no live listener makes */

    struct peer peers[BROKER_PEERS_MAX];
    uint32_t peers_n;
    struct peer others; /* all that have no entry any more */

    struct listener *listeners[BROKER_LISTENERS_MAX];
    uint32_t slots_n; /* None has been used from here on. */

    /* BROKER_BUCKETS chains by name, and one of all patterns. NULL while nobody listens. */
    struct subscription **chains;
    size_t subscription_bytes;

    struct message *log, **log_end;
    size_t log_n, log_bytes;
    uint64_t messages_n;
    bool owes_pushes; /* The expected listeners have yet to get the empty push of PUB-12. */
    unsigned plants;
};

static inline void listener_set_add(struct listener_set *s, uint32_t slot)
{
    s->words[slot / 64] |= UINT64_C(1) << slot % 64;
}

static inline bool listener_set_has(const struct listener_set *s, uint32_t slot)
{
    return (s->words[slot / 64] >> slot % 64 & 1) != 0;
}

/* ---- broker.c ---- */

void broker_drop(struct broker *b, struct listener *l);
bool broker_is_connected(const struct broker *b, const struct listener *l);

/* ---- broker_names.c ---- */

void names_set(struct broker *b, struct listener *l, const struct channel_item *item);
void names_drop(struct broker *b, const struct listener *l);
void names_fini(struct broker *b);
/* Of the listeners in `among`, adds those that want the message to *ret, and returns the number of
 * their connections that do. *steps grows with the work. */
uint32_t names_match(const struct broker *b, const struct channel_item *message,
                     const struct listener_set *among, struct listener_set *ret, size_t *steps);
/* These two leave out the listeners of `gateway`. */
uint32_t names_count(const struct broker *b, uint64_t gateway, const struct channel_item *item);
void names_list(const struct broker *b, uint64_t gateway, const struct access *rules,
                const struct channel_item *item, struct writer *to);

/* ---- broker_peers.c ---- */

/* Only for requests of the present term. The entry is valid until the next of these two calls. */
struct peer *peers_note(struct broker *b, uint32_t session, const struct channel_request *m);
void peers_sweep(struct broker *b);
void peers_begin_term(struct broker *b);
/* Whether a listener of an earlier term has yet to send its subscriptions. */
bool peer_is_awaited(const struct broker *b, const struct peer *p);
bool peers_are_awaited(const struct broker *b, bool counts_carried);
/* Sets `missed` and `owed_ms` by what other gateways did in earlier terms. Returns the last epoch
 * with a message of theirs, which may be of this term. */
struct channel_epoch peers_tell(const struct broker *b, uint64_t gateway,
                                struct channel_answer *answer);

/* ---- broker_log.c ---- */

/* False: it has to wait until the listeners have taken earlier messages. */
bool log_append(struct broker *b, const struct channel_message *message, struct listener_set to);
/* The serial of the first message of this origin, or UINT64_MAX. */
uint64_t log_first_serial(const struct broker *b, uint64_t origin);
/* Cancels its push, which is sent again later. */
void log_recall(struct broker *b, struct listener *l);
void log_drop(struct broker *b, struct listener *l);

#endif
