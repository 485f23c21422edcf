// SPDX-License-Identifier: Apache-2.0
#ifndef OS_FILE_IDENTITY_H
#define OS_FILE_IDENTITY_H

/* Whether a path still leads to a file that a process keeps open. Writes to an open file succeed
 * even after it was deleted, replaced or hidden by a mount, but the next process will not find
 * it. */

#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <sys/stat.h>
#include <unistd.h>

static inline bool file_is_same(const struct stat *a, const struct stat *b)
{
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino;
}

static inline bool file_is_at(int fd, const char *path)
{
    struct stat own, found;

    return fstat(fd, &own) == 0 && stat(path, &found) == 0 && file_is_same(&own, &found);
}

/* Relative paths keep working under a mount over the working directory, or over one of its parents.
 * Returns false if this process cannot tell. */
static inline bool working_directory_is_hidden(void)
{
    char path[PATH_MAX];
    struct stat own, found;

    if (getcwd(path, sizeof(path)) == NULL || stat(".", &own) != 0) {
        return false;
    }
    return stat(path, &found) == 0 ? !file_is_same(&own, &found) : errno == ENOENT;
}

#endif
