// SPDX-License-Identifier: Apache-2.0
/* The store against a sorted array: STORE-1, STORE-3, STORE-10 and STORE-32. */
#include "common/limits.h"
#include "tests/store/fixture.h"
#include "trusted/store/store_burst.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

enum { MODEL_VALUE_MAX = 70000, HEAP_BYTES = 64 << 20, ARENA_BYTES = 256 << 20 };

static uint8_t value_buffer[VALUE_MAX + 8];
static uint8_t read_buffer[VALUE_MAX + 1];

struct run {
    struct fixture f;
    struct model m;
    struct prng p;
    struct prng walks; /* of its own: what a walk draws moves nothing else */
    bool hostile;      /* the arena changes behind the store's back */
    uint8_t key[KEY_MAX];
    size_t key_len;
};

static struct bytes run_key(struct run *r)
{
    return (struct bytes){r->key, r->key_len};
}

static struct tag draw_tag(struct prng *p)
{
    struct tag t = {.ts = prng_below(p, 12), .writer = (uint32_t)prng_below(p, 3)};

    t.rmwc = (uint32_t)prng_below(p, 2);
    if (prng_chance(p, 1, 200)) {
        t = (struct tag){UINT64_MAX, UINT32_MAX, UINT32_MAX};
    }
    return t;
}

static void do_apply(struct run *r)
{
    bool tombstone = prng_chance(&r->p, 1, 6);
    struct tag tag = draw_tag(&r->p);
    struct bytes value = {value_buffer, tombstone ? 0 : draw_len(&r->p, MODEL_VALUE_MAX)};
    bool applied;

    draw_bytes(&r->p, value_buffer, value.n < 64 ? value.n : 64);
    if (value.n > 64) {
        draw_bytes(&r->p, value_buffer + value.n - 64, 64);
    }
    assert_int_equal(store_apply(r->f.store, run_key(r), tag, tombstone, value, &applied), OK);
    assert_int_equal(applied, model_apply(&r->m, run_key(r), tag, tombstone, value));
}

/* Reads the key alone, or as key i of a burst. */
static void check_read(struct run *r, struct bytes key, size_t room, struct store_burst *burst,
                       uint32_t i)
{
    const struct mbytes to = {read_buffer, room};
    struct model_entry *e = model_find(&r->m, key);
    struct store_entry found = {.value_len = 12345};
    enum err err = burst == NULL ? store_read(r->f.store, key, to, &found)
                                 : store_burst_read(r->f.store, burst, i, to, &found);

    if (e == NULL) {
        assert_int_equal(err, ERR_NOT_FOUND);
        assert_int_equal(found.value_len, 12345);
        return;
    }
    if (r->hostile && err == ERR_INTEGRITY && e->value_len > 0) {
        e->damaged = true;
    }
    assert_int_equal(err, e->value_len > room ? ERR_TOO_BIG : e->damaged ? ERR_INTEGRITY : OK);
    assert_int_equal(tag_compare(found.tag, e->tag), 0);
    assert_int_equal(found.tombstone, e->tombstone);
    assert_int_equal(found.value_len, e->value_len);
    if (err == OK) {
        assert_memory_equal(read_buffer, e->value, e->value_len);
    }
}

static void do_read(struct run *r)
{
    size_t room = prng_chance(&r->p, 1, 2) ? sizeof(read_buffer) : prng_below(&r->p, 600);

    check_read(r, run_key(r), room, NULL, 0);
}

static void do_next(struct run *r)
{
    bool after = prng_chance(&r->p, 1, 2);
    uint8_t key[KEY_MAX];
    size_t key_len = 0;
    struct store_entry found;
    size_t from_len = prng_chance(&r->p, 1, 2) ? r->key_len : prng_below(&r->p, r->key_len + 1);
    struct bytes from = {r->key, from_len};
    const struct model_entry *e = model_next(&r->m, from, after);
    enum err err =
        store_next(r->f.store, from, after, (struct mbytes){key, sizeof(key)}, &key_len, &found);

    if (e == NULL) {
        assert_int_equal(err, ERR_NOT_FOUND);
        return;
    }
    assert_int_equal(err, OK);
    assert_int_equal(key_len, e->key_len);
    assert_memory_equal(key, e->key, key_len);
    assert_int_equal(tag_compare(found.tag, e->tag), 0);
    assert_int_equal(found.value_len, e->value_len);
    assert_int_equal(found.tombstone, e->tombstone);
}

static struct bytes draw_bound(struct run *r, uint8_t to[static KEY_MAX + 1])
{
    size_t n;

    if (prng_chance(&r->walks, 1, 4)) {
        return (struct bytes){0};
    }
    n = draw_key(&r->walks, to);
    if (prng_chance(&r->walks, 1, 2)) {
        to[n++] = 0; /* just above the key: one byte longer than a key can be */
    }
    return (struct bytes){to, n};
}

