// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_OBJECT_H
#define GATEWAY_OBJECTS_OBJECT_H

/*
 * The working copy of a hash, set, list, sorted set or stream: a few ordered trees of entries that
 * know their ranks, and some bytes of meta data. A tree is used either by key, in bytewise order,
 * or by rank alone, with empty keys. Pure.
 *
 * Any call may wait for a page. If that or an allocation fails, the object has failed for good:
 * its trees seem empty, changes do nothing, and the batch ends with the cause. So callers need no
 * error paths, but their loops must end when an entry is not found.
 *
 * The bytes of an entry stay valid until the command ends, also if the entry is changed or removed.
 * They may be given to any other call. Stored objects are untrusted: a value may have any length.
 */

#include "common/bytes.h"

enum { OBJECT_TREES = 6, OBJECT_META_MAX = 54 };

struct object;

struct entry {
    struct bytes key, value;
};

bool object_has_failed(const struct object *o);
struct bytes object_meta(const struct object *o);
void object_set_meta(struct object *o, struct bytes meta);

uint64_t tree_count(const struct object *o, unsigned tree);

/* ---- by key ---- */

/* `ret_value` may be NULL. */
bool tree_find(struct object *o, unsigned tree, struct bytes key, struct bytes *ret_value);
/* The number of entries whose keys are lower. */
uint64_t tree_rank(struct object *o, unsigned tree, struct bytes key);
/* Fetches the pages that lookups of these keys will read, a level at a time. */
enum { TREE_PREFETCH_KEYS_MAX = 96 };
void tree_prefetch_keys(struct object *o, unsigned tree, const struct bytes *keys, size_t n);
/* Whether a lookup can need more than one page. */
bool tree_has_inner_pages(const struct object *o, unsigned tree);
/* True: the key is new. */
bool tree_put(struct object *o, unsigned tree, struct bytes key, struct bytes value);
/* For a key that is above all others. It reads no page. */
void tree_append(struct object *o, unsigned tree, struct bytes key, struct bytes value);
/* True: the key was there. */
bool tree_remove(struct object *o, unsigned tree, struct bytes key);

/* ---- by rank, in any tree ---- */

/* False: there is none. Neighbouring ranks in either direction are cheap, and a walk is cheaper. */
bool tree_at(struct object *o, unsigned tree, uint64_t rank, struct entry *ret);
/* Announces that these entries will be read, so that their pages are fetched together. */
void tree_prefetch(struct object *o, unsigned tree, uint64_t rank, uint64_t n);
void tree_remove_range(struct object *o, unsigned tree, uint64_t rank, uint64_t n);
void tree_replace_at(struct object *o, unsigned tree, uint64_t rank, struct bytes value);
/* The value, padded with zeros to at least n > 0 bytes, for changing in place. Earlier references
 * to this value may see the change. NULL: the object has failed. */
uint8_t *tree_edit_at(struct object *o, unsigned tree, uint64_t rank, size_t n);
/* Only in a tree without keys. The rank may be the count. */
void tree_insert_at(struct object *o, unsigned tree, uint64_t rank, struct bytes value);

/* ---- walking a range of ranks ---- */

enum { TREE_WALK_BLOCK = 64 };
enum {
    WALK_BACKWARDS = 1,
    WALK_MAY_END_EARLY = 2, /* Pages are then fetched only as far ahead as the walk has come. */
};

struct tree_walk {
    struct object *object;
    unsigned tree, flags;
    uint64_t first, left; /* the ranks that have yet to be read */
    uint64_t passed;
    size_t block_max;
    size_t n;
    struct entry entries[TREE_WALK_BLOCK];
};

/* For the ranks [rank, rank + n) that the tree has. `o` may be NULL, for no entries. */
void tree_walk_begin(struct tree_walk *w, struct object *o, unsigned tree, uint64_t rank,
                     uint64_t n, unsigned flags);
/* Reads the next w->n > 0 entries, in the order of the walk. They take about one leaf, and pages
 * may be released between two calls. False: there are no more, or the object has failed. */
bool tree_walk_next(struct tree_walk *w);

#endif
