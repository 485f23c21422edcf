// SPDX-License-Identifier: Apache-2.0
#include "host/run/arena.h"

#include "host/run/arena_fault.h"
#include "os/enclave.h"
#include "os/log.h"
#include "os/net/udp_batch.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/vfs.h>
#include <unistd.h>

/* Pages come with use: bursts of single datagrams touch the beginning of each buffer only. */
static constexpr uint64_t BURST_BYTES = (uint64_t)BURST_MAX * ABI_PACKET_STRIDE;
/* The last burst of each region is for the workers of a crew (crew.h). */
static const uint64_t RX_BYTES = (uint64_t)UDP_BATCH * UDP_BUFFER + 2 * BURST_BYTES;
static const uint64_t TX_BYTES = 2 * BURST_BYTES;

enum { RESERVED_BLOCK = 64 << 10 }; /* The store reserves whole spans. */

static uint64_t page_bytes(void)
{
    return (uint64_t)sysconf(_SC_PAGESIZE);
}

static void *map_anonymous(uint64_t bytes)
{
    return mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
}

static int open_in(const char *dir, const char *suffix, const char *name, int flags,
                   char path[static PATH_MAX])
{
    if (snprintf(path, PATH_MAX, "%s%s/%s", dir, suffix, name) >= PATH_MAX) {
        errno = ENAMETOOLONG;
        return -1;
    }
    return open(path, flags | O_RDWR | O_CLOEXEC | O_NOFOLLOW, 0600);
}

/* A file without a name: its memory goes with the process, however that ends. While it has one,
 * that is random, because every enclave is process 1. */
static enum err open_file(const char *dir, uint32_t shard, struct arena *a)
{
    char name[64], path[PATH_MAX], plain[PATH_MAX];
    uint64_t id = 0;

    (void)!getrandom(&id, sizeof(id), 0);
    (void)snprintf(name, sizeof(name), "avocado-arena-%016" PRIx64 "-%u", id, shard);
    a->fd = open_in(dir, "", name, O_CREAT | O_EXCL, path);
    if (a->fd < 0) {
        return ERR_IO;
    }
    a->plain_fd = open_in(dir, ".files", name, 0, plain);
    (void)unlink(path);
    if (a->plain_fd < 0 && shard == 0 && enclave_runs_us()) {
        node_log("warning",
                 "HOST MEMORY: this replica will crash if %s fills up; let the manifest also mount "
                 "that folder as plain files at %s.files, or use split mode",
                 dir, dir);
    }
    return OK;
}

/* Pages of the file's mapping: 2 MiB and more on hugetlbfs, which takes whole ones only. */
static uint64_t block_of(int fd)
{
    struct statfs fs;

    return fstatfs(fd, &fs) == 0 && (uint64_t)fs.f_bsize > page_bytes() ? (uint64_t)fs.f_bsize
                                                                        : page_bytes();
}

static void close_files(const struct arena *a)
{
    int err = errno;

    if (a->fd >= 0) {
        (void)close(a->fd);
    }
    if (a->plain_fd >= 0) {
        (void)close(a->plain_fd);
    }
    errno = err;
}

/* The size is rounded up to a multiple of `unit`, and to whole blocks. */
static enum err map(struct arena a, uint64_t bytes, uint64_t unit, struct arena *ret)
{
    const uint64_t block = a.fd < 0 ? page_bytes() : block_of(a.fd);
    const int flags = a.fd < 0 ? MAP_PRIVATE | MAP_ANONYMOUS : MAP_SHARED;
    void *arena = MAP_FAILED, *rx = map_anonymous(RX_BYTES), *tx = map_anonymous(TX_BYTES);

    unit = unit > block ? unit : block;
    bytes = (bytes + unit - 1) / unit * unit;
    if (a.fd < 0 || ftruncate(a.fd, (off_t)bytes) == 0) {
        arena = mmap(NULL, bytes, PROT_READ | PROT_WRITE, flags | MAP_NORESERVE, a.fd, 0);
    }
    if (arena == MAP_FAILED || rx == MAP_FAILED || tx == MAP_FAILED) {
        close_files(&a); /* the process ends: whatever was mapped goes with it */
        return ERR_IO;
    }
    (void)madvise(arena, bytes, MADV_HUGEPAGE);
    a.regions = (struct abi_regions){.rx = rx,
                                     .tx = tx,
                                     .arena = arena,
                                     .rx_bytes = RX_BYTES,
                                     .tx_bytes = TX_BYTES,
                                     .arena_bytes = bytes};
    arena_watch(&a.regions, block);
    *ret = a;
    return OK;
}

enum err arena_map(const char *dir, uint32_t shard, uint64_t arena_bytes, struct arena *ret)
{
    struct arena a = {.fd = -1, .plain_fd = -1};

    if (dir != NULL && open_file(dir, shard, &a) != OK) {
        close_files(&a);
        return ERR_IO;
    }
    return map(a, arena_bytes, a.plain_fd >= 0 ? RESERVED_BLOCK : page_bytes(), ret);
}

enum err arena_map_file(int fd, uint64_t arena_bytes, struct arena *ret)
{
    const struct arena a = {.fd = fcntl(fd, F_DUPFD_CLOEXEC, 0), .plain_fd = -1};

    return a.fd < 0 ? ERR_IO : map(a, arena_bytes, RESERVED_BLOCK, ret);
}

bool arena_needs_reserving(const struct arena *a)
{
    return a->backing.reserve != NULL || a->plain_fd >= 0;
}

/* Gramine's fallocate only sets the size. */
static bool write_zeros(int fd, uint64_t off, uint64_t len)
{
    static uint8_t zeros[RESERVED_BLOCK];

    for (uint64_t end = off + len; off < end; off += sizeof(zeros)) {
        if (TEMP_FAILURE_RETRY(pwrite(fd, zeros, sizeof(zeros), (off_t)off)) != sizeof(zeros)) {
            return false;
        }
    }
    return true;
}

bool arena_reserve(void *arena, uint64_t off, uint64_t len)
{
    struct arena *a = arena;
    bool good = a->backing.reserve != NULL ? a->backing.reserve(a->backing.ctx, off, len)
                                           : write_zeros(a->plain_fd, off, len);

    a->refusals += !good;
    return good;
}

uint64_t arena_faults(const struct arena *a)
{
    return a->refusals + arena_pages_replaced(&a->regions);
}

uint64_t arena_drop(const struct arena *a, uint64_t off, uint64_t len)
{
    const struct abi_regions *r = &a->regions;
    /* Of a file, the memory itself and not only our view of it. */
    int how = a->fd < 0 ? MADV_DONTNEED : MADV_REMOVE;

    if (len == 0 || off % page_bytes() != 0 || len % page_bytes() != 0 || off > r->arena_bytes ||
        len > r->arena_bytes - off) {
        return 0;
    }
    if (a->backing.release != NULL) {
        return a->backing.release(a->backing.ctx, off, len) ? len : 0;
    }
    return madvise(r->arena + off, len, how) == 0 ? len : 0;
}

void arena_unmap(struct arena *a)
{
    arena_unwatch(&a->regions);
    (void)munmap(a->regions.rx, a->regions.rx_bytes);
    (void)munmap(a->regions.tx, a->regions.tx_bytes);
    (void)munmap(a->regions.arena, a->regions.arena_bytes);
    close_files(a);
}
