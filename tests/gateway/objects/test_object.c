// SPDX-License-Identifier: Apache-2.0
/* Objects against sorted arrays, through many encodings (OBJ-1, OBJ-2, OBJ-3, OBJ-4). */
#include "common/varint_put.h"
#include "fuzz/fakes/object_store.h"
#include "gateway/objects/copy.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdlib.h>

#include <cmocka.h>

enum { BY_KEY, BY_RANK, MODEL_MAX = 1 << 14, TEXT_MAX = 700 };

struct model {
    uint32_t keys[MODEL_MAX], values[MODEL_MAX];
    size_t n;
};

static struct model models[2];
static struct object_store store;
static uint64_t state;

static uint32_t below(size_t n)
{
    state = state * 6364136223846793005U + 1442695040888963407U;
    return (uint32_t)((state >> 33) % n);
}

/* In the order of the numbers. Half of the keys share a prefix that is longer than a separator. */
static struct bytes key_of(uint32_t number, uint8_t to[static TEXT_MAX])
{
    const size_t prefix = number % 4096 < 2048 ? 0 : 120;

    to[0] = (uint8_t)(number / 2048);
    memset(to + 1, 'p', prefix);
    to[prefix + 1] = (uint8_t)(number >> 8);
    to[prefix + 2] = (uint8_t)number;
    return (struct bytes){to, prefix + 3};
}

static struct bytes value_of(uint32_t number, uint8_t to[static TEXT_MAX])
{
    const size_t n = number % 50 == 0 ? TEXT_MAX : number % 12;

    memset(to, (int)(number & 0xff), n);
    return (struct bytes){to, n};
}

static void model_replace(struct model *m, size_t at, size_t removed, size_t added)
{
    memmove(m->keys + at + added, m->keys + at + removed, (m->n - at - removed) * sizeof(uint32_t));
    memmove(m->values + at + added, m->values + at + removed,
            (m->n - at - removed) * sizeof(uint32_t));
    m->n += added - removed;
}

static void change_by_key(struct object *o, bool grows)
{
    struct model *m = &models[BY_KEY];
    const uint32_t number = m->n > 0 && below(3) == 0 ? m->keys[below(m->n)] : below(8192);
    uint8_t key_text[TEXT_MAX], value_text[TEXT_MAX];
    const struct bytes key = key_of(number, key_text);
    struct bytes value = {0};
    size_t at = 0;
    bool is_there;

    while (at < m->n && m->keys[at] < number) {
        at++;
    }
    is_there = at < m->n && m->keys[at] == number;
    assert_int_equal(tree_rank(o, BY_KEY, key), at);
    assert_int_equal(tree_find(o, BY_KEY, key, &value), is_there);
    assert_true(!is_there || bytes_equal(value, value_of(m->values[at], value_text)));
    if (below(4) < (grows ? 3U : 1U)) {
        model_replace(m, at, is_there, 1);
        m->keys[at] = number;
        m->values[at] = below(1000);
        assert_int_equal(tree_put(o, BY_KEY, key, value_of(m->values[at], value_text)), !is_there);
    } else {
        model_replace(m, at, is_there, 0);
        assert_int_equal(tree_remove(o, BY_KEY, key), is_there);
    }
}

static void change_by_rank(struct object *o, bool grows)
{
    const unsigned tree = below(8) == 0 ? BY_KEY : BY_RANK;
    struct model *m = &models[tree];
    const size_t places[] = {0, m->n, below(m->n + 1), m->n - (m->n > 0)}, at = places[below(4)];
    uint8_t text[TEXT_MAX];

    if (below(4) == 0 && at < m->n) {
        m->values[at] = below(1000);
        tree_replace_at(o, tree, at, value_of(m->values[at], text));
    } else if (tree == BY_RANK && below(8) < (grows ? 7U : 2U) && m->n < MODEL_MAX) {
        model_replace(m, at, 0, 1);
        m->values[at] = below(1000);
        tree_insert_at(o, tree, at, value_of(m->values[at], text));
    } else {
        const size_t n = !grows && below(20) == 0 ? below(300) : 1;

        model_replace(m, at, n < m->n - at ? n : m->n - at, 0);
        tree_remove_range(o, tree, at, n);
    }
}

