// SPDX-License-Identifier: Apache-2.0
/* What a host can do to the files of a journal: DUR-1, DUR-2. */
#include "sim/faults/power.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

static struct aead *aead;
static struct power_journal disk;
static struct journal journal;
static struct journal_config config;
static char seen[64]; /* the first byte of each record */
static uint8_t room[3 * JOURNAL_BLOCK];

static enum err note(void *ctx, struct bytes record)
{
    (void)ctx;
    assert_memory_equal(record.p, record.p + 1, record.n - 1);
    seen[strlen(seen)] = (char)record.p[0];
    return OK;
}

/* As the next process does. */
static enum err load(uint64_t mark_least)
{
    journal_fini(&journal);
    config.salt[0]++;
    config.disk = power_calls(&disk);
    journal_init(&journal, aead, &config);
    memset(seen, 0, sizeof(seen));
    return journal_load(&journal,
                        &(struct journal_replay){mark_least, {room, sizeof(room)}, note, NULL});
}

static void put(char letter, size_t n)
{
    memset(room, letter, n);
    journal_put(&journal, &(struct bytes){room, n}, 1);
}

static int write_abc(void **state)
{
    (void)state;
    aead = aead_open_impl(aead_best());
    config = (struct journal_config){.disk = power_calls(&disk)};
    journal_init(&journal, aead, &config);
    journal_start(&journal);
    for (unsigned i = 0; i < 3; i++) {
        put((char)('a' + i), 10);
        journal_mark(&journal, i + 1);
        journal_flush(&journal);
    }
    return 0;
}

static int end(void **state)
{
    (void)state;
    journal_fini(&journal);
    aead_close_impl(aead);
    free(disk.file[0].p);
    free(disk.file[1].p);
    memset(&disk, 0, sizeof(disk));
    return 0;
}

static void nothing_behind_a_changed_byte_is_read(void **state)
{
    (void)state;
    for (size_t i = 0; i < disk.file[0].n; i += i % JOURNAL_SECTOR < 128 ? 1 : 31) {
        disk.file[0].p[i] ^= 4;
        assert_int_equal(load(3), i < JOURNAL_SECTOR ? ERR_NOT_FOUND : ERR_REPLAY);
        assert_int_equal(strlen(seen), i / JOURNAL_SECTOR);
        disk.file[0].p[i] ^= 4;
    }
    assert_int_equal(load(3), OK);
    config.shard++;
    assert_int_equal(load(0), ERR_NOT_FOUND);
}

static void no_block_can_be_left_out(void **state)
{
    uint8_t *second = disk.file[0].p + JOURNAL_SECTOR;

    (void)state;
    memcpy(second, second + JOURNAL_SECTOR, JOURNAL_SECTOR);
    assert_int_equal(load(3), ERR_REPLAY);
    memcpy(disk.file[0].p, second, JOURNAL_SECTOR);
    assert_int_equal(load(3), ERR_NOT_FOUND);
}

static void a_torn_record_is_dropped_and_the_journal_goes_on(void **state)
{
    (void)state;
    put('d', JOURNAL_ROOM - 6); /* the next record's length lies in two blocks */
    put('e', 100);
    put('x', JOURNAL_BLOCK);
    journal_flush(&journal);
    disk.file[0].n -= 7;
    assert_int_equal(load(3), OK);
    journal_start(&journal);
    put('f', 10);
    journal_flush(&journal);
    assert_int_equal(load(3), OK);
    assert_string_equal(seen, "abcdef");
}

static void half_a_snapshot_needs_the_former_file(void **state)
{
    (void)state;
    journal_begin_snapshot(&journal);
    put('s', 10);
    journal_mark(&journal, 4);
    journal_flush(&journal);
    disk.file[0].n = 0;
    assert_int_equal(load(0), ERR_INTEGRITY);
    disk.file[0].n = disk.file[0].flushed;
    assert_int_equal(load(4), OK);
    assert_string_equal(seen, "abcs");
    journal_start(&journal);
    journal_end_snapshot(&journal);
    assert_int_equal(load(4), OK);
    assert_string_equal(seen, "s");
}

