// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_INTERNAL_H
#define GATEWAY_OBJECTS_INTERNAL_H

/*
 * A tree is a piece table over an immutable B-tree, its base (OBJ-3). A change touches the table
 * alone, which is stored in the root. When that grows too long, a flush builds a new base. Each
 * child of an inner page has a table too, so changes move down in groups, as in a B-epsilon tree.
 *
 *   object.c   memory, and the calls of object.h
 *   base.c     reading the B-tree
 *   merge.c    moving a table down into it
 *   flush.c    building the pages of the next one
 *   root.c     the stored root, and when to flush
 */

#include "gateway/objects/page.h"
#include "gateway/objects/pieces.h"
#include "gateway/objects/storage.h"

enum { OBJECT_PREFETCH_MAX = 128 };

struct tree {
    struct piece *pieces;
    struct subtree base; /* count 0: there is none */
    /* The last leaf that was read. From `leaf_index` on it has `leaf_n` entries of the base that
     * are neighbours, the first of rank `leaf_from`. */
    struct page leaf;
    uint32_t leaf_index, leaf_from, leaf_n;
    /* Ranks of the base: reads up to `wanted_to` were announced, and those from `fetched_from` to
     * `fetched_to` passed on to the source. */
    uint32_t wanted_to, fetched_from, fetched_to;
    uint32_t last_rank, in_order; /* how many neighbours were read one after the other */
};

struct object {
    struct memory *memory;
    struct page_source source;
    enum object_failure failure;
    bool is_changed, has_grown;
    uint64_t id, next_serial;
    size_t pages_passed; /* old ones that its sink got or dropped */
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

static inline void object_poll(const struct object *o)
{
    if (o->source.poll != NULL) {
        o->source.poll(o->source.context);
    }
}

/* Keeps the first cause, and returns false. */
static inline bool object_fail(struct object *o, enum object_failure failure)
{
    o->failure = o->failure == OBJECT_OK ? failure : o->failure;
    return false;
}

/* ---- base.c; false means that the object has failed ---- */

struct page_names {
    struct page_name names[OBJECT_PREFETCH_MAX];
    size_t n;
};

struct page_name page_name_of(uint64_t id, uint64_t serial);
bool base_read(struct object *o, const struct subtree *s, struct page *ret);
bool base_child(struct object *o, const struct page *inner, uint32_t i, struct child *ret,
                uint32_t *ret_from);
/* These gather pages that will be read, and tell the source. */
void base_announce(struct object *o, struct page_names *names, const struct subtree *s);
void base_prefetch(struct object *o, struct page_names *names);
void base_prefetch_children(struct object *o, const struct page *inner);
bool base_at(struct object *o, struct tree *t, uint32_t rank, struct entry *ret);
/* The number of entries with lower keys. */
bool base_rank(struct object *o, struct tree *t, struct bytes key, uint32_t *ret_rank,
               bool *ret_is_found);

/* ---- merge.c ---- */

struct flush {
    struct object *object;
    const struct object_sink *sink;
    size_t page_bytes;
    uint64_t id; /* of the pages that are put */
};

/* The slots of an inner page may take one of so many parts of it. The others are for tables. */
enum { INNER_PARTS = 4 };

/* An entry or a child that has yet to get its page. */
struct item {
    union {
        struct entry entry;
        const struct child *child;
    };
    uint8_t height; /* 0: an entry; else the level of the child's base plus one */
    bool is_old;
};

static inline size_t items_n(const struct buffer *items)
{
    return buffer_length(items) / sizeof(struct item);
}

static inline struct item *item_at(const struct buffer *items, size_t i)
{
    return (struct item *)(void *)items->p + i;
}

void items_add(const struct flush *f, struct buffer *items, const struct item *item);
void items_add_child(const struct flush *f, struct buffer *items, const struct child *c,
                     bool is_old);
/* These return the content of a tree or a child as lower items, and drop the pages that they do not
 * keep. With `needs_entries` that is all of them. */
struct buffer merge_tree(const struct flush *f, const struct tree *t, bool needs_entries);
struct buffer merge_child(const struct flush *f, const struct child *c);
/* Puts the pages of a subtree again, under the new id. */
void merge_copy(const struct flush *f, const struct subtree *s);

/* ---- flush.c ---- */

/* Makes a new base of all entries, and the table one run. */
void flush_tree(const struct flush *f, struct tree *t);
/* Puts all entries into the table, and drops the base. */
void flush_absorb(const struct flush *f, struct tree *t);

#endif
