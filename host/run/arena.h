// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_RUN_ARENA_H
#define HOST_RUN_ARENA_H

#include "boundary/abi.h"
#include "common/result.h"

#include <stdbool.h>

/* Who allocates and frees the memory of a range of the arena. False: it was not done. */
struct arena_backing {
    void *ctx;
    bool (*reserve)(void *ctx, uint64_t off, uint64_t len);
    bool (*release)(void *ctx, uint64_t off, uint64_t len);
};

/*
 * Host memory for one shard: packet regions and the arena of sealed values. It holds nothing
 * secret. Pages appear when touched. With `dir` NULL the arena is anonymous memory, for which
 * nearly every kernel has huge pages (ADR 3); else a file in
 * that folder (a hugetlbfs or tmpfs mount) that loses its name at once, so that its memory is free
 * when the process ends, also if it is killed. IO: errno tells.
 */
struct arena {
    struct abi_regions regions;
    int fd; /* -1: anonymous */
    /* An enclave does not survive a missing page, so its pages are allocated before they are
     * touched (STORE-33): by another process, or by writing to `plain_fd`. */
    struct arena_backing backing;
    int plain_fd;              /* -1: none */
    _Atomic uint64_t refusals; /* of arena_reserve */
};

/* `arena_bytes` is rounded up to whole blocks of the file system in `dir`. Gramine's shared memory
 * cannot be written to as a file, so `plain_fd` is opened in DIR.files, if the folder is mounted
 * there too. */
enum err arena_map(const char *dir, uint32_t shard, uint64_t arena_bytes, struct arena *ret);
/* In a file that stays the caller's, who then sets `backing`. */
enum err arena_map_file(int fd, uint64_t arena_bytes, struct arena *ret);
void arena_unmap(struct arena *a);

/* Whether arena_reserve must have succeeded for a range before it is touched. */
bool arena_needs_reserving(const struct arena *a);
/* The range holds nothing. A failure counts among arena_faults. */
bool arena_reserve(void *arena, uint64_t off, uint64_t len);

/* Gives the memory of a part of the arena back to the kernel; what is read there later is zero or
 * undefined. Returns how many bytes were freed; a range outside the arena is ignored. */
uint64_t arena_drop(const struct arena *a, uint64_t off, uint64_t len);

/*
 * Pages of a file's mapping can be missing at any time: the file system is full, or somebody has
 * cut the file short. The kernel says so with SIGBUS, which would end the process. With this, the
 * page is replaced by an ordinary, empty one that nobody shares, and the shard loop says that the
 * arena must not grow for a while. Call once, before threads start; for arenas that are mapped
 * later. IO.
 */
enum err arena_survive_faults(void);
/* How many pages were missing so far. Any thread. */
uint64_t arena_faults(const struct arena *a);

#endif
