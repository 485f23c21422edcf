// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_OBJECTS_STORED_OBJECT_H
#define ADMIN_OBJECTS_STORED_OBJECT_H

/* Reads, verifies and compacts an object whose root and pages are records of a spool. */

#include "admin/objects/record_spool.h"
#include "gateway/objects/storage.h"

/* It must stay at its address while it is open. A lack of memory is a failure of the spool. */
struct stored_object {
    struct record_spool *spool;
    struct stored_record root; /* Its key and value lie in `copy`. */
    uint8_t *copy;
    uint64_t id;
    /* May add pages to the spool before they are read. It is NULL unless the caller sets it. */
    void (*load)(void *context, const struct page_name *names, size_t n);
    void *context;
    /* The pages that the last verification or compaction has reached, as indexes of the spool. */
    uint32_t *pages;
    size_t pages_n, pages_capacity;
    uint64_t page_bytes;
    struct page_name missing; /* The page at which it has failed; all zero if there is none. */
    struct allocator allocator;
    struct memory memory;
    struct object *object;
    struct pinned_page *pinned;
};

/* Close it after a failure too. */
bool stored_object_open(struct stored_object *o, struct record_spool *spool, uint32_t index);
/* The same for a root that is not in the spool. */
bool stored_object_open_root(struct stored_object *o, struct record_spool *spool,
                             const struct stored_record *root);
void stored_object_close(struct stored_object *o);
struct bytes stored_object_page_key(const struct stored_object *o, const struct page_name *name,
                                    uint8_t to[static KEY_MAX]);

/* These return false if the object is broken or the spool has failed. A string is always whole. */
bool stored_object_verify(struct stored_object *o);
/* Replaces its records in the spool by ones without removed elements. Then it can only be marked
 * and closed. */
bool stored_object_compact(struct stored_object *o);
/* A keyed hash that depends on neither the id nor the removed elements. */
bool stored_object_digest(struct stored_object *o, const uint8_t secret[static SIPHASH_KEY_LEN],
                          uint64_t *ret);
/* Sets `is_marked` for the pages that were reached. */
void stored_object_mark(const struct stored_object *o);

/* Opens it for the calls of object.h. NULL: out of memory. */
struct object *stored_object_read(struct stored_object *o);
/* Frees the pages that were read. The bytes of all entries become invalid. */
void stored_object_release(struct stored_object *o);

#endif
