// SPDX-License-Identifier: Apache-2.0
/* The text format of exports: what is written, and how it is read back. */
#include "tests/cli/read_records.h"

static void test_exports_that_a_spreadsheet_saved(void **state)
{
    static const char padded[] =
        "#avocado export 1\t\r\nnote\ttwo\\nlines\r\nnone\t\r\n#end 2\t\r\n";

    (void)state;
    refused(READ(padded), ", line 1: ", "a spreadsheet has saved");
    assert_string_equal(READ_WITH(padded, .format = RECORDS_EXPORT), "note=two\\nlines;none=;");
    assert_string_equal(READ_WITH("\"#avocado export 1\"\t\t\nj\t\"{\"\"a\"\":1}\"\t\n"
                                  "s\tabc\tttl_ms=35\n\"#end 2\"\t\t\n",
                                  .format = RECORDS_EXPORT),
                        "j={\"a\":1};s=abc@35;");
    assert_string_equal(
        READ_WITH("#avocado export 1;\na;\"1;2\"\n#end 1;\n", .format = RECORDS_EXPORT), "a=1;2;");
    refused(READ("#avocado export 1,\na,1\n"), ": ", "the last line of the export is missing");
}

static void test_no_cell_is_a_formula(void **state)
{
    static const char *const cases[][2] = {
        {"=1+2", "\\x3d1+2"},
        {"+1", "\\x2b1"},
        {"-1+A1", "\\x2d1+A1"},
        {"@SUM(A1)", "\\x40SUM(A1)"},
        {"  =1", "  \\x3d1"},
        {"\"=1\"", "\\x22=1\""},
        {"a,=1; \"=2", "a,\\x3d1; \"\\x3d2"},
        {"\xef\xbc\x9dx", "\\xef\\xbc\\x9dx"},
        {"-12.5", "-12.5"},
        {"1,-2", "1,-2"},
        {"a=b-c@d", "a=b-c@d"},
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        const size_t n = strlen(cases[i][0]);
        char got[128] = "", want[128];
        FILE *to = fmemopen(got, sizeof(got), "w");

        records_write(to, &(struct record){cases[i][0], cases[i][0], n, n, .ttl_ms = 0});
        assert_int_equal(fclose(to), 0);
        (void)snprintf(want, sizeof(want), "%s\t%s\n", cases[i][1], cases[i][1]);
        assert_string_equal(got, want);
    }
}

static void test_exports(void **state)
{
    (void)state;
    assert_string_equal(READ("#avocado export 1\na\\tb\t\\x00\\n\\\\\n#end 1\n"),
                        "a\\tb=\\x00\\n\\\\;");
    assert_string_equal(READ("\xef\xbb\xbf#avocado export 1\r\na\t\\r\r\n#end 1\r\n"), "a=\\r;");
    assert_string_equal(READ("#avocado export 1\na\t1\n#end 1\n#avocado export 1\n#end 0\n"),
                        "a=1;");
    refused(READ("#avocado export 1\na\t1\n"), ": ", "add the line '#end 1'");
    refused(READ("#avocado export 1\na\t1\n#end 2\n"), ", line 3: ", "1 records stand above");
    refused(READ("#avocado export 1\na\t\\q\n#end 1\n"), ", line 2: ", "backslash");
    refused(READ("#avocado export 1\n#end 0\na\t1\n"), ", line 3: ", "behind the last line");
    refused(READ("#avocado export 2\n"), ", line 1: ", "newer");
    refused(READ("#avocado export 1\nZ\xfcrich\t1\n#end 1\n"), ", line 2: ", "save it as UTF-8");
    refused(READ("#avocado export 1\na\t\"say \"\"hi\"\"\"\n#end 1\n"), ", line 2: ", "in quotes");
    assert_string_equal(
        READ_WITH("#avocado export 1\na\t\"say \"\"hi\"\"\"\n#end 1\n", .format = RECORDS_EXPORT),
        "a=\"say \"\"hi\"\"\";");
}

static void test_a_date_limits_the_time_to_live(void **state)
{
    (void)state;
    assert_string_equal(READ("#avocado export 1\na\t1\tttl_ms=5\texpires_at_ms=1\n"
                             "b\t2\tttl_ms=7\texpires_at_ms=9000000000000\n#end 2\n"),
                        "b=2@7;");
    assert_string_equal(
        READ_WITH("a\t1\nb\t1\na\t2\texpires_at_ms=1\nb\t2\texpires_at_ms=1\nb\t3\n",
                  .format = RECORDS_EXPORT),
        "b=3;");
    assert_string_equal(READ("[{\"key\":\"a\",\"value\":\"1\"},"
                             "{\"key\":\"a\",\"value\":\"2\",\"expires_at_ms\":1}]"),
                        "");
    refused(READ("a\t1\tttl_ms=5\texpires_at_ms=1\n"), ", line 1: ", "--format export");
    refused(READ("{\"key\":\"a\",\"value\":\"2\",\"expires_at_ms\":\"1\"}"), ", line 1: ", "1970");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_exports_that_a_spreadsheet_saved),
        cmocka_unit_test(test_no_cell_is_a_formula),
        cmocka_unit_test(test_exports),
        cmocka_unit_test(test_a_date_limits_the_time_to_live),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
