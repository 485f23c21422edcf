// SPDX-License-Identifier: Apache-2.0
/* The counters of a store equal what a walk over its keys finds, whatever was written when, and
 * however much of the index is paged out. STORE-38 */
#include "tests/store/fixture.h"
#include "trusted/store/store_count.h"
#include "trusted/store/store_slice.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { KEYS = 30000, PREFIXES_KEPT = 32 };

static const struct fixture_options paged = {
    .heap_bytes = 16 << 20, .arena_bytes = 32 << 20, .leaves = 384 << 10};
static uint64_t last_ts;

static struct bytes text(const char *s)
{
    return (struct bytes){(const uint8_t *)s, strlen(s)};
}

static struct bytes key_of(uint64_t i, uint8_t to[static KEY_MAX])
{
    static const unsigned spaces[] = {0, 0, 0, 1, 15, KEY_SPACE_SYSTEM, KEY_SPACE_PAGES};
    char name[32];

    if (i % 101 == 0) {
        return txn_record_key(i, to);
    }
    (void)snprintf(name, sizeof(name), "%s%u", i % 4 == 0 ? "b" : "a:", (unsigned)i);
    return key_space_join(spaces[i % 7], text(name), to);
}

static void write_one(struct store *s, struct bytes key, uint64_t form)
{
    static const uint8_t value[VALUE_HEAD_LEN + TXN_PLACE_LEN];
    const struct value_head head = {.ttl_ms = form & 1, .is_intent = (form & 2) != 0, .undone = 1};
    const struct tag tag = {.ts = ++last_ts, .writer = 1};
    bool is_applied;

    if (form < 4) {
        assert_int_equal(store_apply_headed(s, key, tag, &head,
                                            (struct bytes){value, sizeof(value)}, &is_applied),
                         OK);
        return;
    }
    assert_int_equal(store_apply(s, key, tag, form < 6,
                                 (struct bytes){value, form < 6 ? 0 : form - 6}, &is_applied),
                     OK);
    if (form == 4) {
        assert_int_equal(store_remove(s, key, tag, &is_applied), OK);
    }
}

static void write_some(struct store *s, struct prng *p, unsigned n, const struct slot_range *slots)
{
    uint8_t buffer[KEY_MAX];

    while (n-- > 0) {
        const struct bytes key = key_of(prng_below(p, KEYS), buffer);

        if (slots == NULL || slot_range_has(slots, key)) {
            write_one(s, key, prng_below(p, 14));
        }
    }
}

/* Returns the keys of database 0. Writes go on while the store walks over the older ones. */
static uint64_t check(struct store *s, struct prng *p, const char *prefix,
                      const struct slot_range *slots)
{
    uint64_t expected[KEY_SPACE_DATABASES][COUNT_FIELDS] = {{0}};
    const struct count_answer *counts;
    struct store_walk w;

    do {
        write_some(s, p, 1000, slots);
        assert_int_equal(store_count(s, text(prefix), &counts), OK);
    } while (!counts->is_complete);
    store_walk_begin((struct bytes){0}, (struct bytes){0}, false, &w);
    while (store_walk_next(s, &w) == OK) {
        const unsigned d = key_space_of(w.key);
        struct value_head head = {0};

        if (!w.entry.tombstone && d < KEY_SPACE_DATABASES && !txn_is_record_key(w.key) &&
            key_space_has_prefix(w.key, text(prefix))) {
            assert_true(!w.entry.headed || store_walk_head(s, &w, &head) == OK);
            expected[d][COUNT_KEYS]++;
            expected[d][COUNT_EXPIRING] += head.ttl_ms != 0;
            expected[d][COUNT_INTENTS] += head.is_intent;
        }
    }
    for (unsigned d = 0; d < KEY_SPACE_DATABASES; d++) {
        assert_memory_equal(counts->of[d], expected[d], COUNT_DIGEST * sizeof(uint64_t));
    }
    return expected[0][COUNT_KEYS];
}

