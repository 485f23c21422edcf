// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONFIG_FILE_H
#define TRUSTED_CONFIG_FILE_H

/* Reads small files at start: bounded, never twice. CFG-7 */

#include "common/bytes.h"
#include "trusted/config/cluster.h"

enum file_kind {
    FILE_PUBLIC = 1,
    FILE_SECRET, /* POLICY unless only its owner, who must be us or root, may read or write it */
};

/* The whole file in a heap block with a zero byte after it (not counted). IO, POLICY, TOO_BIG (more
 * than `max` bytes). file_free wipes and frees; NULL is allowed. */
enum err file_read(const char *path, enum file_kind kind, size_t max, char **ret, size_t *ret_n,
                   struct explain *why);
void file_free(char *text, size_t n);
/* Reads until the end or until the room is used up. IO: errno says why. */
enum err file_read_into(int fd, struct mbytes to, size_t *ret_n);
/* The file has exactly this text. */
bool file_holds(const char *path, const char *text);

#endif
