// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_UNICODE_H
#define COMMON_UNICODE_H

/* Makes UTF-8 of the characters that escapes in JSON stand for. */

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

#endif
