// SPDX-License-Identifier: Apache-2.0
#include "admin/utf.h"

#include "common/unicode.h"

#include <stdlib.h>
#include <string.h>

size_t utf8_next(const uint8_t *p, size_t n, uint32_t *ret_character)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    size_t len = p[0] < 0x80             ? 1
                 : (p[0] & 0xe0) == 0xc0 ? 2
                 : (p[0] & 0xf0) == 0xe0 ? 3
                 : (p[0] & 0xf8) == 0xf0 ? 4
                                         : 0;
    uint32_t c = len == 1 ? p[0] : len == 0 ? 0 : p[0] & (0x7fU >> len);

    if (len == 0 || len > n) {
        return 0;
    }
    for (size_t i = 1; i < len; i++) {
        if ((p[i] & 0xc0) != 0x80) {
            return 0;
        }
        c = c << 6 | (p[i] & 0x3fU);
    }
    if (c < least[len] || c > 0x10ffff || (c >= 0xd800 && c < 0xe000)) {
        return 0;
    }
    *ret_character = c;
    return len;
}

uint64_t utf8_bad_line(const uint8_t *p, size_t n)
{
    uint64_t line = 1;

    for (size_t at = 0; at < n;) {
        uint32_t c;
        size_t len = utf8_next(p + at, n - at, &c);

        if (len == 0) {
            return line;
        }
        line += p[at] == '\n' ? 1 : 0;
        at += len;
    }
    return 0;
}

enum utf_mark utf_mark_of(const uint8_t *p, size_t n)
{
    if (n >= 3 && memcmp(p, "\xef\xbb\xbf", 3) == 0) {
        return UTF_8;
    }
    if (n >= 4 && (memcmp(p, "\xff\xfe\0\0", 4) == 0 || memcmp(p, "\0\0\xfe\xff", 4) == 0)) {
        return UTF_32;
    }
    if (n >= 2 && memcmp(p, "\xff\xfe", 2) == 0) {
        return UTF_16LE;
    }
    return n >= 2 && memcmp(p, "\xfe\xff", 2) == 0 ? UTF_16BE : UTF_NO_MARK;
}

enum err utf_decode(uint8_t **p, size_t *n, struct explain *why)
{
    enum utf_mark mark = utf_mark_of(*p, *n);
    const size_t width = mark == UTF_32 ? 4 : 2;
    uint8_t *to;

    if (mark == UTF_8) {
        *n -= 3;
        memmove(*p, *p + 3, *n);
        (*p)[*n] = '\0';
        return OK;
    }
    if (mark == UTF_NO_MARK) {
        return OK;
    }
    to = malloc(*n / 2 * 3 + 4);
    if (to == NULL) {
        explain(why, "this process is out of memory");
        return ERR_FULL;
    }
    if (!unicode_to_utf8((struct bytes){*p + width, *n - width},
                         (struct unicode_form){width, (*p)[0] != 0xff}, to, n)) {
        explain(why, "begins as UTF-%zu, but is none; save it as UTF-8", 8 * width);
        free(to);
        return ERR_MALFORMED;
    }
    to[*n] = '\0';
    free(*p);
    *p = to;
    return OK;
}
