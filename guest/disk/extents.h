// SPDX-License-Identifier: Apache-2.0
#ifndef GUEST_DISK_EXTENTS_H
#define GUEST_DISK_EXTENTS_H

/* Lists of block ranges: those of a file in the file's order, and the free ones in the disk's. */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct extent {
    uint64_t start, blocks;
};

struct extents {
    struct extent *list; /* on the heap */
    size_t count, capacity;
    uint64_t blocks; /* of all extents together */
};

void extents_append(struct extents *file, struct extent added);
/* The range from that block of the file to the end of its extent. */
struct extent extents_locate(const struct extents *file, uint64_t block);
/* Allocates until the file has that many blocks. Returns false, and changes nothing, if there are
 * too few, or if the file would have more than `max_count` extents. */
bool extents_grow(struct extents *file, struct extents *space, uint64_t blocks, size_t max_count);
void extents_shrink(struct extents *file, struct extents *space, uint64_t blocks);

void space_add(struct extents *space, struct extent freed);
/* Returns false unless the range has blocks, and all of them were free. */
bool space_take(struct extents *space, struct extent wanted);
struct extent space_largest(const struct extents *space);

#endif
