// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_KEPT_FILES_H
#define ADMIN_SUPERVISOR_KEPT_FILES_H

/* A few small files say what a folder is, and without them its journal or its CAS could not be
 * started again. The supervisor remembers them, and puts back those that are deleted. */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

enum { KEPT_FILES = 6 };

struct kept_files {
    struct kept_file {
        uint8_t *bytes; /* NULL: it has not been seen */
        size_t n;
        struct stat stamp;
    } at[KEPT_FILES];
};

/* Files are put back only beside a process whose data they belong to. */
void kept_files_tend(struct kept_files *k, int dir, bool has_cas, bool has_replica);
void kept_files_free(struct kept_files *k);

#endif