static void assert_walk(struct object *o, unsigned tree, size_t first, size_t n, unsigned flags)
{
    const struct model *m = &models[tree];
    const size_t end = first + n < m->n ? first + n : m->n;
    uint8_t text[TEXT_MAX];
    struct tree_walk w;
    size_t passed = 0;

    for (tree_walk_begin(&w, o, tree, first, n, flags); tree_walk_next(&w);) {
        for (const struct entry *e = w.entries; e < w.entries + w.n; e++, passed++) {
            const size_t at = (flags & WALK_BACKWARDS) != 0 ? end - 1 - passed : first + passed;

            assert_true(tree == BY_RANK || bytes_equal(e->key, key_of(m->keys[at], text)));
            assert_true(bytes_equal(e->value, value_of(m->values[at], text)));
        }
        if (below(8) == 0) {
            object_release(o);
        }
    }
    assert_int_equal(passed, end - first);
}

static void assert_same(struct object *o, unsigned tree, bool is_reversed)
{
    const struct model *m = &models[tree];
    uint8_t text[TEXT_MAX];
    struct entry e;

    assert_int_equal(tree_count(o, tree), m->n);
    for (size_t i = 0; i < m->n; i++) {
        const size_t at = is_reversed ? m->n - 1 - i : i;

        assert_true(tree_at(o, tree, at, &e));
        assert_true(tree == BY_RANK || bytes_equal(e.key, key_of(m->keys[at], text)));
        assert_true(bytes_equal(e.value, value_of(m->values[at], text)));
    }
    assert_false(tree_at(o, tree, m->n, &e));
}

static void count_page(void *context, const struct page_name *name, struct bytes page)
{
    (void)name;
    (void)page;
    ++*(size_t *)context;
}

static void assert_no_page_leaks(void)
{
    struct object *o = object_store_open(&store);
    size_t reached = 0;

    assert_true(object_verify(o, count_page, &reached));
    assert_int_equal(store.pages_n, reached);
    object_free(o);
}

static void random_changes_match_the_model(void **unused)
{
    (void)unused;
    for (unsigned run = 0; run < 12; run++) {
        const size_t sizes[] = {64, 200, 1024, 4096};

        store.page_bytes = sizes[run / 3];
        store.value_max = run < 6 ? TEXT_MAX - 100 : 0; /* The longest values get large leaves. */
        store.has_marks = run % 3 != 0;
        for (unsigned round = 0; round < 1000; round++) {
            struct object *o = object_store_open(&store);
            const bool grows = round < 550;

            if (round % 23 == 0) {
                (void)object_compact(o);
            }

            for (unsigned n = 1 + below(below(30) == 0 ? 200 : 4); n > 0; n--) {
                (below(2) == 0 ? change_by_key : change_by_rank)(o, grows);
            }
            assert_walk(o, round % 2, below(models[round % 2].n + 1), below(200), below(4));
            if (below(100) == 0) {
                struct object *clone = object_clone(o, &store.source);

                object_free(o);
                o = clone;
                assert_same(o, BY_KEY, below(2) == 0);
                tree_prefetch(o, BY_RANK, 0, below(2000));
                assert_same(o, BY_RANK, below(2) == 0);
            }
            assert_true(object_store_save(&store, o, below(200) == 0));
            if (round % 100 == 99) {
                assert_true(object_store_save(&store, object_store_open(&store), false));
                assert_no_page_leaks();
            }
        }
    }
    object_store_clear(&store);
    assert_int_equal(store.allocator.used, 0);
}

