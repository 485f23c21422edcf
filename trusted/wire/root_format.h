// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_ROOT_FORMAT_H
#define TRUSTED_WIRE_ROOT_FORMAT_H

/*
 * The stored format of an object's root (OBJ-1). Gateways encode and decode all of it
 * (gateway/objects/root.c). Replicas read its id, size and deadline (paged_value.c), and tools
 * its id.
 *
 *   root    u8 flags, [u64 id, u64 next serial], u8 length of the meta data, meta data, trees
 *   flags   one bit for each tree that follows, and ROOT_HAS_PAGES for the part in brackets
 *   tree    varint 2 * pieces + 1 if it has a base, [u64 serial, u64 bytes, u32 count, u8 level],
 *           pieces
 *
 * A piece is an entry, or a run of the base's entries. Inner pages store pieces in the same way.
 *
 *   entry   varint 1 + length of the key, varint length of the value, key, value
 *   run     0, u32 from, u32 n; of fixed size, so that a pop never makes a root longer
 *
 * A large string, and an object with large leaves or deadlines, has a seventh tree (OBJ-12). The
 * value of its one entry is the number of large leaves, as a u32.
 *
 * The meta data of a root with deadlines begin with the earliest one, as a u64 (HFE-4). Those of a
 * root with pages end with the count of hidden bytes (OBJ-10, OBJ-20):
 *
 *   trailer  0, u32 hidden bytes, u32 fingerprint of the bases and runs, 0xff
 *
 * A root that release 0.3 has stored may lack the trailer, or have an outdated one, which the
 * fingerprint shows. Its meta data never end with 0xff.
 */

#include "common/codec.h"

enum {
    ROOT_HAS_PAGES = 0x40,
    ROOT_HAS_LARGE_TREE = 0x80,

    ROOT_ID_AT = 1,
    ROOT_ID_AND_SERIAL_LEN = 8 + 8,
    ROOT_BASE_LEN = 8 + 8 + 4 + 1,
    ROOT_BASE_BYTES_AT = 8, /* where a base states the size of its pages */
    ROOT_LARGE_VALUE_LEN = 4,
    ROOT_TRAILER_LEN = 10,
    ROOT_TRAILER_MARK = 0xff,

    /* A root states a deadline if it has this tree, and at least so many bytes of meta data. */
    ROOT_DEADLINE_TREE = 5,
    ROOT_DEADLINE_META_LEN = 17,

    PIECE_RUN_BYTES = 9,
    PIECE_BYTES_MIN = 2,
};

/* The id with which the names of a root's pages begin. 0: it has no pages, or is no root. */
static inline uint64_t object_root_id(struct bytes root)
{
    struct reader r = {.rest = root};

    return (get_u8(&r) & ROOT_HAS_PAGES) != 0 ? get_u64(&r) : 0;
}

#endif
