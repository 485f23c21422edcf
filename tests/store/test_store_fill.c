// SPDX-License-Identifier: Apache-2.0
/* After any mix of sizes and deletes a store takes writes until 85 % of its limit holds live data,
 * and a full one takes every kind of delete (STORE-27, STORE-29, STORE-35). No writer takes
 * the memory of the access log (LOG-9). */
#include "tests/store/fixture.h"
#include "trusted/store/arena/store_arena.h"
#include "trusted/store/store_seal.h"
#include "trusted/wire/key_space.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

enum { MIB = 1 << 20, KEYS = 60000, LONGEST = MIB, PHASES = 6, TIDY_STEPS_MAX = 100000 };

struct world {
    struct fixture f;
    struct prng prng;
    uint64_t limit, sealed, ts;
    uint32_t n, next;
    struct key {
        uint32_t number, len;
    } keys[KEYS];
};

static struct world w;
static uint8_t pattern[LONGEST + 256 + VALUE_HEAD_LEN], buffer[sizeof(pattern)];

static struct bytes key_of(uint32_t number, char to[static 48])
{
    int n = snprintf(to, 48, "%08x is the name of this key", number * 2654435761U);

    return (struct bytes){(const uint8_t *)to, (size_t)n};
}

static uint64_t sealed_len(uint32_t len)
{
    return store_seal_block(store_padded(len));
}

static struct store_stats stats(void)
{
    struct store_stats s;

    store_stats(w.f.store, &s);
    return s;
}

/* `spare` as a node has it, or none. `leaves` as in struct fixture_options. */
static void open_world(uint64_t seed, uint64_t limit, uint64_t spare, size_t leaves)
{
    w.prng = (struct prng){seed};
    w.limit = limit;
    w.sealed = w.ts = w.n = w.next = 0;
    draw_bytes(&w.prng, pattern, sizeof(pattern));
    fixture_open(&w.f, &(struct fixture_options){(size_t)8 * MIB, limit + spare, 0, 1, leaves});
    store_share(w.f.store, limit, limit);
}

static void apply(struct key k, bool tombstone)
{
    char key[48];
    bool applied;

    assert_int_equal(
        store_apply(w.f.store, key_of(k.number, key), (struct tag){.ts = ++w.ts}, tombstone,
                    (struct bytes){pattern + k.number % 256, tombstone ? 0 : k.len}, &applied),
        OK);
}

/* As a client, which asks again while it is told BUSY. The shard's compaction lags behind. */
static bool put_new(uint32_t len)
{
    const struct key k = {w.next++, len};
    char key[48];
    enum err err;

    for (unsigned i = 0;
         (err = store_admit(w.f.store, key_of(k.number, key), STORE_NEED_WRITE, len)) == ERR_BUSY;
         i++) {
        assert_true(i < TIDY_STEPS_MAX);
        store_tidy(w.f.store);
    }
    if (k.number % 16 == 0) {
        store_tidy(w.f.store);
    }
    if (err == OK) {
        assert_true(w.n < KEYS);
        apply(k, false);
        w.keys[w.n++] = k;
        w.sealed += sealed_len(len);
    }
    return err == OK;
}

static void delete_at(uint32_t i)
{
    char key[48];
    bool removed;

    apply(w.keys[i], true);
    assert_int_equal(
        store_remove(w.f.store, key_of(w.keys[i].number, key), (struct tag){.ts = w.ts}, &removed),
        OK);
    w.sealed -= sealed_len(w.keys[i].len);
    w.keys[i] = w.keys[--w.n];
}

static void expect_all(void)
{
    struct store_entry e;
    char key[48];

    for (uint32_t i = 0; i < w.n; i++) {
        assert_int_equal(store_read(w.f.store, key_of(w.keys[i].number, key),
                                    (struct mbytes){buffer, sizeof(buffer)}, &e),
                         OK);
        assert_int_equal(e.value_len, w.keys[i].len);
        assert_int_equal(memcmp(buffer, pattern + w.keys[i].number % 256, e.value_len), 0);
    }
}

/* A length from 256 bytes on whose logarithm is about uniformly distributed. */
static uint32_t draw(uint32_t most)
{
    uint32_t low = UINT32_C(256) << prng_below(&w.prng, 12);
    uint32_t len = low + (uint32_t)prng_below(&w.prng, low + 1);

    return len <= most ? len : draw(most);
}

/* Returns in thousandths how much of the limit holds sealed values and pages at the first
 * refusal. */
static uint64_t fill(uint32_t len, uint32_t most)
{
    enum { PAGE_MIN = 256 };

    while (put_new(len != 0 ? len : draw(most))) {
    }
    return (w.sealed + stats().pages_cold * PAGE_MIN) * 1000 / w.limit;
}

static uint64_t run(uint64_t seed)
{
    const uint64_t limit = (uint64_t)(seed % 2 == 0 ? 8 : 12) * MIB;
    uint64_t worst = 1000;

    open_world(seed, limit, limit / 2 + 20 * (uint64_t)MIB, seed % 3 == 0 ? 256 << 10 : 0);
    for (unsigned phase = 0; phase < PHASES; phase++) {
        const uint32_t most = prng_chance(&w.prng, 1, 2) ? LONGEST : 30000;
        const uint32_t every = 2 + (uint32_t)prng_below(&w.prng, 4);
        const bool is_regular = prng_chance(&w.prng, 1, 2), most_go = prng_chance(&w.prng, 1, 2);
        const uint64_t filled = fill(prng_chance(&w.prng, 1, 3) ? 0 : draw(most), most);

        worst = filled < worst ? filled : worst;
        assert_true(stats().arena_live <= limit + LONGEST);
        expect_all();
        for (uint32_t i = w.n; i-- > 0;) {
            if (((is_regular ? i : prng_below(&w.prng, every)) % every != 0) == most_go) {
                delete_at(i);
            }
        }
    }
    assert_true(fixture_close(&w.f));
    return worst;
}

