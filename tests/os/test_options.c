// SPDX-License-Identifier: Apache-2.0
#include "os/options.h"

#include "common/decimal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <string.h>

#include <cmocka.h>

enum { ARGS_MAX = 12 };

static struct {
    bool flag;
    const char *text;
    uint64_t number, bytes, ms;
    double real;
    bool number_given;
} got;

static const struct option_spec specs[] = {
    {"flag", NULL, "", OPTION_FLAG, &got.flag, 0, 0, NULL},
    {"text", "T", "", OPTION_TEXT, &got.text, 0, 0, NULL},
    {"number", "N", "", OPTION_NUMBER, &got.number, 3, 10, &got.number_given},
    {"bytes", "B", "", OPTION_BYTES, &got.bytes, 1, UINT64_MAX, NULL},
    {"time", "S", "", OPTION_MS, &got.ms, 1, 60000, NULL},
    {"real", "R", "", OPTION_REAL, &got.real, 0, 1, NULL},
    {0},
};

static struct option_error why;
static char *args[ARGS_MAX];
static int rest;

/* Words separated by single spaces; getopt moves pointers, so that they are copied. */
static int split(const char *line)
{
    static char copy[256];
    int n = 0;

    memset(&got, 0, sizeof(got));
    why.text[0] = '\0';
    (void)strncpy(copy, line, sizeof(copy) - 1);
    for (char *save = NULL, *w = strtok_r(copy, " ", &save); w != NULL;
         w = strtok_r(NULL, " ", &save)) {
        args[n++] = w;
    }
    args[n] = NULL;
    return n;
}

static bool parse(const char *line, bool stop_at_first)
{
    return options_parse(split(line), args, specs, stop_at_first, &rest, &why);
}

static void test_all_kinds(void **state)
{
    (void)state;
    assert_true(parse("x --flag --text a --number=10 --bytes 64k --time 0.5 --real 0.99", false));
    assert_true(got.flag);
    assert_string_equal(got.text, "a");
    assert_int_equal(got.number, 10);
    assert_true(got.number_given);
    assert_int_equal(got.bytes, 65536);
    assert_int_equal(got.ms, 500);
    assert_true(got.real == 0.99);
}

static void test_operands(void **state)
{
    (void)state;
    assert_true(parse("x a --flag b", false));
    assert_true(got.flag);
    assert_string_equal(args[rest], "a");
    assert_string_equal(args[rest + 1], "b");
    assert_true(parse("x --flag -- --text", false));
    assert_string_equal(args[rest], "--text");
    /* The program's own line ends where the command starts. */
    assert_true(parse("x --flag put --text", true));
    assert_string_equal(args[rest], "put");
    assert_null(got.text);
}

static void test_refusals_name_option_and_range(void **state)
{
    (void)state;
    assert_false(parse("x --number 11", false));
    assert_non_null(strstr(why.text, "--number 11"));
    assert_non_null(strstr(why.text, "3 to 10"));
    assert_false(got.number_given);
    assert_false(parse("x --time 1d", false));
    assert_non_null(strstr(why.text, "from 1ms to 1m"));
    assert_false(parse("x --number", false));
    assert_non_null(strstr(why.text, "needs a value"));
    assert_false(parse("x --wrong", false));
    assert_non_null(strstr(why.text, "--wrong"));
    assert_false(parse("x --flag=1", false));
}

static void test_numbers(void **state)
{
    static const char *const wrong[] = {"",   "-1", "+1",   " 1",
                                        "1 ", "1x", "0x10", "18446744073709551616"};
    uint64_t v = 0;

    (void)state;
    assert_true(decimal_parse("18446744073709551615", UINT64_MAX, &v));
    assert_true(v == UINT64_MAX);
    for (size_t i = 0; i < countof(wrong); i++) {
        assert_false(decimal_parse(wrong[i], UINT64_MAX, &v));
        assert_false(options_bytes(wrong[i], &v));
    }
    assert_true(v == UINT64_MAX);
}

static void test_sizes(void **state)
{
    uint64_t v = 0;

    (void)state;
    assert_true(options_bytes("94M", &v) && v == UINT64_C(94) << 20);
    assert_true(options_bytes("94m", &v) && v == UINT64_C(94) << 20);
    assert_true(options_bytes("1GiB", &v) && v == UINT64_C(1) << 30);
    assert_true(options_bytes("7", &v) && v == 7);
    assert_false(options_bytes("1MB", &v)); /* neither 10^6 nor 2^20 for sure */
    assert_false(options_bytes("17179869184G", &v));
}

static void test_times(void **state)
{
    uint64_t v = 0;

    (void)state;
    assert_true(options_ms("5", &v) && v == 5000);
    assert_true(options_ms("5s", &v) && v == 5000);
    assert_true(options_ms("250ms", &v) && v == 250);
    assert_true(options_ms(".5", &v) && v == 500);
    assert_true(options_ms("5m", &v) && v == 300000);
    assert_true(options_ms("2d", &v) && v == 172800000);
    assert_false(options_ms("5min", &v));
    assert_false(options_ms("-5", &v));
    assert_false(options_ms("nan", &v));
    assert_false(options_ms("inf", &v));
}

static struct {
    uint32_t count, taken;
    unsigned mode;
    bool loud;
} program_got;

static const char *take(void *ctx, const char *text)
{
    *(uint32_t *)ctx += 1;
    return text[0] == 'x' ? "must not begin with x" : NULL;
}

static int run_program(const char *line, int *ret_command)
{
    const struct option_spec rows[] = {
        U32_OPTION("count", "N", &program_got.count, 1, UINT32_MAX, ""),
        CHOICE_OPTION("mode", "one|two|three", &program_got.mode, ""),
        CALL_OPTION("collect", "WORD", take, &program_got.taken, ""),
        FLAG_OPTION("loud", &program_got.loud, ""),
        {0},
    };
    struct program program = {"usage\n", "notes\n", rows, "x 1.0", "l", NULL, 64};

    program.ret_command = ret_command;
    memset(&program_got, 0, sizeof(program_got));
    return options_of_program(&program, split(line), args);
}

static void test_program(void **state)
{
    static const char *const bad[] = {"x --count 0",     "x --count 4294967296",
                                      "x --count -1",    "x --count",
                                      "x --mode tw",     "x --mode one|two",
                                      "x --mode=",       "x --collect a --collect xa",
                                      "x --co 1",        "x -m",
                                      "x --loud=1",      "x word",
                                      "x --bogus --help"};
    int command = 0;

    (void)state;
    assert_int_equal(run_program("x --cou +7 --mode three --collect a --collect=b -l", NULL),
                     OPTIONS_RUN);
    assert_true(program_got.count == 7 && program_got.mode == 2 && program_got.loud);
    assert_int_equal(program_got.taken, 2);
    for (size_t i = 0; i < countof(bad); i++) {
        assert_int_equal(run_program(bad[i], NULL), 64);
    }
    assert_int_equal(run_program("x --help --bogus", NULL), 0);
    assert_int_equal(run_program("x word --version", NULL), 0);
    assert_int_equal(run_program("x --count 2 other --count 3 --help", &command), OPTIONS_RUN);
    assert_string_equal(args[command], "other");
    assert_int_equal(program_got.count, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_kinds),
        cmocka_unit_test(test_operands),
        cmocka_unit_test(test_refusals_name_option_and_range),
        cmocka_unit_test(test_numbers),
        cmocka_unit_test(test_sizes),
        cmocka_unit_test(test_times),
        cmocka_unit_test(test_program),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
