// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_KEY_SPACE_H
#define TRUSTED_WIRE_KEY_SPACE_H

/*
 * A stored key is a key as the replicas hold it. That of database 0 is the user's key itself.
 * All others begin with a reserved prefix and the number of their space:
 *
 *   prefix, database (1 to 15), key
 *   prefix, KEY_SPACE_SYSTEM, name
 *   prefix, KEY_SPACE_ACCESS_LOG, the position of a block (LOG-1)
 *   prefix, KEY_SPACE_INDEXES, the first prefix of a search index, 0, its name (SRCH-1)
 *   prefix, KEY_SPACE_PAGES + database, the owner's key, the page's name
 *   prefix, KEY_SPACE_MARKERS + database, the owner's key, the marker's name (page_keys.h)
 *   prefix, KEY_SPACE_DEADLINES, the owner's key, the entry's name (deadline_index.h)
 */

#include "common/bytes.h"
#include "common/limits.h"

#define KEY_SPACE_PREFIX "\xff\xff\xfe\x00\x9d\x41\xc7\x1c"

enum {
    KEY_SPACE_HEAD_LEN = sizeof(KEY_SPACE_PREFIX), /* with the number of the space */
    KEY_SPACE_DATABASES = 16,
    KEY_SPACE_SYSTEM = 16,
    KEY_SPACE_ACCESS_LOG = 17,
    KEY_SPACE_INDEXES = 18,
    KEY_SPACE_PAGES = 32,
    KEY_SPACE_MARKERS = 48,
    KEY_SPACE_DEADLINES = KEY_SPACE_MARKERS + KEY_SPACE_DATABASES,
    PAGE_NAME_LEN = 16,
};

/* 0: the key is one of database 0. */
static inline unsigned key_space_of(struct bytes stored)
{
    return stored.n >= KEY_SPACE_HEAD_LEN && stored.p[0] == 0xff &&
                   memcmp(stored.p, KEY_SPACE_PREFIX, KEY_SPACE_HEAD_LEN - 1) == 0
               ? stored.p[KEY_SPACE_HEAD_LEN - 1]
               : 0;
}

static inline bool key_is_of_access_log(struct bytes stored)
{
    return key_space_of(stored) == KEY_SPACE_ACCESS_LOG;
}

static inline size_t key_space_head_len(unsigned space)
{
    return space == 0 ? 0 : KEY_SPACE_HEAD_LEN;
}

/* What follows the head of a stored key. */
static inline struct bytes key_space_strip(struct bytes stored)
{
    const size_t n = key_space_head_len(key_space_of(stored));

    return n == 0 ? stored : (struct bytes){stored.p + n, stored.n - n};
}

/* Writes the stored key. `to` has room for key_space_head_len(space) + key.n bytes. */
static inline struct bytes key_space_join(unsigned space, struct bytes key, uint8_t *to)
{
    const size_t n = key_space_head_len(space);

    if (n > 0) {
        memcpy(to, KEY_SPACE_PREFIX, n);
        to[n - 1] = (uint8_t)space;
    }
    bytes_copy(to + n, key);
    return (struct bytes){to, n + key.n};
}

static inline bool key_space_has_pages(unsigned space)
{
    return space >= KEY_SPACE_PAGES && space < KEY_SPACE_PAGES + KEY_SPACE_DATABASES;
}

/* Replicas derive the keys of these spaces from roots, and snapshots leave them out. */
static inline bool key_space_has_markers(unsigned space)
{
    return space >= KEY_SPACE_MARKERS && space <= KEY_SPACE_DEADLINES;
}

/* Whether the keys of this space consist of an owner's key and a name. */
static inline bool key_space_has_owners(unsigned space)
{
    return key_space_has_pages(space) || key_space_has_markers(space);
}

/* The key as its user knows it; of a page or marker, that of its owner. */
static inline struct bytes key_space_user_key(struct bytes stored)
{
    struct bytes key = key_space_strip(stored);

    if (key_space_has_owners(key_space_of(stored))) {
        key.n = key.n < PAGE_NAME_LEN ? 0 : key.n - PAGE_NAME_LEN;
    }
    return key;
}

/* Whether the user's key begins so. System keys and the access log have only the empty prefix. */
static inline bool key_space_has_prefix(struct bytes stored, struct bytes prefix)
{
    const struct bytes key = key_space_user_key(stored);

    return prefix.n == 0 ||
           (key_space_of(stored) != KEY_SPACE_SYSTEM && !key_is_of_access_log(stored) &&
            key.n >= prefix.n && memcmp(key.p, prefix.p, prefix.n) == 0);
}

/* The keys outside of database 0 are exactly those from key_spaces_begin up to key_spaces_end. */
static inline struct bytes key_spaces_begin(void)
{
    return (struct bytes){(const uint8_t *)KEY_SPACE_PREFIX "\x01", KEY_SPACE_HEAD_LEN};
}

static inline struct bytes key_spaces_end(void)
{
    return (struct bytes){(const uint8_t *)"\xff\xff\xfe\x00\x9d\x41\xc7\x1d",
                          KEY_SPACE_HEAD_LEN - 1};
}

#endif
