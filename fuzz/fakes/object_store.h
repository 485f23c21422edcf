// SPDX-License-Identifier: Apache-2.0
#ifndef FUZZ_FAKES_OBJECT_STORE_H
#define FUZZ_FAKES_OBJECT_STORE_H

/* One stored object in memory, for tests and the fuzzer. Start from all zeroes. */

#include "gateway/objects/storage.h"

enum { OBJECT_STORE_VALUE_MAX = 1 << 20 };

struct stored_page {
    struct page_name name;
    struct mbytes bytes;
    struct table_place *marks;
    bool is_dropped, is_fetched;
};

struct object_store {
    size_t page_bytes, memory_max; /* 0: the default; no limit */
    size_t value_max;              /* 0: OBJECT_STORE_VALUE_MAX */
    bool has_marks;  /* The source marks the tables of inner pages, as the gateway's does. */
    bool is_damaged; /* Pages may be missing or named twice. */

    struct mbytes root;
    struct stored_page *pages; /* in the order of their names */
    size_t pages_n;
    struct stored_page *last_read;
    uint64_t ids, next_serial;
    size_t puts, puts_sorted;
    size_t reads;
    size_t waits;                /* rounds of reads */
    enum object_failure failure; /* of the last object that was saved */
    struct page_source source;
    struct allocator allocator;
    struct memory memory;
};

struct object *object_store_open(struct object_store *s);
/* Frees the object. If that fails, the store is as it was. */
bool object_store_save(struct object_store *s, struct object *o, bool is_moved);
/* The same through a builder, which gets the object's entries. */
bool object_store_rebuild(struct object_store *s, struct object *o);
void object_store_clear(struct object_store *s);

#endif
