// SPDX-License-Identifier: Apache-2.0
/*
 * The operations on files. Two rules make them safe against power cuts:
 *
 * - A block is freed only when the flushed table has no content in it.
 * - Content is overwritten only when no table that could be loaded has a checksum of it.
 */
#include "guest/disk/volume.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "guest/disk/table.h"

#include <errno.h>
#include <stdckdint.h>
#include <stdlib.h>

static void lock(struct volume *v)
{
    (void)pthread_mutex_lock(&v->lock);
}

static void unlock(struct volume *v)
{
    (void)pthread_mutex_unlock(&v->lock);
}

static void commit_change(struct volume *v)
{
    v->is_dirty = true;
    table_commit(v);
}

bool volume_format(const struct device *device)
{
    struct volume *v = table_new(device);
    const bool is_done = table_install(v);

    volume_free(v);
    return is_done;
}

struct volume *volume_open(const struct device *device)
{
    struct volume *v = table_new(device);

    if (!table_load(v)) {
        volume_free(v);
        return NULL;
    }
    /* This supersedes the checksums of the loaded table, and replaces a torn one. */
    v->is_dirty = true;
    volume_flush(v);
    return v;
}

void volume_free(struct volume *v)
{
    for (size_t i = 0; i < v->files_end; i++) {
        free(v->files[i].extents.list);
    }
    free(v->space.list);
    free(v->stored[0].p);
    free(v->stored[1].p);
    free(v);
}

void volume_flush(struct volume *v)
{
    lock(v);
    table_commit(v);
    unlock(v);
}

struct volume_usage volume_usage(struct volume *v)
{
    lock(v);
    table_update_size(v);
    struct volume_usage usage = {v->blocks, v->space.blocks, VOLUME_FILES_MAX};

    for (size_t i = 0; i < v->files_end; i++) {
        usage.free_files -= v->files[i].id != 0;
    }
    unlock(v);
    return usage;
}

/* ---- names ---- */

static struct file *by_id(struct volume *v, uint64_t id)
{
    struct file *f = &v->files[(id - 1) % VOLUME_FILES_MAX];

    return id != 0 && f->id == id ? f : NULL;
}

static bool is_in(const struct file *f, uint64_t folder)
{
    return f->folder != NULL && f->folder->id == folder;
}

/* Without a name it finds any entry of the folder. */
static struct file *by_name(struct volume *v, uint64_t folder, const char *name)
{
    for (struct file *f = v->files; f < v->files + v->files_end; f++) {
        if (is_in(f, folder) && (name == NULL || strcmp(f->name, name) == 0)) {
            return f;
        }
    }
    return NULL;
}

static bool is_removed(const struct file *f)
{
    return f->folder == NULL && f->id != VOLUME_ROOT;
}

static int describe(const struct file *f, struct file_status *ret)
{
    if (f == NULL) {
        return ENOENT;
    }
    *ret = (struct file_status){f->id, f->size, f->extents.blocks, f->is_folder, is_removed(f), ""};
    memcpy(ret->name, f->name, sizeof(ret->name));
    return 0;
}

int volume_status(struct volume *v, uint64_t id, struct file_status *ret)
{
    lock(v);
    const int error = describe(by_id(v, id), ret);

    unlock(v);
    return error == 0 ? 0 : ESTALE;
}

int volume_find(struct volume *v, uint64_t folder, const char *name, struct file_status *ret)
{
    lock(v);
    const int error = describe(by_name(v, folder, name), ret);

    unlock(v);
    return error;
}

bool volume_list(struct volume *v, uint64_t folder, uint64_t *cursor, struct file_status *ret)
{
    bool is_found = false;

    lock(v);
    while (!is_found && *cursor < v->files_end) {
        const struct file *f = &v->files[(*cursor)++];

        is_found = is_in(f, folder) && describe(f, ret) == 0;
    }
    unlock(v);
    return is_found;
}

static int check_new_name(const struct volume *v, const struct file *folder, const char *name)
{
    if (folder == NULL || !folder->is_folder || is_removed(folder)) {
        return ENOENT;
    }
    if (strlen(name) > VOLUME_NAME_MAX) {
        return ENAMETOOLONG;
    }
    return table_spare(v) < TABLE_FILE_LEN + strlen(name) ? ENOSPC : 0;
}

int volume_create(struct volume *v, uint64_t folder, const char *name, bool is_folder,
                  struct file_status *ret)
{
    struct file *f = NULL;

    lock(v);
    int error =
        by_name(v, folder, name) != NULL ? EEXIST : check_new_name(v, by_id(v, folder), name);

    for (size_t i = 0; error == 0 && f == NULL && i < VOLUME_FILES_MAX; i++) {
        f = table_add(v, i, by_id(v, folder), (struct bytes){(const uint8_t *)name, strlen(name)});
    }
    if (f != NULL) {
        f->is_folder = is_folder;
        v->is_dirty = true;
        error = describe(f, ret);
    } else if (error == 0) {
        error = ENOSPC;
    }
    unlock(v);
    return error;
}

static void release(struct volume *v, struct file *f)
{
    CHECK(f != NULL && f->holds > 0);
    if (--f->holds == 0 && is_removed(f)) {
        extents_shrink(&f->extents, &v->space, 0);
        free(f->extents.list);
        memset(f, 0, sizeof(*f));
    }
}

static void commit_removal(struct volume *v, struct file *f)
{
    f->folder = NULL;
    f->holds++;
    commit_change(v);
    release(v, f);
}

int volume_remove(struct volume *v, uint64_t folder, const char *name)
{
    int error = 0;

    lock(v);
    struct file *f = by_name(v, folder, name);

    if (f == NULL) {
        error = ENOENT;
    } else if (by_name(v, f->id, NULL) != NULL) {
        error = ENOTEMPTY;
    } else {
        commit_removal(v, f);
    }
    unlock(v);
    return error;
}

