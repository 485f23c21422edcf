// SPDX-License-Identifier: Apache-2.0
#include "gateway/resp/number.h"

#include "gateway/resp/word.h"

#include <float.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* Integers up to this size are printed in full. */
#define INTEGER_LIMIT 0x1p62

__attribute__((format(printf, 3, 4))) static size_t print(char *to, size_t size, const char *format,
                                                          ...)
{
    va_list arguments;

    va_start(arguments, format);
    /* NOLINTNEXTLINE(clang-analyzer-valist.Uninitialized): it overlooks va_start */
    int n = vsnprintf(to, size, format, arguments);
    va_end(arguments);
    return n < 0 || (size_t)n >= size ? 0 : (size_t)n;
}

/* ---- reading ---- */

static bool terminate(struct bytes word, char text[static NUMBER_TEXT_MAX])
{
    if (word.n >= NUMBER_TEXT_MAX) {
        return false;
    }
    if (word.n > 0) {
        memcpy(text, word.p, word.n);
    }
    text[word.n] = '\0';
    return true;
}

/* Whether a well-formed number has a digit other than 0 before its exponent. If so, a result of
 * zero or infinity is out of range. */
static bool is_nonzero_numeral(struct bytes word)
{
    bool is_hex = false;

    for (size_t i = 0; i < word.n; i++) {
        uint8_t c = word_lower(word.p[i]);

        if (c == 'i' || c == (is_hex ? 'p' : 'e')) {
            return false;
        }
        if (c == 'x') {
            is_hex = true;
        } else if (c != '0' && c != '.' && c != '+' && c != '-') {
            return true;
        }
    }
    return false;
}

static bool is_exact_form(struct bytes word, long double value)
{
    return word.n > 0 && word.p[0] > ' ' &&
           !((value == 0 || isinf(value)) && is_nonzero_numeral(word));
}

static bool read_double(struct bytes word, double *ret)
{
    char text[NUMBER_TEXT_MAX], *end;

    if (!terminate(word, text)) {
        return false;
    }
    *ret = strtod(text, &end);
    return end == text + word.n && !isnan(*ret);
}

bool number_to_double_leniently(struct bytes word, double *ret)
{
    int64_t integer;

    if (word_to_integer(word, &integer)) {
        *ret = (double)integer;
        return true;
    }
    return read_double(word, ret);
}

bool number_to_double(struct bytes word, double *ret)
{
    return number_to_double_leniently(word, ret) && is_exact_form(word, (long double)*ret);
}

bool number_to_long_double(struct bytes word, long double *ret)
{
    char text[NUMBER_TEXT_MAX], *end;

    if (!terminate(word, text)) {
        return false;
    }
    *ret = strtold(text, &end);
    return end == text + word.n && !isnan(*ret) && is_exact_form(word, *ret);
}

/* ---- printing ---- */

/* The number d.ddd times ten to the power of `exponent`. */
struct decimal {
    char digits[DBL_DECIMAL_DIG + 1];
    int n, exponent;
};

__extension__ typedef unsigned __int128 wide;

/* What shortest_decimal finds, by exact integer arithmetic, which is many times faster. It serves
 * the usual scores. False: the value is out of its range. */
static bool shortest_usual_decimal(double value, struct decimal *ret)
{
    const uint64_t hidden_bit = UINT64_C(1) << (DBL_MANT_DIG - 1);
    uint8_t room[WORD_INTEGER_MAX];
    uint64_t bits, mantissa, digits;
    struct bytes text;
    wide scale = 1;
    int decimals = 0;
    unsigned shift;

    memcpy(&bits, &value, sizeof(bits));
    mantissa = bits % hidden_bit + hidden_bit;
    /* Below a power of two the next value is nearer than above it. */
    if (value < 1e-5 || value >= 1e15 || mantissa == hidden_bit) {
        return false;
    }
    shift = 1075 - (unsigned)(bits / hidden_bit); /* The value is mantissa / 2^shift. */
    for (; mantissa * scale >> shift < 100000000000000; scale *= 10) { /* DBL_DIG digits */
        decimals++;
    }
    for (int precision = DBL_DIG;; precision++, decimals++, scale *= 10) {
        const wide exact = mantissa * scale, half = (wide)1 << (shift - 1);
        wide rounded, error;

        digits = (uint64_t)((exact + half - 1 + (exact >> shift & 1)) >> shift); /* ties to even */
        rounded = (wide)digits << shift;
        error = rounded > exact ? rounded - exact : exact - rounded;
        if (2 * error + mantissa % 2 <= scale || precision == DBL_DECIMAL_DIG) {
            break;
        }
    }
    for (; digits % 10 == 0; digits /= 10) {
        decimals--;
    }
    text = word_from_integer((int64_t)digits, room);
    memcpy(ret->digits, text.p, text.n);
    ret->n = (int)text.n;
    ret->exponent = ret->n - 1 - decimals;
    return true;
}

