// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_DOCUMENT_H
#define GATEWAY_SEARCH_DOCUMENT_H

/* A hash or a JSON document, as it was read from the store. */

#include "gateway/resp/buffer.h"

/* Two reads of one key have equal stamps only if they have found the same content. */
struct document_stamp {
    uint64_t words[3];
};

struct document_field {
    struct bytes name, value;
};

/* One block of `size` bytes holds this and all that it points to. */
struct document {
    struct memory *memory;
    size_t size;
    struct bytes key;
    struct document_stamp stamp;
    struct bytes json; /* compact text; empty for a hash */
    size_t fields_n;
    struct document_field fields[]; /* of a hash: those that were asked for, and that it has */
};

static inline void document_free(struct document *d)
{
    if (d != nullptr) {
        memory_give(d->memory, d, d->size);
    }
}

#endif
