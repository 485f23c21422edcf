// SPDX-License-Identifier: Apache-2.0
#include "admin/escape.h"

#include "admin/utf.h"
#include "common/hex.h"

#include <stdlib.h>
#include <string.h>

/* Controls of all kinds, and what changes the direction of the text around it. */
static bool is_printable(uint32_t c)
{
    return c >= ' ' && (c < 0x7f || c > 0x9f) && !(c >= 0x2028 && c <= 0x202e) &&
           !(c >= 0x2066 && c <= 0x2069);
}

static bool stays(uint32_t c, enum escape_for what)
{
    if (c == '\\') {
        return what != ESCAPE_FILE;
    }
    return is_printable(c) || (what == ESCAPE_TEXT && (c == '\n' || c == '\t'));
}

static void write_escaped(FILE *to, const uint8_t *p, size_t n, uint32_t c, enum escape_for what)
{
    static const char named[] = "\n\r\t\\", names[] = "nrt\\";

    if (what == ESCAPE_JSON) {
        (void)fprintf(to, "\\u%04x", c); /* all that is escaped here has 16 bits */
        return;
    }
    for (size_t i = 0; i < n; i++) {
        const char *at = p[i] == '\0' ? NULL : strchr(named, p[i]);

        if (at != NULL) {
            (void)fprintf(to, "\\%c", names[at - named]);
        } else {
            (void)fprintf(to, "\\x%02x", p[i]);
        }
    }
}

void escape_write(FILE *to, const void *bytes, size_t n, enum escape_for what)
{
    const uint8_t *p = bytes;
    size_t plain = 0; /* from here on nothing was written yet */

    for (size_t at = 0; at < n;) {
        uint32_t c = 0;
        size_t len = utf8_next(p + at, n - at, &c);

        if (len != 0 && stays(c, what)) {
            at += len;
            continue;
        }
        len = len == 0 ? 1 : len;
        (void)fwrite(p + plain, 1, at - plain, to);
        write_escaped(to, p + at, len, c, what);
        at += len;
        plain = at;
    }
    if (plain < n) {
        (void)fwrite(p + plain, 1, n - plain, to);
    }
}

/* What stands behind a backslash; returns its length, 0 if it is none of ours. */
static size_t unescape_one(const uint8_t *p, size_t n, uint8_t *ret)
{
    if (n == 0) {
        return 0;
    }
    switch (p[0]) {
    case 'n':
        *ret = '\n';
        return 1;
    case 'r':
        *ret = '\r';
        return 1;
    case 't':
        *ret = '\t';
        return 1;
    case '\\':
        *ret = '\\';
        return 1;
    case 'x':
        return n >= 3 && hex_decode((const char *)p + 1, 2, HEX_ANY, ret, 1) ? 3 : 0;
    default:
        return 0;
    }
}

bool unescape(uint8_t *p, size_t *n)
{
    size_t to = 0;

    for (size_t at = 0; at < *n; to++) {
        size_t len;

        p[to] = p[at++];
        if (p[to] != '\\') {
            continue;
        }
        len = unescape_one(p + at, *n - at, &p[to]);
        if (len == 0) {
            return false;
        }
        at += len;
    }
    *n = to;
    return true;
}

uint8_t *from_hex(const char *text, size_t *ret_n)
{
    size_t n = strlen(text);
    uint8_t *out = malloc(n / 2 + 1);

    if (out != NULL && !hex_decode(text, n, HEX_ANY, out, n / 2)) {
        free(out);
        out = NULL;
    }
    *ret_n = n / 2;
    return out;
}
