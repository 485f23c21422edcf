// SPDX-License-Identifier: Apache-2.0
#include "cli/data/cells.h"

#include "common/limits.h"

#include <stdlib.h>
#include <string.h>

enum { ROW_BYTES_MAX = 6 * (KEY_MAX + VALUE_MAX) + 1024 };

static enum err reserve(struct cells *c, size_t more, struct explain *why)
{
    uint8_t *grown;

    if (c->n + more > ROW_BYTES_MAX) {
        explain(why, "the row is longer than a key and a value can be; is a quote not closed?");
        return ERR_TOO_BIG;
    }
    if (c->n + more <= c->cap) {
        return OK;
    }
    grown = realloc(c->text, 2 * (c->n + more));
    if (grown == NULL) {
        explain(why, "this process is out of memory");
        return ERR_FULL;
    }
    c->text = grown;
    c->cap = 2 * (c->n + more);
    return OK;
}

static void end_cell(struct cells *c, size_t begin)
{
    if (c->count < CELLS_MAX) {
        c->ends[c->count] = c->n;
    }
    c->count++;
    c->filled = c->n > begin ? c->count : c->filled;
    c->state = CELL_START;
}

static enum err refuse(struct cells *c, const char *what, struct explain *why)
{
    c->state = CELL_START;
    explain(why, "cell %zu: %s", c->count + 1, what);
    return ERR_MALFORMED;
}

/* A byte outside quotes that is no separator. */
static enum err add_unquoted(struct cells *c, uint8_t byte, struct explain *why)
{
    const bool is_quote = byte == '"' && !c->ignores_quotes;

    if (byte == '\r') {
        return refuse(c,
                      "a CR outside quotes, as old Macs ended lines, in a file that also has LF; "
                      "save it with LF or CR LF",
                      why);
    }
    if (c->state == CELL_CLOSED && !is_quote) {
        return refuse(
            c, "text follows the closing quote; a quote in a quoted cell is written twice", why);
    }
    if (byte == ' ' && c->skips_spaces && c->state == CELL_START && c->count > 0) {
        return OK;
    }
    if (is_quote && c->state == CELL_START) {
        c->has_quoted = true;
        c->state = CELL_QUOTED;
        return OK;
    }
    c->text[c->n++] = byte;
    c->has_bare_quote = c->has_bare_quote || (is_quote && c->state == CELL_BARE);
    c->state = c->state == CELL_CLOSED ? CELL_QUOTED : CELL_BARE;
    return OK;
}

enum err cells_add_line(struct cells *c, struct bytes line, struct explain *why)
{
    size_t begin = 0; /* of the cell; one that goes on from the last line is not empty anyway */

    if (c->state != CELL_QUOTED) {
        c->n = c->count = c->filled = 0;
        c->has_quoted = c->has_bare_quote = false;
    }
    TRY(reserve(c, line.n + 1, why));
    for (size_t i = 0; i < line.n; i++) {
        const uint8_t byte = line.p[i];

        if (c->state == CELL_QUOTED && byte == '"') {
            c->state = CELL_CLOSED;
        } else if (c->state == CELL_QUOTED) {
            c->text[c->n++] = byte;
        } else if (byte == c->separator) {
            end_cell(c, begin);
            begin = c->n;
        } else if (byte != '\r' || i + 1 < line.n) {
            TRY(add_unquoted(c, byte, why));
        }
    }
    if (c->state == CELL_QUOTED) {
        c->text[c->n++] = '\n';
        return ERR_BUSY;
    }
    end_cell(c, begin);
    return OK;
}

struct mbytes cells_at(const struct cells *c, size_t index)
{
    size_t begin;

    if (index >= c->count || index >= CELLS_MAX) {
        return (struct mbytes){c->text, 0};
    }
    begin = index == 0 ? 0 : c->ends[index - 1];
    return (struct mbytes){c->text + begin, c->ends[index] - begin};
}

enum err cells_copy(const struct cells *from, struct cells *to, struct explain *why)
{
    TRY(reserve(to, from->n + 1, why));
    memcpy(to->text, from->text, from->n);
    memcpy(to->ends, from->ends, sizeof(to->ends));
    to->n = from->n;
    to->count = from->count;
    to->filled = from->filled;
    return OK;
}

void cells_free(struct cells *c)
{
    free(c->text);
    *c = (struct cells){0};
}

unsigned cells_separators(struct bytes line)
{
    bool is_quoted = false, may_open = true;
    unsigned found = 0;

    for (size_t i = 0; i < line.n; i++) {
        const uint8_t byte = line.p[i];
        const unsigned kind = byte == '\t'  ? CELLS_TAB
                              : byte == ',' ? CELLS_COMMA
                              : byte == ';' ? CELLS_SEMICOLON
                                            : 0;

        if (byte == '"' && (is_quoted || may_open)) {
            is_quoted = !is_quoted;
        } else if (!is_quoted) {
            found |= kind;
            may_open = kind != 0;
        }
    }
    return found;
}
