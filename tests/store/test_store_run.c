// SPDX-License-Identifier: Apache-2.0
/* Lookups that are announced ahead, while the operations before them split, join and page out the
 * very nodes that they pass. STORE-28. */
#include "common/limits.h"
#include "tests/store/fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>

#include <cmocka.h>

enum { HEAP = 32 << 20, ARENA = 32 << 20, KEYS = 30000, RUN = 64, NAME_ROOM = 160, PASSES = 4 };

struct subject {
    struct store *store;
    struct prng prng;
    int width; /* of the keys */
    uint64_t ts;
    uint64_t held[KEYS]; /* the timestamp of each key, which is its value too; 0: it is absent */
};

/* They sort as their numbers do. Neighbours differ late, so that few fit into an inner node. */
static struct bytes key_of(const struct subject *s, unsigned i, char to[static NAME_ROOM])
{
    int n = snprintf(to, NAME_ROOM, "%02u%0*u", i / 1000, s->width - 2, i);

    return (struct bytes){(const uint8_t *)to, (size_t)n};
}

static void check(struct subject *s, unsigned i, struct bytes key)
{
    struct store_entry e;
    uint64_t value = 0;

    assert_int_equal(store_read(s->store, key, (struct mbytes){(uint8_t *)&value, 8}, &e),
                     s->held[i] == 0 ? ERR_NOT_FOUND : OK);
    assert_int_equal(value, s->held[i]);
}

static void change(struct subject *s, unsigned i, struct bytes key, bool removes)
{
    const struct tag tag = {.ts = ++s->ts};
    const struct bytes value = {(const uint8_t *)&tag.ts, removes ? 0 : sizeof(tag.ts)};
    bool done;

    assert_int_equal(store_apply(s->store, key, tag, removes, value, &done), OK);
    assert_true(done);
    if (removes) {
        assert_int_equal(store_remove(s->store, key, tag, &done), OK);
        assert_true(done);
    }
    s->held[i] = removes ? 0 : tag.ts;
}

/* The buffers of the keys are used again at once, because the store promises to copy them. */
static void run(struct subject *s, unsigned first, bool shrinks)
{
    char names[STORE_AHEAD][NAME_ROOM], name[NAME_ROOM];
    struct bytes keys[STORE_AHEAD];
    unsigned numbers[RUN];

    for (size_t k = 0; k < RUN; k++) {
        numbers[k] = (first + (unsigned)prng_below(&s->prng, k % 4 == 0 ? 500 : 16)) % KEYS;
    }
    for (size_t k = 0; k < STORE_AHEAD; k++) {
        keys[k] = key_of(s, numbers[k], names[k]);
    }
    store_prefetch(s->store, keys, STORE_AHEAD);
    for (size_t k = 0; k < RUN; k++) {
        store_prefetch_next(s->store, k + STORE_AHEAD < RUN
                                          ? key_of(s, numbers[k + STORE_AHEAD], name)
                                          : (struct bytes){0});
        if (k % 8 == 0) { /* Its lookup is still under way. */
            const unsigned early = numbers[(k + STORE_AHEAD - k / 8 % 3) % RUN];

            check(s, early, key_of(s, early, name));
        }
        const struct bytes key = key_of(s, numbers[k], name);

        check(s, numbers[k], key);
        change(s, numbers[k], key, shrinks);
    }
}

static void grow_and_shrink(int width, size_t leaves, bool is_part)
{
    static struct subject s;
    struct store_stats stats;
    struct fixture f;

    fixture_open(&f, &(struct fixture_options){HEAP, ARENA, 0, 9, leaves});
    s = (struct subject){.store = f.store, .prng = {(uint64_t)width}, .width = width};
    if (is_part) {
        assert_int_equal(store_open_part(f.store, 3, &s.store), OK);
    }
    for (unsigned pass = 0; pass < PASSES; pass++) {
        for (unsigned first = 0; first < KEYS; first += 16) {
            run(&s, pass % 4 < 2 ? first : KEYS - first, pass % 2 == 1);
        }
    }
    for (unsigned i = 0; i < KEYS; i++) {
        char name[NAME_ROOM];

        check(&s, i, key_of(&s, i, name));
    }
    store_stats(s.store, &stats);
    assert_int_equal(stats.page_outs > 1000, leaves != 0);
    if (is_part) {
        store_fini(s.store);
    }
    assert_true(fixture_close(&f));
}

static void runs_read_what_was_written(void **state)
{
    static const int widths[] = {8, 63, 64, 65, 150};

    (void)state;
    for (size_t i = 0; i < countof(widths); i++) {
        grow_and_shrink(widths[i], 0, i % 2 == 1);
        grow_and_shrink(widths[i], 512 << 10, i % 2 == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(runs_read_what_was_written)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
