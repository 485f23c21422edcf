// SPDX-License-Identifier: Apache-2.0
/* Records that cold pages have lent to the cache. STORE-31. */
#include "tests/store/fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum {
    KEYS = 60000,
    HOT = 3000, /* Every twentieth key, so that nearly each page has one. */
    HEAP = 16 << 20,
    ARENA = 24 << 20,
    LEAVES = 768 << 10, /* of 2.4 MiB */
    KEY_LEN = 9,
};

struct held {
    uint64_t ts;  /* 0: absent */
    uint32_t len; /* 0: a tombstone */
};

struct world {
    struct fixture f;
    struct prng prng;
    uint64_t now;
    struct held held[KEYS];
    char key[16];
};

static struct world w;

static struct bytes key_of(unsigned i)
{
    (void)snprintf(w.key, sizeof(w.key), "key %05u", i);
    return (struct bytes){(const uint8_t *)w.key, KEY_LEN};
}

static struct bytes value_of(struct held h)
{
    static uint64_t words[4];

    words[0] = words[1] = words[2] = words[3] = h.ts;
    return (struct bytes){(const uint8_t *)words, h.len};
}

static struct store_stats stats(void)
{
    struct store_stats s;

    store_stats(w.f.store, &s);
    return s;
}

static enum err put(unsigned i, uint32_t len)
{
    const struct held h = {++w.now, len};
    bool applied = false;
    enum err err = store_apply(w.f.store, key_of(i), (struct tag){.ts = h.ts}, len == 0,
                               value_of(h), &applied);

    assert_true(err == OK ? applied : err == ERR_LOST);
    w.held[i] = err == OK ? h : w.held[i];
    return err;
}

static void assert_held(unsigned i, const struct store_entry *e, const uint8_t *value)
{
    assert_int_equal(e->tag.ts, w.held[i].ts);
    assert_int_equal(e->tombstone, w.held[i].len == 0);
    assert_int_equal(e->value_len, w.held[i].len);
    assert_memory_equal(value, value_of(w.held[i]).p, w.held[i].len);
}

/* Returns false if the key is lost. */
static bool check(unsigned i)
{
    struct store_entry e;
    uint8_t value[32];
    enum err err = store_read(w.f.store, key_of(i), (struct mbytes){value, sizeof(value)}, &e);

    if (err != ERR_LOST) {
        assert_int_equal(err, w.held[i].ts == 0 ? ERR_NOT_FOUND : OK);
    }
    if (err == OK) {
        assert_held(i, &e, value);
    }
    return err != ERR_LOST;
}

static unsigned hot_key(void)
{
    return (unsigned)prng_below(&w.prng, HOT) * (KEYS / HOT);
}

static void heat(unsigned writes, uint32_t len)
{
    for (unsigned n = 0; n < writes; n++) {
        assert_int_equal(put(hot_key(), len), OK);
    }
}

static void open_hot(uint32_t len)
{
    memset(&w, 0, sizeof(w));
    w.prng.state = 7;
    fixture_open(&w.f, &(struct fixture_options){HEAP, ARENA, 0, 9, LEAVES});
    for (unsigned i = 0; i < KEYS; i++) {
        assert_int_equal(put(i * 7919 % KEYS, len), OK);
    }
    heat(30 * HOT, len);
}

static void give_all_memory_back(void)
{
    fixture_evict_all(&w.f);
    assert_int_equal(stats().cache_bytes, 0);
}

static void hot_keys_are_written_without_their_pages(void **state)
{
    enum { WRITES = 10 * HOT };
    struct store_stats before;

    (void)state;
    open_hot(20);
    before = stats();
    heat(WRITES, 20);
    assert_true(stats().page_outs - before.page_outs < WRITES / 10);
    assert_true(stats().page_reads - before.page_reads < WRITES / 10);
    give_all_memory_back();
    for (unsigned i = 0; i < KEYS; i++) {
        assert_true(check(i));
    }
    assert_true(fixture_close(&w.f));
}

/* Now and then all loans end between the step to a key and the reading of its value. */
static void walk_from(unsigned i, unsigned n)
{
    char low[KEY_LEN];
    struct store_walk walk;
    uint8_t value[32];

    memcpy(low, key_of(i).p, KEY_LEN);
    store_walk_begin((struct bytes){(const uint8_t *)low, KEY_LEN}, (struct bytes){0}, false,
                     &walk);
    for (; i < KEYS && n > 0; i++) {
        if (w.held[i].ts == 0) {
            continue;
        }
        assert_int_equal(store_walk_next(w.f.store, &walk), OK);
        assert_true(bytes_equal(walk.key, key_of(i)));
        if (prng_chance(&w.prng, 1, 10000)) {
            give_all_memory_back();
        }
        assert_int_equal(store_walk_read(w.f.store, &walk, (struct mbytes){value, 32}), OK);
        assert_held(i, &walk.entry, value);
        n--;
    }
}

