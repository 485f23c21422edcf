// SPDX-License-Identifier: Apache-2.0
#include "cli/data/odd_keys.h"

#include <stdlib.h>

enum { FIRST_CAP = 1024, ODDITY_BITS = 3 };

uint64_t odd_keys_hash(const void *key, size_t n)
{
    const uint8_t *p = key;
    uint64_t h = UINT64_C(0xcbf29ce484222325);

    for (size_t i = 0; i < n; i++) { /* FNV-1a, then its bits are mixed */
        h = (h ^ p[i]) * UINT64_C(0x100000001b3);
    }
    h = (h ^ h >> 32) * UINT64_C(0x9e3779b97f4a7c15);
    return h ^ h >> 29;
}

/* The slot of the hash, or the free one where it belongs. */
static uint64_t *place_of(const struct odd_keys *k, uint64_t hash)
{
    size_t i = (hash >> 2) & (k->cap - 1);

    while (k->slots[i] != 0 && (k->slots[i] ^ hash) > ODDITY_BITS) {
        i = (i + 1) & (k->cap - 1);
    }
    return &k->slots[i];
}

static bool grow(struct odd_keys *k)
{
    struct odd_keys next = *k;

    next.cap = k->cap == 0 ? FIRST_CAP : 2 * k->cap;
    next.slots = calloc(next.cap, sizeof(*next.slots));
    if (next.slots == NULL) {
        return false;
    }
    for (size_t i = 0; i < k->cap; i++) {
        if (k->slots[i] != 0) {
            *place_of(&next, k->slots[i]) = k->slots[i];
        }
    }
    free(k->slots);
    *k = next;
    return true;
}

bool odd_keys_set(struct odd_keys *k, uint64_t hash, enum oddity now)
{
    uint64_t *at;

    hash = (hash & ~(uint64_t)ODDITY_BITS) | UINT64_C(1) << 63; /* never 0 */
    if (now == ODD_NOT && k->used == 0) {
        return true;
    }
    if (2 * (k->used + 1) > k->cap && !grow(k)) {
        return false;
    }
    at = place_of(k, hash);
    if (*at == 0) {
        if (now == ODD_NOT) {
            return true;
        }
        k->used++;
    } else {
        k->n[*at & ODDITY_BITS]--;
    }
    *at = hash | (uint64_t)now;
    k->n[now]++;
    return true;
}

void odd_keys_free(struct odd_keys *k)
{
    free(k->slots);
    *k = (struct odd_keys){0};
}
