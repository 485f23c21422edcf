// SPDX-License-Identifier: Apache-2.0
/* The queue of a snapshot reader: order, and bounded memory through temporary files. */
#include "admin/backup/scratch.h"
#include "common/prng.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

enum { KEYS = 3000, VIEWS = 3, ENTRIES = 40000, MEMORY = 16 << 10 };

static enum err add(struct snapshot_queue *q, uint32_t view, uint32_t key, uint64_t ts)
{
    const uint8_t name[2] = {(uint8_t)(key >> 8), (uint8_t)key};
    const struct view_item item = {
        .key = {name, 2},
        .tag.ts = ts,
        .held = {.life_ms = VIEW_FOREVER, .value = {(const uint8_t *)&ts, sizeof(ts)}}};
    uint8_t bytes[VIEW_EXTENDED_ITEM_LEN + 2 + sizeof(ts)];

    return snapshot_queue_add(q, view, VIEW_KEYS,
                              (struct bytes){bytes, view_item_encode(&item, bytes)}, true);
}

/* Returns the most that entries took in memory. */
static size_t sort_entries(const struct snapshot_spill *spill, bool is_down)
{
    static uint64_t first[KEYS][VIEWS];
    struct snapshot_queue q = {.is_down = is_down, .spill = spill};
    struct prng prng = {1};
    size_t most = 0;

    memset(first, 0, sizeof(first));
    for (uint64_t ts = 1; ts <= ENTRIES; ts++) {
        uint32_t key = (uint32_t)prng_below(&prng, KEYS), view = (uint32_t)prng_below(&prng, VIEWS);

        first[key][view] = first[key][view] == 0 ? ts : first[key][view];
        assert_int_equal(add(&q, view, key, ts), OK);
        most = q.logged_bytes > most ? q.logged_bytes : most;
        assert_in_range(q.files_n, 0, 64);
    }
    assert_int_equal(snapshot_queue_spill(&q, SIZE_MAX), OK);
    for (uint32_t i = 0; i < KEYS * VIEWS; i++) {
        const uint32_t key = is_down ? KEYS - 1 - i / VIEWS : i / VIEWS, view = i % VIEWS;
        const struct snapshot_queued *e = snapshot_queue_first(&q);

        if (first[key][view] != 0) {
            assert_non_null(e);
            assert_memory_equal(e->item.held.value.p, &first[key][view], sizeof(uint64_t));
        }
        while ((e = snapshot_queue_first(&q)) != NULL && e->view == view &&
               e->item.key.p[0] * 256U + e->item.key.p[1] == key) {
            assert_int_equal(snapshot_queue_pop(&q), OK);
        }
    }
    assert_null(snapshot_queue_first(&q));
    snapshot_queue_clear(&q);
    return most;
}

static void test_the_first_entry_of_each_view_comes_first_through_files(void **state)
{
    struct snapshot_spill spill = scratch_spill;

    (void)state;
    spill.memory_bytes = MEMORY;
    assert_int_equal(setenv("TMPDIR", ".", 1), 0);
    assert_in_range(sort_entries(&spill, false), 0, MEMORY);
    assert_in_range(sort_entries(&spill, true), 0, MEMORY);
    assert_int_equal(setenv("TMPDIR", "/nonexistent", 1), 0);
    assert_true(sort_entries(&spill, false) > MEMORY);
}

static bool refuse_write(void *file, const void *p, size_t n)
{
    (void)file, (void)p, (void)n;
    return false;
}

static void test_a_full_disk_is_an_error(void **state)
{
    struct snapshot_spill spill = scratch_spill;
    struct snapshot_queue q = {.spill = &spill};

    (void)state;
    spill.memory_bytes = 0;
    spill.write = refuse_write;
    assert_int_equal(setenv("TMPDIR", ".", 1), 0);
    assert_int_equal(add(&q, 0, 1, 1), OK);
    assert_int_equal(add(&q, 0, 2, 1), ERR_IO);
    snapshot_queue_clear(&q);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_first_entry_of_each_view_comes_first_through_files),
        cmocka_unit_test(test_a_full_disk_is_an_error),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
