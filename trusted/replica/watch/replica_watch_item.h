// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_WATCH_REPLICA_WATCH_ITEM_H
#define TRUSTED_REPLICA_WATCH_REPLICA_WATCH_ITEM_H

/* Allocates, counts and finds the subscriptions and queued changes of replica_watch.c. */

#include "trusted/replica/replica_internal.h"

/* WCH-9: the parts of the heap that subscriptions, and changes under prefixes, may take. */
enum { SUBSCRIPTIONS_SHARE = 8, CHANGES_SHARE = 64 };

struct feed {
    struct hash_node by_session;
    struct rpc_link in_group, in_due;
    struct rpc_link subscriptions, queue;
    struct replica_group *group;
    uint32_t session, generation;
    size_t bytes, change_bytes, prefixes_n;
    bool has_overflowed;
    struct mbytes push; /* under way, if not NULL */
    struct rpc_call call;
};

enum item_kind { ITEM_KEY, ITEM_PREFIX, ITEM_CHANGE, ITEM_COLLECTED };

/*
 * A subscription, or a key that has changed under a prefix. A KEY that a write has put in its
 * feed's queue is in the table by key under the inverted hash, so that further writes pass it by
 * until it has been pushed. A CHANGE is in both the table and the queue. `link` of a PREFIX is in
 * its group's list.
 *
 * A COLLECTED item precedes a queued KEY. Its `key` holds the tag of the last tombstone that was
 * collected while the KEY waited (WCH-13).
 */
struct item {
    struct hash_node by_key, by_id;
    struct rpc_link link, in_feed;
    struct feed *feed;
    uint64_t id;
    uint16_t key_len;
    uint8_t kind;
    bool was_pushed; /* Only a write queues it again. */
    uint8_t key[] __attribute__((counted_by(key_len)));
};

static inline struct replica_watches *watches_of(const struct feed *f)
{
    return &f->group->replica->watches;
}

static inline struct bytes key_of(const struct item *i)
{
    return (struct bytes){i->key, i->key_len};
}

static inline size_t cost_of(struct bytes key)
{
    return heap_block_bytes(sizeof(struct item) + key.n);
}

/* WCH-9: a feed gets no more than it leaves to the others. */
static inline bool is_within_share(size_t own, size_t all, size_t more, size_t limit)
{
    return own + all + 2 * more <= limit;
}

struct item *watch_item_new(struct feed *f, enum item_kind kind, uint64_t id, struct bytes key);
/* `by` is 1 or -1. */
void watch_item_count(const struct item *i, int by);
void watch_item_free(struct item *i);
/* Returns a CHANGE or COLLECTED item, or NULL if the feed has no room for it (WCH-9). */
struct item *watch_item_new_for_queue(const struct item *subscription, enum item_kind kind,
                                      struct bytes key);
/* Returns the first subscription of `key` with this hash from `n` on, or NULL. */
struct item *watch_item_find_key(struct hash_node *n, uint64_t hash, struct bytes key);
void watch_item_set_hash(struct item *i, uint64_t hash);
/* Returns the COLLECTED item of a queued item, or NULL. */
struct item *watch_item_collected(const struct item *i);

#endif