/* For a finite value above zero. */
static struct decimal shortest_decimal(double value)
{
    char text[NUMBER_DOUBLE_MAX];
    struct decimal d = {0};
    const char *at = text;
    /* A normal number that needs fewer than DBL_DIG digits shows trailing zeros there. */
    int precision = value < DBL_MIN ? 1 : DBL_DIG;

    if (shortest_usual_decimal(value, &d)) {
        return d;
    }
    do {
        (void)print(text, sizeof(text), "%.*e", precision - 1, value);
    } while (precision++ < DBL_DECIMAL_DIG && strtod(text, NULL) != value);
    for (; *at != 'e'; at++) {
        if (*at != '.') {
            d.digits[d.n++] = *at;
        }
    }
    while (d.n > 1 && d.digits[d.n - 1] == '0') {
        d.digits[--d.n] = '\0';
    }
    d.exponent = (int)strtod(at + 1, NULL);
    return d;
}

/* Redis chooses the notation by the number of zeros and decimals that the plain one needs. */
static size_t print_decimal(char *to, size_t size, const struct decimal *d)
{
    static const char zeros[] = "0000000";
    int whole = d->exponent + 1, decimals = d->n - whole;

    if (decimals <= 0 && decimals >= -7) {
        return print(to, size, "%s%.*s", d->digits, -decimals, zeros);
    }
    if (decimals > 0 && (decimals < 7 || (d->exponent > -4 && d->exponent < 4))) {
        return whole > 0 ? print(to, size, "%.*s.%s", whole, d->digits, d->digits + whole)
                         : print(to, size, "0.%.*s%s", -whole, zeros, d->digits);
    }
    return print(to, size, "%c%s%se%+d", d->digits[0], d->n > 1 ? "." : "", d->digits + 1,
                 d->exponent);
}

static struct bytes name_of(long double not_finite)
{
    if (isnan(not_finite)) {
        return word_of("nan");
    }
    return word_of(not_finite < 0 ? "-inf" : "inf");
}

struct bytes number_from_double(double value, uint8_t room[static NUMBER_DOUBLE_MAX])
{
    size_t sign = signbit(value) ? 1 : 0;
    double size = sign == 1 ? -value : value;

    if (!isfinite(value)) {
        return name_of((long double)value);
    }
    if (value == 0) {
        return word_of(sign == 1 ? "-0" : "0");
    }
    if (size <= INTEGER_LIMIT && (double)(int64_t)value == value) {
        return word_from_integer((int64_t)value, room);
    }
    struct decimal d = shortest_decimal(size);

    room[0] = '-';
    return (struct bytes){room,
                          sign + print_decimal((char *)room + sign, NUMBER_DOUBLE_MAX - sign, &d)};
}

struct bytes number_with_digits(double value, int digits, uint8_t room[static NUMBER_DOUBLE_MAX])
{
    return (struct bytes){room, print((char *)room, NUMBER_DOUBLE_MAX, "%.*g", digits, value)};
}

struct bytes number_from_long_double(long double value, uint8_t room[static NUMBER_TEXT_MAX])
{
    if (!isfinite(value)) {
        return name_of(value);
    }
    struct bytes text = {room, print((char *)room, NUMBER_TEXT_MAX, "%.17Lf", value)};

    while (text.n > 0 && room[text.n - 1] == '0') {
        text.n--;
    }
    if (text.n > 0 && room[text.n - 1] == '.') {
        text.n--;
    }
    return word_is(text, "-0") ? word_of("0") : text;
}
