// SPDX-License-Identifier: Apache-2.0
#ifndef GUEST_DISK_TABLE_H
#define GUEST_DISK_TABLE_H

/*
 * The stored format of a volume. All metadata is one table. Commits write it to two slots in turn,
 * and the valid table with the higher sequence number counts. Blocks that it does not name are
 * free, so the device's size is not stored. Numbers are little-endian, and checksums are XXH64.
 *
 *   sector 0  "avocado data 1\n\0", u64 first block of the slots, u64 blocks of both slots,
 *             u64 checksum of these; 55 AA at its end
 *   table     u64 checksum of the rest, u64 length, u64 sequence number, u16 count of files,
 *             the files, then the extents of each
 *   file      u16 index, u16 index of its folder (0 is the root), u8 is a folder, u64 size,
 *             u64 start of its tail, u64 checksum of its tail, u32 count of extents,
 *             u8 length of the name, the name
 *   extent    u64 first block, u64 blocks
 *
 * A file's tail is what was appended since the previous commit. One flush covers tails and table,
 * so a power cut can keep the table and lose part of a tail. Loading then drops that tail.
 */

#include "guest/disk/extents.h"
#include "guest/disk/volume.h"

#include <pthread.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

enum { TABLE_FILE_LEN = 34, TABLE_EXTENT_LEN = 16 };

/* A longer append commits on its way. This bounds how much of a backup a log's flush waits for. */
enum { TAIL_MAX = 1 << 20 };

struct file {
    uint64_t id; /* 0 in an unused entry; otherwise its index + 1, modulo VOLUME_FILES_MAX */
    struct file *folder; /* NULL for the root, and after removal */
    uint64_t size, tail_start;
    uint64_t tail_sequence; /* of the last table in which it had a tail */
    XXH64_state_t tail_hash;
    struct extents extents;
    unsigned holds;
    bool is_folder;
    bool is_busy; /* one thread at a time uses its content */
    char name[VOLUME_NAME_MAX + 1];
};

struct volume {
    struct device device;
    struct extent slots;
    struct mbytes stored[2]; /* what the slots are known to hold; for the committing thread */
    pthread_mutex_t
        lock; /* over what follows; released while the device reads, writes or flushes */
    pthread_cond_t changed;
    uint64_t sequence, flushed_sequence; /* they differ during a commit */
    bool is_dirty;
    uint64_t blocks, files_created;
    struct extents space;
    size_t files_end; /* no entry from here on is used */
    struct file files[VOLUME_FILES_MAX];
};

static inline uint64_t blocks_for(uint64_t bytes)
{
    return bytes / VOLUME_BLOCK + (bytes % VOLUME_BLOCK != 0);
}

/* A volume in memory that has only its root, and no slots. */
struct volume *table_new(const struct device *device);
/* Adds the blocks by which the device has grown. */
void table_update_size(struct volume *v);
/* Returns NULL if the name is invalid, or the index is out of range or in use. */
struct file *table_add(struct volume *v, size_t index, struct file *folder, struct bytes name);
/* The bytes by which the table can still grow. */
size_t table_spare(const struct volume *v);

/* Stores a new volume. It writes only free blocks, and last of all sector 0, so that the device
 * changes its format atomically. Returns false if no free range can hold the slots. */
bool table_install(struct volume *v);
bool table_load(struct volume *v);
/* Returns when all changes so far are durable. The caller has the lock, which this releases
 * meanwhile. Threads that wait together share a flush. */
void table_commit(struct volume *v);

void file_start_tail(struct file *f);
/* These transfer bytes within the file's extents, whatever its size. */
void file_load(const struct volume *v, const struct file *f, uint64_t offset, struct mbytes to);
void file_store(const struct volume *v, const struct file *f, uint64_t offset, struct bytes from);

#endif
