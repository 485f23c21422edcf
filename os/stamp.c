// SPDX-License-Identifier: Apache-2.0
#include "os/stamp.h"

#include "os/enclave.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

/* Gramine answers stat from what it saw first, so there the contents count: by FNV-1a. */
static bool stamp_contents(const char *path, struct file_stamp *ret)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    uint8_t piece[4096];
    ssize_t n;

    if (fd < 0) {
        return false;
    }
    while ((n = read(fd, piece, sizeof(piece))) > 0) {
        for (ssize_t i = 0; i < n; i++) {
            ret->changed = (ret->changed ^ piece[i]) * UINT64_C(0x100000001b3);
        }
        ret->bytes += (uint64_t)n;
    }
    explicit_bzero(piece, sizeof(piece)); /* It may be a key. */
    (void)close(fd);
    return true;
}

bool file_stamp(const char *path, struct file_stamp *ret)
{
    struct stat st;

    *ret = (struct file_stamp){0};
    if (enclave_runs_us()) {
        return stamp_contents(path, ret);
    }
    if (stat(path, &st) != 0) {
        return false;
    }
    *ret = (struct file_stamp){.inode = (uint64_t)st.st_ino,
                               .bytes = (uint64_t)st.st_size,
                               .changed = (uint64_t)st.st_ctim.tv_sec * 1000000000 +
                                          (uint64_t)st.st_ctim.tv_nsec};
    return true;
}
