// SPDX-License-Identifier: Apache-2.0
/* The batches in which expiry and eviction delete keys. */
#include "trusted/abd/reclaim/abd_reclaim.h"

enum {
    BATCHES_AT_ONCE = 8,
    HEAP_A_BATCH = 2 << 20,
    KEYS_BYTES = BATCH_BYTES / 4,
    BATCH_MS = 2000,
};

uint32_t abd_reclaim_batches_max(const struct abd *a)
{
    return (uint32_t)lesser(1 + abd_heap_share(a) / HEAP_A_BATCH, BATCHES_AT_ONCE);
}

struct abd_batch *abd_reclaim_open(struct abd *a, enum abd_batch_kind kind, struct abd_out *out)
{
    struct abd_batch *b;

    if (abd_batch_take(a, a->now_ns + BATCH_MS * ABD_MS, out, &b) != OK) {
        return NULL;
    }
    b->kind = (uint8_t)kind;
    return b;
}

bool abd_reclaim_has_room(const struct abd_batch *b)
{
    return b->items_n < BATCH_KEYS_MAX && b->bytes.n < KEYS_BYTES;
}

enum err abd_reclaim_add(struct abd *a, struct abd_batch *b, struct bytes key,
                         const struct store_entry *e, struct abd_out *out)
{
    struct abd_item *m;

    TRY(abd_batch_add(a, b, key, out, &m));
    m->vote.tag = e->tag;
    m->size = abd_key_size(key, e->value_len);
    m->closed = m->asked = true;
    return OK;
}
