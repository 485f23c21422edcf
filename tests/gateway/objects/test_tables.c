// SPDX-License-Identifier: Apache-2.0
/* Tables in their stored form, and walks over them (OBJ-2, OBJ-3). */
#include "common/prng.h"
#include "fuzz/fakes/object_store.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>

#include <cmocka.h>

static struct object_store store;

/* It stays in its root. Its elements are zeros, with lengths of one byte and of two. */
static void store_short_list(void)
{
    static const uint8_t zeros[200];
    struct object *o = object_store_open(&store);

    for (size_t i = 0; i < 100; i++) {
        tree_insert_at(o, 0, i, (struct bytes){zeros, i % 20 == 10 ? sizeof(zeros) : i % 20});
    }
    assert_true(object_store_save(&store, o, false));
}

static bool opens(struct bytes root)
{
    struct object *o = object_open_borrowed(&store.memory, NULL, root);
    const bool is_open = !object_has_failed(o);

    object_free(o);
    return is_open;
}

static void a_malformed_table_is_refused(void **unused)
{
    /* One tree over a base of 9 entries: the run [0, 4), an entry, and the run [4, 9). */
    enum { FIRST_N = 45, SECOND_FROM = 53, SECOND_N = 57 };
    uint8_t root[] = {ROOT_HAS_PAGES | 1,
                      1,
                      [18] = 2 * 3 + 1,
                      [35] = 9,
                      [FIRST_N] = 4,
                      [49] = 1,
                      1,
                      'x',
                      [SECOND_FROM] = 4,
                      [SECOND_N] = 5,
                      [60] = 0};
    static const uint8_t damages[][2] = {
        {FIRST_N, 0}, {FIRST_N, 5}, {SECOND_FROM, 3}, {SECOND_N, 6}, {50, 2}, {50, 0x81}, {18, 9}};

    (void)unused;
    object_free(object_store_open(&store));
    assert_true(opens((struct bytes){root, sizeof(root)}));
    for (size_t i = 0; i < countof(damages); i++) {
        const uint8_t before = root[damages[i][0]];

        root[damages[i][0]] = damages[i][1];
        assert_false(opens((struct bytes){root, sizeof(root)}));
        root[damages[i][0]] = before;
    }
    store_short_list();
    for (size_t n = 1; n <= store.root.n; n++) {
        assert_int_equal(opens((struct bytes){store.root.p, n}), n == store.root.n);
    }
    object_store_clear(&store);
}

static void a_borrowed_root_is_never_written(void **unused)
{
    struct object *o;
    struct entry e;

    (void)unused;
    store_short_list();
    o = object_open_borrowed(&store.memory, NULL, (struct bytes){store.root.p, store.root.n});
    *tree_edit_at(o, 0, 7, 1) = 'x';
    assert_true(tree_at(o, 0, 7, &e) && e.value.p[0] == 'x');
    object_free(o);
    o = object_store_open(&store);
    assert_true(tree_at(o, 0, 7, &e) && e.value.p[0] == 0);
    object_free(o);
    object_store_clear(&store);
}

static void a_walk_holds_one_long_entry_at_a_time(void **unused)
{
    enum { SHORT = 500, LONG = 20, LONG_BYTES = 100000 };
    static const uint8_t text[LONG_BYTES];
    struct object *o;

    (void)unused;
    store.value_max = LONG_BYTES / 2;
    o = object_store_open(&store);
    for (size_t i = 0; i < 2 * SHORT + LONG; i++) {
        tree_insert_at(o, 0, i, (struct bytes){text, i - SHORT < LONG ? LONG_BYTES : 10});
    }
    assert_true(object_store_save(&store, o, false));
    for (unsigned flags = 0; flags <= WALK_BACKWARDS; flags++) {
        struct tree_walk w;
        size_t bytes = 0;

        o = object_store_open(&store);
        for (tree_walk_begin(&w, o, 0, 0, UINT64_MAX, flags); tree_walk_next(&w);) {
            for (size_t i = 0; i < w.n; i++) {
                bytes += w.entries[i].value.n;
            }
            assert_in_range(store.memory.used, 1, 2 * LONG_BYTES);
            object_release(o);
        }
        assert_int_equal(bytes, 2 * SHORT * 10 + LONG * LONG_BYTES);
        object_free(o);
    }
    object_store_clear(&store);
}

