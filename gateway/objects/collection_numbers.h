// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_COLLECTION_NUMBERS_H
#define GATEWAY_OBJECTS_COLLECTION_NUMBERS_H

/* How collection_layout.c stores the numbers in keys and values. */

#include "common/bytes.h"
#include "common/check.h"

#include <math.h>

enum {
    SCORE_BYTES = 8,
    DEADLINE_BYTES = 8,
    VARINT_MAX = 10,
    FIELD_HEAD_MAX = 2 + 2 * VARINT_MAX,
};

#define SIGN (UINT64_C(1) << 63)

static ALWAYS_INLINE void put_big_endian(uint8_t *to, size_t n, uint64_t value)
{
    value = __builtin_bswap64(value << (64 - 8 * n));
    memcpy(to, &value, n);
}

static inline struct bytes put_varint(uint8_t to[static VARINT_MAX], uint64_t value)
{
    size_t n = 0;

    for (; value >= 0x80; value >>= 7) {
        to[n++] = (uint8_t)(value | 0x80);
    }
    to[n] = (uint8_t)value;
    return (struct bytes){to, n + 1};
}

static ALWAYS_INLINE struct bytes behind(struct bytes b, size_t n)
{
    return b.n > n ? (struct bytes){b.p + n, b.n - n} : (struct bytes){(const uint8_t *)"", 0};
}

/* Returns the bytes that follow. */
static ALWAYS_INLINE struct bytes take_varint(struct bytes b, uint64_t *ret)
{
    size_t n = 0;

    /* Arrivals of one and two bytes alternate at random, so no branch tells them apart. */
    if (b.n > 0) {
        const size_t last = b.p[0] >> 7;

        if (last < b.n && b.p[last] < 0x80) {
            *ret = (b.p[0] & 0x7fU) | (uint64_t)b.p[last] << 7 * last;
            return (struct bytes){b.p + last + 1, b.n - last - 1};
        }
    }
    *ret = 0;
    while (n < b.n && n < VARINT_MAX) {
        *ret |= (uint64_t)(b.p[n] & 0x7f) << (7 * n);
        if (b.p[n++] < 0x80) {
            break;
        }
    }
    return behind(b, n);
}

/* What stands before the value of a field. */
static inline struct bytes put_field_head(uint8_t to[static FIELD_HEAD_MAX], int64_t deadline_ms,
                                          uint64_t arrival)
{
    size_t n = 0;

    if (deadline_ms != 0) {
        to[n++] = 0x80;
        to[n++] = 0;
        n += put_varint(to + n, (uint64_t)deadline_ms).n;
    }
    return (struct bytes){to, n + put_varint(to + n, arrival).n};
}

static ALWAYS_INLINE uint64_t get_big_endian(struct bytes b)
{
    uint64_t value = 0;

    if (b.n >= sizeof(value)) {
        memcpy(&value, b.p, sizeof(value));
        return __builtin_bswap64(value);
    }
    for (size_t i = 0; i < b.n; i++) {
        value = value << 8 | b.p[i];
    }
    return value;
}

/* The two zeros are one score. */
static inline uint64_t score_code(double score)
{
    uint64_t bits = 0;

    if (score != 0) {
        memcpy(&bits, &score, sizeof(bits));
    }
    return (bits & SIGN) != 0 ? ~bits : bits | SIGN;
}

static ALWAYS_INLINE double score_of(struct bytes b)
{
    uint64_t bits = get_big_endian(b);
    double score;

    bits = (bits & SIGN) != 0 ? bits & ~SIGN : ~bits;
    memcpy(&score, &bits, sizeof(score));
    return isnan(score) ? 0 : score;
}

#endif
