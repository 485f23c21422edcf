// SPDX-License-Identifier: Apache-2.0
#ifndef GUEST_DISK_VOLUME_H
#define GUEST_DISK_VOLUME_H

/*
 * The file system of a guest's data disk (ADR 293): folders, and a few large files that mostly grow
 * at their ends. It has no links, holes, owners or times.
 *
 * After a power cut a file has all that was flushed, and a prefix of what was appended later. A
 * sector that was overwritten later is old or new. Shortening, renaming and removal are atomic, and
 * durable when they return.
 *
 * Any thread may call. Functions of type int return 0 or an errno.
 */

#include "common/bytes.h"

enum { VOLUME_BLOCK = 4096, VOLUME_FILES_MAX = 4096, VOLUME_NAME_MAX = 255, VOLUME_ROOT = 1 };

/* It must write each sector of 512 bytes atomically. A function that fails does not return. */
struct device {
    void *context;
    uint64_t (*size)(void *context); /* may grow at any time */
    void (*read)(void *context, uint64_t offset, struct mbytes to);
    void (*write)(void *context, uint64_t offset, struct bytes from);
    void (*flush)(void *context);
};

struct file_status {
    uint64_t id; /* not used again while the volume is open */
    uint64_t size, blocks;
    bool is_folder, is_removed;
    char name[VOLUME_NAME_MAX + 1];
};

struct volume_usage {
    uint64_t blocks, free_blocks, free_files;
};

struct volume;

/* Returns false if the device is too small. */
bool volume_format(const struct device *device);
/* Returns NULL if the device holds no valid volume. */
struct volume *volume_open(const struct device *device);
/* Does not flush. */
void volume_free(struct volume *v);
void volume_flush(struct volume *v);
struct volume_usage volume_usage(struct volume *v);

int volume_status(struct volume *v, uint64_t id, struct file_status *ret);
int volume_find(struct volume *v, uint64_t folder, const char *name, struct file_status *ret);
/* The folder's next entry, or false. The cursor starts at 0. */
bool volume_list(struct volume *v, uint64_t folder, uint64_t *cursor, struct file_status *ret);
int volume_create(struct volume *v, uint64_t folder, const char *name, bool is_folder,
                  struct file_status *ret);
int volume_remove(struct volume *v, uint64_t folder, const char *name);
/* The kernel has checked that a replaced entry is of the same type, and that no cycle results. */
int volume_rename(struct volume *v, uint64_t folder, const char *name, uint64_t new_folder,
                  const char *new_name);

/* A removed file keeps its content until each hold is released. */
int volume_hold(struct volume *v, uint64_t id);
void volume_release(struct volume *v, uint64_t id);

/* Shortens `to` at the end of the file. */
int volume_read(struct volume *v, uint64_t id, uint64_t offset, struct mbytes *to);
/* Writes all or nothing. */
int volume_write(struct volume *v, uint64_t id, uint64_t offset, struct bytes from);
/* Also frees what was reserved beyond that size. */
int volume_truncate(struct volume *v, uint64_t id, uint64_t size);
/* Allocates space, and keeps the file's size. */
int volume_reserve(struct volume *v, uint64_t id, uint64_t size);

#endif
