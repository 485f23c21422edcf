// SPDX-License-Identifier: Apache-2.0
/* A replica gets all of its memory wherever Gramine has placed the program in the enclave. */
#include "daemons/replica/shard_memory.h"
#include "trusted/mem/heap_pieces.h"
#include "trusted/port/port.h"
#include "trusted/store/store_ref.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/mman.h>

#include <cmocka.h>

static const size_t MIB = 1 << 20, ENCLAVE = 2048UL << 20, PROGRAM = 128 << 20, WANTED = 1648 << 20;

/* Like bkeep_mmap_any_aslr in Gramine: downwards from the program, and then from the top. */
static uint8_t *enclave, *program, *below, *above;
static size_t mapped;
static bool is_touched = true;

void *port_memory_map(size_t bytes)
{
    uint8_t **side = (size_t)(below - enclave) >= bytes ? &below : &above;

    if (side == &above && (size_t)(above - program) < PROGRAM + bytes) {
        return NULL;
    }
    *side -= bytes;
    mapped += bytes;
    assert_int_equal(mprotect(*side, bytes, is_touched ? PROT_READ | PROT_WRITE : PROT_NONE), 0);
    return *side;
}

void port_memory_unmap(void *p, size_t bytes)
{
    mapped -= bytes;
    assert_int_equal(mprotect(p, bytes, PROT_NONE), 0);
}

const char *port_memory_why(void)
{
    return NULL;
}

/* This makes enclave_runs_us true. NOLINTBEGIN */
int __wrap_access(const char *path, int mode);
int __wrap_access(const char *path, int mode)
{
    (void)path;
    (void)mode;
    return 0;
}
/* NOLINTEND */

/* Uses the heap up from both ends, and returns how much it gave. */
static size_t fill(const struct shard_share *s)
{
    struct heap *h = heap_init_in_pieces(s->memory.p, s->pieces, s->pieces_n);
    size_t total = 0;

    for (unsigned i = 0;; i++) {
        const size_t n = i % 2 == 0 ? MIB : HEAP_MOVABLE_MAX;
        const uint8_t *p = i % 2 == 0 ? heap_alloc(h, n) : heap_alloc_movable(h, n, 0);
        bool is_inside = false;

        if (p == NULL) {
            return total;
        }
        for (const struct mbytes *k = s->pieces; k < s->pieces + s->pieces_n; k++) {
            is_inside |= p >= k->p && p + n <= k->p + k->n;
        }
        assert_true(is_inside);
        assert_ptr_equal(store_deref(h, store_ref(h, p)), p);
        total += n;
    }
}

static void every_placement_fits(void **state)
{
    static struct shard_memory m;
    struct explain why;
    unsigned split = 0;

    (void)state;
    enclave = mmap(NULL, ENCLAVE, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    assert_true(enclave != MAP_FAILED);
    for (size_t gap = 0; gap < ENCLAVE / 6 * 5; gap += 131 * MIB) {
        for (uint32_t shards = 1; shards <= 7; shards += 3) {
            above = enclave + ENCLAVE;
            below = program = above - gap - PROGRAM;
            assert_int_equal(shard_memory_map(&m, WANTED, shards, &why), OK);
            assert_true(mapped <= WANTED + 10 * MIB);
            for (const struct shard_share *s = m.shards; s < m.shards + shards; s++) {
                assert_true((s->pieces_n == 0 ? s->memory.n : fill(s)) >=
                            WANTED / shards - 3 * MIB);
                split += s->pieces_n > 0;
            }
            assert_int_equal(shard_memory_map(&m, ENCLAVE, shards, &why), ERR_ENCLAVE_MEMORY);
            assert_int_equal(mapped, 0);
        }
    }
    assert_true(split > 0);
}

static void no_shard_spans_more_than_the_store_can_refer_to(void **state)
{
    static struct shard_memory m;
    const size_t gib = 1024 * MIB;
    const struct mbytes *pieces;
    struct explain why;

    (void)state;
    is_touched = false;
    enclave = mmap(NULL, 64 * gib, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    assert_true(enclave != MAP_FAILED);
    above = enclave + 64 * gib;
    below = program = enclave + 20 * gib;
    assert_int_equal(shard_memory_map(&m, 34 * gib, 2, &why), OK);
    pieces = m.shards[1].pieces;
    assert_int_equal(pieces[0].n + pieces[1].n, 17 * gib);
    assert_true(pieces[1].p + pieces[1].n <= pieces[0].p + 32 * gib);
    assert_true(mapped < 34 * gib + 140 * MIB);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_placement_fits),
        cmocka_unit_test(no_shard_spans_more_than_the_store_can_refer_to),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
