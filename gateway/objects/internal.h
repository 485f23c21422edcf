// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_INTERNAL_H
#define GATEWAY_OBJECTS_INTERNAL_H

/*
 * A tree is a piece table over an immutable B-tree, its base (OBJ-3). A change touches the table
 * alone, which is stored in the root. When that grows too long, a flush builds a new base. Each
 * child of an inner page has a table too, so changes move down in groups, as in a B-epsilon tree.
 *
 *   object.c      memory and meta data
 *   base.c        fetching and opening the pages of the B-tree
 *   read.c        reading by rank
 *   search.c      searching by key
 *   change.c      changing the table
 *   large_leaf.c  entries that are longer than a value
 *   hidden.c      measuring the removed entries that pages still hold
 *   merge.c       moving a table down into the B-tree
 *   flush.c       building the pages of the next one
 *   root.c        the stored root, and when to flush
 */

#include "gateway/objects/page.h"
#include "gateway/objects/pieces.h"
#include "gateway/objects/storage.h"

enum { OBJECT_PREFETCH_MAX = 128, SEARCHED_KEY_MAX = 54 };

static inline uint64_t lesser(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* The ranks [from, to). */
struct range {
    uint32_t from, to;
};

/* The page of one level that a tree has last used, and the child and piece in it. The next read or
 * search goes on from there, so a walk passes over each page and table once. */
struct finger {
    uint64_t serial;
    uint32_t count, child_index, child_from;
    struct page page;   /* n is 0: none */
    struct child child; /* count 0: none */
    struct table_place place;
};

/* The result of a search. */
struct found {
    uint32_t rank;  /* the number of lower keys */
    uint32_t bytes; /* that the entry takes in its page. 0: `entry` has not been read. */
    bool is_found;
    struct entry entry;
};

struct tree {
    struct piece *pieces;
    struct subtree base; /* count 0: there is none */
    /* The table as the root had it, the piece last used, and what packed pieces still hold. */
    struct child stored;
    struct table_place place;
    struct table_sums packed;
    struct finger *fingers; /* for each level of the base; NULL until a page is read */
    /* The entry of the base that was read last. Most removals concern that one. */
    struct {
        uint32_t rank, bytes; /* 0 bytes: none */
    } last;
    uint32_t wanted_to;               /* Reads up to this rank were announced. */
    uint32_t previous_rank, in_order; /* how many neighbours were read one after the other */
    struct range fetched;             /* the ranks of the base that the source was told of */
};

struct object {
    struct memory *memory;
    struct page_source source;
    enum object_failure failure;
    bool is_changed, has_grown, is_compacting;
    uint64_t entries_written; /* since it was opened */
    bool needs_recount;       /* Release 0.3 has changed the root, so hidden_bytes is unknown. */
    uint64_t hidden_bytes;    /* what the root's tables hide in the pages (OBJ-10, OBJ-20) */
    uint64_t id;
    uint64_t legacy_serial; /* a field of roots that release 0.3 has stored */
    uint32_t large_leaves_n;
    struct assembled *assembled; /* the keys and values of large leaves that were read */
    size_t pages_passed;         /* old ones that were dropped */
    struct bytes meta;
    struct bytes borrowed; /* the root, if it is not the object's own copy */
    struct tree trees[OBJECT_TREES];
    /* The last search, if its key was short and nothing has changed. A write usually repeats it. */
    struct {
        struct found found;
        uint8_t key[SEARCHED_KEY_MAX], key_len; /* 0: none */
        uint8_t tree;
    } searched;
    /* Memory is only given back with the object, so that the bytes of entries stay valid. */
    struct chunk *chunks;
    struct mbytes spare;
    size_t chunk_bytes;
    struct piece *free_pieces;
};

/* The meta data of large strings and JSON documents end with this byte, and no others do. */
enum { STRING_MARK = 0xfe };

static inline bool object_is_string(const struct object *o)
{
    return o->meta.n > 0 && o->meta.p != NULL && o->meta.p[o->meta.n - 1] == STRING_MARK;
}

/* ---- object.c ---- */

/* An empty object with room for `bytes` of object_take. */
struct object *object_new(struct memory *m, size_t bytes);
/* NULL: the object has failed. */
void *object_take(struct object *o, size_t n);
/* A copy in the object's memory. NULL also for no bytes. */
const uint8_t *object_keep(struct object *o, struct bytes b);
/* Drops the object's references to the pages that it has read. */
void object_forget_pages(struct object *o);

static inline void object_poll(const struct object *o)
{
    if (o->source.poll != NULL) {
        o->source.poll(o->source.context);
    }
}

/* Appends to an array in a buffer. False: the object has failed. */
bool object_append(struct object *o, struct buffer *to, const void *element, size_t size);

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
bool base_read_bytes(struct object *o, uint64_t serial, struct bytes *ret);
bool base_read(struct object *o, const struct subtree *s, struct page *ret);
bool base_child(struct object *o, const struct page *inner, uint32_t i, struct child *ret,
                uint32_t *ret_from);
/* These gather pages that will be read, and tell the source. */
void base_announce(struct object *o, struct page_names *names, const struct subtree *s);
void base_prefetch(struct object *o, struct page_names *names);
void base_prefetch_children(struct object *o, const struct page *inner);
/* Fetches the pages below `top` that hold a range, a level at a time. */
void base_fetch_range(struct object *o, const struct subtree *top, struct range range);
/* Moves the finger of the subtree's level to its top page. NULL: the object has failed. */
struct finger *finger_on(struct object *o, struct tree *t, const struct subtree *s);
bool finger_to_page(struct object *o, struct finger *f, const struct subtree *s);
bool finger_to_child(struct object *o, struct finger *f, uint32_t i);

/* ---- read.c; false means that the object has failed ---- */

bool base_first(struct object *o, struct tree *t, struct entry *ret);
bool child_first_key(struct object *o, struct tree *t, const struct child *c, struct bytes *ret);

/* ---- search.c ---- */

/* The result is valid until the object's next search. */
const struct found *tree_search(struct object *o, unsigned tree, struct bytes key);

/* ---- change.c ---- */

/* Makes a scanned table that is not empty the tree's table, as one packed piece. */
void tree_set_stored(struct object *o, struct tree *t, struct bytes table,
                     const struct table_place *marks, struct table_sums sums);
/* Replaces all packed pieces with entries and runs of the base. */
void tree_unpack(struct object *o, struct tree *t);

/* ---- hidden.c ---- */

/* No table may hide more than this many pages, so larger sums need not be exact. */
enum { HIDDEN_PAGES_MAX = 4, MEASURED_BYTES_MAX = HIDDEN_PAGES_MAX * UINT16_MAX };

/* Measures ranges of subtrees together, so that each level of pages costs one round trip. */
struct measurement {
    struct object *object;
    uint64_t limit; /* A sum that exceeds this is not completed. */
    struct buffer pending;
};

static inline struct measurement measurement_begin(struct object *o, uint64_t limit)
{
    return (struct measurement){o, limit, {.memory = o->memory}};
}

/* By the end of measurement_finish, the bytes that the range takes in pages are added to *sum. */
void measurement_add(struct measurement *m, const struct subtree *s, struct range range,
                     uint64_t *sum);
void measurement_finish(struct measurement *m);
/* Counts a run that has been removed from the root's table. */
void hidden_add_run(struct object *o, const struct tree *t, struct range run);
/* The bytes of all bases that the root's tables hide, or else those that they show. */
uint64_t measure_bases(struct object *o, bool is_hidden, uint64_t limit);
/* How many bytes of this subtree a table in an inner page may hide. */
uint64_t hidden_limit(const struct subtree *s, size_t page_bytes);

/* ---- merge.c ---- */

struct flush {
    struct object *object;
    const struct object_sink *sink;
    size_t page_bytes, inner_bytes; /* the size of a leaf, and the limit for an inner page */
    size_t children_max;
    uint64_t id; /* of the pages that are put */
};

/* The slots of an inner page may take one of so many parts of it. The others are for tables. */
enum { INNER_PARTS = 4 };
/* The fewer children share the room for tables, the more changes move down together. */
enum { PAGE_CHILDREN_MAX = 16 };

/* An entry or a child that has yet to get its page. */
struct item {
    union {
        struct entry entry;
        const struct child *child;
    };
    uint8_t height; /* 0: an entry; else the level of the child's base plus one */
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
void items_add_child(const struct flush *f, struct buffer *items, const struct child *c);
/* These return the content of a tree or a child as lower items, and drop the pages that they do not
 * keep. With `needs_entries` that is all of them. */
struct buffer merge_tree(const struct flush *f, struct tree *t, bool needs_entries);
struct buffer merge_child(const struct flush *f, const struct child *c);

/* ---- flush.c ---- */

struct flush flush_begin(struct object *o, const struct object_sink *sink, uint64_t id);
size_t item_size(const struct item *item);
/* What it claims of a page. A child claims its share of the room for tables, used or not. */
size_t item_claim(const struct flush *f, const struct item *item);
/* Puts n > 0 items of one height as a page, whose bytes are valid only while the sink has them. The
 * separator of *ret points into the first item. False: the object has failed. */
bool flush_put_items(const struct flush *f, const struct item *items, size_t n, uint64_t serial,
                     struct subtree *ret);
/* The same under a new serial number. It makes a large leaf of an entry that needs one. */
bool flush_put_new(const struct flush *f, const struct item *items, size_t n, struct subtree *ret);
/* Makes a subtree the tree's base, and its table one run. */
void tree_set_base(struct object *o, struct tree *t, const struct subtree *base);
/* Makes a new base of all entries, and the table one run. Returns whether it still hides any. */
bool flush_tree(const struct flush *f, struct tree *t);
/* Puts all entries into the table, and drops the base. */
void flush_absorb(const struct flush *f, struct tree *t);

/* ---- large_leaf.c; false means that the object has failed ---- */

/* These bits are set in the serial numbers of a large leaf's pages. */
static const uint64_t LARGE_SERIAL = UINT64_C(3) << 62;

static inline bool is_large_leaf(const struct subtree *s)
{
    return s->serial >= LARGE_SERIAL;
}

struct large_leaf {
    struct bytes head, separator;
    uint32_t key_len, value_len, part_bytes;
    uint32_t key_parts_n, parts_n;
    uint64_t serial;
};

bool large_leaf_open(struct object *o, const struct subtree *s, struct large_leaf *ret);
/* Parts are fetched in groups of this size, each when its first part is read. */
enum { LARGE_PARTS_TOGETHER = 64 };
bool large_leaf_part(struct object *o, const struct large_leaf *l, uint32_t i, struct bytes *ret);
bool large_leaf_entry(struct object *o, const struct subtree *s, bool needs_value,
                      struct entry *ret);
/* Compares the leaf's key with another. It reads the parts only if the head does not decide. */
bool large_leaf_compare(struct object *o, const struct subtree *s, struct bytes key,
                        int *ret_order);
void large_leaves_release(struct object *o);
bool large_leaf_put(const struct flush *f, struct entry entry, struct subtree *ret);

/* ---- overlay.c ---- */

/* The pages that a flush of the pending changes has made, in front of the object's own source. */
struct overlay {
    struct object *object;
    struct page_source below;
    struct buffer pages; /* in the order in which their serial numbers were drawn */
};

/* Flushes into the overlay if a flush is due, and makes the overlay the object's source. */
void overlay_flush(struct overlay *v, struct flush f);

/* ---- root.c ---- */

/* Flushes the tables, or takes all entries back into them, if their sizes call for it. */
void root_rearrange(const struct flush *f);
/* Encodes the root as it is. False: the object has failed. */
bool root_encode(const struct flush *f, struct bytes *ret);

#endif
