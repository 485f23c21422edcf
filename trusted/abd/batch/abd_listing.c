// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/abd_listing.h"

#include "common/check.h"
#include "trusted/abd/batch/abd_batch.h"

static struct listed_key *keys_of(const struct shard_listing *listing)
{
    return (struct listed_key *)(void *)listing->room.p;
}

/* Takes `n` bytes from the end of `room`. NULL: they would reach the first `used` bytes. */
static uint8_t *take_bytes(struct mbytes *room, size_t used, size_t n)
{
    if (used + n > room->n) {
        return NULL;
    }
    room->n -= n;
    return room->p + room->n;
}

static void describe(struct abd *a, struct store_walk *w, struct listed_key *k)
{
    struct value_head head = {0};

    k->tag = w->entry.tag;
    k->is_tombstone = w->entry.tombstone;
    k->is_headed = w->entry.headed;
    k->is_due = k->is_headed && abd_walk_head_is_due(a, w, &head);
    k->has_ttl = head.ttl_ms != 0;
    k->kind = head.kind;
}

/* Adds the key at which the walk stands. Returns false if the listing has no room for it. */
static bool add_key(struct abd *a, struct store_walk *w, bool with_value, struct mbytes *room,
                    struct shard_listing *listing)
{
    const size_t used = (listing->n + 1) * sizeof(struct listed_key);
    struct listed_key *k = &keys_of(listing)[listing->n];
    uint8_t *key = take_bytes(room, used, w->key.n), *value;

    if (key == NULL) {
        return false;
    }
    *k = (struct listed_key){.key = {memcpy(key, w->key.p, w->key.n), w->key.n}};
    describe(a, w, k);
    if (with_value && !k->is_tombstone) {
        value = take_bytes(room, used, w->entry.value_len);
        if (value == NULL && listing->n != 0) {
            return false;
        }
        k->has_value =
            value != NULL &&
            store_walk_read(a->store, w, (struct mbytes){value, w->entry.value_len}) == OK;
        k->value = (struct bytes){value, k->has_value ? w->entry.value_len : 0};
    }
    listing->n++;
    return true;
}

enum err abd_list_shard(struct abd *a, const struct scan_ask *ask, bool is_for_peer,
                        uint32_t shards_n, struct shard_listing *listing)
{
    /* A peer's range is that of the coordinator's page, so it needs no tighter limit. */
    const uint64_t live_max = scan_share(is_for_peer ? BATCH_KEYS_MAX : ask->keys_max, shards_n);
    const uint64_t keys_max = scan_share(BATCH_KEYS_MAX, shards_n);
    struct mbytes room = listing->room;
    bool is_hidden = false;
    uint32_t live_n = 0;
    struct store_walk w;
    enum err err;

    CHECK(room.n >= SHARD_LISTING_ROOM_MIN && listing->n == 0);
    if (store_range_holder(a->store, ask->low, ask->high) != 0) {
        return ERR_BUSY; /* STG-4 */
    }
    store_walk_begin(ask->low, ask->high, ask->down, &w);
    while ((err = store_walk_next(a->store, &w)) == OK) {
        if (is_hidden || live_n == live_max || listing->n == keys_max ||
            !add_key(a, &w, ask->values, &room, listing)) {
            listing->has_more = true;
            return OK;
        }
        live_n += !w.entry.tombstone;
        /* KND-5: the page will end at this key. */
        is_hidden = !is_for_peer && !ask->spaces && key_space_of(w.key) != 0;
    }
    return err == ERR_LOST ? err : OK;
}

static const struct listed_key *next_of(const struct shard_listing *listing)
{
    return &keys_of(listing)[listing->joined_n];
}

void abd_join_listings(bool is_down, struct shard_listing *const *shards, uint32_t shards_n,
                       struct node_listing *ret)
{
    ret->n = 0;
    ret->has_more = false;
    while (!ret->has_more) {
        struct shard_listing *first = NULL;

        for (uint32_t i = 0; i < shards_n; i++) {
            if (shards[i]->joined_n < shards[i]->n &&
                (first == NULL ||
                 (bytes_compare(next_of(shards[i])->key, next_of(first)->key) > 0) == is_down)) {
                first = shards[i];
            }
        }
        if (first == NULL) {
            return;
        }
        if (ret->n == BATCH_KEYS_MAX) {
            ret->has_more = true;
            return;
        }
        ret->keys[ret->n++] = next_of(first);
        first->joined_n++;
        ret->has_more = first->joined_n == first->n && first->has_more;
    }
}

enum err abd_batch_add_listed(struct abd *a, struct abd_batch *b, const struct listed_key *k,
                              struct abd_out *out)
{
    struct abd_item *i;

    TRY(abd_batch_add(a, b, k->key, out, &i));
    i->vote.own = i->vote.tag = k->tag;
    i->vote.tombstone = i->was_tombstone = k->is_tombstone;
    i->vote.headed = k->is_headed;
    i->vote.due = k->is_due;
    i->vote.holders = i->vote.voted = a->self_bit;
    i->has_ttl = k->has_ttl;
    i->value_kind = k->kind;
    i->vote.readable = k->has_value || k->is_tombstone || !b->values ||
                       abd_has_plant(a, ABD_PLANT_SCAN_UNREAD_VALUE);
    if (k->has_value) {
        TRY(abd_buffer_room(a, &b->bytes, k->value.n, out));
        bytes_copy(b->bytes.p + b->bytes.n, k->value);
        i->value_at = b->bytes.n;
        i->vote.value_len = (uint32_t)k->value.n;
        b->bytes.n += i->vote.value_len;
    }
    return OK;
}
