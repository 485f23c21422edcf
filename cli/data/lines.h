// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_LINES_H
#define CLI_DATA_LINES_H

/*
 * The lines of a file that is read twice: once to judge all of it, once to use it. What cannot be
 * read twice (a pipe) is kept in memory up to LINES_KEPT_MAX bytes, and beyond that in an encrypted
 * temporary file.
 */

#include "admin/objects/spill_file.h"
#include "cli/data/json_array.h"
#include "trusted/config/explain.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { LINES_KEPT_MAX = 256 << 20 };

struct line {
    uint8_t *p; /* without its newline; may be changed, stays until the next call */
    size_t n;
    uint64_t number; /* from 1 */
    bool is_ended;   /* by a newline; the last one may not be */
};

struct lines {
    int fd;
    bool is_ours;  /* to close */
    uint64_t from; /* where a file that is read twice begins */
    uint8_t *kept; /* what was read already, else NULL */
    size_t kept_n;
    struct spill_file *rest; /* of a pipe, behind `kept`; may be NULL */
    uint64_t at;             /* how far this reading has come */
    uint8_t *buffer;
    size_t cap, next, end, searched; /* of the buffer: unread bytes, and how many have no newline */
    uint64_t number;
    bool ends_in_cr; /* The file has no LF, as old Macs saved it. */
    bool is_array;   /* Each object of a JSON array counts as a line. */
    struct json_array array;
    uint64_t array_newlines; /* of the present object */
    bool has_mark;
    const char *encoding; /* from which each line is converted, or NULL */
    uint8_t *converted;   /* the last line */
};

/* `path`: "-" is standard input. A byte-order mark is obeyed and goes away, unless `raw`. IO,
 * MALFORMED, TOO_BIG, FULL; *why does not name the file. */
enum err lines_open(const char *path, bool raw, struct lines *ret, struct explain *why);
/* Lines are converted from this encoding to UTF-8, unless the file has a byte-order mark. USAGE. */
enum err lines_set_encoding(struct lines *l, const char *name, struct explain *why);
/* Before the first line: sets `ends_in_cr`, and if that is allowed `is_array`. IO */
enum err lines_find_form(struct lines *l, bool may_be_array, struct explain *why);
/* NOT_FOUND: there are no more. IO, MALFORMED, TOO_BIG, FULL. */
enum err lines_next(struct lines *l, struct line *ret, struct explain *why);
void lines_rewind(struct lines *l);
/* An all-zero struct is allowed. */
void lines_close(struct lines *l);

#endif
