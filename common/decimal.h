// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_DECIMAL_H
#define COMMON_DECIMAL_H

/*
 * Decimal numbers in text. Unlike strtoul, the parsers take no blanks and no sign, and report
 * overflow. They take leading zeros, which a format with one spelling refuses by itself. A parser
 * that fails leaves *ret as it was.
 */

#include "common/bytes.h"

#include <stdckdint.h>

static inline bool decimal_is_digit(int c)
{
    return c >= '0' && c <= '9';
}

/* All of `text` is a number from 0 to `max`. */
static inline bool decimal_parse_bytes(struct bytes text, uint64_t max, uint64_t *ret)
{
    uint64_t v = 0;

    for (size_t i = 0; i < text.n; i++) {
        if (!decimal_is_digit(text.p[i]) || ckd_mul(&v, v, UINT64_C(10)) ||
            ckd_add(&v, v, (uint64_t)(text.p[i] - '0'))) {
            return false;
        }
    }
    if (text.n == 0 || v > max) {
        return false;
    }
    *ret = v;
    return true;
}

/* `text` begins with a number from 0 to `max`: returns what follows it, else NULL. */
static inline const char *decimal_prefix(const char *text, uint64_t max, uint64_t *ret)
{
    struct bytes digits = {(const uint8_t *)text, 0};

    while (decimal_is_digit(text[digits.n])) {
        digits.n++;
    }
    return decimal_parse_bytes(digits, max, ret) ? text + digits.n : NULL;
}

static inline bool decimal_parse(const char *text, uint64_t max, uint64_t *ret)
{
    return decimal_parse_bytes((struct bytes){(const uint8_t *)text, strlen(text)}, max, ret);
}

/* The same after blanks and a plus sign. */
static inline bool decimal_parse_padded(const char *text, uint64_t max, uint64_t *ret)
{
    text += strspn(text, " \t\n\v\f\r");
    return decimal_parse(text + (*text == '+'), max, ret);
}

/* All of `text` is an int64_t, with a minus sign or none. */
bool decimal_parse_signed(struct bytes text, int64_t *ret);

/* For text that needs no validation, such as /proc's: the number after the first `label` ("": at
 * the start) and any blanks. 0 if there is none or `text` is NULL; UINT64_MAX if it overflows. */
static inline uint64_t decimal_after(const char *text, const char *label)
{
    const char *at = text == NULL ? NULL : strstr(text, label);
    uint64_t v = 0;

    if (at == NULL) {
        return 0;
    }
    at += strlen(label);
    at += strspn(at, " \t");
    return decimal_prefix(at, UINT64_MAX, &v) == NULL && decimal_is_digit(*at) ? UINT64_MAX : v;
}

#endif
