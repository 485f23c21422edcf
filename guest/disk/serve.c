// SPDX-License-Identifier: Apache-2.0
#include "guest/disk/serve.h"

#include "common/check.h"

#define FUSE_USE_VERSION 312
#include <fuse_lowlevel.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* Each shard of a replica can have a flush and an allocation under way. */
enum { THREADS_MAX = 160 };

/* All changes pass through the kernel, so its caches do not become stale. */
enum { CACHE_SECONDS = 3600 };

static struct volume *volume_of(fuse_req_t request)
{
    return fuse_req_userdata(request);
}

static struct stat stat_of(const struct file_status *f)
{
    return (struct stat){.st_ino = f->id,
                         .st_mode = f->is_folder ? S_IFDIR | 0700 : S_IFREG | 0600,
                         .st_nlink = !f->is_removed,
                         .st_size = (off_t)f->size,
                         .st_blocks = (blkcnt_t)(f->blocks * (VOLUME_BLOCK / S_BLKSIZE))};
}

/* Returns false if it has sent the error. */
static bool succeeded(fuse_req_t request, int error)
{
    if (error != 0) {
        (void)fuse_reply_err(request, error);
    }
    return error == 0;
}

static void reply_entry(fuse_req_t request, int error, const struct file_status *f)
{
    if (succeeded(request, error)) {
        const struct fuse_entry_param entry = {.ino = f->id,
                                               .attr = stat_of(f),
                                               .attr_timeout = CACHE_SECONDS,
                                               .entry_timeout = CACHE_SECONDS};

        (void)fuse_reply_entry(request, &entry);
    }
}

static void on_init(void *volume, struct fuse_conn_info *connection)
{
    (void)volume;
    /* The kernel then sends O_TRUNC as a truncation, and asks for no attributes before a read. */
    connection->want &= ~(unsigned)(FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_AUTO_INVAL_DATA);
}

static void on_lookup(fuse_req_t request, fuse_ino_t folder, const char *name)
{
    struct file_status f;

    reply_entry(request, volume_find(volume_of(request), folder, name, &f), &f);
}

static void on_getattr(fuse_req_t request, fuse_ino_t id, struct fuse_file_info *info)
{
    struct file_status f;

    (void)info;
    if (succeeded(request, volume_status(volume_of(request), id, &f))) {
        const struct stat attributes = stat_of(&f);

        (void)fuse_reply_attr(request, &attributes, CACHE_SECONDS);
    }
}

static void on_setattr(fuse_req_t request, fuse_ino_t id, struct stat *attributes, int which,
                       struct fuse_file_info *info)
{
    if ((which & FUSE_SET_ATTR_SIZE) == 0 ||
        succeeded(request,
                  volume_truncate(volume_of(request), id, (uint64_t)attributes->st_size))) {
        on_getattr(request, id, info);
    }
}

static void on_mknod(fuse_req_t request, fuse_ino_t folder, const char *name, mode_t mode,
                     dev_t device)
{
    struct file_status f;

    (void)device;
    reply_entry(request,
                S_ISREG(mode) ? volume_create(volume_of(request), folder, name, false, &f) : EPERM,
                &f);
}

static void on_mkdir(fuse_req_t request, fuse_ino_t folder, const char *name, mode_t mode)
{
    struct file_status f;

    (void)mode;
    reply_entry(request, volume_create(volume_of(request), folder, name, true, &f), &f);
}

static void on_remove(fuse_req_t request, fuse_ino_t folder, const char *name)
{
    (void)fuse_reply_err(request, volume_remove(volume_of(request), folder, name));
}

/* The kernel has already refused RENAME_NOREPLACE for a name that exists. */
static void on_rename(fuse_req_t request, fuse_ino_t folder, const char *name,
                      fuse_ino_t new_folder, const char *new_name, unsigned flags)
{
    if (succeeded(request, flags == 0 || flags == RENAME_NOREPLACE ? 0 : EINVAL)) {
        (void)fuse_reply_err(request,
                             volume_rename(volume_of(request), folder, name, new_folder, new_name));
    }
}

static void on_open(fuse_req_t request, fuse_ino_t id, struct fuse_file_info *info)
{
    struct volume *v = volume_of(request);

    info->keep_cache = 1;
    if (succeeded(request, volume_hold(v, id)) && fuse_reply_open(request, info) != 0) {
        volume_release(v, id);
    }
}

static void on_release(fuse_req_t request, fuse_ino_t id, struct fuse_file_info *info)
{
    (void)info;
    volume_release(volume_of(request), id);
    (void)fuse_reply_err(request, 0);
}

