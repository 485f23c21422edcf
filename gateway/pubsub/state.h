// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_PUBSUB_STATE_H
#define GATEWAY_PUBSUB_STATE_H

/*
 * What the files of this folder share.
 *
 *   topics.c       who listens to what at this gateway, and delivery to them
 *   fanout.c       the messages that wait for their delivery
 *   pushes.c       puts messages into the output of connections
 *   slow_readers.c closes the subscribers that keep messages waiting
 *   outbox.c       what a user has to tell the broker, in order
 *   pubsub.c       the commands
 *   notify.c       keyspace events, and their setting
 *   expiries.c     the event `expired`
 *   expiry_scan.c  finds the keys whose event another gateway may fail to send
 *   tracking*.c    CLIENT TRACKING (tracking.h)
 */

#include "gateway/engine/call.h"
#include "gateway/pubsub/name_map.h"
#include "gateway/pubsub/outbox.h"
#include "gateway/pubsub/pushes.h"

#define TRACKING_CHANNEL "__redis__:invalidate"

/* The connections of one user that listen to one name. */
struct topic {
    struct name_entry entry; /* first, so that the entry leads back to the topic */
    LIST_ENTRY(topic) of_user;
    LIST_HEAD(, subscription) subscriptions;
    struct user *user;
    enum channel_kind kind;
    uint32_t connections;
    struct chunk *series[2]; /* of its messages in RESP2 and in RESP3 */
    uint8_t name[];
};

struct subscription {
    LIST_ENTRY(subscription) of_topic, of_session;
    struct topic *topic;
    struct session *session;
};

struct user_pubsub {
    struct engine *engine;
    LIST_HEAD(, topic) topics;

    TAILQ_HEAD(outbox_entries, outbox_entry) outbox;
    size_t sent_n;                  /* The first so many are in the list that is under way. */
    uint64_t called_ms, checked_ms; /* by outbox_expire */
    uint64_t moved_ms;              /* when the broker has last done the first entry */
    uint64_t delayed_ms;            /* when it has last said that a message has to wait */
    unsigned dropped;               /* enum outbox_drop */

    size_t queued_bytes; /* of its messages that no command waits for */
    size_t received_n;   /* messages of the broker that wait for their delivery */

    TAILQ_HEAD(, tracked_key) tracked; /* the oldest first */
    size_t tracked_n, tracked_max;
    struct expiry_scan *expiry_scan; /* or NULL */
};

/* PUB-17: how long messages have waited for full subscribers. */
struct reader_waits {
    bool is_waiting;    /* The last turn has left messages waiting for them. */
    uint64_t waited_ms; /* lately, as of `checked_ms` */
    uint64_t checked_ms;
    uint64_t turn_ms;  /* the length of the last turn, which is not judged yet */
    size_t turn_bytes; /* that they have read in it */
    uint64_t no_credit_until_ms;
    uint64_t closed_ms; /* when subscribers were last closed */
    unsigned halvings;  /* of the limit */
};

struct engine_pubsub {
    struct memory memory; /* of all that is here and belongs to no session */
    struct name_map topics[CHANNEL_KINDS];
    struct memory messages; /* of those that wait; only backpressure limits it */

    TAILQ_HEAD(queued_messages, queued_message) queue;
    uint64_t turn_us; /* the engine's time in the turn that has done `work` */
    size_t work;

    struct chunk_pool chunks;
    struct chunk *series; /* of pushes that belong to no topic */
    LIST_HEAD(, session) full;
    struct reader_waits waits;

    /* Each is the state of one file, or NULL. */
    struct notifier *notifier;
    struct expiries *expiries;
    struct trackers *trackers;
};

/* ---- topics.c ---- */

/* These make the state when it is first needed. NULL: out of memory. */
struct engine_pubsub *pubsub_of_engine(struct engine *e);
struct user_pubsub *pubsub_of_user(struct engine *e, struct user *u);
/* Zeroed. */
void *pubsub_take(struct engine *e, size_t n);
void pubsub_give(struct engine *e, void *p, size_t n);
struct name_map pubsub_new_map(struct engine *e);

struct subscription *topics_find(const struct session *s, enum channel_kind kind,
                                 struct bytes name);
/* These tell the broker. `waiter` is a call that waits until it knows, or NULL. */
void topics_join(struct call *waiter, enum channel_kind kind, struct bytes name);
void topics_leave(struct subscription *sub, struct call *waiter);
void topics_leave_all(struct session *s);
size_t *topics_count_of(struct session *s, enum channel_kind kind);

