// SPDX-License-Identifier: Apache-2.0
#include "admin/utf.h"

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

/* `to` has room for four bytes. */
static size_t put_utf8(uint8_t *to, uint32_t c)
{
    size_t len = c < 0x80 ? 1 : c < 0x800 ? 2 : c < 0x10000 ? 3 : 4;

    for (size_t i = len; i > 1; i--) {
        to[i - 1] = (uint8_t)(0x80 | (c & 0x3f));
        c >>= 6;
    }
    to[0] = (uint8_t)(len == 1 ? c : (0xf0U << (4 - len) & 0xff) | c);
    return len;
}

static uint32_t unit_at(const uint8_t *p, bool is_big)
{
    return is_big ? (uint32_t)p[0] << 8 | p[1] : (uint32_t)p[1] << 8 | p[0];
}

static bool is_half(uint32_t unit, uint32_t first)
{
    return unit >= first && unit < first + 0x400;
}

/* Behind the mark. A unit of two bytes becomes three at most, a pair of them four. */
static bool from_utf16(const uint8_t *p, size_t n, bool is_big, uint8_t *to, size_t *ret_n)
{
    size_t len = 0;

    for (size_t i = 0; i < n; i += 2) {
        uint32_t c = i + 1 < n ? unit_at(p + i, is_big) : 0xdc00;

        if (is_half(c, 0xd800) && i + 3 < n && is_half(unit_at(p + i + 2, is_big), 0xdc00)) {
            c = 0x10000 + ((c & 0x3ff) << 10) + (unit_at(p + i + 2, is_big) & 0x3ff);
            i += 2;
        }
        if (c >= 0xd800 && c < 0xe000) { /* half a pair, or half a unit */
            return false;
        }
        len += put_utf8(to + len, c);
    }
    *ret_n = len;
    return true;
}

RESULT utf_decode(uint8_t **p, size_t *n, struct explain *why)
{
    enum utf_mark mark = utf_mark_of(*p, *n);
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
    if (mark == UTF_32) {
        explain(why, "is UTF-32; save it as UTF-8");
        return ERR_MALFORMED;
    }
    to = malloc(*n / 2 * 3 + 4);
    if (to == NULL) {
        explain(why, "this process is out of memory");
        return ERR_FULL;
    }
    if (!from_utf16(*p + 2, *n - 2, mark == UTF_16BE, to, n)) {
        explain(why, "begins as UTF-16, but is none; save it as UTF-8");
        free(to);
        return ERR_MALFORMED;
    }
    to[*n] = '\0';
    free(*p);
    *p = to;
    return OK;
}
