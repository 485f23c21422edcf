// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_INTERNAL_H
#define GATEWAY_OBJECTS_INTERNAL_H

/*
 * A tree is a piece table over an immutable B-tree, its base (OBJ-3). A change touches the table
 * alone, which is stored in the root. When that grows too long, a flush builds a new base.
 *
 *   object.c   memory, and the calls of object.h
 *   base.c     reading the B-tree
 *   flush.c    building the next one
 *   root.c     the stored root, and when to flush
 */

#include "gateway/objects/page.h"
#include "gateway/objects/pieces.h"
#include "gateway/objects/storage.h"

enum { OBJECT_PREFETCH_MAX = 128 };

struct tree {
    struct piece *pieces;
    struct subtree base; /* count 0: there is none */
    struct page leaf;    /* the last that was read; n is 0 before */
    uint32_t leaf_from;
    /* Ranks of the base: reads up to `wanted_to` were announced, and those from `fetched_from` to
     * `fetched_to` passed on to the source. */
    uint32_t wanted_to, fetched_from, fetched_to;
    uint32_t leaves_in_order; /* how many neighbours were read one after the other */
};

struct object {
    struct memory *memory;
    struct page_source source;
    enum object_failure failure;
    bool is_changed, has_grown;
    uint64_t id, next_serial;
    struct bytes meta;
    struct tree trees[OBJECT_TREES];
    /* Memory is only given back with the object, so that the bytes of entries stay valid. */
    struct chunk *chunks;
    struct mbytes spare;
    size_t chunk_bytes;
    struct piece *free_pieces;
};

/* ---- object.c ---- */

/* An empty object with room for `bytes` of object_take. */
struct object *object_new(struct memory *m, size_t bytes);
/* NULL: the object has failed. */
void *object_take(struct object *o, size_t n);

/* Keeps the first cause, and returns false. */
static inline bool object_fail(struct object *o, enum object_failure failure)
{
    o->failure = o->failure == OBJECT_OK ? failure : o->failure;
    return false;
}

/* ---- base.c; false means that the object has failed ---- */

struct page_name page_name_of(uint64_t id, uint64_t serial);
bool base_read(struct object *o, const struct subtree *s, struct page *ret);
bool base_child(struct object *o, const struct page *inner, uint32_t i, struct subtree *ret,
                uint32_t *ret_from);
/* Announces the children of an inner page from `first` to before `end`. */
void base_prefetch(struct object *o, const struct page *inner, uint32_t first, uint32_t end);
bool base_at(struct object *o, struct tree *t, uint32_t rank, struct entry *ret);
/* The number of entries with lower keys. */
bool base_rank(struct object *o, struct tree *t, struct bytes key, uint32_t *ret_rank,
               bool *ret_is_found);

/* ---- flush.c ---- */

struct flush {
    struct object *object;
    const struct object_sink *sink;
    size_t page_bytes;
    uint64_t id; /* of the pages that are put */
};

/* Makes a new base of all entries, and the table one run. */
void flush_tree(const struct flush *f, struct tree *t);
/* Puts all entries into the table, and drops the base. */
void flush_absorb(const struct flush *f, struct tree *t);
/* Puts the pages of a subtree again, under the new id. */
void flush_copy(const struct flush *f, const struct subtree *s);

#endif
