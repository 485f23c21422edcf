// SPDX-License-Identifier: Apache-2.0
/* The file system of a guest's data disk. packaging/guest/root/data-disk runs it without privileges
 * and without a network, since the host can write any byte of that disk. */
#include "guest/disk/older/convert.h"
#include "guest/disk/serve.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

struct disk {
    const char *path;
    int fd;
};

/* After a failed write or flush the kernel may have dropped the pages, so nothing is retried. */
static _Noreturn void fail(const struct disk *d, const char *why)
{
    (void)fprintf(stderr, "avocado-disk: %s: %s\n", d->path, why);
    _exit(1);
}

static uint64_t checked(const struct disk *d, int64_t result)
{
    if (result < 0) {
        fail(d, strerror(errno));
    }
    return (uint64_t)result;
}

static size_t transferred(const struct disk *d, ssize_t result)
{
    if (result == 0) {
        fail(d, "it has shrunk, or was detached");
    }
    return checked(d, result);
}

static uint64_t disk_size(void *context)
{
    const struct disk *d = context;

    return checked(d, lseek(d->fd, 0, SEEK_END));
}

static void disk_read(void *context, uint64_t offset, struct mbytes to)
{
    const struct disk *d = context;

    for (size_t done = 0; done < to.n;) {
        done += transferred(d, pread(d->fd, to.p + done, to.n - done, (off_t)(offset + done)));
    }
}

static void disk_write(void *context, uint64_t offset, struct bytes from)
{
    const struct disk *d = context;

    for (size_t done = 0; done < from.n;) {
        done += transferred(d, pwrite(d->fd, from.p + done, from.n - done, (off_t)(offset + done)));
    }
}

static void disk_flush(void *context)
{
    const struct disk *d = context;

    (void)checked(d, fdatasync(d->fd));
}

static const char *serve(const struct device *device, const char *mount)
{
    struct volume *v = volume_open(device);

    if (v == NULL) {
        return "its file table is damaged, or the disk has shrunk";
    }
    const bool is_unmounted = serve_volume(v, mount);

    volume_flush(v);
    volume_free(v);
    return is_unmounted ? NULL : "the connection to FUSE failed";
}

int main(int argc, char **argv)
{
    const bool formats = argc == 3 && strcmp(argv[1], "format") == 0;
    const bool converts = argc == 3 && strcmp(argv[1], "convert") == 0;
    const bool serves = argc == 4 && strcmp(argv[1], "serve") == 0;
    const char *error = NULL;

    if (!formats && !converts && !serves) {
        (void)fputs("usage: avocado-disk format DISK | convert DISK | serve DISK /dev/fd/N\n",
                    stderr);
        return 2;
    }
    struct disk disk = {argv[2], open(argv[2], O_RDWR | O_CLOEXEC)};
    const struct device device = {&disk, disk_size, disk_read, disk_write, disk_flush};

    (void)checked(&disk, disk.fd);
    if (serves) {
        error = serve(&device, argv[3]);
    } else if (converts) {
        error = convert_ext4(&device);
    } else if (!volume_format(&device)) {
        error = "it is too small; attach a larger disk";
    }
    if (error != NULL) {
        fail(&disk, error);
    }
    return 0;
}