static void a_queue_writes_few_pages_and_frees_them(void **unused)
{
    const struct bytes job = {(const uint8_t *)"twenty bytes of work", 20};

    (void)unused;
    store.page_bytes = 1024;
    for (unsigned i = 0; i < 40000; i++) {
        struct object *o = object_store_open(&store);

        if (i < 20000) {
            tree_insert_at(o, 0, i % 2 == 0 ? i : 0, job);
        } else {
            tree_remove_range(o, 0, 0, 1);
        }
        assert_true(object_store_save(&store, o, false));
        assert_true(store.pages_n < 900 && (i != 39000 || store.pages_n < 60));
    }
    assert_in_range(store.puts, 400, 40000 / 8);
    assert_int_equal(store.pages_n, 0);
    object_store_clear(&store);
}

/* Without tables in the inner pages, each change would take its leaf and part of the path. */
static void scattered_changes_share_their_pages(void **unused)
{
    enum { ENTRIES = 200000, CHANGES = 20000 };
    const struct bytes text = {(const uint8_t *)"thirty bytes, like most fields", 30};
    struct object *o = object_store_open(&store);
    size_t puts = 0, pages;

    (void)unused;
    store.page_bytes = 0;
    for (uint64_t i = 0; i < ENTRIES; i++) {
        tree_insert_at(o, 0, i, text);
    }
    assert_true(object_store_save(&store, o, false));
    pages = store.pages_n;
    for (unsigned i = 0; i < 2 * CHANGES; i += 50) {
        puts = i == CHANGES ? store.puts : puts; /* The tables have filled by now. */
        o = object_store_open(&store);
        for (unsigned k = 0; k < 50; k++) {
            tree_replace_at(o, 0, below(ENTRIES), (struct bytes){text.p + i % 7, 24});
        }
        assert_true(object_store_save(&store, o, false));
    }
    assert_in_range(store.puts - puts, 1, CHANGES / 3);
    assert_in_range(store.pages_n, 1, pages * 3 / 2);
    for (unsigned i = 0; i < ENTRIES * 9 / 10; i += 500) {
        o = object_store_open(&store);
        for (unsigned k = 0; k < 500; k++) {
            tree_remove_range(o, 0, below(tree_count(o, 0)), 1);
        }
        assert_true(object_store_save(&store, o, false));
    }
    assert_in_range(store.pages_n, 1, pages / 3);
    assert_no_page_leaks();
    object_store_clear(&store);
}

/* Writes `n` entries at once, and then makes one change at a time. Returns the mean root. */
static size_t mean_root(size_t n, size_t entry_bytes, void (*change)(struct object *, struct bytes))
{
    enum { CHANGES = 2000 };
    static uint8_t text[TEXT_MAX];
    struct object *o = object_store_open(&store);
    size_t sum = 0;

    for (size_t i = 0; i < n; i++) {
        tree_insert_at(o, 0, i, (struct bytes){text, entry_bytes});
    }
    assert_true(object_store_save(&store, o, false));
    assert_true(store.pages_n == 0 || n * entry_bytes > 2 * (size_t)OBJECT_PAGE_BYTES);
    store.puts = store.puts_sorted = 0;
    for (unsigned i = 0; i < CHANGES; i++) {
        o = object_store_open(&store);
        memcpy(text, &i, sizeof(i));
        change(o, (struct bytes){text, entry_bytes});
        assert_true(object_store_save(&store, o, false));
        sum += store.root.n;
    }
    assert_in_range(store.puts, 0, CHANGES / 10);
    assert_no_page_leaks();
    object_store_clear(&store);
    return sum / CHANGES;
}

static void push_and_pop(struct object *o, struct bytes value)
{
    tree_insert_at(o, 0, 0, value);
    tree_remove_range(o, 0, tree_count(o, 0) - 1, 1);
}

static void replace_one(struct object *o, struct bytes value)
{
    tree_replace_at(o, 0, 7, value);
}

static void replace_any(struct object *o, struct bytes value)
{
    tree_replace_at(o, 0, below(tree_count(o, 0)), value);
}

