// SPDX-License-Identifier: Apache-2.0
#include "admin/folder_space.h"

#include "os/disk_usage.h"
#include "os/replace.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

enum { RESERVE_BYTES = 3 << 20, FULL_BYTES = 1 << 20, PLENTY_BYTES = 16 << 20 };

_Static_assert(RESERVE_BYTES + FULL_BYTES <= DISK_LEFT_TO_OTHERS, "journals leave it alone");

static const char reserve_path[] = "run/reserve";

static bool has_less(int dir, uint64_t bytes)
{
    const struct disk_usage usage = disk_usage_of(dir);

    return usage.size_bytes != 0 && usage.free_bytes < bytes;
}

bool folder_space_is_full(int dir)
{
    return has_less(dir, FULL_BYTES);
}

void folder_space_release(int dir)
{
    if (folder_space_is_full(dir)) {
        (void)unlinkat(dir, reserve_path, 0);
    }
}

void folder_space_tend(int dir)
{
    int fd;

    if (has_less(dir, PLENTY_BYTES)) {
        folder_space_release(dir);
        return;
    }
    fd = openat(dir, reserve_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd >= 0) {
        (void)posix_fallocate(fd, 0, RESERVE_BYTES);
        (void)close(fd);
    }
}

/* A command and the supervisor may probe at the same time. */
static int probe(int dir, const char *path)
{
    const bool is_written = replace_file(dir, path, 0600 | REPLACE_CONCURRENT, "\n", 1);
    int failure = is_written || errno == ENOENT ? 0 : errno;

    (void)unlinkat(dir, path, 0);
    return failure;
}

int folder_space_probe(int dir, uint32_t node)
{
    char path[64];
    int failure;

    (void)snprintf(path, sizeof(path), "disk/node-%u/probe", node);
    failure = probe(dir, path);
    return failure != 0 ? failure : probe(dir, "run/probe");
}
