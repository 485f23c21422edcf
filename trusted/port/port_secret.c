// SPDX-License-Identifier: Apache-2.0
#include "trusted/port/port_secret.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef SYS_memfd_secret
#define SYS_memfd_secret 447 /* the same number on all architectures that have it */
#endif

static void *map_untouched(size_t bytes)
{
    int fd = (int)syscall(SYS_memfd_secret, O_CLOEXEC), err;
    void *p;

    if (fd < 0) {
        return NULL;
    }
    p = ftruncate(fd, (off_t)bytes) != 0
            ? MAP_FAILED
            : mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    err = errno;
    (void)close(fd); /* the mapping stays; no descriptor is left for anyone to borrow */
    errno = err;
    return p == MAP_FAILED ? NULL : p;
}

/* The kernel writes into each page, so a page that cannot be had is an error and not SIGBUS. */
static bool take_pages(uint8_t *p, size_t bytes)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);

    for (size_t at = 0; at < bytes; at += page) {
        if (syscall(SYS_getrandom, p + at, 1, 0) != 1) {
            return false;
        }
        p[at] = 0;
    }
    return true;
}

/* Older kernels charge secret memory to the process when it is mapped. Newer ones charge each page
 * to the user when it is first touched, even with CAP_IPC_LOCK, and answer with SIGBUS beyond the
 * limit. One page under a limit of zero tells which kind this is. */
static bool is_charged_on_touch(const struct rlimit *limit)
{
    const struct rlimit none = {0, limit->rlim_max};
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    uint8_t *p = map_untouched(page);
    bool is_charged;

    if (p == NULL) {
        return false;
    }
    is_charged = setrlimit(RLIMIT_MEMLOCK, &none) == 0 && !take_pages(p, page);
    (void)setrlimit(RLIMIT_MEMLOCK, limit);
    (void)munmap(p, page);
    return is_charged;
}

size_t port_secret_quota(void)
{
    const struct rlimit unlimited = {RLIM_INFINITY, RLIM_INFINITY};
    struct rlimit limit = {0};

    if (getrlimit(RLIMIT_MEMLOCK, &limit) != 0) {
        return SIZE_MAX;
    }
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_MEMLOCK, &limit);
    if (!is_charged_on_touch(&limit) || setrlimit(RLIMIT_MEMLOCK, &unlimited) == 0) {
        return SIZE_MAX;
    }
    return limit.rlim_cur;
}

void *port_secret_map(size_t bytes, size_t quota)
{
    void *p = map_untouched(bytes);

    /* Other processes of the user share the quota, so only pages that we hold are certain. */
    if (p != NULL && quota != SIZE_MAX && (bytes > quota || !take_pages(p, bytes))) {
        (void)munmap(p, bytes);
        errno = ENOMEM;
        return NULL;
    }
    return p;
}
