// SPDX-License-Identifier: Apache-2.0
#include "gateway/search/column.h"

#include "common/arithmetic.h"

enum { CHUNK_BYTES = 120 * 1024 }; /* less than what malloc maps separately */

struct column column_new(struct memory *memory, size_t width)
{
    const size_t items = greater(CHUNK_BYTES / greater(width, 1), 1);

    return (struct column){width, bit_width(items) - 1, {.memory = memory}};
}

static size_t chunk_size(const struct column *c, size_t chunk)
{
    return c->width << lesser(greater(chunk, 1) - 1, c->shift);
}

bool column_resize(struct column *c, size_t n)
{
    size_t has = c->chunks.end / sizeof(void *), needs = 0;
    void *chunk;

    if (n > 0 && c->width > 0) {
        needs = 1 + lesser(bit_width(n - 1), c->shift) + ((n - 1) >> c->shift);
    }
    for (; has < needs; has++) {
        chunk = memory_take(c->chunks.memory, chunk_size(c, has));
        uint8_t *entry = chunk == nullptr ? nullptr : buffer_extend(&c->chunks, sizeof(chunk));

        if (entry == nullptr) {
            memory_give(c->chunks.memory, chunk, chunk_size(c, has));
            return false;
        }
        memcpy(entry, (void *)&chunk, sizeof(chunk));
    }
    for (; has > needs; has--) {
        c->chunks.end -= sizeof(chunk);
        memcpy((void *)&chunk, c->chunks.p + c->chunks.end, sizeof(chunk));
        memory_give(c->chunks.memory, chunk, chunk_size(c, has - 1));
    }
    if (needs == 0) {
        buffer_clear(&c->chunks);
    }
    return true;
}
