// SPDX-License-Identifier: Apache-2.0
/* Weeks of hourly backups with `keep: 2`, in which the data is deleted. BAK-17 */
#include "admin/backup/backup_shrink.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <string.h>

enum { HOUR_S = 3600, WEEK_H = 7 * 24, KEEP = 2 };

static struct backup_list stored;
static time_t now = 1800000000;

static void take(unsigned times, uint64_t bytes)
{
    while (times-- > 0) {
        struct backup_list kept = {0};
        char name[BACKUP_NAME_MAX];

        now += HOUR_S;
        assert_int_equal(backup_list_add(&stored, backup_name("a-1", now, name), "", bytes, NULL),
                         OK);
        backup_list_sort(&stored);
        for (size_t i = 0; i < stored.n; i++) {
            if (i < KEEP || backup_shrink_spares(&stored, i, now)) {
                assert_int_equal(
                    backup_list_add(&kept, stored.entry[i].name, "", stored.entry[i].bytes, NULL),
                    OK);
            }
        }
        backup_list_clear(&stored);
        stored = kept;
    }
}

static bool has(uint64_t bytes)
{
    for (size_t i = 0; i < stored.n; i++) {
        if (stored.entry[i].bytes == bytes) {
            return true;
        }
    }
    return false;
}

static int clear(void **state)
{
    (void)state;
    backup_list_clear(&stored);
    return 0;
}

static void test_the_full_backup_stays_a_week_although_new_data_comes(void **state)
{
    (void)state;
    take(5, 1000);
    assert_int_equal(stored.n, KEEP);
    take(1, 10);
    take(WEEK_H, 2000);
    assert_true(has(1000));
    assert_null(backup_shrink_predecessor(&stored, 0, now));
    take(1, 2000);
    assert_int_equal(stored.n, KEEP);
}

static void test_a_backup_during_the_deletion_does_not_hide_it(void **state)
{
    char full[BACKUP_NAME_MAX];

    (void)state;
    take(5, 1000);
    (void)backup_name("a-1", now, full);
    take(1, 600);
    take(20, 10);
    assert_string_equal(backup_shrink_predecessor(&stored, 0, now), full);
    take(WEEK_H, 10);
    assert_int_equal(stored.n, KEEP);
}

static void test_a_queue_that_drains_keeps_few_backups(void **state)
{
    (void)state;
    take(1, 5000);
    for (int i = 0; i < 50; i++) {
        take(1, 10);
        take(1, 100);
    }
    assert_true(has(5000));
    assert_in_range(stored.n, KEEP, KEEP + 2 * BACKUP_SHRINKS_KEPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_the_full_backup_stays_a_week_although_new_data_comes, clear),
        cmocka_unit_test_teardown(test_a_backup_during_the_deletion_does_not_hide_it, clear),
        cmocka_unit_test_teardown(test_a_queue_that_drains_keeps_few_backups, clear),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
