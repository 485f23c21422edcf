// SPDX-License-Identifier: Apache-2.0
#ifndef OS_DISK_USAGE_H
#define OS_DISK_USAGE_H

/* The size of a file system and the space that is free in it. */

#include <stdint.h>
#include <sys/statfs.h>

/* Journals leave so much free for the CAS, the supervisor and the logs on the same disk. */
enum { DISK_LEFT_TO_OTHERS = 4 << 20 };

struct disk_usage {
    uint64_t size_bytes; /* 0: the file system does not say */
    uint64_t free_bytes; /* for an ordinary user */
};

/* `fd` is any file or folder in it. */
static inline struct disk_usage disk_usage_of(int fd)
{
    struct statfs s;

    if (fstatfs(fd, &s) != 0) {
        return (struct disk_usage){0};
    }
    uint64_t block = (uint64_t)(s.f_frsize != 0 ? s.f_frsize : s.f_bsize);

    return (struct disk_usage){s.f_blocks * block, s.f_bavail * block};
}

#endif
