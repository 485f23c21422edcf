// SPDX-License-Identifier: Apache-2.0
/* A walk of one step, which only tests and fuzzers use. */
#include "trusted/store/store_core.h"

enum err store_next(struct store *s, struct bytes from, bool after, struct mbytes key_to,
                    size_t *ret_key_len, struct store_entry *ret)
{
    struct store_walk w;

    CHECK(key_to.n >= KEY_MAX);
    store_walk_begin(from, (struct bytes){0}, false, &w);
    TRY(store_walk_next(s, &w));
    if (after && bytes_equal(w.key, from)) {
        TRY(store_walk_next(s, &w));
    }
    memcpy(key_to.p, w.key.p, w.key.n);
    *ret_key_len = w.key.n;
    *ret = w.entry;
    return OK;
}
