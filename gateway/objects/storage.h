// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_STORAGE_H
#define GATEWAY_OBJECTS_STORAGE_H

/*
 * Turns a stored root and its pages into an object, and back. It knows no store and no keys, so
 * any program can use it. docs/internals/protocol/objects.md
 */

#include "common/plant.h"
#include "gateway/objects/object.h"
#include "gateway/resp/buffer.h"
#include "trusted/wire/key_space.h"
#include "trusted/wire/root_format.h"

enum { OBJECT_PAGE_BYTES = 4096, OBJECT_PAGE_BYTES_MIN = 64, OBJECT_ID_LEN = 8 };

/* The object's id, then the page's serial number, both big-endian. */
struct page_name {
    uint8_t bytes[PAGE_NAME_LEN];
};

struct page;
struct table_place;

struct page_source {
    /* May block. The bytes stay valid until `release`, object_release or object_free.
     * False: the object fails. */
    bool (*read)(void *context, const struct page_name *name, struct bytes *ret);
    /* Announces reads. May be NULL. */
    void (*prefetch)(void *context, const struct page_name *names, size_t n);
    /* Is called for each small piece of work on the object, and may block. May be NULL. */
    void (*poll)(void *context);
    void *context;
    /* No page that was read or announced so far is needed any more. Only the functions of copy.h
     * call it. May be NULL. */
    void (*release)(void *context);
    /* What page_mark_tables makes of an inner page that `read` has returned. It is valid as long as
     * the page. Without it, each read scans the tables that it passes. May be or return NULL. */
    const struct table_place *(*marks_of)(void *context, const struct page *inner);
};

enum object_failure {
    OBJECT_OK,
    OBJECT_NO_MEMORY,
    OBJECT_UNREAD,  /* the source gave no page */
    OBJECT_DAMAGED, /* the root or a page is malformed */
    OBJECT_TOO_BIG, /* an entry or the root is longer than a value, or 2^32 entries in a tree */
};

/* Copies the root; an empty one makes an empty object. `source` may be NULL if the root has no
 * pages. NULL: out of memory. A malformed root gives an object that has failed. */
struct object *object_open(struct memory *m, const struct page_source *source, struct bytes root);
/* The same without the copy: the root must stay as it is until object_free. It is never written. */
struct object *object_open_borrowed(struct memory *m, const struct page_source *source,
                                    struct bytes root);
/* An independent copy. Its source has to give the same pages. NULL: out of memory. */
struct object *object_clone(struct object *o, const struct page_source *source);
void object_free(struct object *o); /* NULL is allowed */
/* The caller holds the bytes of no entry any more. The object then refers to no page that it has
 * read, and frees the large entries that it has assembled. */
void object_release(struct object *o);

enum object_failure object_failure(const struct object *o);
bool object_is_changed(const struct object *o);
bool object_has_grown(const struct object *o);    /* a change has added bytes */
void object_ignore_growth(struct object *o);      /* of the changes so far */
bool object_is_empty(const struct object *o);     /* no tree has an entry */
uint64_t object_pages_id(const struct object *o); /* 0: it has no pages */
/* About what its root and pages take. */
uint64_t object_bytes(const struct object *o);
/* The same without what the root is known to hide. */
uint64_t object_live_bytes(const struct object *o);
/* About what the entries take that are not in pages yet. */
uint64_t object_pending_bytes(const struct object *o);

/* OBJ-20: whether the pages of this root may hold removed entries. */
bool object_root_hides(struct bytes root);
/* If they may, changes the object so that object_encode rewrites a bounded number of those pages,
 * and returns true. */
bool object_compact(struct object *o);
bool object_is_compacting(const struct object *o);

/* The start of a counter of serial numbers. It stays clear of the numbers that release 0.3 took
 * from its clock, and of those of large leaves. */
static inline uint64_t page_serial_start(uint64_t random)
{
    return UINT64_C(1) << 63 | random >> 3;
}

/* Simulator only. */
enum object_plant {
    OBJECT_PLANT_HIDES_ALL = 1,
    OBJECT_PLANT_COPIES_HIDDEN,
    OBJECT_PLANT_COMPACTS_TOP
};

/* Where an object goes. The root, the puts and the drops have to take effect together (OBJ-4). */
struct object_sink {
    size_t value_max;
    size_t page_bytes; /* 0: OBJECT_PAGE_BYTES */
    /* Random and not 0. It becomes the id if the object gets its first pages, or is copied. */
    uint64_t fresh_id;
    /* The caller's counter for the serial numbers of new pages (OBJ-5). */
    uint64_t *next_serial;
    uint8_t plants;
    /* The bytes are valid only during the call. NULL: everything goes into the root. */
    void (*put)(void *context, const struct page_name *name, struct bytes page);
    /* The new root does not reach this page of the old one. May be NULL. */
    void (*drop)(void *context, const struct page_name *name);
    void *context;
};

/* May read pages. *ret_root is valid until object_free, which is the only call left to make.
 * False: the object has failed, and what the sink got has to be discarded. */
bool object_encode(struct object *o, const struct object_sink *sink, struct bytes *ret_root);

#endif
