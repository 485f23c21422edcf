// SPDX-License-Identifier: Apache-2.0
/* Numbers are spelled as Redis 7.2 spells them, and the cells of a search cover its area. */
#include "common/prng.h"
#include "gateway/geo/geohash.h"
#include "gateway/resp/number.h"
#include "gateway/resp/word.h"

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#define TEST(name) static void name(void **state __attribute__((unused)))

static void assert_spelled(struct bytes text, const char *wanted)
{
    assert_int_equal(text.n, strlen(wanted));
    assert_memory_equal(text.p, wanted, text.n);
}

TEST(doubles_are_printed_as_they_were_given)
{
    static const char *const texts[] = {"0",
                                        "-0",
                                        "3",
                                        "-17",
                                        "0.1",
                                        "-2.25",
                                        "inf",
                                        "-inf",
                                        "1e+30",
                                        "1e-7",
                                        "0.000001",
                                        "1234.5678901",
                                        "1.23456789012e+4",
                                        "5e-324",
                                        "3000000000000000",
                                        "0.30000000000000004",
                                        "1.7976931348623157e+308",
                                        "-2.2250738585072014e-308"};
    uint8_t room[NUMBER_DOUBLE_MAX];
    double value;

    for (size_t i = 0; i < countof(texts); i++) {
        assert_true(number_to_double(word_of(texts[i]), &value));
        assert_spelled(number_from_double(value, room), texts[i]);
    }
}

TEST(every_double_reads_back)
{
    struct prng prng = {1};
    uint8_t room[NUMBER_DOUBLE_MAX];
    double value, back;

    for (int i = 0; i < 20000; i++) {
        uint64_t bits = prng_u64(&prng);

        memcpy(&value, &bits, sizeof(value));
        value = i % 2 == 0 ? value : (double)(bits >> 11) / pow(10, (double)(bits % 30));
        if (!isnan(value)) {
            assert_true(number_to_double(number_from_double(value, room), &back));
            assert_true(back == value);
        }
    }
}

/* Without a point, an exponent, and zeros at either end. */
static uint64_t digits_of(struct bytes text)
{
    uint64_t digits = 0;

    for (size_t i = 0; i < text.n && text.p[i] != 'e'; i++) {
        digits = text.p[i] == '.' ? digits : digits * 10 + text.p[i] - '0';
    }
    while (digits % 10 == 0) {
        digits /= 10;
    }
    return digits;
}

TEST(usual_doubles_get_the_digits_of_printf)
{
    struct prng prng = {2};
    uint8_t room[NUMBER_DOUBLE_MAX];
    char text[NUMBER_DOUBLE_MAX];

    for (int i = 0; i < 50000; i++) {
        const double whole = (double)((prng_u64(&prng) >> (11 + i % 50)) + 1);
        const double value = whole / pow(i % 3 == 0 ? 2 : 10, (double)prng_below(&prng, 22));
        int precision = 14;

        do {
            (void)snprintf(text, sizeof(text), "%.*e", precision++, value);
        } while (strtod(text, NULL) != value);
        assert_int_equal(digits_of(number_from_double(value, room)), digits_of(word_of(text)));
    }
}

TEST(what_is_no_number_is_refused)
{
    static const char *const texts[] = {"",       " 1",       "1 ", "nan", "1e999",
                                        "1e-999", "0xep9999", "1x", "-"};
    double value;

    for (size_t i = 0; i < countof(texts); i++) {
        assert_false(number_to_double(word_of(texts[i]), &value));
    }
    assert_false(number_to_double((struct bytes){(const uint8_t *)"1\0", 2}, &value));
    assert_true(number_to_double(word_of("0e999"), &value));
}

TEST(long_doubles_have_no_exponent_and_no_trailing_zeros)
{
    uint8_t room[NUMBER_TEXT_MAX];

    assert_spelled(number_from_long_double(10.5L + 0.1L, room), "10.6");
    assert_spelled(number_from_long_double(5.0e3L, room), "5000");
    assert_spelled(number_from_long_double(-1e-30L, room), "0");
}

static double between(struct prng *prng, double low, double high)
{
    return low + (high - low) * (double)(prng_u64(prng) >> 11) / 0x1p53;
}

static size_t spans_with(const struct area *a, double score)
{
    struct score_span spans[GEO_RANGES_MAX];
    size_t found = 0;

    for (size_t i = 0, n = area_spans(a, spans); i < n; i++) {
        found += spans[i].from <= score && score < spans[i].below;
    }
    return found;
}

/* Also at the date line and near the poles. */
TEST(a_point_in_an_area_lies_in_exactly_one_of_its_spans)
{
    struct prng prng = {2};
    size_t inside = 0;
    double distance;

    for (int i = 0; i < 200000; i++) {
        double metres = pow(10, between(&prng, 0, 7.5)), degrees = metres / 50000;
        struct area a = {.centre = {between(&prng, -180, 180), between(&prng, -85, 85)},
                         .is_box = i % 2 == 0,
                         .radius = metres,
                         .width = between(&prng, 0, 3 * metres),
                         .height = between(&prng, 0, 3 * metres)};
        struct point p = {remainder(a.centre.longitude + between(&prng, -4, 4) * degrees, 360),
                          a.centre.latitude + between(&prng, -1, 1) * degrees};

        if (point_is_valid(p) && area_contains(&a, point_of_score(point_to_score(p)), &distance)) {
            assert_int_equal(spans_with(&a, point_to_score(p)), 1);
            inside++;
        }
    }
    assert_true(inside > 10000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(doubles_are_printed_as_they_were_given),
        cmocka_unit_test(every_double_reads_back),
        cmocka_unit_test(usual_doubles_get_the_digits_of_printf),
        cmocka_unit_test(what_is_no_number_is_refused),
        cmocka_unit_test(long_doubles_have_no_exponent_and_no_trailing_zeros),
        cmocka_unit_test(a_point_in_an_area_lies_in_exactly_one_of_its_spans),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
