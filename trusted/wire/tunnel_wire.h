// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_TUNNEL_WIRE_H
#define TRUSTED_WIRE_TUNNEL_WIRE_H

/*
 * The bodies of CLIENT_TUNNEL. docs/internals/protocol/forwarding.md
 *
 *   member   id u64 | joined u64 | node u32
 *   FIND     op u8 | label 16 | the asker, a member | a silent member
 *            answer: the oldest member | was_reported u8
 *            The request ends with takes_tags u8 | mixed_tags u64 (FWD-13). The answer then
 *            goes on with the mixed_tags u64 of the whole pool, and the members that take tags.
 *   OPEN     op u8 | tunnel u64 | label 16 | the id of a member u64
 *   SEND     op u8 | tunnel u64 | a message, which the relay does not read
 *   CLOSE    op u8 | tunnel u64
 *            answer: the messages that were accepted for the asker u64
 *   push     TUNNEL_PUSH u8 | an OPEN or SEND of the other end, unchanged
 *
 * The status is BUSY if the relay has no room at present, and NOT_FOUND if it does not have this
 * member or tunnel.
 */

#include "common/codec.h"
#include "common/result.h"

enum tunnel_op { TUNNEL_FIND = 1, TUNNEL_OPEN, TUNNEL_SEND, TUNNEL_CLOSE };

enum {
    TUNNEL_PUSH = 3,
    TUNNEL_MESSAGE_MAX = 16 << 10,
    POOL_MEMBER_LEN = 8 + 8 + 4,
    TUNNEL_SEND_HEAD_LEN = 1 + 8,
    TUNNEL_HEAD_MAX = 1 + 16 + 2 * POOL_MEMBER_LEN + 1 + 8,
    POOL_LIST_MAX = 16,
    TUNNEL_ANSWER_MAX = POOL_MEMBER_LEN + 1 + 8 + POOL_LIST_MAX * POOL_MEMBER_LEN,
};

struct pool_label {
    uint64_t words[2];
};

/* One user at one gateway. An id of 0 stands for nobody. */
struct pool_member {
    uint64_t id;
    uint64_t joined; /* Its rank: the lower is the older. An asker that says 0 leaves the pool. */
    uint32_t node;   /* its nearest voter */
};

struct pool_list {
    uint32_t n;
    struct pool_member members[POOL_LIST_MAX];
};

struct tunnel_request {
    enum tunnel_op op;
    uint64_t tunnel;
    struct pool_label label;
    struct pool_member member; /* FIND: the asker. OPEN: the other end, of which the id counts. */
    struct pool_member silent;
    bool takes_tags;
    uint64_t mixed_tags;
    struct bytes message;
};

/* A label may be a secret, so this takes the same time for all. */
static inline bool pool_label_equal(struct pool_label a, struct pool_label b)
{
    return ((a.words[0] ^ b.words[0]) | (a.words[1] ^ b.words[1])) == 0;
}

/* Anybody is older than nobody. */
static inline bool pool_member_is_older(struct pool_member a, struct pool_member b)
{
    return a.id != 0 && (b.id == 0 || a.joined < b.joined || (a.joined == b.joined && a.id < b.id));
}

static inline bool pool_member_is_same(struct pool_member a, struct pool_member b)
{
    return a.id == b.id && a.joined == b.joined;
}

/* It replaces a member with the same id. A full list keeps the oldest members. */
void pool_list_add(struct pool_list *list, struct pool_member m);
void pool_member_put(struct writer *w, struct pool_member m);
struct pool_member pool_member_get(struct reader *r);

void tunnel_request_encode(struct writer *w, const struct tunnel_request *m);
enum err tunnel_request_decode(struct bytes from, struct tunnel_request *ret);

#endif
