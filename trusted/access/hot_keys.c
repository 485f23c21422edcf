// SPDX-License-Identifier: Apache-2.0
#include "trusted/access/hot_keys.h"

#include "trusted/wire/key_space.h"

#include <string.h>

enum { EXACT_REQUESTS = 512 }; /* After each so many, the gaps between samples grow. */

static const uint64_t UNWATCHED_NS = UINT64_C(75000000000);

/* The entry of the key; a new key takes over the one with the least count. */
static struct hot_key *entry_of(struct hot_keys *h, struct bytes key)
{
    struct hot_key *least = &h->keys[0];

    for (struct hot_key *k = h->keys; k < h->keys + HOT_KEYS_N; k++) {
        if (bytes_equal((struct bytes){k->key, k->n}, key)) {
            return k;
        }
        least = k->count < least->count ? k : least;
    }
    least->inherited = least->count;
    least->n = (uint8_t)key.n;
    memcpy(least->key, key.p, key.n);
    return least;
}

void hot_keys_count(struct hot_keys *h, struct bytes key)
{
    /* An object counts by its root, however many pages a command reads. */
    if (key.n == 0 || key_space_of(key) >= KEY_SPACE_DATABASES || ++h->seen < h->next_at) {
        return;
    }
    key.n = key.n < HOT_KEY_BYTES ? key.n : HOT_KEY_BYTES;
    entry_of(h, key)->count += h->seen - h->sampled_at;
    h->sampled_at = h->seen;
    /* Equal gaps could fall into step with a client that goes round its keys. */
    h->next_at = h->seen + 1 + prng_below(&h->random, 1 + h->seen / EXACT_REQUESTS);
}

void hot_keys_take(struct hot_keys *h, uint64_t now_ns, struct hot_keys *to)
{
    if (to != NULL) {
        h->until_ns = now_ns;
        *to = *h;
    }
    if (to != NULL || now_ns > h->since_ns + UNWATCHED_NS) {
        memset(h, 0, sizeof(*h));
        h->is_on = to != NULL;
        h->since_ns = now_ns;
    }
}