static void on_read(fuse_req_t request, fuse_ino_t id, size_t size, off_t offset,
                    struct fuse_file_info *info)
{
    struct mbytes buffer = {malloc(size + 1), size};

    (void)info;
    CHECK(buffer.p != NULL);
    if (succeeded(request, volume_read(volume_of(request), id, (uint64_t)offset, &buffer))) {
        (void)fuse_reply_buf(request, (const char *)buffer.p, buffer.n);
    }
    free(buffer.p);
}

static void on_write(fuse_req_t request, fuse_ino_t id, const char *data, size_t size, off_t offset,
                     struct fuse_file_info *info)
{
    const struct bytes from = {(const uint8_t *)data, size};

    (void)info;
    if (succeeded(request, volume_write(volume_of(request), id, (uint64_t)offset, from))) {
        (void)fuse_reply_write(request, size);
    }
}

static void on_fsync(fuse_req_t request, fuse_ino_t id, int is_data_only,
                     struct fuse_file_info *info)
{
    (void)id;
    (void)is_data_only;
    (void)info;
    volume_flush(volume_of(request));
    (void)fuse_reply_err(request, 0);
}

static void on_fallocate(fuse_req_t request, fuse_ino_t id, int mode, off_t offset, off_t length,
                         struct fuse_file_info *info)
{
    (void)info;
    if (succeeded(request, mode == FALLOC_FL_KEEP_SIZE ? 0 : EOPNOTSUPP)) {
        (void)fuse_reply_err(
            request, volume_reserve(volume_of(request), id, (uint64_t)offset + (uint64_t)length));
    }
}

static void on_readdir(fuse_req_t request, fuse_ino_t id, size_t size, off_t offset,
                       struct fuse_file_info *info)
{
    char *buffer = malloc(size + 1);
    uint64_t cursor = (uint64_t)offset;
    size_t used = 0;
    struct file_status f;

    (void)info;
    CHECK(buffer != NULL);
    while (volume_list(volume_of(request), id, &cursor, &f)) {
        const struct stat attributes = stat_of(&f);
        const size_t n = fuse_add_direntry(request, buffer + used, size - used, f.name, &attributes,
                                           (off_t)cursor);

        if (n > size - used) {
            break;
        }
        used += n;
    }
    (void)fuse_reply_buf(request, buffer, used);
    free(buffer);
}

static void on_statfs(fuse_req_t request, fuse_ino_t id)
{
    const struct volume_usage usage = volume_usage(volume_of(request));
    const struct statvfs reply = {.f_bsize = VOLUME_BLOCK,
                                  .f_frsize = VOLUME_BLOCK,
                                  .f_blocks = usage.blocks,
                                  .f_bfree = usage.free_blocks,
                                  .f_bavail = usage.free_blocks,
                                  .f_files = VOLUME_FILES_MAX,
                                  .f_ffree = usage.free_files,
                                  .f_namemax = VOLUME_NAME_MAX};

    (void)id;
    (void)fuse_reply_statfs(request, &reply);
}

static const struct fuse_lowlevel_ops OPERATIONS = {
    .init = on_init,
    .lookup = on_lookup,
    .getattr = on_getattr,
    .setattr = on_setattr,
    .mknod = on_mknod,
    .mkdir = on_mkdir,
    .unlink = on_remove,
    .rmdir = on_remove,
    .rename = on_rename,
    .open = on_open,
    .release = on_release,
    .read = on_read,
    .write = on_write,
    .fsync = on_fsync,
    .fsyncdir = on_fsync,
    .fallocate = on_fallocate,
    .readdir = on_readdir,
    .statfs = on_statfs,
};

bool serve_volume(struct volume *v, const char *mount)
{
    char *words[] = {program_invocation_short_name, NULL};
    struct fuse_args arguments = FUSE_ARGS_INIT(1, words);
    struct fuse_session *session = fuse_session_new(&arguments, &OPERATIONS, sizeof(OPERATIONS), v);
    struct fuse_loop_config *loop = fuse_loop_cfg_create();

    CHECK(session != NULL && loop != NULL);
    fuse_loop_cfg_set_max_threads(loop, THREADS_MAX);
    const bool is_unmounted =
        fuse_session_mount(session, mount) == 0 && fuse_session_loop_mt(session, loop) == 0;

    fuse_loop_cfg_destroy(loop);
    fuse_session_destroy(session);
    fuse_opt_free_args(&arguments);
    return is_unmounted;
}