/* A message, and who may get it. */
struct delivery {
    struct channel_item message;
    struct user *user; /* who has received it, or has published it without a call; or NULL */
    struct call *call; /* the PUBLISH that waits for it and owns its bytes, or NULL */
    bool is_received;  /* It comes from the broker, and is only for the connections of its user. */
    bool is_public;    /* It needs no right. */
};

/* Returns how many connections get the message. Without `sends` it only counts. */
uint32_t topics_deliver(struct engine *e, const struct delivery *d, bool sends);
/* Whether any receiver of the message is behind with its reading. */
bool topics_has_lagging_receiver(struct engine *e, const struct delivery *d);
/* Delivers here and passes it on. No command waits for it. */
void topics_publish(struct engine *e, struct user *u, const struct channel_item *message);
/* Ends the connections that listen as this user. */
void topics_lose(struct user *u);
void topics_end_user(struct engine *e, struct user *u);

/* ---- fanout.c ---- */

/* Delivers the message at once, or queues it. Then it calls pubsub_pass_on for its call. */
void fanout_add(struct engine *e, const struct delivery *d);
void fanout_tick(struct engine *e);
/* With NULL, at the end of the engine, it frees all messages. */
void fanout_end_user(struct engine *e, const struct user *u);
/* PUB-16: sets the user's `queued_bytes`, and stops or resumes its writes. */
void fanout_set_queued(struct user *u, size_t bytes);

/* ---- pubsub.c ---- */

/* The message of a PUBLISH has reached so many connections here, and now goes to the broker. */
void pubsub_pass_on(struct call *c, const struct channel_item *message, uint32_t reached);

/* ---- pushes.c ---- */

bool push_is_taken(const struct session *s);
/* Gives a subscriber a message, which consists of these parts. */
void push_message(struct session *s, struct shared_bytes *const *parts, size_t n);
/* No push comes before the reply to this call. */
void push_await(struct call *c);
/* Whether the subscriber is full, so that further messages have to wait for it. */
bool push_must_wait(const struct session *s);
/* Closes a connection that reads too slowly. `why` is for the log. */
void push_close_slow(struct session *s, const char *why);

/* ---- slow_readers.c ---- */

void slow_readers_add(struct session *s);
void slow_readers_forget(struct session *s);
/* Call it in each turn in which messages wait. It forgets the subscribers that are no longer full,
 * and closes those that read too slowly. `do_others_wait`: a waiting message is not for them. */
void slow_readers_check(struct engine *e, bool do_others_wait);

/* ---- outbox.c ---- */

void outbox_end_user(struct user *u);

/* ---- notify.c ---- */

/* Whether events of this letter of notify-keyspace-events are published. */
bool notify_is_on(const struct engine *e, char letter);
void notify_publish(struct engine *e, struct user *u, const char *event, struct bytes stored_key);
/* The same for the listeners at this gateway alone. */
void notify_tell_locally(struct engine *e, const char *event, struct bytes stored_key);

/* ---- expiries.c ---- */

/* A write that left at `asked_ms` has given the key this time to live, or none. */
void expiries_note(struct engine *e, struct user *u, struct bytes key, uint64_t ttl_ms,
                   uint64_t asked_ms);
/* PUB-13: a scan that left at `asked_ms` has found the key with this time to live. */
void expiries_stand_by(struct engine *e, struct user *u, struct bytes key, uint64_t ttl_ms,
                       uint64_t asked_ms);
/* For each message of another gateway. */
void expiries_hear(struct engine *e, const struct channel_item *message);
void expiries_tick(struct engine *e);
void expiries_end_user(struct engine *e, const struct user *u);
void expiries_end(struct engine *e);

/* ---- expiry_scan.c ---- */

/* Call it a few times a second. */
void expiry_scan_tick(struct engine *e, struct user *u);
void expiry_scan_end(struct engine *e, struct user *u);

/* ---- tracking.c ---- */

struct change {
    struct bytes key;       /* stored */
    struct avo_tag version; /* that was written; zero: unknown */
};

/* The store has answered a read of the call. */
void tracking_note_read(struct call *c, struct bytes key, struct avo_tag version);
/* If one connection has made all of them, `step` is the last command that did; otherwise NULL. */
void tracking_note_changes(struct engine *e, const struct call *step, const struct change *changes,
                           size_t n);
void tracking_note_commit(const struct batch *b);

#endif
