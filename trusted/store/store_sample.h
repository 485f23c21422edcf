// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_SAMPLE_H
#define TRUSTED_STORE_STORE_SAMPLE_H

/* Random samples of the store's keys, and how full it is. */

#include "common/prng.h"
#include "trusted/store/store.h"

/* Bounds for a walk over the keys of one leaf. */
struct store_sample {
    uint64_t weight; /* This leaf is drawn once in so many times. */
    struct bytes low, high;
    uint8_t low_bytes[BOUND_MAX + 1], high_bytes[BOUND_MAX + 1];
};

/* Draws a leaf among those that can hold keys of [start, end), and opens none. An empty `end` is
 * above all keys. */
void store_sample(struct store *s, struct bytes start, struct bytes end, struct prng *prng,
                  struct store_sample *ret);

/* SCAN-14: draws a key of [start, end) that is no tombstone, and returns it in `to`. With
 * `skips_spaces` it is one of database 0. Only a few leaves are tried, so it may return none. */
struct bytes store_sample_key(struct store *s, struct bytes start, struct bytes end,
                              bool skips_spaces, struct prng *prng, uint8_t to[static KEY_MAX]);

/* Host bytes that are missing for this share (1/n) of the arena to be free for clients' writes.
 * Only the store's own accounts count, and nothing that the host says. */
uint64_t store_shortfall(const struct store *s, uint32_t share);
/* In thousandths, how much of its enclave memory the part of a paged index has used that cannot be
 * paged out. At 1,000 new keys are refused. */
unsigned store_enclave_fill(const struct store *s);

#endif
