// SPDX-License-Identifier: Apache-2.0
/* The second half of the input is once a hostile patch for the first half, and once a value whose
 * patch must give it back. */
#include "common/check.h"
#include "common/patch.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct mbytes allocate(size_t n)
{
    const struct mbytes block = {malloc(n == 0 ? 1 : n), n};

    CHECK(block.p != NULL);
    return block;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    const struct bytes base = {data, size / 2}, other = {data + base.n, size - base.n};
    const struct mbytes claimed = allocate(patch_result_len(other));
    const struct mbytes patch = allocate(size), result = allocate(other.n);
    const size_t n = size % 2 == 0 ? patch_make(base, other, patch)
                                   : patch_make_long(base, other, data[0] % 8, patch);

    (void)patch_apply(base, other, claimed);
    CHECK(n == 0 || (patch_apply(base, (struct bytes){patch.p, n}, result) &&
                     bytes_equal(other, (struct bytes){result.p, result.n})));
    CHECK(n == 0 || !patch_apply(base, (struct bytes){patch.p, n - 1}, result));
    free(claimed.p);
    free(patch.p);
    free(result.p);
    return 0;
}
