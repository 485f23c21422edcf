// SPDX-License-Identifier: Apache-2.0
/* Values at the far end of arenas of up to 256 GiB. The mappings are sparse: the test marks what
 * lies before those values as taken, and never touches it. */
#include "trusted/store/arena/store_arena_internal.h"
#include "trusted/store/store_core.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/mman.h>

#include <cmocka.h>

enum { HEAP_BYTES = 160 << 20, FREE_SPANS = 1024, VALUES = 300, LONGEST = 200000 };

static const uint64_t GIB = UINT64_C(1) << 30;

static uint8_t *map_sparse(uint64_t bytes)
{
    void *p = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE,
                   -1, 0);

    assert_ptr_not_equal(p, MAP_FAILED);
    return p;
}

static uint32_t padded_len(uint32_t i)
{
    const uint32_t lengths[] = {5 + i % 60, 100 + 17 * i, 20000, LONGEST};

    return store_padded(lengths[i % 4]);
}

/* Fills the place with the byte, or checks that it is still filled with it. */
static void visit(const struct store_arena *a, struct store_place place, uint32_t i, bool fills)
{
    const uint32_t *extents;
    uint8_t *at = store_arena_locate(a, place, &extents);
    struct store_cursor c = store_cursor_at(at, extents);

    for (size_t left = store_seal_block(padded_len(i)), n; (n = left) > 0; left -= n) {
        uint8_t *piece = store_cursor_next(&c, &n);

        assert_in_range(piece - a->base, (uint64_t)(a->spans_n - FREE_SPANS) * STORE_SPAN,
                        a->pages_n * STORE_PAGE - n);
        if (fills) {
            memset(piece, (uint8_t)i, n);
        }
        assert_true(piece[0] == (uint8_t)i && memcmp(piece, piece + 1, n - 1) == 0);
    }
}

static void check_far_end(struct heap *heap, uint64_t bytes)
{
    uint8_t *base = map_sparse(bytes);
    struct store_place places[VALUES];
    struct store_arena a;
    uint64_t live;

    assert_int_equal(store_arena_init(&a, heap, base, bytes), OK);
    assert_int_equal(a.pages_n * STORE_PAGE, bytes);
    store_runs_set(&a, 0, (uint64_t)(a.spans_n - FREE_SPANS) * SPAN_PAGES, false);
    for (uint64_t span = a.spans_n - FREE_SPANS; span < a.spans_n; span += 2) {
        store_runs_set(&a, span * SPAN_PAGES, 1, false); /* The longest values find no run. */
    }
    live = store_arena_live(&a);
    for (uint32_t i = 0; i < VALUES; i++) {
        assert_int_equal(
            store_arena_take(&a, padded_len(i), store_seal_block(padded_len(i)), &places[i]), OK);
        assert_true(places[i].is_scattered || padded_len(i) < LONGEST);
        visit(&a, places[i], i, true);
    }
    for (uint32_t i = 0; i < VALUES; i++) {
        visit(&a, places[i], i, false);
        store_arena_give(&a, places[i], store_seal_block(padded_len(i)));
    }
    assert_int_equal(store_arena_live(&a), live);
    store_arena_fini(&a);
    assert_int_equal(munmap(base, bytes), 0);
}

static void places_reach_the_end_of_large_arenas(void **state)
{
    static const uint64_t sizes_gib[] = {32, 33, 128, 256};
    uint8_t *region = map_sparse(HEAP_BYTES);
    struct heap *heap;

    (void)state;
    assert_int_equal(heap_init(region, HEAP_BYTES, &heap), OK);
    for (size_t i = 0; i < countof(sizes_gib); i++) {
        check_far_end(heap, sizes_gib[i] * GIB);
    }
    heap_fini(heap);
    assert_int_equal(munmap(region, HEAP_BYTES), 0);
}

/* A store that release 0.5 has filled must fit, although its arena may now be longer. */
static void short_values_are_as_dense_in_large_arenas(void **state)
{
    static const uint64_t sizes_gib[] = {32, 48, 128};
    const uint32_t padded = store_padded(1), block = store_seal_block(padded);
    uint8_t *region = map_sparse(HEAP_BYTES);
    struct store_place place;
    struct store_arena a;
    struct heap *heap;

    (void)state;
    assert_int_equal(heap_init(region, HEAP_BYTES, &heap), OK);
    for (size_t i = 0; i < countof(sizes_gib); i++) {
        assert_int_equal(store_arena_init(&a, heap, NULL, sizes_gib[i] * GIB), OK);
        for (uint32_t offset = 0; offset + block <= STORE_SPAN; offset += block) {
            assert_int_equal(store_arena_take(&a, padded, block, &place), OK);
            assert_int_equal(store_arena_offset(&a, place.at) % STORE_SPAN, offset);
        }
        store_arena_fini(&a);
    }
    heap_fini(heap);
    assert_int_equal(munmap(region, HEAP_BYTES), 0);
}

/* Such a node has always started, and used 32 GiB. */
static void a_small_heap_limits_the_arena(void **state)
{
    enum { SMALL_HEAP_BYTES = 12 << 20 };
    uint8_t *region = map_sparse(SMALL_HEAP_BYTES);
    struct store_arena a;
    struct heap *heap;

    (void)state;
    assert_int_equal(heap_init(region, SMALL_HEAP_BYTES, &heap), OK);
    assert_int_equal(store_arena_init(&a, heap, NULL, 1024 * GIB), OK);
    assert_int_equal(a.pages_n * STORE_PAGE, 32 * GIB);
    store_arena_fini(&a);
    heap_fini(heap);
    assert_int_equal(munmap(region, SMALL_HEAP_BYTES), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(places_reach_the_end_of_large_arenas),
        cmocka_unit_test(short_values_are_as_dense_in_large_arenas),
        cmocka_unit_test(a_small_heap_limits_the_arena),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