static void remove_if_dead(unsigned i)
{
    bool removed;

    assert_int_equal(store_remove(w.f.store, key_of(i), (struct tag){.ts = w.held[i].ts}, &removed),
                     OK);
    assert_int_equal(removed, w.held[i].ts != 0 && w.held[i].len == 0);
    w.held[i].ts = removed ? 0 : w.held[i].ts;
}

/* Pages are loaded, split and joined, values move, and the cache displaces and shrinks. */
static void no_change_of_a_lent_record_is_lost(void **state)
{
    static const uint32_t lengths[] = {0, 3, 20, 20, 20, 32};

    (void)state;
    open_hot(20);
    for (unsigned step = 0; step < 300000; step++) {
        unsigned i = prng_chance(&w.prng, 2, 3) ? hot_key() : (unsigned)prng_below(&w.prng, KEYS);
        uint64_t what = prng_below(&w.prng, 100);

        if (what < 60) {
            assert_int_equal(put(i, lengths[prng_below(&w.prng, 6)]), OK);
        } else if (what < 85) {
            assert_true(check(i));
        } else if (what < 97) {
            remove_if_dead(i);
        } else if (what < 99) {
            walk_from(i, 30);
        } else {
            store_tidy(w.f.store);
        }
    }
    walk_from(0, KEYS);
    assert_true(fixture_close(&w.f));
}

/* A new key behind key i. */
static enum err insert_behind(unsigned i, unsigned n)
{
    char key[24];
    int len = snprintf(key, sizeof(key), "key %05u.%u", i, n);
    bool applied;

    return store_apply(w.f.store, (struct bytes){(const uint8_t *)key, (size_t)len},
                       (struct tag){.ts = 1}, true, (struct bytes){0}, &applied);
}

static void a_record_follows_its_key_when_the_page_is_split(void **state)
{
    (void)state;
    open_hot(20);
    for (unsigned i = 0; i < KEYS / 10; i++) {
        assert_int_equal(insert_behind(i, 0), OK);
        assert_int_equal(insert_behind(i, 1), OK);
    }
    give_all_memory_back();
    for (unsigned i = 0; i < KEYS; i++) {
        assert_true(check(i));
    }
    assert_true(fixture_close(&w.f));
}

/* No page can be loaded, because those inside have no place outside to go to. */
static void lent_tombstones_are_removed_when_the_host_is_full(void **state)
{
    (void)state;
    open_hot(4);
    heat(30 * HOT, 0);
    store_may_grow(w.f.store, false);
    for (unsigned n = 0; insert_behind(KEYS, n) == OK; n++) {
    }
    for (unsigned i = 0; i < KEYS; i += KEYS / HOT) {
        remove_if_dead(i);
        assert_true(check(i));
    }
    assert_true(fixture_close(&w.f));
}

/* The values are short, so that host memory holds nothing but pages. */
static void a_page_that_is_rolled_back_never_shows_what_it_had_lent(void **state)
{
    static uint8_t former[ARENA], latest[ARENA];
    unsigned lost = 0;

    (void)state;
    open_hot(4);
    give_all_memory_back();
    memcpy(former, w.f.arena, ARENA);
    heat(30 * HOT, 4);
    memcpy(latest, w.f.arena, ARENA);
    memcpy(w.f.arena, former, ARENA);
    for (unsigned n = 0; n < HOT; n++) {
        (void)put(hot_key(), 4);
    }
    give_all_memory_back();
    /* These pages were the right ones, but the records that they had lent are gone now. */
    memcpy(w.f.arena, latest, ARENA);
    for (unsigned i = 0; i < KEYS; i += KEYS / HOT) {
        lost += !check(i);
    }
    assert_true(lost > HOT / 2);
    assert_true(fixture_close(&w.f));
}

/* STORE-18 */
static void nothing_is_written_to_a_page_that_is_known_to_be_lost(void **state)
{
    unsigned refused = 0;

    (void)state;
    open_hot(4);
    memset(w.f.arena, 0, ARENA);
    for (unsigned i = 0; i < KEYS; i += KEYS / HOT) {
        if (!check(i + 1) && !check(i == 0 ? 1 : i - 1)) {
            assert_int_equal(put(i, 4), ERR_LOST);
            assert_false(check(i));
            refused++;
        }
    }
    assert_true(refused > HOT / 4);
    assert_true(fixture_close(&w.f));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hot_keys_are_written_without_their_pages),
        cmocka_unit_test(no_change_of_a_lent_record_is_lost),
        cmocka_unit_test(a_record_follows_its_key_when_the_page_is_split),
        cmocka_unit_test(lent_tombstones_are_removed_when_the_host_is_full),
        cmocka_unit_test(a_page_that_is_rolled_back_never_shows_what_it_had_lent),
        cmocka_unit_test(nothing_is_written_to_a_page_that_is_known_to_be_lost),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
