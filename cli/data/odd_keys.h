// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_ODD_KEYS_H
#define CLI_DATA_ODD_KEYS_H

/* Keys whose last comparison failed. A key that compares well is remembered only if it was odd
 * before, so the memory is that of the differences, 8 bytes each, not of the file. */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum oddity { ODD_NOT, ODD_MISSING, ODD_DIFFERENT };

struct odd_keys {
    uint64_t *slots; /* hashes with the oddity in the last two bits; 0: free */
    size_t cap, used;
    uint64_t n[3]; /* by oddity */
};

/* Of a key; the last two bits are not used. */
uint64_t odd_keys_hash(const void *key, size_t n);
/* False: out of memory. */
bool odd_keys_set(struct odd_keys *k, uint64_t hash, enum oddity now);
void odd_keys_free(struct odd_keys *k);

#endif
