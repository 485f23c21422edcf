// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RESP_NUMBER_H
#define GATEWAY_RESP_NUMBER_H

/* Floating-point numbers, read and printed as Redis 7.2 does. Pure. */

#include "common/bytes.h"

enum {
    NUMBER_DOUBLE_MAX = 32,     /* bytes of a printed double */
    NUMBER_TEXT_MAX = 5 * 1024, /* bytes of a printed long double; a word to be read is shorter */
};

/* Accept what strtod does, also "inf" and hexadecimal numbers, but no blanks, no NaN, and nothing
 * that overflows or is rounded to zero. */
bool number_to_double(struct bytes word, double *ret);
bool number_to_long_double(struct bytes word, long double *ret);
/* For the ends of ranges, where Redis also takes leading blanks, overflow and the empty word. */
bool number_to_double_leniently(struct bytes word, double *ret);

/* The shortest text that reads back as `value`, such as "3", "0.1", "1e+30", "-inf" or "nan". */
struct bytes number_from_double(double value, uint8_t room[static NUMBER_DOUBLE_MAX]);
/* Rounded to this many significant digits, at most 17. */
struct bytes number_with_digits(double value, int digits, uint8_t room[static NUMBER_DOUBLE_MAX]);
/* As INCRBYFLOAT stores it: up to 17 decimals, without an exponent or trailing zeros. */
struct bytes number_from_long_double(long double value, uint8_t room[static NUMBER_TEXT_MAX]);

#endif
