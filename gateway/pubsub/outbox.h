// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_PUBSUB_OUTBOX_H
#define GATEWAY_PUBSUB_OUTBOX_H

/* What a user has to tell or ask the broker of channels, in order. A driver carries it there with
 * the machine of client/channels/channels.h, whose events these functions take. */

#include "gateway/engine/engine.h"
#include "trusted/wire/channel_wire.h"

/* `result` is as channel_wire.h has it, and empty after a failure or without a broker. `note` is
 * the caller's own. */
typedef void outbox_done(void *arg, size_t note, enum avo_status status, struct bytes result);

/* Copies the item, but borrows its message until `done`, if there is one. That runs at once if the
 * user's channels are local. */
void outbox_add(struct engine *e, struct user *u, const struct channel_item *item,
                outbox_done *done, void *arg, size_t note);

static inline uint32_t outbox_number(struct bytes result)
{
    return get_u32(&(struct reader){.rest = result});
}

/* Listens to the announcement of this gateway for as long as the user exists. Others see
 * `number` with it, and 0 withdraws it. */
void pubsub_announce(struct engine *e, struct user *u, struct bytes announcement, uint32_t number);
/* Sends a message to the listeners at this gateway alone. */
void pubsub_tell_locally(struct engine *e, struct bytes channel, struct bytes message);
/* The same for an event of Sentinel, which every user may hear (PUB-9). */
void pubsub_tell_of_gateways(struct engine *e, struct bytes channel, struct bytes message);

/* ---- for the driver ---- */

struct outbox_list {
    struct buffer items;
    bool listens, publishes, replays;
};

/* What was given up, as bits. */
enum outbox_drop {
    OUTBOX_DROPPED_LISTEN = 1,  /* Nobody was told. */
    OUTBOX_DROPPED_PUBLISH = 2, /* Nobody was told. */
    OUTBOX_DROPPED_DOUBTS = 4,  /* No message in doubt is left. */
};

/* The user has reached a cluster that has channels, and could follow notify-keyspace-events for
 * the gateway. Call it again and again. */
void pubsub_follow_setting(struct engine *e, struct user *u);

/* Whether something has yet to be sent, and no list is under way. */
bool outbox_is_due(const struct user *u);
/* Gives up what has waited too long. Returns and clears the bits of enum outbox_drop. */
unsigned outbox_expire(struct user *u, bool has_majority);
/* Only if it is due. The caller clears the buffer. False: out of memory. */
bool outbox_begin_list(struct user *u, struct outbox_list *ret);
void outbox_list_done(struct user *u, struct bytes results, bool is_listening);
void outbox_list_failed(struct user *u, bool is_in_doubt);
void outbox_replay(struct user *u);
void outbox_take_messages(struct user *u, struct bytes items);
/* False: those that it has taken still wait for their delivery. */
bool outbox_wants_messages(const struct user *u);
void outbox_lose_messages(struct user *u);

#endif
