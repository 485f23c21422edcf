// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_PAGE_H
#define GATEWAY_OBJECTS_PAGE_H

/*
 * The stored form of a B-tree node (OBJ-2). A page is searched where it lies, so each access checks
 * its own bounds.
 *
 *   page        u8 level, u16 n, n times the u16 offset of a slot, the slots
 *   leaf slot   varint length of the key, key, value
 *   inner slot  u32 entries up to and with this child; of its base u64 serial, u64 bytes,
 *               u32 count, u8 length of the separator, separator; the pieces of its table
 *
 * Between its offsets and its slots an inner page may have a u32 for each child: the bytes that the
 * child's table hides (OBJ-10), and at least 1 if a table below it hides any (OBJ-20). Release 0.3
 * skips them, and writes pages without them.
 */

#include "gateway/objects/object.h"
#include "gateway/objects/table.h"

enum {
    PAGE_HEAD = 3,
    PAGE_OFFSET = 2,
    PAGE_CHILD_HEAD = 25,
    PAGE_LEVELS_MAX = 32,
    /* A separator is the first key below a child, cut to this length. */
    PAGE_SEPARATOR_MAX = 96,
};

/* A page and everything below it. */
struct subtree {
    uint64_t serial;
    uint64_t bytes; /* of its pages */
    uint32_t count; /* of its entries */
    uint8_t level;  /* 0: a leaf */
    struct bytes separator;
};

/* A slot of an inner page: a stored piece table over a subtree. */
struct child {
    struct subtree base;
    struct bytes table;    /* empty: one run of the whole base */
    uint32_t count;        /* of the entries that the table names */
    uint32_t hidden_bytes; /* 0: none, or not counted; page_child leaves it to page_hidden_bytes */
    const struct table_place *marks; /* of the table, or NULL */
};

struct table_reader {
    struct reader reader; /* It has failed if the table is damaged. */
    uint32_t done, base_count;
    bool is_whole;
};

struct page {
    struct bytes bytes;
    uint32_t n;
    uint8_t level;
    const struct table_place *marks; /* from page_mark_tables, or NULL */
};

static inline size_t page_entry_size(struct bytes key, struct bytes value)
{
    return PAGE_OFFSET + varint_size((uint32_t)key.n) + key.n + value.n;
}

static inline struct bytes page_separator(struct bytes key)
{
    return (struct bytes){key.p, key.n < PAGE_SEPARATOR_MAX ? key.n : PAGE_SEPARATOR_MAX};
}

static inline struct child child_of(const struct subtree *whole)
{
    return (struct child){.base = *whole, .count = whole->count};
}

/* It is above the keys of the children before, and not above any of this one. */
struct bytes child_separator(const struct child *c);

static inline struct table_reader table_open(const struct child *c)
{
    return (struct table_reader){{.rest = c->table}, 0, c->base.count, c->table.n == 0};
}

/* False: the table has ended, or is damaged. Runs lie in the base, in order. */
static inline bool table_next(struct table_reader *t, struct piece *ret)
{
    if (t->is_whole) {
        t->is_whole = false;
        *ret = (struct piece){.is_run = true, .n = t->base_count};
        return true;
    }
    if (t->reader.rest.n == 0) {
        return false;
    }
    get_piece(&t->reader, ret);
    if (ret->is_run) {
        t->reader.failed |=
            ret->n == 0 || ret->from < t->done || (uint64_t)ret->from + ret->n > t->base_count;
        t->done = ret->from + ret->n;
    }
    return !t->reader.failed;
}

uint32_t page_hidden_bytes(const struct page *inner, uint32_t i);
/* Starts loading the slots that a search of the page is likely to visit into the CPU's cache. */
void page_prefetch_slots(const struct page *p);

/* False from any of these: the page is damaged. */

/* Checks that the page has the level and the count that its parent states. */
bool page_open(struct bytes bytes, const struct subtree *as, struct page *ret);

static ALWAYS_INLINE size_t page_offset(const struct page *p, uint32_t i)
{
    uint16_t offset;

    memcpy(&offset, p->bytes.p + PAGE_HEAD + (size_t)i * PAGE_OFFSET, sizeof(offset));
    return offset;
}

/* Slots are never empty. */
static ALWAYS_INLINE bool page_slot(const struct page *p, uint32_t i, struct bytes *ret)
{
    size_t from, to;

    if (i >= p->n) {
        return false;
    }
    from = page_offset(p, i);
    to = i + 1 < p->n ? page_offset(p, i + 1) : p->bytes.n;
    if (from >= to || to > p->bytes.n) {
        return false;
    }
    *ret = (struct bytes){p->bytes.p + from, to - from};
    return true;
}

static ALWAYS_INLINE bool page_entry(const struct page *leaf, uint32_t i, struct bytes *ret_key,
                                     struct bytes *ret_value)
{
    struct bytes slot = {0};
    size_t key_len, head = 1;

    *ret_key = *ret_value = slot;
    if (!page_slot(leaf, i, &slot)) {
        return false;
    }
    key_len = slot.p[0];
    if (key_len >= 0x80) {
        struct reader r = {.rest = slot};

        key_len = get_varint(&r);
        head = r.failed ? SIZE_MAX / 2 : slot.n - r.rest.n;
    }
    if (head + key_len > slot.n) {
        return false;
    }
    *ret_key = (struct bytes){slot.p + head, key_len};
    *ret_value = (struct bytes){slot.p + head + key_len, slot.n - head - key_len};
    return true;
}

/* The entries [from, to). */
bool page_entries(const struct page *leaf, uint32_t from, uint32_t to, struct entry *ret);
/* *ret_from is the number of entries below the children before it. */
bool page_child(const struct page *inner, uint32_t i, struct child *ret, uint32_t *ret_from);
/* The same, and its table is scanned unless the page has marks. */
bool page_scanned_child(const struct page *inner, uint32_t i, struct child *ret,
                        uint32_t *ret_from);
/* child_separator, without decoding the rest of the child. */
bool page_child_separator(const struct page *inner, uint32_t i, struct bytes *ret);
/* Scans all tables. `marks` has room for one for every TABLE_MARK_BYTES of the page. */
bool page_mark_tables(const struct page *inner, struct table_place *marks);
/* The index of the child that holds the entry of this rank. */
bool page_child_at(const struct page *inner, uint32_t rank, uint32_t *ret_i);

#endif
