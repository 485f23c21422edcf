// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_LOG_COPY_H
#define CLI_DATA_LOG_COPY_H

/*
 * The file of `audit --append`, which gets each record of the access log once, however often the
 * command is interrupted. The file's last complete line says where to go on. FILE.cursor says the
 * same for when the file has been rotated away, and FILE.lock keeps a second writer out.
 */

#include "cli/data/log_reader.h"
#include "trusted/config/explain.h"

struct log_copy;

/* Removes an incomplete last line. Sets *cursor to where the copy ends, and leaves it as it is if
 * nothing has been copied yet. IO, BUSY, USAGE */
enum err log_copy_open(const char *path, struct log_copy **ret, struct log_cursor *cursor,
                       struct explain *why);
/* Adds the record's line of JSON, unless the file has it. Failures show at the next flush. */
void log_copy_add(struct log_copy *c, const struct log_record *r, const char *line);
/* Puts the lines on the disk, and notices a rotation. IO: nothing more is written. */
enum err log_copy_flush(struct log_copy *c, struct explain *why);
void log_copy_close(struct log_copy *c); /* NULL is allowed */

#endif
