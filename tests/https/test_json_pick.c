// SPDX-License-Identifier: Apache-2.0
#include "trusted/https/json_pick.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* "A|C" of the members a and b.c, with "-" for one that is missing; or "refused". */
static const char *picked(const char *text, size_t n)
{
    static char out[128];
    char *a, *c;
    const struct json_pick picks[] = {{NULL, "a", &a}, {"b", "c", &c}};

    if (json_pick((struct bytes){(const uint8_t *)text, n}, picks, 2) != OK) {
        assert_true(a == NULL && c == NULL);
        return "refused";
    }
    (void)snprintf(out, sizeof(out), "%s|%s", a == NULL ? "-" : a, c == NULL ? "-" : c);
    free(a);
    free(c);
    return out;
}

static void test_json_is_read(void **state)
{
    static const char *const cases[][2] = {
        {"{}", "-|-"},
        {"\t{\"b\" :{\"a\":\"no\",\"c\":\"2\"},\r\n\"\\u0061\":\"1\",\"c\":\"no\"} ", "1|2"},
        {"{\"a\":null,\"b\":[\"c\",{\"c\":\"no\"},[],-0.5e+3,true,false]}", "-|-"},
        /* YAML permits none of these three. */
        {"{\"revoked\":[\"x\x7f\",\"\xc2\x9b\"],\"a\":\"\\ud83d\\ude00\\n\\/\"}",
         "\xf0\x9f\x98\x80\n/|-"},
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        assert_string_equal(picked(cases[i][0], strlen(cases[i][0])), cases[i][1]);
        for (size_t n = 0; n + 1 < strlen(cases[i][0]); n++) {
            assert_string_equal(picked(cases[i][0], n), "refused");
        }
    }
}

static void test_all_else_is_refused(void **state)
{
    static const char *const cases[] = {
        "a: b",
        "[]",
        "{\"a\":\"1\",}",
        "{\"a\":\"1\",\"a\":\"2\"}",
        "{\"x\":01}",
        "{\"x\":[1}}",
        "{\"a\":\"\\u0000\"}",
        "{\"a\":\"\\ud83d\"}",
        "{\"x\":\"\n\"}",
        "{\"x\":\"\\q\"}",
        "{}{}",
        "{,}",
    };
    char deep[2 * JSON_PICK_DEPTH_MAX + 8] = "{\"x\":";

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        assert_string_equal(picked(cases[i], strlen(cases[i])), "refused");
    }
    memset(deep + strlen(deep), '[', JSON_PICK_DEPTH_MAX);
    memset(deep + strlen(deep), ']', JSON_PICK_DEPTH_MAX);
    deep[strlen(deep)] = '}';
    assert_string_equal(picked(deep, strlen(deep)), "refused");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_json_is_read),
        cmocka_unit_test(test_all_else_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
