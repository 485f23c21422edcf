// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SECRET_LINE_H
#define ADMIN_SECRET_LINE_H

/*
 * Reads a password, passphrase or PIN from a file. Editors and shells differ in encoding,
 * byte-order mark and line end, and all of those give the same secret.
 */

#include "trusted/config/explain.h"

#include <stdbool.h>
#include <stddef.h>

enum { SECRET_LINE_MAX = 512 };

struct secret_line {
    char text[SECRET_LINE_MAX + 1]; /* UTF-8 if the file has a mark; empty after a failure */
    /* The file's own bytes before its first zero byte or line end, for
     * older/misread_passphrase.h. It is set after a failure too. */
    char undecoded[SECRET_LINE_MAX + 1];
};

/* Reads no further than the first line, because a pipe may hold more. With `is_whole_file` it reads
 * on, and refuses a second line. *why does not name the file. The caller wipes *ret. IO,
 * MALFORMED */
enum err secret_line_read(int fd, bool is_whole_file, size_t max, struct secret_line *ret,
                          struct explain *why);

#endif