int volume_rename(struct volume *v, uint64_t folder, const char *name, uint64_t new_folder,
                  const char *new_name)
{
    lock(v);
    struct file *f = by_name(v, folder, name), *replaced = by_name(v, new_folder, new_name);
    int error = f == NULL ? ENOENT : check_new_name(v, by_id(v, new_folder), new_name);

    if (error == 0 && replaced != NULL && by_name(v, replaced->id, NULL) != NULL) {
        error = ENOTEMPTY;
    }
    if (error == 0 && f != replaced) {
        f->folder = by_id(v, new_folder);
        memcpy(f->name, new_name, strlen(new_name) + 1);
        if (replaced != NULL) {
            commit_removal(v, replaced);
        } else {
            commit_change(v);
        }
    }
    unlock(v);
    return error;
}

/* ESTALE makes the kernel look up the name again, which finds a file that has replaced this one. */
int volume_hold(struct volume *v, uint64_t id)
{
    lock(v);
    struct file *f = by_id(v, id);

    if (f != NULL) {
        f->holds++;
    }
    unlock(v);
    return f == NULL ? ESTALE : 0;
}

void volume_release(struct volume *v, uint64_t id)
{
    lock(v);
    release(v, by_id(v, id));
    unlock(v);
}

/* ---- content ---- */

/* Takes the lock and the file, or returns NULL with neither. */
static struct file *begin_access(struct volume *v, uint64_t id)
{
    lock(v);
    struct file *f = by_id(v, id);

    if (f == NULL || f->is_folder) {
        unlock(v);
        return NULL;
    }
    f->holds++;
    while (f->is_busy) {
        (void)pthread_cond_wait(&v->changed, &v->lock);
    }
    f->is_busy = true;
    return f;
}

static int end_access(struct volume *v, struct file *f, int error)
{
    f->is_busy = false;
    release(v, f);
    (void)pthread_cond_broadcast(&v->changed);
    unlock(v);
    return error;
}

static bool reserve(struct volume *v, struct file *f, uint64_t size)
{
    if (blocks_for(size) <= f->extents.blocks) {
        return true;
    }
    table_update_size(v);
    v->is_dirty = true;
    return extents_grow(&f->extents, &v->space, blocks_for(size),
                        f->extents.count + table_spare(v) / TABLE_EXTENT_LEN);
}

/* Appends until the file has that size: zeros if `from` is NULL. */
static void append(struct volume *v, struct file *f, const uint8_t *from, uint64_t size)
{
    while (f->size < size) {
        const size_t n = lesser(size - f->size, TAIL_MAX);
        /* The kernel would read a block from the device to write a part of it. */
        const size_t padded = blocks_for(f->size + n) * VOLUME_BLOCK - f->size;
        uint8_t *buffer = calloc(1, padded);

        CHECK(buffer != NULL);
        if (f->size - f->tail_start + n > TAIL_MAX) {
            table_commit(v);
        }
        unlock(v);
        if (from != NULL) {
            memcpy(buffer, from, n);
            from += n;
        }
        file_store(v, f, f->size, (struct bytes){buffer, padded});
        lock(v);
        (void)XXH64_update(&f->tail_hash, buffer, n);
        f->size += n;
        v->is_dirty = true;
        free(buffer);
    }
}

static void overwrite(struct volume *v, struct file *f, uint64_t offset, struct bytes from)
{
    while (f->tail_start < f->size || f->tail_sequence >= v->flushed_sequence) {
        commit_change(v);
    }
    unlock(v);
    file_store(v, f, offset, from);
    lock(v);
    v->is_dirty = true;
}

int volume_read(struct volume *v, uint64_t id, uint64_t offset, struct mbytes *to)
{
    struct file *f = begin_access(v, id);

    if (f == NULL) {
        return ESTALE;
    }
    to->n = offset < f->size ? lesser(to->n, f->size - offset) : 0;
    unlock(v);
    file_load(v, f, offset, *to);
    lock(v);
    return end_access(v, f, 0);
}

int volume_write(struct volume *v, uint64_t id, uint64_t offset, struct bytes from)
{
    struct file *f = begin_access(v, id);
    uint64_t end;

    if (f == NULL) {
        return ESTALE;
    }
    if (ckd_add(&end, offset, from.n) || !reserve(v, f, end)) {
        return end_access(v, f, ENOSPC);
    }
    append(v, f, NULL, offset);
    const size_t overlap = lesser(from.n, f->size - offset);

    if (overlap > 0) {
        overwrite(v, f, offset, (struct bytes){from.p, overlap});
    }
    append(v, f, from.p + overlap, end);
    return end_access(v, f, 0);
}

int volume_truncate(struct volume *v, uint64_t id, uint64_t size)
{
    struct file *f = begin_access(v, id);

    if (f == NULL) {
        return ESTALE;
    }
    if (!reserve(v, f, size)) {
        return end_access(v, f, ENOSPC);
    }
    append(v, f, NULL, size);
    if (size < f->size) {
        if (size > f->tail_start) { /* There is no checksum of a part of the tail. */
            table_commit(v);
        }
        f->size = size;
        file_start_tail(f);
        commit_change(v);
    }
    extents_shrink(&f->extents, &v->space, blocks_for(size));
    v->is_dirty = true;
    return end_access(v, f, 0);
}

int volume_reserve(struct volume *v, uint64_t id, uint64_t size)
{
    struct file *f = begin_access(v, id);

    if (f == NULL) {
        return ESTALE;
    }
    return end_access(v, f, reserve(v, f, size) ? 0 : ENOSPC);
}
