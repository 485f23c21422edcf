// SPDX-License-Identifier: Apache-2.0
/* A burst of reads says what single reads would, whichever way the store takes. STORE-32. */
#include "common/limits.h"
#include "tests/store/fixture.h"
#include "trusted/store/store_burst.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>

#include <cmocka.h>

enum { HEAP = 32 << 20, ARENA = 32 << 20, LEAVES = 768 << 10 };
enum { BURST = STORE_BURST_MAX, NAME_MAX_LEN = 200, VALUE_ROOM = 100 };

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

static void write_as(struct store *s, unsigned keys_n, uint32_t writer)
{
    for (unsigned i = 0; i < keys_n; i++) {
        const struct tag tag = {.ts = i + 1, .writer = writer};
        char name[NAME_MAX_LEN];
        uint8_t value[VALUE_ROOM];
        bool applied;

        if (!is_absent(i)) {
            assert_int_equal(
                store_apply(s, key_of(i, name), tag, is_deleted(i), value_of(i, value), &applied),
                OK);
        }
    }
}

static void fill(struct store *s, unsigned keys_n)
{
    write_as(s, keys_n, 0);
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
    assert_int_equal(err, b->reads.with_values && value.n > room ? ERR_TOO_BIG : OK);
    assert_int_equal(e.tag.ts, i + 1);
    assert_int_equal(e.tombstone, is_deleted(i));
    assert_int_equal(e.value_len, value.n);
    if (b->reads.with_values && err == OK) {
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
            if (round % 5 == 0) { /* So many long keys do not all get a copy in a part. */
                b.numbers[at] = b.numbers[at] % (keys_n / 97) * 97 + 1;
            }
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
    } stores[] = {{500, 0, false},
                  {60000, 0, false},
                  {60000, 0, true},
                  {60000, LEAVES, false},
                  {60000, LEAVES, true}};

    (void)state;
    for (size_t k = 0; k < countof(stores); k++) {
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

static void begin_burst(struct store *s, struct burst *b, unsigned first, unsigned step)
{
    for (uint32_t at = 0; at < BURST; at++) {
        b->numbers[at] = first + at * step;
        b->keys[at] = key_of(b->numbers[at], b->names[at]);
    }
    store_burst_begin(s, &b->reads, b->keys, BURST, true);
}

/* Returns how many pages it has opened. */
static uint64_t read_burst(struct store *s, unsigned first, unsigned step)
{
    static struct burst b;
    struct store_stats before, after;

    store_stats(s, &before);
    begin_burst(s, &b, first, step);
    for (uint32_t at = 0; at < BURST; at++) {
        check_read(s, &b, at, VALUE_ROOM);
    }
    store_stats(s, &after);
    return after.page_reads + after.page_ins - before.page_reads - before.page_ins;
}

/* No leaf is inside, and no record. */
static void open_cold(struct fixture *f)
{
    fixture_open(f, &(struct fixture_options){HEAP, ARENA, 0, 9, 0});
    fill(f->store, 60000);
    fixture_evict_all(f);
}

static void a_key_costs_one_page_at_most_and_none_once_it_is_remembered(void **state)
{
    struct fixture f;

    (void)state;
    open_cold(&f);
    assert_in_range(read_burst(f.store, 0, 7 * 131), BURST / 2, BURST); /* All are absent. */
    for (unsigned first = 1; first < 7; first++) { /* The cache begins in the middle of these. */
        assert_in_range(read_burst(f.store, first, 7 * 131), BURST / 2, BURST);
    }
    assert_in_range(read_burst(f.store, 6, 7 * 131), 0, BURST / 4);
    assert_true(fixture_close(&f));
}

/* STORE-18 */
static void a_key_of_a_lost_page_is_not_called_absent(void **state)
{
    static struct burst b;
    unsigned lost = 0;
    struct store_entry e;
    struct fixture f;

    (void)state;
    open_cold(&f);
    memset(f.arena, 0xaa, f.arena_bytes);
    for (unsigned round = 0; round < 2; round++) {
        begin_burst(f.store, &b, 1, 7 * 131);
        for (uint32_t at = 0; at < BURST; at++) {
            lost += store_burst_read(f.store, &b.reads, at, (struct mbytes){0}, &e) == ERR_LOST;
        }
    }
    assert_int_equal(lost, 2 * BURST);
    assert_true(fixture_close(&f));
}

/* STORE-31: the page of such a record has only a hash in its place. */
static void lent_records_are_read_from_the_cache(void **state)
{
    struct store_stats before, after;
    struct fixture f;

    (void)state;
    fixture_open(&f, &(struct fixture_options){HEAP, ARENA, 0, 9, LEAVES});
    fill(f.store, 60000);
    for (uint32_t writer = 1; writer < 5; writer++) {
        store_stats(f.store, &before);
        write_as(f.store, 10000, writer);
    }
    store_stats(f.store, &after);
    assert_true(after.cache_hits - before.cache_hits > 1000);
    check_bursts(f.store, 10000);
    assert_true(fixture_close(&f));
}

static void leaves_may_go_out_between_two_reads(void **state)
{
    static struct burst b;
    struct store_stats stats;
    struct fixture f;

    (void)state;
    fixture_open(&f, &(struct fixture_options){HEAP, ARENA, 0, 9, 0});
    fill(f.store, 60000);
    begin_burst(f.store, &b, 0, 919);
    check_read(f.store, &b, 0, VALUE_ROOM);
    fixture_evict_all(&f);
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

/* Both parts hold the same keys, so a lookup in the wrong one would succeed. */
static void each_key_is_read_from_its_own_part(void **state)
{
    static struct burst b;
    struct store *parts[2], *stores[BURST];
    struct store_entry e;
    struct fixture f;

    (void)state;
    fixture_open(&f, &(struct fixture_options){HEAP, ARENA, 0, 9, 0});
    for (uint8_t i = 0; i < 2; i++) {
        assert_int_equal(store_open_part(f.store, i, &parts[i]), OK);
        write_as(parts[i], 30000, i);
    }
    assert_true(store_waits(f.store));
    for (uint32_t at = 0; at < BURST; at++) {
        b.keys[at] = key_of(7 * at + 1, b.names[at]);
        stores[at] = parts[at % 2];
    }
    store_burst_begin(parts[0], &b.reads, b.keys, BURST, false);
    b.reads.stores = stores;
    for (uint32_t at = 0; at < BURST; at++) {
        assert_int_equal(store_burst_read(stores[at], &b.reads, at, (struct mbytes){0}, &e), OK);
        assert_int_equal(e.tag.writer, at % 2);
    }
    store_fini(parts[0]);
    store_fini(parts[1]);
    assert_true(fixture_close(&f));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bursts_read_what_was_written),
        cmocka_unit_test(each_key_is_read_from_its_own_part),
        cmocka_unit_test(a_key_costs_one_page_at_most_and_none_once_it_is_remembered),
        cmocka_unit_test(a_key_of_a_lost_page_is_not_called_absent),
        cmocka_unit_test(lent_records_are_read_from_the_cache),
        cmocka_unit_test(leaves_may_go_out_between_two_reads),
        cmocka_unit_test(a_changed_value_is_refused_and_counted_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