static void a_walk_reads_each_page_once_after_scattered_changes(void **unused)
{
    enum { ENTRIES = 20000, CHANGES = 6000 };
    const struct bytes text = {(const uint8_t *)"sixteen bytes...", 16};
    struct object *o = object_store_open(&store);
    struct tree_walk w;

    (void)unused;
    for (uint64_t i = 0; i < ENTRIES + CHANGES; i++) {
        tree_insert_at(o, 0, i < ENTRIES ? i : i * 7919 % ENTRIES, text);
        if (i + 1 >= ENTRIES && i % 50 == 49) {
            assert_true(object_store_save(&store, o, false));
            o = object_store_open(&store);
        }
    }
    store.reads = 0;
    for (tree_walk_begin(&w, o, 0, 0, UINT64_MAX, 0); tree_walk_next(&w);) {
    }
    assert_int_equal(w.passed, ENTRIES + CHANGES);
    /* Fetching ahead reads the inner pages again. */
    assert_in_range(store.reads, 1, 2 * store.pages_n);
    object_free(o);
    object_store_clear(&store);
}

static void use_at_random(struct object *o, struct prng *prng)
{
    const uint64_t key = prng_u64(prng), rank = prng_below(prng, tree_count(o, 0) + 1);
    const struct bytes text = {(const uint8_t *)&key, sizeof(key)};
    struct tree_walk w;

    for (tree_walk_begin(&w, o, 0, rank, 100, key % 4); tree_walk_next(&w);) {
        assert_true(tree_rank(o, 0, w.entries[0].key) <= tree_count(o, 0));
    }
    (void)tree_put(o, 0, text, text);
    tree_remove_range(o, 0, rank, key % 4 == 0);
}

/* The fuzzer's pages are too small for marks. */
static void damaged_tables_in_inner_pages_are_noticed_or_harmless(void **unused)
{
    struct prng prng = {1};
    unsigned noticed = 0;

    (void)unused;
    store.page_bytes = 1024;
    for (unsigned i = 0; i < 150; i++) {
        struct object *o = object_store_open(&store);

        for (unsigned k = 0; k < 20; k++) {
            use_at_random(o, &prng);
        }
        assert_true(object_store_save(&store, o, false));
    }
    store.is_damaged = true;
    for (unsigned i = 0; i < 600; i++) {
        struct mbytes page;
        struct object *o;
        uint8_t *byte, before;

        do {
            page = store.pages[prng_below(&prng, store.pages_n)].bytes;
        } while (page.p[0] == 0); /* a leaf */
        byte = page.p + prng_below(&prng, page.n);
        before = *byte;
        *byte = (uint8_t)(i % 3 == 0 ? 0 : prng_u64(&prng));
        store.has_marks = i % 4 != 0;
        store.waits = 0;
        o = object_store_open(&store);
        for (unsigned k = 0; k < 10; k++) {
            use_at_random(o, &prng);
        }
        noticed += object_failure(o) == OBJECT_DAMAGED;
        object_free(o);
        *byte = before;
    }
    assert_in_range(noticed, 30, 600);
    object_store_clear(&store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_malformed_table_is_refused),
        cmocka_unit_test(a_borrowed_root_is_never_written),
        cmocka_unit_test(a_walk_holds_one_long_entry_at_a_time),
        cmocka_unit_test(a_walk_reads_each_page_once_after_scattered_changes),
        cmocka_unit_test(damaged_tables_in_inner_pages_are_noticed_or_harmless),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
