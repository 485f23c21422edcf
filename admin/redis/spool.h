// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_SPOOL_H
#define ADMIN_REDIS_SPOOL_H

/* Bytes that wait in temporary files, under a key that only this process has. */

#include "admin/objects/spill_file.h"
#include "admin/redis/outcome.h"

/* Written once, then read; setting read_n to 0 reads it again. All zero is an empty one. */
struct spool {
    struct spill_file *file;
    uint64_t length, read_n;
    bool has_failed;
};

void spool_write(struct spool *s, struct outcome *o, struct bytes more);
/* The next bytes, in `room`; none at the end. */
struct bytes spool_read(struct spool *s, struct outcome *o, struct mbytes room);
void spool_close(struct spool *s);

/* A queue that keeps only its newest bytes in memory. */
struct backlog {
    struct spool oldest, older;
    struct buffer newest;
};

/* Empties `from`. */
void backlog_add(struct backlog *b, struct outcome *o, struct buffer *from);
/* Appends some of the oldest bytes to `to`. False: there are none. */
bool backlog_take(struct backlog *b, struct outcome *o, struct buffer *to);
void backlog_close(struct backlog *b);

#endif
