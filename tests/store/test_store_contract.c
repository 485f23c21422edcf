// SPDX-License-Identifier: Apache-2.0
/* The edges of store.h: lengths, orders of arrival, removal, losing writes and repair. */
#include "common/limits.h"
#include "tests/store/fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdlib.h>

#include <cmocka.h>

enum { HEAP_BYTES = 64 << 20, ARENA_BYTES = 256 << 20 };

static uint8_t value_buffer[VALUE_MAX + 8];
static uint8_t read_buffer[VALUE_MAX + 1];

static void check_len(struct fixture *f, uint32_t len, struct tag tag)
{
    struct bytes key = {(const uint8_t *)"k", 1};
    struct bytes value = {value_buffer + len % 7, len};
    struct store_entry e;
    bool applied;

    assert_int_equal(store_apply(f->store, key, tag, false, value, &applied), OK);
    assert_true(applied);
    read_buffer[len] = 0x5a;
    assert_int_equal(store_read(f->store, key, (struct mbytes){read_buffer, len}, &e), OK);
    assert_int_equal(e.value_len, len);
    assert_memory_equal(read_buffer, value.p, len);
    assert_int_equal(read_buffer[len], 0x5a); /* not a byte beyond */
}

/* Every length up to 600 and both sides of every border above, read back into a buffer of exactly
 * its size. */
static void values_of_every_class_come_back(void **state)
{
    struct fixture f;
    struct prng p = {11};
    uint64_t ts = 0;

    (void)state;
    fixture_open(&f, &(struct fixture_options){4 << 20, 64 << 20, 0, 1, 0});
    draw_bytes(&p, value_buffer, sizeof(value_buffer));
    for (uint32_t len = 0; len < 600; len++) {
        check_len(&f, len, (struct tag){.ts = ++ts});
    }
    for (uint32_t power = 512; power < VALUE_MAX; power *= 2) {
        for (uint32_t border = power + power / 8; border <= 2 * power; border += power / 8) {
            check_len(&f, border - 1, (struct tag){.ts = ++ts});
            check_len(&f, border, (struct tag){.ts = ++ts});
            if (border < VALUE_MAX) {
                check_len(&f, border + 1, (struct tag){.ts = ++ts});
            }
        }
    }
    assert_true(fixture_close(&f));
}

static void number_key(uint64_t i, uint8_t to[static 16])
{
    for (int d = 15; d >= 0; d--) {
        to[d] = (uint8_t)('0' + i % 10);
        i /= 10;
    }
}

/* Keys that arrive in order, in reverse, and scattered: all found, listed in order. */
static void trees_of_any_history_list_their_keys_in_order(void **state)
{
    enum { N = 60000 };

    (void)state;
    for (unsigned history = 0; history < 3; history++) {
        struct fixture f;
        uint8_t key[16];
        uint8_t got[KEY_MAX];
        size_t got_len = 0;
        struct store_entry e;
        bool applied;

        fixture_open(&f, &(struct fixture_options){HEAP_BYTES, 1 << 20, 0, 1, 0});
        for (uint64_t i = 0; i < N; i++) {
            uint64_t k = history == 0 ? i : history == 1 ? N - 1 - i : i * 7919 % N;

            number_key(k, key);
            assert_int_equal(store_apply(f.store, (struct bytes){key, sizeof(key)},
                                         (struct tag){.ts = k + 1}, false, (struct bytes){0},
                                         &applied),
                             OK);
        }
        for (uint64_t i = 0; i < N; i++) {
            assert_int_equal(store_next(f.store, (struct bytes){got, got_len}, true,
                                        (struct mbytes){got, sizeof(got)}, &got_len, &e),
                             OK);
            number_key(i, key);
            assert_int_equal(got_len, sizeof(key));
            assert_memory_equal(got, key, sizeof(key));
            assert_int_equal(e.tag.ts, i + 1);
        }
        assert_true(fixture_close(&f));
    }
}

/* A tombstone for key i and, if `remove`, its removal. */
static void bury(struct fixture *f, uint64_t i, bool remove)
{
    uint8_t key[16];
    struct bytes k = {key, sizeof(key)};
    struct tag tag = {.ts = i + 2};
    bool done;

    number_key(i, key);
    assert_int_equal(store_apply(f->store, k, tag, true, (struct bytes){0}, &done), OK);
    if (remove) {
        assert_int_equal(store_remove(f->store, k, (struct tag){.ts = i + 1}, &done), OK);
        assert_false(done);
        assert_int_equal(store_remove(f->store, k, tag, &done), OK);
        assert_true(done);
    }
}

/* Whatever the order in which keys go, the tree shrinks with them and gives its memory back. */
/* STORE-15. */
static void removed_keys_give_their_index_space_back(void **state)
{
    enum { N = 40000, KEEP = 100 };

    (void)state;
    for (unsigned history = 0; history < 3; history++) {
        struct fixture f;
        struct store_stats before, full, after;

        fixture_open(&f, &(struct fixture_options){HEAP_BYTES, 1 << 20, 0, 1, 0});
        store_stats(f.store, &before);
        for (uint64_t i = 0; i < N; i++) {
            bury(&f, i, false);
        }
        store_stats(f.store, &full);
        for (uint64_t i = 0; i < N; i++) {
            uint64_t k = history == 0 ? i : history == 1 ? N - 1 - i : i * 7919 % N;

            if (k % KEEP != 0) {
                bury(&f, k, true);
            }
        }
        store_stats(f.store, &after);
        assert_int_equal(after.tombstones, N / KEEP);
        /* A hundredth of the keys takes less than a fiftieth of the memory. */
        assert_true(after.index_bytes < full.index_bytes / 50);
        for (uint64_t i = 0; i < N; i += KEEP) {
            bury(&f, i, true);
        }
        store_stats(f.store, &after);
        assert_int_equal(after.tombstones, 0);
        assert_int_equal(after.index_bytes, before.index_bytes);
        assert_true(fixture_close(&f));
    }
}