/* STORE-13: a walk shows what the model holds in the range, in order, either way. */
static void do_walk(struct run *r)
{
    uint8_t low_bytes[KEY_MAX + 1];
    uint8_t high_bytes[KEY_MAX + 1];
    struct bytes low = draw_bound(r, low_bytes);
    struct bytes high = draw_bound(r, high_bytes);
    bool down = prng_chance(&r->walks, 1, 2);
    struct store_walk w;

    store_walk_begin(low, high, down, &w);
    for (size_t i = 0; i < r->m.n; i++) {
        struct model_entry *e = &r->m.entries[down ? r->m.n - 1 - i : i];
        struct bytes key = {e->key, e->key_len};
        enum err err;

        if (bytes_compare(key, low) < 0 || (high.n > 0 && bytes_compare(key, high) >= 0)) {
            continue;
        }
        assert_int_equal(store_walk_next(r->f.store, &w), OK);
        assert_true(bytes_equal(w.key, key));
        assert_int_equal(tag_compare(w.entry.tag, e->tag), 0);
        assert_int_equal(w.entry.tombstone, e->tombstone);
        assert_int_equal(w.entry.value_len, e->value_len);
        if (!prng_chance(&r->walks, 1, 8)) {
            continue;
        }
        err = store_walk_read(r->f.store, &w, (struct mbytes){read_buffer, sizeof(read_buffer)});
        if (r->hostile && err == ERR_INTEGRITY && e->value_len > 0) {
            e->damaged = true;
        }
        assert_int_equal(err, e->damaged ? ERR_INTEGRITY : OK);
        assert_int_equal(w.entry.damaged, e->damaged);
        if (err == OK) {
            assert_memory_equal(read_buffer, e->value, e->value_len);
        }
    }
    assert_int_equal(store_walk_next(r->f.store, &w), ERR_NOT_FOUND);
}

/* Some are there, some absent, some a beginning of others. They are good until the next call. */
static void draw_keys(struct run *r, struct bytes *ret, size_t n)
{
    static uint8_t bytes[STORE_BURST_MAX][KEY_MAX];

    for (size_t i = 0; i < n; i++) {
        ret[i] = (struct bytes){bytes[i], draw_key(&r->walks, bytes[i])};
        if (r->m.n > 0 && prng_chance(&r->walks, 1, 2)) {
            const struct model_entry *e = &r->m.entries[prng_below(&r->walks, r->m.n)];

            ret[i] = (struct bytes){e->key, e->key_len};
        }
    }
}

static void do_burst(struct run *r)
{
    static struct store_burst burst;
    struct bytes keys[STORE_BURST_MAX];
    const uint32_t n = 1 + (uint32_t)prng_below(&r->walks, STORE_BURST_MAX);

    draw_keys(r, keys, n);
    keys[n - 1] = keys[n / 2]; /* The first lookup of a key changes what the second one finds. */
    store_burst_begin(r->f.store, &burst, keys, n, true);
    for (uint32_t i = 0; i < n; i++) {
        check_read(r, keys[i], sizeof(read_buffer), &burst, i);
    }
}

/* Announcing lookups changes nothing, whatever the keys. */
static void do_expect(struct run *r)
{
    struct bytes keys[STORE_PREFETCH_MAX];
    size_t n = prng_below(&r->walks, STORE_PREFETCH_MAX + 1);
    struct store_stats before, after;

    draw_keys(r, keys, n);
    store_stats(r->f.store, &before);
    store_prefetch(r->f.store, keys, n);
    store_stats(r->f.store, &after);
    before.page_reads = after.page_reads; /* copies of cold pages are opened */
    assert_memory_equal(&before, &after, sizeof(before));
}

static void maybe_look_ahead(struct run *r)
{
    if (prng_chance(&r->walks, 1, 16)) {
        do_expect(r);
    }
    if (prng_chance(&r->walks, 1, 64)) {
        do_burst(r);
    }
}

/* Repair with what the model holds: right for a key that exists, refused for one that does not. */
static void do_repair(struct run *r)
{
    struct model_entry *e = model_find(&r->m, run_key(r));
    struct tag tag = {.ts = 1};
    struct bytes value = {0};

    if (e != NULL) {
        tag = e->tag;
        value = (struct bytes){e->value, e->value_len};
        tag.ts ^= 1;
        assert_int_equal(store_repair(r->f.store, run_key(r), tag, value), ERR_MISMATCH);
        tag.ts ^= 1;
        e->damaged = false;
    }
    assert_int_equal(store_repair(r->f.store, run_key(r), tag, value),
                     e != NULL ? OK : ERR_MISMATCH);
}

