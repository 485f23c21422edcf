// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_CELLS_H
#define CLI_DATA_CELLS_H

/*
 * Splits the rows of CSV and TSV into cells, as in RFC 4180: a cell that begins with a quote ends
 * at the next single one, and may hold separators, doubled quotes and line ends. A quote elsewhere
 * is an ordinary character.
 */

#include "common/bytes.h"
#include "trusted/config/explain.h"

enum { CELLS_MAX = 256 }; /* Later cells of a row are only counted. */

enum cell_state { CELL_START, CELL_BARE, CELL_QUOTED, CELL_CLOSED };

/* An all-zero struct with a separator is ready for the first row. */
struct cells {
    uint8_t separator;
    bool ignores_quotes;
    bool skips_spaces; /* after a separator */
    enum cell_state state;
    uint8_t *text; /* the cells of the row, back to back */
    size_t n, cap;
    size_t ends[CELLS_MAX];
    size_t count;
    size_t filled;       /* the count without empty cells at the end */
    bool has_quoted;     /* a cell of this row stands in quotes */
    bool has_bare_quote; /* another has a quote in it, which a quoting writer would not leave */
};

/* Takes a line without its LF. OK: the row is complete. BUSY: a quoted cell goes on in the next
 * line. MALFORMED, TOO_BIG, FULL. */
enum err cells_add_line(struct cells *c, struct bytes line, struct explain *why);
/* Counts from 0. A cell that the row lacks is empty. It may be changed until the next line. */
struct mbytes cells_at(const struct cells *c, size_t index);
/* Copies the row into an all-zero struct. FULL */
enum err cells_copy(const struct cells *from, struct cells *to, struct explain *why);
void cells_free(struct cells *c);

enum { CELLS_TAB = 1, CELLS_COMMA = 2, CELLS_SEMICOLON = 4 };
/* Which of these stand outside quoted cells. */
unsigned cells_separators(struct bytes line);

#endif
