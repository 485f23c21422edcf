// SPDX-License-Identifier: Apache-2.0
#include "guest/disk/extents.h"

#include "common/arithmetic.h"
#include "common/check.h"

#include <stdlib.h>
#include <string.h>

static uint64_t end_of(struct extent e)
{
    return e.start + e.blocks;
}

static void remove_at(struct extents *e, size_t index)
{
    e->blocks -= e->list[index].blocks;
    e->count--;
    memmove(e->list + index, e->list + index + 1, (e->count - index) * sizeof(*e->list));
}

/* Merges it with its predecessor if they are adjacent. */
static void insert_at(struct extents *e, size_t index, struct extent added)
{
    if (added.blocks == 0) {
        return;
    }
    e->blocks += added.blocks;
    if (index > 0 && end_of(e->list[index - 1]) == added.start) {
        e->list[index - 1].blocks += added.blocks;
        return;
    }
    if (e->count == e->capacity) {
        e->capacity = 2 * e->capacity + 4;
        e->list = reallocarray(e->list, e->capacity, sizeof(*e->list));
        CHECK(e->list != NULL);
    }
    memmove(e->list + index + 1, e->list + index, (e->count - index) * sizeof(*e->list));
    e->list[index] = added;
    e->count++;
}

/* The index of the first free range that ends after the block. */
static size_t search(const struct extents *space, uint64_t block)
{
    size_t low = 0, high = space->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (end_of(space->list[middle]) <= block) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void space_add(struct extents *space, struct extent freed)
{
    const size_t next = search(space, freed.start);

    CHECK(next == space->count || end_of(freed) <= space->list[next].start);
    if (next < space->count && end_of(freed) == space->list[next].start) {
        freed.blocks += space->list[next].blocks;
        remove_at(space, next);
    }
    insert_at(space, next, freed);
}

bool space_take(struct extents *space, struct extent wanted)
{
    const size_t index = search(space, wanted.start);

    if (index == space->count || wanted.blocks == 0) {
        return false;
    }
    const struct extent gap = space->list[index];

    if (wanted.start < gap.start || wanted.blocks > end_of(gap) - wanted.start) {
        return false;
    }
    remove_at(space, index);
    insert_at(space, index, (struct extent){end_of(wanted), end_of(gap) - end_of(wanted)});
    insert_at(space, index, (struct extent){gap.start, wanted.start - gap.start});
    return true;
}

struct extent space_largest(const struct extents *space)
{
    struct extent largest = {0};

    for (size_t i = 0; i < space->count; i++) {
        if (space->list[i].blocks > largest.blocks) {
            largest = space->list[i];
        }
    }
    return largest;
}

void extents_append(struct extents *file, struct extent added)
{
    insert_at(file, file->count, added);
}

/* It searches from the end, where logs are written. */
struct extent extents_locate(const struct extents *file, uint64_t block)
{
    uint64_t remaining = file->blocks - block;
    size_t i = file->count - 1;

    CHECK(block < file->blocks);
    while (remaining > file->list[i].blocks) {
        remaining -= file->list[i--].blocks;
    }
    return (struct extent){end_of(file->list[i]) - remaining, remaining};
}

/* A file grows in place if it can. Otherwise it continues in the middle of the largest free range,
 * which lets the file before that range grow too. Files that grow in turn thus have few extents. */
static struct extent choose(const struct extents *file, const struct extents *space,
                            uint64_t blocks)
{
    if (file->count > 0) {
        const uint64_t end = end_of(file->list[file->count - 1]);
        const size_t next = search(space, end);

        if (next < space->count && space->list[next].start == end) {
            return (struct extent){end, lesser(blocks, space->list[next].blocks)};
        }
    }
    const struct extent gap = space_largest(space);

    blocks = lesser(blocks, gap.blocks);
    /* Halving the last small ranges would only fragment a disk that is nearly full. */
    if (gap.blocks - blocks < greater(blocks, 256)) {
        return (struct extent){gap.start, blocks};
    }
    return (struct extent){gap.start + (gap.blocks - blocks) / 2, blocks};
}

bool extents_grow(struct extents *file, struct extents *space, uint64_t blocks, size_t max_count)
{
    const uint64_t before = file->blocks;

    if (blocks > before + space->blocks) {
        return false;
    }
    while (file->blocks < blocks) {
        const struct extent chosen = choose(file, space, blocks - file->blocks);

        CHECK(space_take(space, chosen));
        extents_append(file, chosen);
        if (file->count > max_count) {
            extents_shrink(file, space, before);
            return false;
        }
    }
    return true;
}

void extents_shrink(struct extents *file, struct extents *space, uint64_t blocks)
{
    while (file->blocks > blocks) {
        const struct extent last = file->list[file->count - 1];
        const uint64_t freed = lesser(last.blocks, file->blocks - blocks);

        remove_at(file, file->count - 1);
        extents_append(file, (struct extent){last.start, last.blocks - freed});
        space_add(space, (struct extent){end_of(last) - freed, freed});
    }
}
