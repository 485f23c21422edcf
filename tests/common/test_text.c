// SPDX-License-Identifier: Apache-2.0
/* Decimal and hexadecimal text. */
#include "common/decimal.h"
#include "common/hex.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>

#include <cmocka.h>

static struct bytes of(const char *text)
{
    return (struct bytes){(const uint8_t *)text, strlen(text)};
}

static void test_unsigned(void **state)
{
    static const char *const bad[] = {"",
                                      " 1",
                                      "1 ",
                                      "+1",
                                      "-1",
                                      "-0",
                                      "0x1",
                                      "1e3",
                                      "18446744073709551616",
                                      "99999999999999999999999"};
    uint64_t v = 7;

    (void)state;
    for (size_t i = 0; i < countof(bad); i++) {
        assert_false(decimal_parse(bad[i], UINT64_MAX, &v));
    }
    assert_false(decimal_parse("65536", 65535, &v));
    assert_int_equal(v, 7);
    assert_true(decimal_parse("065535", 65535, &v) && v == 65535);
    assert_true(decimal_parse("18446744073709551615", UINT64_MAX, &v) && v == UINT64_MAX);
    assert_true(decimal_parse_bytes((struct bytes){(const uint8_t *)"123", 2}, 99, &v) && v == 12);
    assert_string_equal(decimal_prefix("30d", 30, &v), "d");
    assert_int_equal(v, 30);
    assert_null(decimal_prefix("31d", 30, &v));
    assert_null(decimal_prefix("d", 30, &v));
    assert_true(decimal_parse_padded(" \t+5", 9, &v) && v == 5);
    assert_false(decimal_parse_padded("+ 5", 9, &v));
    assert_false(decimal_parse_padded(" -5", UINT64_MAX, &v));
}

static void test_signed(void **state)
{
    int64_t v = 0;

    (void)state;
    assert_true(decimal_parse_signed(of("-9223372036854775808"), &v) && v == INT64_MIN);
    assert_true(decimal_parse_signed(of("9223372036854775807"), &v) && v == INT64_MAX);
    assert_false(decimal_parse_signed(of("9223372036854775808"), &v));
    assert_false(decimal_parse_signed(of("-9223372036854775809"), &v));
    assert_false(decimal_parse_signed(of("-"), &v));
    assert_false(decimal_parse_signed(of("--1"), &v));
    assert_false(decimal_parse_signed(of("+1"), &v));
    assert_false(decimal_parse_signed((struct bytes){0}, &v));
}

static void test_after_a_label(void **state)
{
    (void)state;
    assert_int_equal(decimal_after("Total: 1\nFree: \t 23 kB\n", "Free:"), 23);
    assert_int_equal(decimal_after("45\n", ""), 45);
    assert_int_equal(decimal_after("Free:\n6", "Free:"), 0);
    assert_int_equal(decimal_after("Total: 1", "Free:"), 0);
    assert_int_equal(decimal_after(NULL, ""), 0);
    assert_int_equal(decimal_after("from=99999999999999999999999", "from="), UINT64_MAX);
}

static void test_hex(void **state)
{
    uint8_t b[2] = {1, 2};
    uint64_t v = 0;
    char text[5];

    (void)state;
    assert_false(hex_decode("09aF", 4, HEX_LOWER, b, 2));
    assert_false(hex_decode("09aF", 4, HEX_UPPER, b, 2));
    assert_false(hex_decode("09ag", 4, HEX_ANY, b, 2));
    assert_false(hex_decode("09a", 3, HEX_ANY, b, 2));
    assert_false(hex_decode("09aF00", 6, HEX_ANY, b, 2));
    assert_false(hex_decode("0", 4, HEX_ANY, b, 2));
    assert_memory_equal(b, "\1\2", 2);
    assert_true(hex_decode("09aF", 4, HEX_ANY, b, 2));
    assert_string_equal(hex_encode(b, 2, text), "09af");
    assert_string_equal(hex_encode(NULL, 0, text), "");
    assert_int_equal(hex_span("0aF-", HEX_LOWER), 2);
    assert_int_equal(hex_span("0aF-", HEX_ANY), 3);
    assert_true(hex_number("fFffffffffffffff", 16, &v) && v == UINT64_MAX);
    assert_false(hex_number("0ffffffffffffffff", 17, &v));
    assert_false(hex_number("0x1", 3, &v));
    assert_false(hex_number("", 0, &v));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_unsigned),
        cmocka_unit_test(test_signed),
        cmocka_unit_test(test_after_a_label),
        cmocka_unit_test(test_hex),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
