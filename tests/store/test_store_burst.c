// SPDX-License-Identifier: Apache-2.0
/* A burst of reads says what single reads would, whichever way the store takes. STORE-32. */
#include "common/limits.h"
#include "tests/store/fixture.h"
#include "trusted/store/store_burst.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { HEAP = 32 << 20, ARENA = 32 << 20, BURST = 50, NAME_MAX_LEN = 200, VALUE_ROOM = 100 };

struct burst {
    unsigned numbers[BURST];
    char names[BURST][NAME_MAX_LEN];
    struct bytes keys[BURST];
    struct store_burst reads;
};

/* Some differ at once, some only behind equal heads, and some are long. */
static struct bytes key_of(unsigned i, char to[static NAME_MAX_LEN])
{
    int n = i % 3 == 0    ? snprintf(to, NAME_MAX_LEN, "%08x", i * 2654435761U)
            : i % 97 == 1 ? snprintf(to, NAME_MAX_LEN, "%03u%0150u", i % 1000, i)
                          : snprintf(to, NAME_MAX_LEN, "%03u:session:%u", i % 1000, i);

    return (struct bytes){(const uint8_t *)to, (size_t)n};
}

static bool is_absent(unsigned i)
{
    return i % 7 == 0;
}

static bool is_deleted(unsigned i)
{
    return i % 11 == 0;
}

static struct bytes value_of(unsigned i, uint8_t to[static VALUE_ROOM])
{
    size_t n = is_deleted(i) ? 0 : i % 90;

    draw_bytes(&(struct prng){i}, to, n);
    return (struct bytes){to, n};
}

static void fill(struct store *s, unsigned keys_n)
{
    for (unsigned i = 0; i < keys_n; i++) {
        char name[NAME_MAX_LEN];
        uint8_t value[VALUE_ROOM];
        bool applied;

        if (!is_absent(i)) {
            assert_int_equal(store_apply(s, key_of(i, name), (struct tag){.ts = i + 1},
                                         is_deleted(i), value_of(i, value), &applied),
                             OK);
        }
    }
}

static void check_read(struct store *s, struct burst *b, uint32_t at, size_t room)
{
    const unsigned i = b->numbers[at];
    uint8_t got[VALUE_ROOM], expected[VALUE_ROOM];
    const struct bytes value = value_of(i, expected);
    struct store_entry e = {0};
    enum err err = store_burst_read(s, &b->reads, at, (struct mbytes){got, room}, &e);

    if (is_absent(i)) {
        assert_int_equal(err, ERR_NOT_FOUND);
        return;
    }
    assert_int_equal(err, b->reads.finds.with_values && value.n > room ? ERR_TOO_BIG : OK);
    assert_int_equal(e.tag.ts, i + 1);
    assert_int_equal(e.tombstone, is_deleted(i));
    assert_int_equal(e.value_len, value.n);
    if (b->reads.finds.with_values && err == OK) {
        assert_memory_equal(got, value.p, value.n);
    }
}

static void check_bursts(struct store *s, unsigned keys_n)
{
    static struct burst b;
    struct prng p = {1};

    for (unsigned round = 0; round < 2000; round++) {
        const uint32_t n = 1 + (uint32_t)prng_below(&p, BURST);

        for (uint32_t at = 0; at < n; at++) {
            b.numbers[at] = (unsigned)prng_below(&p, keys_n);
            b.keys[at] = key_of(b.numbers[at], b.names[at]);
        }
        store_burst_begin(s, &b.reads, b.keys, n, round % 2 == 0);
        for (uint32_t at = 0; at < n; at++) {
            if (!prng_chance(&p, 1, 8)) {
                check_read(s, &b, at, prng_chance(&p, 1, 8) ? VALUE_ROOM / 2 : VALUE_ROOM);
            }
        }
    }
}

/* STORE-21: this is how the index knows a key of part 3, but it is another key. */
static void check_part_byte(struct store *s)
{
    char name[1 + NAME_MAX_LEN] = {3};
    const struct bytes key = {(const uint8_t *)name, 1 + key_of(50, name + 1).n};
    const struct bytes keys[] = {key, key};
    struct store_burst reads;
    struct store_entry e;

    store_burst_begin(s, &reads, keys, 2, false);
    assert_int_equal(store_burst_read(s, &reads, 0, (struct mbytes){0}, &e), ERR_NOT_FOUND);
}

static void bursts_read_what_was_written(void **state)
{
    static const struct {
        unsigned keys_n;
        size_t leaves;
        bool is_part;
    } stores[] = {{500, 0, false}, {60000, 0, false}, {60000, 0, true}, {60000, 768 << 10, false}};

    (void)state;
    for (size_t k = 0; k < sizeof(stores) / sizeof(stores[0]); k++) {
        struct store_stats stats;
        struct fixture f;
        struct store *s;

        fixture_open(&f, &(struct fixture_options){HEAP, ARENA, 0, 9, stores[k].leaves});
        s = f.store;
        if (stores[k].is_part) {
            assert_int_equal(store_open_part(f.store, 3, &s), OK);
        }
        fill(s, stores[k].keys_n);
        store_stats(s, &stats);
        assert_int_equal(store_waits(s), k > 0);
        assert_int_equal(stats.pages_cold > 0, stores[k].leaves != 0);
        check_bursts(s, stores[k].keys_n);
        if (stores[k].is_part) {
            check_part_byte(s);
            store_fini(s);
        }
        assert_true(fixture_close(&f));
    }
}

static void leaves_may_go_out_between_two_reads(void **state)
{
    static struct burst b;
    struct store_stats stats;
    struct fixture f;

    (void)state;
    fixture_open(&f, &(struct fixture_options){HEAP, ARENA, 0, 9, 0});
    fill(f.store, 60000);
    for (uint32_t at = 0; at < BURST; at++) {
        b.numbers[at] = at * 1009;
        b.keys[at] = key_of(b.numbers[at], b.names[at]);
    }
    store_burst_begin(f.store, &b.reads, b.keys, BURST, true);
    check_read(f.store, &b, 0, VALUE_ROOM);
    while (store_relieve(f.store)) {
    }
    store_stats(f.store, &stats);
    assert_true(stats.pages_cold > 1000);
    for (uint32_t at = 1; at < BURST; at++) {
        check_read(f.store, &b, at, VALUE_ROOM);
    }
    assert_true(fixture_close(&f));
}

/* STORE-10 */
static void a_changed_value_is_refused_and_counted_once(void **state)
{
    static struct burst b;
    uint8_t got[VALUE_ROOM];
    struct store_stats stats;
    struct store_entry e;
    struct fixture f;

    (void)state;
    fixture_open(&f, &(struct fixture_options){HEAP, ARENA, 0, 9, 0});
    fill(f.store, 60000);
    memset(f.arena, 0xaa, f.arena_bytes);
    b.keys[0] = b.keys[1] = key_of(50, b.names[0]);
    store_burst_begin(f.store, &b.reads, b.keys, 2, true);
    for (uint32_t at = 0; at < 2; at++) {
        assert_int_equal(
            store_burst_read(f.store, &b.reads, at, (struct mbytes){got, sizeof(got)}, &e),
            ERR_INTEGRITY);
    }
    store_stats(f.store, &stats);
    assert_int_equal(stats.damaged, 1);
    assert_int_equal(stats.integrity_failures, 1);
    assert_true(fixture_close(&f));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bursts_read_what_was_written),
        cmocka_unit_test(leaves_may_go_out_between_two_reads),
        cmocka_unit_test(a_changed_value_is_refused_and_counted_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