static void small_changes_leave_small_roots_and_write_few_pages(void **unused)
{
    (void)unused;
    assert_in_range(mean_root(200, 16, push_and_pop), 1, 700);
    assert_in_range(mean_root(20000, 16, push_and_pop), 1, 700);
    assert_in_range(mean_root(60, 80, replace_one), 1, 200);
    assert_in_range(mean_root(60, 80, replace_any), 1, 3000);
    /* A few long entries, like those of a job, stay in the root. */
    assert_in_range(mean_root(10, 500, replace_one), 5000, 5100);
}

/* The root of release 0.4 for a tree of `n` entries by rank, all in the table. */
static void store_unpaged_root(uint32_t n)
{
    struct writer w = {.to = {malloc(UINT16_MAX), UINT16_MAX}};
    uint8_t text[TEXT_MAX];

    put_u8(&w, 1 << BY_RANK);
    put_u8(&w, 0);
    put_varint(&w, 2 * n);
    for (uint32_t i = 0; i < n; i++) {
        const struct bytes value = value_of(models[BY_RANK].values[i] = i + 1, text);

        put_varint(&w, 1);
        put_varint(&w, (uint32_t)value.n);
        put_bytes(&w, value);
    }
    models[BY_RANK].n = n;
    store.root = (struct mbytes){w.to.p, w.len};
}

/* Release 0.4 leaves up to 8 KiB in a root without pages, and 4 KiB of tables in one with pages. */
static void the_longer_roots_of_release_0_4_are_read_and_changed(void **unused)
{
    (void)unused;
    for (unsigned has_pages = 0; has_pages < 2; has_pages++) {
        struct model *m = &models[BY_RANK];
        uint8_t text[TEXT_MAX];
        struct object *o;

        models[BY_KEY].n = 0;
        store_unpaged_root(has_pages ? 1000 : 370);
        assert_true(object_store_save(&store, object_store_open(&store), false));
        o = object_store_open(&store);
        for (size_t i = 0; has_pages && i < 300; i++) {
            m->values[m->n] = 11;
            tree_insert_at(o, BY_RANK, m->n++, value_of(11, text));
        }
        assert_true(object_store_save(&store, o, false));
        assert_int_equal(store.pages_n > 0, has_pages);
        assert_in_range(store.root.n, has_pages ? 3800 : 7600, has_pages ? 4096 : 8192);
        for (unsigned i = 0; i < 100; i++) {
            o = object_store_open(&store);
            assert_same(o, BY_RANK, false);
            m->values[m->n] = 1;
            tree_insert_at(o, BY_RANK, m->n++, value_of(1, text));
            assert_true(object_store_save(&store, o, false));
            assert_in_range(store.root.n, 1, 1024);
            assert_no_page_leaks();
        }
        object_store_clear(&store);
    }
}

static void a_range_is_fetched_in_few_rounds(void **unused)
{
    struct object *o = object_store_open(&store);
    struct entry e;

    (void)unused;
    store.page_bytes = 0;
    for (uint64_t i = 0; i < 200000; i++) {
        tree_insert_at(o, 0, i, (struct bytes){(const uint8_t *)&i, sizeof(i)});
    }
    assert_true(object_store_save(&store, o, false));
    o = object_store_open(&store);
    for (uint64_t i = 0; i < 200000; i++) {
        assert_true(tree_at(o, 0, i, &e));
        assert_memory_equal(e.value.p, &i, sizeof(i));
    }
    assert_in_range(store.pages_n, 500, 600);
    assert_in_range(store.waits, 1, 30);
    tree_remove_range(o, 0, 0, 1);
    assert_true(object_store_save(&store, o, false));
    assert_int_equal(store.puts, store.pages_n); /* One pop is no reason for a flush. */
    object_store_clear(&store);
}

