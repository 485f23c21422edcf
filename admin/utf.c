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

enum err utf_decode(uint8_t **p, size_t *n, struct explain *why)
{
    const char *flaw;
    uint8_t *to;
    size_t to_n;

    if (utf_mark_of(*p, *n) == UTF_NO_MARK) {
        return OK;
    }
    to = malloc(2 * *n + 1);
    if (to == NULL) {
        explain(why, "this process is out of memory");
        return ERR_FULL;
    }
    flaw = utf_convert_marked((struct bytes){*p, *n}, (struct mbytes){to, 2 * *n}, &to_n);
    if (flaw != nullptr) {
        explain(why, "%s", flaw);
        free(to);
        return ERR_MALFORMED;
    }
    to[to_n] = '\0';
    explicit_bzero(*p, *n); /* It may be a key. */
    free(*p);
    *p = to;
    *n = to_n;
    return OK;
}
