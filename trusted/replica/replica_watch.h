// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_WATCH_H
#define TRUSTED_REPLICA_REPLICA_WATCH_H

/*
 * Watches: a replica tells a client what it holds of a key whenever that changes here. It keeps no
 * history and speaks only for itself; the client judges. docs/internals/protocol/watch.md
 */

#include "trusted/mem/heap_buckets.h"
#include "trusted/rpc/rpc.h"
#include "trusted/rpc/rpc_list.h"
#include "trusted/wire/client_wire.h"

enum { WATCH_PREFIXES_MAX = 1024 }; /* in one group; every write is compared with each */

/* Marks the cookies of calls to clients that are pushes of a feed. */
static const uint64_t REPLICA_WATCH_COOKIE = UINT64_C(1) << 63;

/* Of a group. */
struct group_watches {
    struct rpc_link feeds, prefixes;
    size_t keys_n, prefixes_n;
};

/* Of a shard. */
struct replica_watches {
    uint64_t due_ns;
    struct rpc_link due;        /* feeds that have something to push */
    struct hash_table feeds;    /* by session */
    struct hash_table by_id;    /* subscriptions */
    struct hash_table by_key;   /* subscriptions of keys, and changes */
    size_t bytes, change_bytes; /* of subscriptions; of changes under prefixes */
    uint64_t n, notices, overflows, refused;
    uint8_t hash_key[16];
};

struct replica;
struct replica_group;

void replica_watches_init(struct replica *r, const uint8_t secret[static 16]);
void replica_watches_init_group(struct replica_group *g);
/* Ends the feeds of a group, and tells their clients unless the transport has gone. */
void replica_watches_end(struct replica_group *g);
void replica_watches_end_session(struct replica *r, uint32_t session);
/* The rules of the session have changed. */
void replica_watches_judge(struct replica *r, uint32_t session);

/* `g` is the group that the request names, and votes here. */
void replica_on_watch(struct replica_group *g, const struct rpc_event *e,
                      const struct client_request *m);
/* A RESPONSE or FAILED event whose cookie has REPLICA_WATCH_COOKIE. */
void replica_watches_pushed(struct replica *r, const struct rpc_event *e);
/* The key is about to be written with this tag, unless it holds a later one. */
void replica_watches_before_write(struct replica_group *g, struct bytes key, struct tag tag);
/* The key's tombstone is about to be collected. */
void replica_watches_before_removal(struct replica_group *g, struct bytes key);
void replica_watches_tick(struct replica *r);

#endif