static void an_entry_may_be_nearly_as_long_as_a_value(void **unused)
{
    static uint8_t text[OBJECT_STORE_VALUE_MAX];
    struct object *o = object_store_open(&store);
    struct bytes value;

    (void)unused;
    for (size_t n = sizeof(text) - 20; n < sizeof(text) - 8; n++) {
        assert_true(tree_put(o, 0, (struct bytes){text, n}, (struct bytes){0}));
    }
    assert_true(object_store_save(&store, o, false));
    o = object_store_open(&store);
    assert_true(tree_find(o, 0, (struct bytes){text, sizeof(text) - 15}, &value));
    assert_int_equal(tree_rank(o, 0, (struct bytes){text, sizeof(text) - 15}), 5);
    assert_true(tree_put(o, 0, (struct bytes){0}, (struct bytes){text, sizeof(text)}));
    assert_true(object_store_save(&store, o, false)); /* as a large leaf */
    object_store_clear(&store);
}

static void a_built_object_matches_its_entries(void **unused)
{
    (void)unused;
    for (unsigned run = 0; run < 60; run++) {
        const size_t sizes[] = {64, 200, 4096};
        struct object *o = object_store_open(&store);

        store.page_bytes = sizes[run % 3];
        store.value_max = run % 2 == 0 ? TEXT_MAX - 100 : 0;
        models[BY_KEY].n = models[BY_RANK].n = 0;
        for (unsigned i = 0; i < run * run; i++) {
            (below(2) == 0 ? change_by_key : change_by_rank)(o, true);
        }
        assert_true(object_store_rebuild(&store, o));
        assert_no_page_leaks();
        o = object_store_open(&store);
        assert_same(o, BY_KEY, false);
        assert_same(o, BY_RANK, true);
        for (unsigned i = 0; i < 100; i++) {
            change_by_key(o, false);
        }
        assert_true(object_store_save(&store, o, false));
        object_store_clear(&store);
    }
}

/* Returns how many pages that has written. */
static size_t load_at_random(uint32_t entries_n)
{
    static const uint8_t value[100];
    size_t puts;

    for (uint32_t i = 0; i < entries_n; i += 500) {
        struct object *o = object_store_open(&store);

        for (uint32_t k = 0; k < 500; k++) {
            tree_insert_at(o, 0, below(i + k + 1), (struct bytes){value, sizeof(value)});
        }
        assert_true(object_store_save(&store, o, false));
    }
    assert_no_page_leaks();
    puts = store.puts;
    object_store_clear(&store);
    return puts;
}

static void small_and_large_loads_write_few_pages_for_each_entry(void **unused)
{
    (void)unused;
    assert_in_range(load_at_random(20000), 1, 20000 / 10);
    assert_in_range(load_at_random(200000), 1, 200000 / 10);
}

static void any_allocation_may_fail(void **unused)
{
    bool is_saved = false;

    (void)unused;
    store.page_bytes = 64;
    for (store.memory_max = 2000; !is_saved; store.memory_max += 500) {
        struct object *o = object_store_open(&store);
        uint8_t text[TEXT_MAX];

        for (uint32_t i = 0; i < 300; i++) {
            (void)tree_put(o, 0, key_of(i * 7, text), (struct bytes){0});
        }
        is_saved = object_store_save(&store, o, false);
        assert_int_equal(store.failure, is_saved ? OBJECT_OK : OBJECT_NO_MEMORY);
        assert_int_equal(store.allocator.used, 0);
    }
    object_store_clear(&store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_changes_match_the_model),
        cmocka_unit_test(a_queue_writes_few_pages_and_frees_them),
        cmocka_unit_test(scattered_changes_share_their_pages),
        cmocka_unit_test(small_changes_leave_small_roots_and_write_few_pages),
        cmocka_unit_test(the_longer_roots_of_release_0_4_are_read_and_changed),
        cmocka_unit_test(a_range_is_fetched_in_few_rounds),
        cmocka_unit_test(an_entry_may_be_nearly_as_long_as_a_value),
        cmocka_unit_test(a_built_object_matches_its_entries),
        cmocka_unit_test(small_and_large_loads_write_few_pages_for_each_entry),
        cmocka_unit_test(any_allocation_may_fail),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
