// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/batch_wire.h"

static const uint64_t MS = UINT64_C(1000000);
enum { FENCE_MS_MAX = 400, OPEN_PER_FENCED = 2 };

static uint32_t bit_of(const struct replica *r, struct bytes key)
{
    /* The keys of a shard agree in the bits that give their slot. */
    return (uint32_t)(siphash(r->cluster_id, key) >> 24) % FENCE_BITS;
}

static bool covers(const struct replica *r, struct bytes key)
{
    const uint32_t bit = bit_of(r, key);

    return (r->fence.keys[bit / 8] >> bit % 8 & 1) != 0;
}

void replica_fence_add(struct replica_group *g, struct bytes key, uint32_t ms)
{
    struct replica *r = g->replica;
    struct replica_fence *f = &r->fence;
    const uint32_t bit = bit_of(r, key);
    uint64_t ends_ns;

    if (r->now_ns >= f->ends_ns + OPEN_PER_FENCED * (f->ends_ns - f->began_ns)) {
        memset(f->keys, 0, sizeof(f->keys));
        f->began_ns = r->now_ns;
    } else if (r->now_ns >= f->ends_ns) {
        return;
    }
    /* A stream of short requests must not add up to a long fence. */
    ends_ns =
        lesser(r->now_ns + ms * MS, f->began_ns + lesser(2 * (uint64_t)ms, FENCE_MS_MAX) * MS);
    f->ends_ns = ends_ns > f->ends_ns ? ends_ns : f->ends_ns;
    f->keys[bit / 8] |= (uint8_t)(1U << bit % 8);
}

static bool covers_any(const struct replica *r, struct bytes body)
{
    struct batch_list list;
    struct batch_item item;

    if (batch_list_decode(body, BATCH_MPUT, BATCH_TOMBSTONE + 1, &list) != OK) {
        return false;
    }
    while (batch_list_next(&list, &item)) {
        if (covers(r, item.key)) {
            return true;
        }
    }
    return false;
}

/* The reader waits for an intent that stands, so its transaction must be able to finish. */
static bool begins_intent(const struct replica_group *g, const struct client_request *m)
{
    struct value_head head;
    struct tag tag;

    return txn_kind_of(m->value) <= TXN_HOLD &&
           !(store_head(g->store, m->key, &tag, &head) == OK && head.is_intent);
}

bool replica_fence_stops(struct replica_group *g, const struct client_request *m)
{
    struct replica *r = g->replica;
    const bool stops = m->op == CLIENT_MPUT
                           ? covers_any(r, m->value)
                           : m->op >= CLIENT_PUT && m->op <= CLIENT_RMW && covers(r, m->key) &&
                                 (m->rmw != CLIENT_RMW_TXN || begins_intent(g, m));

    r->fence.refused += stops;
    return stops;
}
