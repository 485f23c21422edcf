// SPDX-License-Identifier: Apache-2.0
/* An index that has outgrown the heap makes room for blocks of any size (STORE-34). */
#include "tests/store/fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { MIB = 1 << 20, HEAP = 4 * MIB, KEYS = 150000, SESSIONS = 150, SESSION_BYTES = 3000 };

static struct bytes key_of(uint32_t i, char to[static 32])
{
    int n = snprintf(to, 32, "%08x and some more", i * 2654435761U);

    return (struct bytes){(const uint8_t *)to, (size_t)n};
}

static void put(struct fixture *f, uint32_t i, uint64_t ts)
{
    char key[32];
    bool applied;

    assert_int_equal(store_apply(f->store, key_of(i, key), (struct tag){.ts = ts}, false,
                                 (struct bytes){(const uint8_t *)&i, sizeof(i)}, &applied),
                     OK);
}

static void expect(struct fixture *f, uint32_t i)
{
    struct store_entry e;
    char key[32];
    uint32_t value;

    assert_int_equal(
        store_read(f->store, key_of(i, key), (struct mbytes){(uint8_t *)&value, sizeof(value)}, &e),
        OK);
    assert_int_equal(value, i);
}

/* Lasting blocks come all along, and keys are used so that the cache of records grows. */
static void test_long_blocks_fit_beside_a_paged_index(void **state)
{
    static void *sessions[SESSIONS];
    struct prng p = {1};
    struct store_stats s;
    struct fixture f;

    (void)state;
    fixture_open(&f, &(struct fixture_options){HEAP, UINT64_C(32) * MIB, 0, 1, 0});
    for (uint32_t i = 0; i < KEYS; i++) {
        put(&f, i, 1);
        put(&f, (uint32_t)prng_below(&p, i / 4 + 1), 2 + i);
        if (i % (KEYS / SESSIONS) == 0) {
            sessions[i / (KEYS / SESSIONS)] = heap_alloc(f.heap, SESSION_BYTES);
            assert_non_null(sessions[i / (KEYS / SESSIONS)]);
        }
    }
    store_stats(f.store, &s);
    assert_true(s.pages_cold > 0 && s.cache_bytes > HEAP / 8);

    /* What can never fit costs the index nothing. */
    const uint64_t outs = s.page_outs;

    assert_null(heap_alloc(f.heap, HEAP - HEAP / 16));
    store_stats(f.store, &s);
    assert_int_equal(s.page_outs, outs);

    for (size_t n = 133120; n <= HEAP * 2 / 3; n *= 2) {
        void *block = heap_alloc(f.heap, n);

        assert_non_null(block);
        memset(block, 0xee, n);
        for (uint32_t i = 0; i < KEYS; i += 11) {
            expect(&f, i);
        }
        heap_free(f.heap, block, n);
    }
    for (uint32_t i = 0; i < SESSIONS; i++) {
        heap_free(f.heap, sessions[i], SESSION_BYTES);
    }
    assert_true(fixture_close(&f));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_long_blocks_fit_beside_a_paged_index),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
