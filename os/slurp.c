// SPDX-License-Identifier: Apache-2.0
#include "os/slurp.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { FIRST_CHUNK = 4096 };

/* Room for at least one more byte beyond n, doubling; false when there is no memory. */
static bool grow(uint8_t **p, size_t n, size_t *cap)
{
    size_t want = *cap == 0 ? FIRST_CHUNK : *cap * 2;
    uint8_t *q;

    if (n + 1 < *cap) {
        return true;
    }
    q = realloc(*p, want);
    if (q == NULL) {
        return false;
    }
    *p = q;
    *cap = want;
    return true;
}

enum slurp_result slurp_first(int fd, size_t max, uint8_t **ret, size_t *ret_n, bool *ret_is_all)
{
    uint8_t *p = NULL;
    size_t n = 0, cap = 0;
    ssize_t got = 1;

    while (got != 0 && n < max) {
        size_t room;

        if (!grow(&p, n, &cap)) {
            errno = ENOMEM;
            break;
        }
        room = cap - n - 1;
        got = read(fd, p + n, room < max - n ? room : max - n);
        if (got < 0 && errno != EINTR) {
            break;
        }
        n += got < 0 ? 0 : (size_t)got;
    }
    if (got < 0 || p == NULL || (got != 0 && n < max)) {
        free(p);
        return SLURP_FAILED;
    }
    p[n] = '\0';
    *ret = p;
    *ret_n = n;
    *ret_is_all = got == 0;
    return SLURP_OK;
}

enum slurp_result slurp(int fd, size_t max, uint8_t **ret, size_t *ret_n)
{
    bool is_all = false;
    enum slurp_result result = slurp_first(fd, max + 1, ret, ret_n, &is_all);

    if (result == SLURP_OK && !is_all) {
        free(*ret);
        *ret = NULL;
        errno = EFBIG;
        return SLURP_TOO_BIG;
    }
    return result;
}

enum slurp_result slurp_at(int dir, const char *path, size_t max, uint8_t **ret, size_t *ret_n)
{
    int fd = openat(dir, path, O_RDONLY | O_CLOEXEC | O_NOCTTY), saved;
    enum slurp_result result;

    if (fd < 0) {
        return SLURP_FAILED;
    }
    result = slurp(fd, max, ret, ret_n);
    saved = errno;
    (void)close(fd);
    errno = saved;
    return result;
}

bool path_beside_program(const char *name, int mode, char to[static PATH_MAX])
{
    char own[PATH_MAX];
    ssize_t n = readlink("/proc/self/exe", own, sizeof(own));
    const char *slash = n > 0 ? memrchr(own, '/', (size_t)n) : NULL;

    return slash != NULL &&
           snprintf(to, PATH_MAX, "%.*s/%s", (int)(slash - own), own, name) < PATH_MAX &&
           access(to, mode) == 0;
}
