// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_CHANNEL_WIRE_H
#define TRUSTED_WIRE_CHANNEL_WIRE_H

/*
 * The bodies of CLIENT_CHANNEL, and what the broker sends to a listener.
 * docs/internals/protocol/channels.md
 *
 *   term     round u64 | nonce u32 | node u32
 *   epoch    term | drops u32
 *   request  term | gateway u64 | client u64 | generation u32 | flags u8 | serial u64 |
 *            issued u64 | settled u64 | latest epoch | past epoch | items
 *   item     op u8 | kind u8 | number u32 | name_len u16 | name | PUBLISH: `number` bytes
 *   answer   epoch | missed epoch | owed_ms u32 | unsettled u64 | flags u8 |
 *            a u32 for each item that was done, from the first on
 *            LIST stands alone. Its u32 is the next cursor or 0, and LISTEN items follow it.
 *   message  origin u64 | serial u64 | a PUBLISH item
 *   push     CHANNEL_PUSH u8 | messages
 *            Without messages it says that a term has begun.
 */

#include "common/codec.h"
#include "common/limits.h"
#include "common/result.h"

enum channel_kind {
    CHANNEL_PLAIN,
    CHANNEL_PATTERN,
    CHANNEL_SHARD,
    CHANNEL_GATEWAY, /* The name is a gateway's announcement (PUB-9). */
};

enum channel_op {
    CHANNEL_LISTEN = 1, /* `number` connections listen to the name from now on */
    CHANNEL_PUBLISH,    /* result: the receivers at other gateways */
    CHANNEL_COUNT,      /* result: the connections that listen at other gateways */
    CHANNEL_LIST,       /* the names that other gateways listen to, from the cursor `number` on */
};

enum {
    CHANNEL_KINDS = CHANNEL_GATEWAY + 1,
    CHANNEL_NAME_MAX = KEY_MAX + 32, /* room for the channel of any key's events */
    CHANNEL_PATTERN_MAX = 256,
    CHANNEL_ITEMS_MAX = 256,
    CHANNEL_ITEMS_BYTES = 32 << 10, /* of a request or push, unless one item is longer */

    CHANNEL_TERM_LEN = 8 + 4 + 4,
    CHANNEL_EPOCH_LEN = CHANNEL_TERM_LEN + 4,
    CHANNEL_REQUEST_HEAD_LEN = CHANNEL_TERM_LEN + 8 + 8 + 4 + 1 + 3 * 8 + 2 * CHANNEL_EPOCH_LEN,
    CHANNEL_ITEM_HEAD_LEN = 1 + 1 + 4 + 2,
    CHANNEL_ANSWER_HEAD_LEN = 2 * CHANNEL_EPOCH_LEN + 4 + 8 + 1,
    CHANNEL_RESULT_LEN = 4,
    CHANNEL_MESSAGE_HEAD_LEN = 8 + 8,
    CHANNEL_PUSH = 2,

    /* Flags of a request. */
    CHANNEL_FOUNDS = 1, /* the first request of its term, to the broker */
    CHANNEL_IS_LISTENER = 2,
    CHANNEL_BEGINS = 4,     /* this generation of the listener is new */
    CHANNEL_IS_ENTIRE = 8,  /* none of its subscriptions has yet to be sent again */
    CHANNEL_CONFESSES = 16, /* the client has given up messages */
    /* Flags of an answer. */
    CHANNEL_SERVES = 1, /* from the broker of the term */
    CHANNEL_LISTENS = 2,
    CHANNEL_HAS_BACKLOG = 4,
};

/* PUB-1: names the broker. Node 0 is none. */
struct channel_term {
    uint64_t round;
    uint32_t nonce, node;
};

/* PUB-11: a listener that the broker has in one epoch gets all messages of that epoch. */
struct channel_epoch {
    struct channel_term term;
    uint32_t drops; /* of listeners, by the broker of that term */
};

struct channel_request {
    struct channel_term term;
    uint64_t gateway, client; /* random; only the client and the replicas know the second */
    uint32_t generation;
    uint8_t flags;
    uint64_t serial;          /* of the first PUBLISH item; the others count on */
    uint64_t issued, settled; /* The client holds the messages above `settled`, up to `issued`. */
    /* When it has last let go of a message: at all, and in an earlier term than this. */
    struct channel_epoch latest, past;
    struct bytes items;
    uint32_t items_n; /* not on the wire */
};

struct channel_item {
    enum channel_op op;
    enum channel_kind kind;
    uint32_t number;
    struct bytes name, message;
};

struct channel_answer {
    struct channel_epoch epoch;
    /* The last epoch with a message of another gateway, before the listener was entire. */
    struct channel_epoch missed;
    /* The age of the last message that another gateway holds from an older term, or UINT32_MAX. */
    uint32_t owed_ms;
    uint64_t unsettled; /* the client's first serial that a listener lacks, or UINT64_MAX */
    uint8_t flags;
    struct bytes results;
};

struct channel_message {
    uint64_t origin, serial;
    struct channel_item item;
};

int channel_term_compare(struct channel_term a, struct channel_term b);
int channel_epoch_compare(struct channel_epoch a, struct channel_epoch b);

static inline void channel_epoch_raise(struct channel_epoch *e, struct channel_epoch to)
{
    *e = channel_epoch_compare(to, *e) > 0 ? to : *e;
}

static inline size_t channel_item_len(const struct channel_item *i)
{
    return CHANNEL_ITEM_HEAD_LEN + i->name.n + i->message.n;
}

/* The number of a PUBLISH is taken from its message. */
void channel_item_encode(struct writer *w, const struct channel_item *i);
/* False at the end, or if the item is malformed, which fails the reader. */
bool channel_item_next(struct reader *r, struct channel_item *ret);
void channel_message_encode(struct writer *w, const struct channel_message *m);
bool channel_message_next(struct reader *r, struct channel_message *ret);

void channel_request_encode_head(struct writer *w, const struct channel_request *m);
void channel_answer_encode_head(struct writer *w, const struct channel_answer *m);
/* Requests and pushes are checked with all their items. */
enum err channel_request_decode(struct bytes from, struct channel_request *ret);
enum err channel_answer_decode(struct bytes from, struct channel_answer *ret);
enum err channel_push_decode(struct bytes from, struct bytes *ret_messages);

/* PUB-7: the key by whose rights a message is judged. It is the channel's name, or the key that a
 * keyspace event is about. */
struct bytes channel_subject(struct bytes name, struct bytes message);
/* Whether that key is the message, so that the name alone decides nothing. */
bool channel_is_key_event(struct bytes name);

#endif
