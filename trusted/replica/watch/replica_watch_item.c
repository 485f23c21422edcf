// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/watch/replica_watch_item.h"

struct item *watch_item_new(struct feed *f, enum item_kind kind, uint64_t id, struct bytes key)
{
    struct item *i = heap_alloc(f->group->replica->heap, sizeof(*i) + key.n);

    if (i != NULL) {
        *i = (struct item){.feed = f, .id = id, .key_len = (uint16_t)key.n, .kind = (uint8_t)kind};
        link_init(&i->link);
        link_init(&i->in_feed);
        bytes_copy(i->key, key);
    }
    return i;
}

void watch_item_count(const struct item *i, int by)
{
    struct feed *f = i->feed;
    struct replica_watches *s = watches_of(f);
    const size_t one = (size_t)by, bytes = one * cost_of(key_of(i));

    if (i->kind == ITEM_CHANGE || i->kind == ITEM_COLLECTED) {
        f->change_bytes += bytes;
        s->change_bytes += bytes;
        return;
    }
    f->bytes += bytes;
    s->bytes += bytes;
    s->n += one;
    if (i->kind == ITEM_PREFIX) {
        f->prefixes_n += one;
        f->group->watches.prefixes_n += one;
    } else {
        f->group->watches.keys_n += one;
    }
}

void watch_item_free(struct item *i)
{
    struct replica_watches *s = watches_of(i->feed);

    watch_item_count(i, -1);
    hash_table_remove(&s->by_key, &i->by_key);
    hash_table_remove(&s->by_id, &i->by_id);
    link_take(&i->link);
    link_take(&i->in_feed);
    heap_free(i->feed->group->replica->heap, i, sizeof(*i) + i->key_len);
}

struct item *watch_item_new_for_queue(const struct item *subscription, enum item_kind kind,
                                      struct bytes key)
{
    struct feed *f = subscription->feed;
    const struct replica *r = f->group->replica;
    struct item *i = NULL;

    if (is_within_share(f->change_bytes, r->watches.change_bytes, cost_of(key),
                        heap_limit(r->heap) / CHANGES_SHARE)) {
        i = watch_item_new(f, kind, subscription->id, key);
    }
    if (i != NULL) {
        watch_item_count(i, 1);
    }
    return i;
}

struct item *watch_item_find_key(struct hash_node *n, uint64_t hash, struct bytes key)
{
    for (n = hash_chain_find(n, hash); n != NULL; n = hash_chain_find(n->next, hash)) {
        struct item *i = LINK_OWNER(n, struct item, by_key);

        if (i->kind == ITEM_KEY && bytes_equal(key_of(i), key)) {
            return i;
        }
    }
    return NULL;
}

void watch_item_set_hash(struct item *i, uint64_t hash)
{
    struct replica *r = i->feed->group->replica;

    hash_table_remove(&r->watches.by_key, &i->by_key);
    i->by_key.hash = hash;
    hash_table_add(&r->watches.by_key, heap_buckets(r->heap), &i->by_key);
}

struct item *watch_item_collected(const struct item *i)
{
    struct item *previous;

    if (!i->was_pushed || i->link.prev == &i->feed->queue) {
        return NULL;
    }
    previous = LINK_OWNER(i->link.prev, struct item, link);
    return previous->kind == ITEM_COLLECTED && previous->id == i->id ? previous : NULL;
}