static void test_free_memory_is_usable(void **state)
{
    const char *seeds = getenv("AVOCADO_SEEDS");
    const uint64_t n = seeds == NULL ? 4 : strtoull(seeds, NULL, 10);
    uint64_t worst = 1000;

    (void)state;
    for (uint64_t seed = 1; seed <= n; seed++) {
        const uint64_t filled = run(seed);

        if (filled < 850) {
            fail_msg("seed %u: a write is refused at %u thousandths", (unsigned)seed,
                     (unsigned)filled);
        }
        worst = filled < worst ? filled : worst;
    }
    print_message("the earliest refusal came at %.1f %%\n", (double)worst / 10);
}

/* Every span keeps a long value; short and very long ones follow. No memory is spare. */
static void test_holes_between_long_values_serve_any_size(void **state)
{
    static const uint32_t lens[] = {1000, 200000};

    (void)state;
    for (size_t l = 0; l < countof(lens); l++) {
        open_world(l, 16 * (uint64_t)MIB, 0, 0);
        (void)fill(12000, 0);
        for (uint32_t i = w.n; i-- > 0;) {
            if (i % 3 != 0) {
                delete_at(i);
            }
        }
        assert_in_range(fill(lens[l], 0), 880, 1000);
        expect_all();
        assert_true(fixture_close(&w.f));
    }
}

/* Values of 1,000 bytes take an eighth more with a head. */
static void test_a_full_store_gives_every_key_a_time_to_live(void **state)
{
    char key[48];

    (void)state;
    open_world(1, 8 * (uint64_t)MIB, 20 * (uint64_t)MIB, 0);
    (void)fill(1000, 0);
    for (uint32_t i = 0; i < w.n; i++) {
        const struct bytes k = key_of(w.keys[i].number, key);

        w.keys[i].len += VALUE_HEAD_LEN;
        assert_int_equal(store_admit(w.f.store, k, STORE_NEED_WRITE, w.keys[i].len),
                         ERR_HOST_MEMORY);
        assert_int_equal(store_admit(w.f.store, k, STORE_NEED_TTL, w.keys[i].len), OK);
        apply(w.keys[i], false);
    }
    assert_int_equal(store_admit(w.f.store, key_of(w.next, key), STORE_NEED_DELETE, LONGEST), OK);
    expect_all();
    assert_true(fixture_close(&w.f));
}

enum { BLOCK_LEN = 50000, LOG_SIZE = 8 * MIB };

static bool put_block(uint8_t number)
{
    uint8_t to[KEY_SPACE_HEAD_LEN + 1];
    const struct bytes key = key_space_join(KEY_SPACE_ACCESS_LOG, (struct bytes){&number, 1}, to);
    bool applied;

    return store_admit(w.f.store, key, STORE_NEED_WRITE, BLOCK_LEN) == OK &&
           store_apply(w.f.store, key, (struct tag){.ts = ++w.ts}, false,
                       (struct bytes){pattern, BLOCK_LEN}, &applied) == OK;
}

static void fill_with_any_size(void)
{
    for (uint32_t len = 40000; len >= 400; len /= 10) {
        while (put_new(len)) {
        }
    }
}

static void test_writers_leave_the_memory_of_the_access_log(void **state)
{
    (void)state;
    open_world(1, UINT64_C(32) * MIB, UINT64_C(16) * MIB, 0);
    store_reserve_for_log(w.f.store, LOG_SIZE, LOG_SIZE);
    for (unsigned i = 0; i < LOG_SIZE / BLOCK_LEN; i++) {
        fill_with_any_size();
        assert_true(put_block((uint8_t)i));
    }
    assert_in_range(w.sealed, UINT64_C(22) * MIB, UINT64_C(24) * MIB);
    assert_true(fixture_close(&w.f));
}

static void test_a_log_begins_in_a_full_store_which_can_still_be_copied(void **state)
{
    char key[48];

    (void)state;
    open_world(1, UINT64_C(32) * MIB, UINT64_C(16) * MIB, 0);
    fill_with_any_size();
    store_reserve_for_log(w.f.store, LOG_SIZE, LOG_SIZE);
    assert_true(put_block(0));
    for (uint8_t i = 1; put_block(i); i++) {
    }
    assert_int_equal(store_admit(w.f.store, key_of(w.next, key), STORE_NEED_PEER, LONGEST), OK);
    assert_int_equal(store_admit(w.f.store, key_of(w.next, key), STORE_NEED_DELETE, LONGEST), OK);
    assert_true(fixture_close(&w.f));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_free_memory_is_usable),
        cmocka_unit_test(test_holes_between_long_values_serve_any_size),
        cmocka_unit_test(test_a_full_store_gives_every_key_a_time_to_live),
        cmocka_unit_test(test_writers_leave_the_memory_of_the_access_log),
        cmocka_unit_test(test_a_log_begins_in_a_full_store_which_can_still_be_copied),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
