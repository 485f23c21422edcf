// SPDX-License-Identifier: Apache-2.0
/* The forms that `restore --to` takes. BAK-18 */
#include "admin/backup/backup_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stddef.h>

#include <cmocka.h>

constexpr uint64_t THEN_MS = 1799055000000; /* 2027-01-04T09:30:00Z */
constexpr uint64_t NOW_MS = THEN_MS + 90ULL * 86400 * 1000;

static void test_every_printed_form_is_read(void **state)
{
    static const struct backup_time cases[] = {
        {BACKUP_TIME_ROUGH, THEN_MS + 999, "2027-01-04T09:30:00Z"},
        {BACKUP_TIME_ROUGH, THEN_MS + 999, "2027-01-04T10:30:00+01:00"},
        {BACKUP_TIME_ROUGH, THEN_MS + 999, "2027-01-04 09:30:00 UTC"},
        {BACKUP_TIME_PRECISE, THEN_MS + 12, "2027-01-04T09:30:00.012Z"},
        {BACKUP_TIME_PRECISE, THEN_MS + 500, "2027-01-04T08:00:00.5-01:30"},
        {BACKUP_TIME_PRECISE, THEN_MS + 123, "2027-01-04T09:30:00.123456Z"},
        {BACKUP_TIME_OF_CAS, THEN_MS + 999, "20270104T093000Z"},
        {BACKUP_TIME_OF_CAS, THEN_MS + 999, "1799055000"},
        {BACKUP_TIME_ROUGH, NOW_MS - 600000, "10m"},
        {BACKUP_TIME_ROUGH, NOW_MS - 5400000, "1.5h"},
        {BACKUP_TIME_ROUGH, NOW_MS - 860000, "0 h 14 min 20 s"},
        {BACKUP_TIME_NOW, UINT64_MAX, "now"},
        {BACKUP_TIME_FILE, UINT64_MAX, "avocado-5f0c1e2a-1-20270104T093000Z.backup"},
    };
    char text[BACKUP_TIME_TEXT];

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        struct backup_time t;

        assert_int_equal(backup_time_parse(cases[i].text, NOW_MS, &t, nullptr), OK);
        assert_int_equal(t.form, cases[i].form);
        assert_int_equal(t.until_ms, cases[i].until_ms);
    }
    assert_string_equal(backup_time_format(THEN_MS + 12, text), "2027-01-04T09:30:00.012Z");
}

static void test_what_is_no_past_time_is_refused(void **state)
{
    static const char *const texts[] = {"",
                                        "10",
                                        "10x",
                                        "m",
                                        "-5m",
                                        "20270104",
                                        "2027-01-04",
                                        "2027-01-04T09:30:00",
                                        "2027-02-31T00:00:00Z",
                                        "20270229T000000Z",
                                        "2027-01-04T09:30:00.Z",
                                        "2027-01-04T09:30:00Zx",
                                        "2999-01-01T00:00:00Z",
                                        "99999999d",
                                        "../other.backup"};

    (void)state;
    for (size_t i = 0; i < countof(texts); i++) {
        assert_int_equal(backup_time_parse(texts[i], NOW_MS, &(struct backup_time){0}, nullptr),
                         ERR_USAGE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_printed_form_is_read),
        cmocka_unit_test(test_what_is_no_past_time_is_refused),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