/* With the tag that is held, the tag of nobody, or for a key that may not exist. */
static void do_remove(struct run *r)
{
    const struct model_entry *e = model_find(&r->m, run_key(r));
    struct tag tag = e == NULL ? (struct tag){.ts = 1} : e->tag;
    bool removed;

    tag.rmwc ^= prng_chance(&r->p, 1, 8);
    assert_int_equal(store_remove(r->f.store, run_key(r), tag, &removed), OK);
    assert_int_equal(removed, model_remove(&r->m, run_key(r), tag));
}

/* The host overwrites a piece of its memory, or copies one piece over another. */
static void do_attack(struct run *r)
{
    uint8_t *to = r->f.arena + prng_below(&r->p, r->f.arena_bytes - 65536);
    const uint8_t *from = r->f.arena + prng_below(&r->p, r->f.arena_bytes - 65536);
    size_t n = 1 + prng_below(&r->p, 65536);

    if (prng_chance(&r->p, 1, 2)) {
        memmove(to, from, n);
    } else {
        memset(to, (int)prng_below(&r->p, 256), n);
    }
}

/* Values move, and memory that is given back loses its contents. */
static void do_tidy(struct run *r)
{
    uint64_t off;
    uint64_t len;

    store_tidy(r->f.store);
    if (store_trim(r->f.store, &off, &len)) {
        memset(r->f.arena + off, 0xdd, len);
    }
}

/* Reads everything, so that the model knows what the host destroyed. */
static void find_damage(struct run *r)
{
    struct store_entry e;

    for (size_t i = 0; i < r->m.n; i++) {
        struct model_entry *m = &r->m.entries[i];

        if (store_read(r->f.store, (struct bytes){m->key, m->key_len},
                       (struct mbytes){read_buffer, sizeof(read_buffer)}, &e) == ERR_INTEGRITY) {
            m->damaged = true;
        }
    }
}

/* `leaves`: how many bytes of the index stay in the enclave; 0: all. */
static void run_seed(uint64_t seed, unsigned ops, bool hostile, size_t leaves)
{
    struct run r = {.p = {seed}, .hostile = hostile};

    fixture_open(&r.f, &(struct fixture_options){HEAP_BYTES, ARENA_BYTES, 3, 7, leaves});
    for (unsigned i = 0; i < ops; i++) {
        r.key_len = draw_key(&r.p, r.key);
        if (r.m.n > 0 && prng_chance(&r.p, 1, 2)) { /* a key that exists */
            const struct model_entry *e = &r.m.entries[prng_below(&r.p, r.m.n)];

            r.key_len = e->key_len;
            memcpy(r.key, e->key, e->key_len);
        }
        if (hostile && prng_chance(&r.p, 1, 8)) {
            do_attack(&r);
        }
        if (i % 4 == 0) {
            do_tidy(&r);
        }
        maybe_look_ahead(&r);
        switch (prng_below(&r.p, 10)) {
        case 0:
        case 1:
            do_read(&r);
            break;
        case 2:
        case 3:
            if (prng_chance(&r.walks, 1, 30)) {
                do_walk(&r);
            } else {
                do_next(&r);
            }
            break;
        case 4:
            do_repair(&r);
            break;
        case 5:
            do_remove(&r);
            break;
        default:
            do_apply(&r);
            break;
        }
        if (i % (ops / 4) == 0) {
            if (hostile) {
                find_damage(&r);
            }
            assert_true(model_equals(&r.m, r.f.store));
        }
    }
    if (hostile) {
        struct store_stats stats;

        find_damage(&r);
        store_stats(r.f.store, &stats);
        assert_true(stats.integrity_failures > 0 && stats.repairs > 0);
    }
    assert_true(model_equals(&r.m, r.f.store));
    if (leaves != 0) {
        struct store_stats stats;

        store_stats(r.f.store, &stats);
        assert_true(stats.page_ins > 1000 && stats.page_outs > 1000 && stats.page_reads > 1000);
        assert_true(stats.cache_hits > 100);
    }
    model_fini(&r.m);
    assert_true(fixture_close(&r.f));
}

static void random_operations_agree_with_a_sorted_array(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        run_seed(seed, 12000, false, 0);
    }
}

/* STORE-16: the same with most of the index paged out at any time. */
static void paging_is_not_seen_from_outside(void **state)
{
    (void)state;
    for (uint64_t seed = 8; seed <= 9; seed++) {
        run_seed(seed, 12000, false, 320 << 10);
    }
}

/* The same over memory that changes at any time: never a wrong byte, and repair brings all back. */
static void under_attack_values_are_right_or_refused(void **state)
{
    (void)state;
    for (uint64_t seed = 5; seed <= 7; seed++) {
        run_seed(seed, 12000, true, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_operations_agree_with_a_sorted_array),
        cmocka_unit_test(paging_is_not_seen_from_outside),
        cmocka_unit_test(under_attack_values_are_right_or_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
