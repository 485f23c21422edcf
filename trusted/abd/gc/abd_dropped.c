// SPDX-License-Identifier: Apache-2.0
/* TXN-9: when a key of a range may last have been collected. Each listed key leaves the gc epoch
 * under the hashes of its first 0, 1, 2, 4, 8 and 16 bytes. A collision only costs a validation. */
#include "trusted/abd/gc/abd_listed.h"

enum { PREFIX_MAX = 16 };

/* FNV-1a of the longest such prefix within `n` bytes. */
static uint32_t bucket(const uint8_t *key, size_t n)
{
    uint32_t hash = 2166136261U;
    size_t len = PREFIX_MAX;

    while (len > n) {
        len /= 2;
    }
    for (size_t i = 0; i < len; i++) {
        hash = (hash ^ key[i]) * 16777619U;
    }
    return (hash ^ hash >> 16) % ABD_DROPPED_N;
}

void abd_dropped_note(struct abd *a, struct bytes key)
{
    if (txn_is_record_key(key)) {
        return;
    }
    for (size_t n = 0; n <= key.n && n <= PREFIX_MAX; n = n == 0 ? 1 : 2 * n) {
        a->gc.dropped[bucket(key.p, n)] = a->gc.gc;
    }
}

void abd_dropped_note_all(struct abd *a)
{
    for (size_t i = 0; i < ABD_DROPPED_N; i++) {
        a->gc.dropped[i] = a->gc.gc;
    }
}

uint32_t abd_dropped_within(const struct abd *a, struct bytes low, struct bytes high)
{
    size_t n = 0;

    while (n < low.n && n < high.n && low.p[n] == high.p[n]) {
        n++;
    }
    /* The range of the prefix "ab" ends at "ac". */
    n += n < low.n && n + 1 == high.n && low.p[n] + 1 == high.p[n];
    return a->gc.dropped[bucket(low.p, n)];
}
