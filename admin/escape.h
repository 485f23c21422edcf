// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_ESCAPE_H
#define ADMIN_ESCAPE_H

/*
 * Keys and values as text. \n, \r, \t and \\ stand for themselves, \xHH for any other byte that is
 * no printable UTF-8; all else stays as it is. So no byte of a user gives orders to a terminal,
 * ends a line, or is lost when an editor saves the file.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum escape_for {
    ESCAPE_FILE, /* comes back exactly by unescape() */
    ESCAPE_LINE, /* to be seen: a backslash stays one */
    ESCAPE_TEXT, /* to be seen: newlines and tabs stay, too */
    ESCAPE_JSON, /* to be seen, and JSON already, which stays as good: \u009b */
};
void escape_write(FILE *to, const void *bytes, size_t n, enum escape_for what);

/* Undoes ESCAPE_FILE in place. False: a backslash with something else behind it. */
bool unescape(uint8_t *p, size_t *n);

/* Bytes of hexadecimal text: malloc'ed; NULL if it is none. */
uint8_t *from_hex(const char *text, size_t *ret_n);

#endif
