// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ABD_LISTING_H
#define TRUSTED_ABD_ABD_LISTING_H

/*
 * SCAN-13: what a node holds in a range of keys, gathered from all shards of a group. A scan across
 * shards reads such a listing in place of the store, at its coordinator and at the peers.
 */

#include "trusted/wire/batch_wire.h"

struct abd;

struct listed_key {
    struct bytes key, value;
    struct tag tag;
    uint8_t kind;
    bool is_tombstone, is_headed, is_due, has_ttl;
    bool has_value; /* False if none was asked for, or if it is too long or damaged. */
};

/* The first keys of the range in one shard. */
struct shard_listing {
    struct mbytes room; /* for the keys, and behind them their bytes; aligned for the keys */
    uint32_t n;
    uint32_t joined_n; /* how many of them are in the node's listing */
    bool has_more;     /* Nothing is known of the keys beyond the last one. */
};

/* A listing always has a key, unless the range is empty. */
enum { SHARD_LISTING_ROOM_MIN = sizeof(struct listed_key) + KEY_MAX };

struct node_listing {
    enum err status; /* If it is not OK, some shard could not list its keys. */
    bool has_more;   /* as above */
    uint32_t n;
    const struct listed_key *keys[BATCH_KEYS_MAX];
};

/* Lists the share that one of `shards_n` shards is likely to have of the page. `is_for_peer` says
 * that `ask` is the question RANGE. Fails with BUSY if a commit holds a key there, or with LOST. */
enum err abd_list_shard(struct abd *a, const struct scan_ask *ask, bool is_for_peer,
                        uint32_t shards_n, struct shard_listing *listing);
/* Merges the listings, as far as all of them reach. */
void abd_join_listings(bool is_down, struct shard_listing *const *shards, uint32_t shards_n,
                       struct node_listing *ret);

#endif