static void counters_follow_writes_in_parts_and_slices(void **state)
{
    static const char *const prefixes[] = {"", "a:", "a:1", "b", "none", "\xff"};
    const struct slot_range half = {.end = SLOTS_N / 2};
    struct store *part, *other, *slice;
    struct prng p = {1};
    struct fixture f;

    (void)state;
    fixture_open(&f, &paged);
    assert_int_equal(store_open_part(f.store, 1, &part), OK);
    assert_int_equal(store_open_part(f.store, 2, &other), OK);
    write_some(part, &p, KEYS, NULL);
    write_some(other, &p, 1000, NULL);
    fixture_evict_all(&f);
    for (size_t i = 0; i < 12; i++) {
        assert_true(check(part, &p, prefixes[i % 6], NULL) > 0 || i % 6 >= 4);
    }
    assert_int_equal(store_open_slice(part, &half, &slice), OK);
    store_fini(part);
    for (size_t i = 0; i < 4; i++) {
        assert_true(check(slice, &p, prefixes[i % 2], &half) > 0);
    }
    while (!store_shed(slice, UINT32_MAX)) {
    }
    assert_true(check(slice, &p, "a:", &half) < 1000);
    store_fini(slice);
    store_fini(other);
    assert_true(fixture_close(&f));
}

/* GROW-17 */
static void a_slice_skips_the_large_tags_of_other_slices(void **state)
{
    enum { TAGS = 20 };
    const struct slot_range half = {.rule.uses_hash_tags = true, .end = SLOTS_N / 2};
    struct store *slice;
    struct fixture f;
    uint32_t own_n = 0;

    (void)state;
    fixture_open(&f, &paged);
    for (unsigned i = 0; i < KEYS; i++) {
        char name[32];

        /* The first ones sort right before and behind a tag, and have none themselves. */
        (void)snprintf(name, sizeof(name), "q{%u%c%.0u", i % TAGS,
                       i < 2 * TAGS ? "|~"[i / TAGS] : '}', i < 3 * TAGS ? 0 : i);
        write_one(f.store, text(name), 7);
        own_n += slot_range_has(&half, text(name));
    }
    assert_int_equal(store_open_slice(f.store, &half, &slice), OK);
    for (int down = 0; down < 2; down++) {
        struct store_walk w;
        uint32_t n = 0;

        store_walk_begin((struct bytes){0}, (struct bytes){0}, down, &w);
        for (; store_walk_next(slice, &w) == OK; n++) {
            assert_true(slot_range_has(&half, w.key));
        }
        assert_int_equal(n, own_n);
        assert_in_range(w.skipped_n, 1, (KEYS - own_n) / 10);
    }
    store_fini(slice);
    assert_true(fixture_close(&f));
}

static uint64_t digest_of(struct store *s)
{
    const struct count_answer *counts;

    assert_int_equal(store_count(s, text(""), &counts), OK);
    return counts->of[0][COUNT_DIGEST];
}

static void the_digest_tells_keys_apart_but_not_their_history(void **state)
{
    enum { EXPIRING = 1, INTENT = 2, DELETED = 5, PLAIN = 10 };
    struct fixture f, g;

    (void)state;
    fixture_open(&f, &paged);
    fixture_open(&g, &paged);
    write_one(f.store, text("session:1"), PLAIN);
    write_one(g.store, text("session:2"), PLAIN);
    assert_int_not_equal(digest_of(f.store), digest_of(g.store));
    write_one(g.store, text("session:2"), DELETED);
    write_one(g.store, text("session:1"), EXPIRING);
    assert_int_not_equal(digest_of(f.store), digest_of(g.store));
    write_one(g.store, text("session:1"), INTENT);
    write_one(g.store, text("session:1"), PLAIN + 1);
    assert_int_equal(digest_of(f.store), digest_of(g.store));
    assert_true(fixture_close(&f) && fixture_close(&g));
}

static void many_prefixes_take_bounded_memory(void **state)
{
    const struct count_answer *counts;
    struct fixture f;
    size_t used = 0;
    char prefix[16];

    (void)state;
    fixture_open(&f, &paged);
    write_one(f.store, text("7:key"), 10);
    for (unsigned i = 0; i < 10 * PREFIXES_KEPT; i++) {
        used = i == PREFIXES_KEPT ? heap_used(f.heap) : used;
        (void)snprintf(prefix, sizeof(prefix), "%u:", i % 50);
        assert_int_equal(store_count(f.store, text(prefix), &counts), OK);
        assert_true(counts->is_complete && counts->of[0][COUNT_KEYS] == (i % 50 == 7));
    }
    assert_int_equal(heap_used(f.heap), used);
    assert_true(fixture_close(&f));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_slice_skips_the_large_tags_of_other_slices),
        cmocka_unit_test(counters_follow_writes_in_parts_and_slices),
        cmocka_unit_test(the_digest_tells_keys_apart_but_not_their_history),
        cmocka_unit_test(many_prefixes_take_bounded_memory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