/* How many of 100 power cuts during an append take a record that was flushed before. */
static unsigned count_losses(void)
{
    struct prng prng = {.state = 1};
    unsigned losses = 0;

    for (int i = 0; i < 100; i++) {
        disk.file[0].n = disk.file[0].flushed = 0;
        assert_int_equal(load(0), ERR_NOT_FOUND);
        journal_start(&journal);
        put('a', 10);
        journal_flush(&journal);
        put('b', 10);
        disk.is_asynchronous = true;
        journal_flush(&journal);
        power_tear(&disk.file[0], &prng);
        losses += load(0) != OK || seen[0] != 'a';
    }
    return losses;
}

static void a_torn_sector_holds_nothing_that_was_flushed(void **state)
{
    (void)state;
    assert_int_equal(count_losses(), 0);
    config.has_short_blocks = true;
    assert_int_not_equal(count_losses(), 0);
}

static void a_journal_of_short_blocks_opens_and_goes_on_in_whole_sectors(void **state)
{
    (void)state;
    config.has_short_blocks = true;
    assert_int_equal(load(3), OK);
    journal_start(&journal);
    put('d', 10);
    journal_flush(&journal);
    assert_int_equal(disk.file[0].n % JOURNAL_SECTOR, JOURNAL_BLOCK_MIN);
    config.has_short_blocks = false;
    assert_int_equal(load(3), OK);
    journal_start(&journal);
    put('e', JOURNAL_BLOCK);
    journal_flush(&journal);
    assert_int_equal(disk.file[0].n % JOURNAL_SECTOR, 0);
    assert_int_equal(load(3), OK);
    assert_string_equal(seen, "abcde");
}

static void change_key(void)
{
    config.keys.former = config.keys.present;
    config.keys.has_former = true;
    config.keys.present.b[0]++;
    journal_change_key(&journal, &config.keys.present);
}

static void take_snapshot(char letter)
{
    journal_begin_snapshot(&journal);
    put(letter, 10);
    journal_end_snapshot(&journal);
}

static void a_new_key_hides_later_records_and_a_snapshot_frees_the_former_one(void **state)
{
    struct journal_keys both;

    (void)state;
    put('d', JOURNAL_BLOCK); /* It begins under one key, and ends under the other. */
    change_key();
    put('e', 10);
    journal_flush(&journal);
    assert_false(journal_has_one_key(&journal));
    both = config.keys;
    config.keys = (struct journal_keys){.present = both.former};
    assert_int_equal(load(0), OK);
    assert_string_equal(seen, "abc");

    config.keys = both;
    assert_int_equal(load(3), OK);
    assert_string_equal(seen, "abcde");
    journal_start(&journal);
    assert_false(journal_has_one_key(&journal));
    take_snapshot('s');
    assert_true(journal_has_one_key(&journal));
    config.keys.has_former = false;
    assert_int_equal(load(3), OK);
    assert_string_equal(seen, "s");
}

static void a_snapshot_that_began_under_the_former_key_does_not_free_it(void **state)
{
    (void)state;
    journal_begin_snapshot(&journal);
    put('s', JOURNAL_BLOCK);
    change_key();
    journal_end_snapshot(&journal);
    assert_false(journal_has_one_key(&journal));
    take_snapshot('t');
    assert_true(journal_has_one_key(&journal));
    config.keys.has_former = false;
    assert_int_equal(load(3), OK);
    assert_string_equal(seen, "t");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, write_abc, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(nothing_behind_a_changed_byte_is_read),
        TEST(no_block_can_be_left_out),
        TEST(a_torn_record_is_dropped_and_the_journal_goes_on),
        TEST(half_a_snapshot_needs_the_former_file),
        TEST(a_torn_sector_holds_nothing_that_was_flushed),
        TEST(a_journal_of_short_blocks_opens_and_goes_on_in_whole_sectors),
        TEST(a_new_key_hides_later_records_and_a_snapshot_frees_the_former_one),
        TEST(a_snapshot_that_began_under_the_former_key_does_not_free_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
