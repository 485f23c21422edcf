// SPDX-License-Identifier: Apache-2.0
/* What pages keep of removed entries, and what copies and compactions leave of that. */
#include "fuzz/fakes/object_store.h"
#include "gateway/objects/copy.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>

#include <cmocka.h>

static struct object_store store;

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

/* OBJ-10, OBJ-11: the keys and values of entries that get removed are made of this byte. */
static uint8_t secret[3000];

static size_t secret_bytes_in(struct mbytes b)
{
    size_t n = 0;

    for (size_t i = 0, in_a_row = 0; i < b.n; i++) {
        in_a_row = b.p[i] == secret[0] ? in_a_row + 1 : 0;
        n += in_a_row >= 6;
    }
    return n;
}

static size_t stored_secret_bytes(size_t *ret_all)
{
    size_t n = secret_bytes_in(store.root);

    *ret_all = store.root.n;
    for (size_t i = 0; i < store.pages_n; i++) {
        n += secret_bytes_in(store.pages[i].bytes);
        *ret_all += store.pages[i].bytes.n;
    }
    return n;
}

static struct bytes secret_key(uint32_t number, bool is_secret, uint8_t to[static 12])
{
    number = __builtin_bswap32(number);
    memcpy(to, &number, sizeof(number));
    memcpy(to + sizeof(number), secret, 8);
    return (struct bytes){to, is_secret ? 12 : sizeof(number)};
}

/* Stores entries of which every `step`th is a secret, and removes those one by one. */
static void add_and_remove_secrets(uint32_t secrets_n, uint32_t step, size_t length)
{
    struct object *o = object_store_open(&store);
    uint8_t key[12];

    memset(secret, '!', sizeof(secret));
    for (uint32_t i = 0; i < secrets_n * step; i++) {
        (void)tree_put(o, 0, secret_key(i, i % step == 0, key),
                       (struct bytes){secret, i % step == 0 ? length : 0});
    }
    assert_true(object_store_save(&store, o, false));
    for (uint32_t i = 0; i < secrets_n; i++) {
        o = object_store_open(&store);
        assert_true(tree_remove(o, 0, secret_key(i * 7919 % secrets_n * step, true, key)));
        assert_true(object_store_save(&store, o, false));
    }
}

static void removed_bytes_are_bounded_and_not_copied(void **unused)
{
    static const uint32_t cases[][3] = {
        {8, 200, 3000}, {600, 50, 3000}, {2000, 20, 190}, {2000, 60, 60}, {3000, 2, 0}};

    (void)unused;
    for (size_t i = 0; i < countof(cases); i++) {
        size_t all, removed;

        store.page_bytes = 1024;
        add_and_remove_secrets(cases[i][0], cases[i][1], cases[i][2]);
        removed = stored_secret_bytes(&all);
        assert_in_range(removed, 0, all / 3 + 4 * store.page_bytes);
        assert_true(object_store_save(&store, object_store_open(&store), true));
        assert_int_equal(stored_secret_bytes(&all), 0);
        assert_no_page_leaks();
        object_store_clear(&store);
    }
}

/* OBJ-20 */
static void compactions_leave_no_removed_byte(void **unused)
{
    static const uint32_t cases[][3] = {{1, 5000, 20},  {8, 200, 3000}, {600, 50, 3000},
                                        {2000, 60, 20}, {300, 300, 0},  {3000, 2, 0}};

    (void)unused;
    for (size_t i = 0; i < countof(cases); i++) {
        size_t all, rounds = 0;
        struct object *o;

        store.page_bytes = 1024;
        add_and_remove_secrets(cases[i][0], cases[i][1], cases[i][2]);
        assert_true(stored_secret_bytes(&all) > 0 || cases[i][2] == 3000);
        while (object_compact(o = object_store_open(&store))) {
            assert_true(object_root_hides((struct bytes){store.root.p, store.root.n}));
            assert_true(object_store_save(&store, o, false));
            assert_in_range(++rounds, 1, 1 + cases[i][0] / 16);
        }
        assert_int_equal(tree_count(o, 0), cases[i][0] * (cases[i][1] - 1));
        object_free(o);
        assert_false(object_root_hides((struct bytes){store.root.p, store.root.n}));
        assert_int_equal(stored_secret_bytes(&all), 0);
        assert_no_page_leaks();
        object_store_clear(&store);
    }
}

static void a_copy_takes_little_memory_and_keeps_unchanged_pages(void **unused)
{
    struct object *o;
    struct stored_page middle;
    uint8_t before[OBJECT_PAGE_BYTES];

    (void)unused;
    add_and_remove_secrets(1, 300000, 10);
    middle = store.pages[store.pages_n / 2];
    memcpy(before, middle.bytes.p, middle.bytes.n);
    store.memory_max = 128 << 10;
    assert_true(object_store_save(&store, object_store_open(&store), true));
    assert_memory_equal(store.pages[store.pages_n / 2].name.bytes + OBJECT_ID_LEN,
                        middle.name.bytes + OBJECT_ID_LEN, PAGE_NAME_LEN - OBJECT_ID_LEN);
    assert_memory_equal(store.pages[store.pages_n / 2].bytes.p, before, middle.bytes.n);

    store.pages[store.pages_n / 2].bytes.n /= 2;
    o = object_store_open(&store);
    assert_false(object_verify(o, NULL, NULL));
    assert_int_equal(object_failure(o), OBJECT_DAMAGED);
    object_free(o);
    object_store_clear(&store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(removed_bytes_are_bounded_and_not_copied),
        cmocka_unit_test(compactions_leave_no_removed_byte),
        cmocka_unit_test(a_copy_takes_little_memory_and_keeps_unchanged_pages),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
