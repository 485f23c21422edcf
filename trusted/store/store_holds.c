// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_holds.h"

#include "trusted/mem/heap_buckets.h"
#include "trusted/store/store_core.h"

enum { CHUNK_LEN = 7, PRIME_BITS = 61 };

static const uint64_t PRIME = (UINT64_C(1) << PRIME_BITS) - 1;

/* Returns a number below 2^62 that is congruent to a * b. It needs a < 2^63 and b < 2^60. */
static uint64_t multiply(uint64_t a, uint64_t b)
{
    __extension__ const unsigned __int128 product = (unsigned __int128)a * b;
    const uint64_t folded = ((uint64_t)product & PRIME) + (uint64_t)(product >> PRIME_BITS);

    return (folded & PRIME) + (folded >> PRIME_BITS);
}

/* A commit hashes each key several times, so this is cheaper than SipHash. The key's bytes are the
 * coefficients of a polynomial, which is evaluated at a secret point. So a client cannot compute
 * which keys share a bucket. */
uint64_t store_hash_key(const struct store *s, struct bytes key)
{
    const uint64_t point = s->core->hold_secret >> (64 - PRIME_BITS + 1);
    uint64_t hash = multiply(key.n, point), chunk;
    size_t at = 0;

    for (; key.n - at >= sizeof(chunk); at += CHUNK_LEN) {
        memcpy(&chunk, key.p + at, sizeof(chunk));
        hash = multiply(hash + (chunk & (UINT64_MAX >> 8)), point);
    }
    for (chunk = 0; at < key.n; at++) {
        chunk = chunk << 8 | key.p[at];
    }
    return multiply(hash + chunk, point);
}

uint64_t store_hold(struct store *s, struct store_hold *h)
{
    uint64_t owner = 0;

    h->node.hash = store_hash_key(s, h->key);
    for (const struct hash_node *n = hash_table_find(&s->holds, h->node.hash);
         n != NULL && owner != h->owner; n = hash_node_next(n)) {
        const struct store_hold *other = (const struct store_hold *)n;

        owner = bytes_equal(other->key, h->key) ? other->owner : owner;
    }
    hash_table_add(&s->holds, heap_buckets(s->heap), &h->node);
    store_note_hold(s, h);
    return owner;
}

void store_release(struct store *s, struct store_hold *h)
{
    store_note_hold(s, h);
    hash_table_remove(&s->holds, &h->node);
    hash_table_trim(&s->holds, heap_buckets(s->heap));
}

bool store_has_holds(const struct store *s)
{
    return s->holds.n != 0;
}

static bool stops(const struct store *s, const struct store_hold *h, bool is_write)
{
    if (is_write) {
        return !planted(s->plants, STORE_PLANT_HELD_WRITTEN);
    }
    return h->writes && h->owner <= s->core->holders.horizon;
}

uint64_t store_holder(const struct store *s, struct bytes key, bool is_write)
{
    if (s->holds.n == 0 || (!is_write && planted(s->plants, STORE_PLANT_HELD_READ))) {
        return 0;
    }
    for (const struct hash_node *n = hash_table_find(&s->holds, store_hash_key(s, key)); n != NULL;
         n = hash_node_next(n)) {
        const struct store_hold *h = (const struct store_hold *)n;

        if (stops(s, h, is_write) && bytes_equal(h->key, key)) {
            return h->owner;
        }
    }
    return 0;
}

const struct store_hold *store_next_hold(const struct store *s, struct bytes key,
                                         const struct store_hold *after)
{
    const struct hash_node *n = NULL;

    if (after != NULL) {
        n = hash_node_next(&after->node);
    } else if (s->holds.n != 0) {
        n = hash_table_find(&s->holds, store_hash_key(s, key));
    }
    while (n != NULL && !bytes_equal(((const struct store_hold *)n)->key, key)) {
        n = hash_node_next(n);
    }
    return (const struct store_hold *)n;
}

uint64_t store_range_holder(const struct store *s, struct bytes low, struct bytes high)
{
    if (s->holds.n == 0 || planted(s->plants, STORE_PLANT_HELD_SCANNED)) {
        return 0;
    }
    for (const struct hash_node *n = hash_table_walk(&s->holds, NULL); n != NULL;
         n = hash_table_walk(&s->holds, n)) {
        const struct store_hold *h = (const struct store_hold *)n;

        if (stops(s, h, false) && bytes_compare(h->key, low) >= 0 &&
            (high.n == 0 || bytes_compare(h->key, high) < 0)) {
            return h->owner;
        }
    }
    return 0;
}

struct store_holders *store_holders(struct store *s)
{
    return &s->core->holders;
}
