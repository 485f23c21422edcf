// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_OBJECTS_SPILL_FILE_H
#define ADMIN_OBJECTS_SPILL_FILE_H

/*
 * An append-only sequence of bytes with random access. Its end is in memory, and the rest is in a
 * temporary file, encrypted under a key that only this process has. Where no file can be created,
 * all of it stays in memory.
 */

#include "common/bytes.h"

#include <stdio.h>

struct spill_file;

/* `create` opens the temporary file once that is needed, and may be NULL. NULL: out of memory. */
struct spill_file *spill_file_new(FILE *(*create)(void));
/* One that keeps at most 64 KiB in memory. It takes `file` over. NULL: that is NULL, or out of
 * memory. */
struct spill_file *spill_file_on_disk(FILE *file);
void spill_file_free(struct spill_file *f); /* NULL is allowed */
uint64_t spill_file_size(const struct spill_file *f);

/* False: errno says why, and the file must not be used any more. */
bool spill_file_append(struct spill_file *f, struct bytes more);
bool spill_file_read(struct spill_file *f, uint64_t offset, struct mbytes to);
/* Continues where the last read has ended, or at the start. */
bool spill_file_read_next(struct spill_file *f, struct mbytes to);

#endif