static void a_losing_apply_changes_nothing(void **state)
{
    struct fixture f;
    struct bytes key = {(const uint8_t *)"k", 1};
    struct store_entry e;
    bool applied;

    (void)state;
    fixture_open(&f, &(struct fixture_options){4 << 20, 1 << 20, 0, 1, 0});
    /* The zero tag is what an absent key has: it is greater than nothing. */
    assert_int_equal(store_apply(f.store, key, (struct tag){0}, false,
                                 (struct bytes){(const uint8_t *)"z", 1}, &applied),
                     OK);
    assert_false(applied);
    assert_int_equal(store_find(f.store, key, &e), ERR_NOT_FOUND);

    assert_int_equal(store_apply(f.store, key, (struct tag){5, 2, 1}, false,
                                 (struct bytes){(const uint8_t *)"new", 3}, &applied),
                     OK);
    assert_true(applied);
    const struct tag losers[] = {{5, 2, 1}, {5, 2, 0}, {5, 1, 9}, {4, 9, 9}};

    for (size_t i = 0; i < countof(losers); i++) {
        assert_int_equal(store_apply(f.store, key, losers[i], i % 2 == 0,
                                     (struct bytes){(const uint8_t *)"old", i % 2 == 0 ? 0 : 3},
                                     &applied),
                         OK);
        assert_false(applied);
        assert_int_equal(store_read(f.store, key, (struct mbytes){read_buffer, 3}, &e), OK);
        assert_memory_equal(read_buffer, "new", 3);
        assert_int_equal(e.tag.rmwc, 1);
    }
    assert_true(fixture_close(&f));
}

static void repair_is_for_damage_under_the_same_tag(void **state)
{
    struct fixture f;
    struct bytes key = {(const uint8_t *)"key", 3};
    struct bytes value = {(const uint8_t *)"value", 5};
    struct tag tag = {3, 1, 0};
    struct store_entry e;
    struct store_stats stats;
    bool applied;

    (void)state;
    fixture_open(&f, &(struct fixture_options){4 << 20, 1 << 20, 0, 1, 0});
    assert_int_equal(store_repair(f.store, key, tag, value), ERR_MISMATCH); /* absent */
    assert_int_equal(store_apply(f.store, key, tag, false, value, &applied), OK);
    assert_int_equal(store_repair(f.store, key, tag, value), OK); /* nothing to do */
    store_stats(f.store, &stats);
    assert_int_equal(stats.repairs, 0);

    memset(f.arena, 0, f.arena_bytes);
    assert_int_equal(store_read(f.store, key, (struct mbytes){read_buffer, 64}, &e), ERR_INTEGRITY);
    assert_int_equal(e.value_len, 5);
    assert_int_equal(store_repair(f.store, key, (struct tag){2, 1, 0}, value), ERR_MISMATCH);
    assert_int_equal(store_repair(f.store, key, (struct tag){4, 1, 0}, value), ERR_MISMATCH);
    assert_int_equal(store_repair(f.store, key, tag, (struct bytes){value.p, 4}), ERR_MISMATCH);
    assert_int_equal(store_read(f.store, key, (struct mbytes){read_buffer, 64}, &e), ERR_INTEGRITY);
    store_stats(f.store, &stats);
    assert_int_equal(stats.integrity_failures, 1); /* one value was damaged, read it who may */
    assert_int_equal(stats.damaged, 1);
    assert_int_equal(stats.repairs, 0);

    assert_int_equal(store_repair(f.store, key, tag, value), OK);
    assert_int_equal(store_read(f.store, key, (struct mbytes){read_buffer, 64}, &e), OK);
    assert_memory_equal(read_buffer, "value", 5);
    assert_int_equal(tag_compare(e.tag, tag), 0);
    store_stats(f.store, &stats);
    assert_int_equal(stats.damaged, 0);
    assert_int_equal(stats.repairs, 1);

    /* A newer write is as good as a repair. */
    memset(f.arena, 0, f.arena_bytes);
    assert_int_equal(store_read(f.store, key, (struct mbytes){read_buffer, 64}, &e), ERR_INTEGRITY);
    tag.ts++;
    assert_int_equal(store_apply(f.store, key, tag, false, value, &applied), OK);
    assert_int_equal(store_read(f.store, key, (struct mbytes){read_buffer, 64}, &e), OK);
    store_stats(f.store, &stats);
    assert_int_equal(stats.damaged, 0);
    assert_int_equal(stats.integrity_failures, 2);
    assert_true(fixture_close(&f));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_of_every_class_come_back),
        cmocka_unit_test(trees_of_any_history_list_their_keys_in_order),
        cmocka_unit_test(removed_keys_give_their_index_space_back),
        cmocka_unit_test(a_losing_apply_changes_nothing),
        cmocka_unit_test(repair_is_for_damage_under_the_same_tag),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
