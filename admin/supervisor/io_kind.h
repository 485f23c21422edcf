// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_IO_KIND_H
#define ADMIN_SUPERVISOR_IO_KIND_H

/* What the values of --io mean for `avocado up` and `join`. */

#include <stdbool.h>
#include <string.h>

static inline bool io_is_split(const char *io)
{
    return strcmp(io, "ring") == 0 || strcmp(io, "ring+shm") == 0;
}

static inline bool io_has_shm(const char *io)
{
    return strcmp(io, "shm") == 0 || strcmp(io, "ring+shm") == 0;
}

#endif
