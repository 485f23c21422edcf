// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_UNICODE_H
#define COMMON_UNICODE_H

/* Makes UTF-8 of characters, UTF-16 and UTF-32. */

#include "common/bytes.h"

/* `to` has room for four bytes. Returns how many were written. */
static inline size_t unicode_put(uint8_t *to, uint32_t c)
{
    size_t len = c < 0x80 ? 1 : c < 0x800 ? 2 : c < 0x10000 ? 3 : 4;

    for (size_t i = len; i > 1; i--) {
        to[i - 1] = (uint8_t)(0x80 | (c & 0x3f));
        c >>= 6;
    }
    to[0] = (uint8_t)(len == 1 ? c : (0xf0U << (4 - len) & 0xff) | c);
    return len;
}

static inline bool unicode_is_surrogate(uint32_t c)
{
    return c >= 0xd800 && c < 0xe000;
}

/* The character of two surrogates; 0 if they are no pair. */
static inline uint32_t unicode_of_pair(uint32_t high, uint32_t low)
{
    return high >> 10 == 0x36 && low >> 10 == 0x37
               ? 0x10000 + ((high & 0x3ff) << 10) + (low & 0x3ff)
               : 0;
}

struct unicode_form {
    size_t width; /* of a code unit: 2 or 4 bytes */
    bool is_big_endian;
};

static inline uint32_t unicode_unit(const uint8_t *p, struct unicode_form form)
{
    uint32_t unit = 0;

    for (size_t i = 0; i < form.width; i++) {
        unit = unit << 8 | p[form.is_big_endian ? i : form.width - 1 - i];
    }
    return unit;
}

/* `to` has room for three bytes for every two of `from`. False: `from` is not in that form. */
static inline bool unicode_to_utf8(struct bytes from, struct unicode_form form, uint8_t *to,
                                   size_t *ret_n)
{
    size_t n = 0, i = 0;

    for (; i + form.width <= from.n; i += form.width) {
        uint32_t c = unicode_unit(from.p + i, form);

        if (unicode_is_surrogate(c)) {
            i += 2;
            c = form.width == 2 && i + 2 <= from.n
                    ? unicode_of_pair(c, unicode_unit(from.p + i, form))
                    : 0;
            if (c == 0) {
                return false;
            }
        }
        if (c > 0x10ffff) {
            return false;
        }
        n += unicode_put(to + n, c);
    }
    *ret_n = n;
    return i == from.n;
}

#endif
