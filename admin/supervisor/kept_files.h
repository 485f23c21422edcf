// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_KEPT_FILES_H
#define ADMIN_SUPERVISOR_KEPT_FILES_H

/* Small files say what a folder is, and without them its journals or its CAS could not be started
 * again. The supervisor remembers them, and puts back those that are deleted or emptied. */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

enum { KEPT_FILES_MAX = 40 };

struct kept_files {
    struct kept_file {
        uint8_t *bytes; /* NULL: it has not been seen */
        size_t n;
        struct stat stamp;
    } at[KEPT_FILES_MAX];
};

/* Files are put back only beside a running process that they belong to. */
enum { KEPT_FOR_CAS = 1 << 0, KEPT_FOR_REPLICA = 1 << 1, KEPT_FOR_GATEWAY = 1 << 2 };

void kept_files_remember(struct kept_files *k, int dir);
/* `running` is a set of the flags above. */
void kept_files_restore(struct kept_files *k, int dir, unsigned running);
void kept_files_free(struct kept_files *k);

/* Returns a file without which this folder could not be started again, or NULL if none is missing.
 * It needs no supervisor. */
const char *kept_files_find_missing(int dir);

#endif
