// SPDX-License-Identifier: Apache-2.0
/* A client's cache of addresses: what parses is written again as the same bytes. */
#include "client/discovery/node_cache.h"
#include "common/check.h"
#include "common/hex.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char digits[2 * NODE_CACHE_SIGNATURE_MAX + 1];
    struct node_cache cache;

    if (size == 0 || !node_cache_parse((struct bytes){data, size}, &cache)) {
        return 0;
    }
    (void)hex_encode(cache.signature, cache.signature_len, digits);
    CHECK(strlen(digits) + 1 + cache.text.n == size && cache.text.p + cache.text.n == data + size);
    CHECK(memcmp(digits, data, strlen(digits)) == 0);
    return 0;
}
