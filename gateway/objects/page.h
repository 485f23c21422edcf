// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_PAGE_H
#define GATEWAY_OBJECTS_PAGE_H

/*
 * The stored form of a B-tree node (OBJ-2). A page is searched where it lies, so each access checks
 * its own bounds.
 *
 *   page        u8 level, u16 n, n times the u16 offset of a slot, the slots
 *   leaf slot   varint length of the key, key, value
 *   inner slot  u64 serial, u64 bytes, u32 entries up to and with this child, separator
 */

#include "gateway/objects/varint.h"

enum {
    PAGE_HEAD = 3,
    PAGE_OFFSET = 2,
    PAGE_CHILD_HEAD = 20,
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

struct page {
    struct bytes bytes;
    uint32_t n;
    uint8_t level;
};

static inline size_t page_entry_size(struct bytes key, struct bytes value)
{
    return PAGE_OFFSET + varint_size((uint32_t)key.n) + key.n + value.n;
}

static inline struct bytes page_separator(struct bytes key)
{
    return (struct bytes){key.p, key.n < PAGE_SEPARATOR_MAX ? key.n : PAGE_SEPARATOR_MAX};
}

/* False from any of these: the page is damaged. */

/* Checks that the page has the level and the count that its parent states. */
bool page_open(struct bytes bytes, const struct subtree *as, struct page *ret);
bool page_entry(const struct page *leaf, uint32_t i, struct bytes *ret_key,
                struct bytes *ret_value);
/* *ret_from is the number of entries below the children before it. */
bool page_child(const struct page *inner, uint32_t i, struct subtree *ret, uint32_t *ret_from);
/* The index of the child that holds the entry of this rank. */
bool page_child_at(const struct page *inner, uint32_t rank, uint32_t *ret_i);

#endif
