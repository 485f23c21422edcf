// SPDX-License-Identifier: Apache-2.0
/* Zipf gets and updates in a store beyond its budget and in two that fit, in interleaved rounds.
 * Bursts are as long as a replica's looks and bundles get, and are worked off as it does.
 *   bench_paging KEYS ENCLAVE_MIB ROUNDS
 * Prints a line of JSON for each store and round: operations in a second of processor time. */
#include "common/check.h"
#include "tests/store/fixture.h"
#include "tests/store/zipf.h"
#include "trusted/store/store_burst.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { BENCH_KEY_LEN = 16, VALUE_LEN = 64, DRAWS = 1 << 18, BURST = 64 };

enum work { GET, GET_IN_BURSTS, UPDATE_IN_BURSTS };

struct subject {
    const char *name;
    uint64_t keys, enclave_bytes, ts;
    struct fixture fixture;
    struct zipf zipf;
    struct prng prng;
};

static uint64_t drawn[DRAWS][BENCH_KEY_LEN / sizeof(uint64_t)];

static void make_key(size_t at, uint64_t rank)
{
    struct prng p = {rank * 2};

    drawn[at][0] = prng_u64(&p);
    drawn[at][1] = prng_u64(&p);
}

static void update(struct subject *s, const struct bytes *keys)
{
    static const uint8_t value[VALUE_LEN];
    struct store *store = s->fixture.store;
    bool applied;

    store_prefetch(store, keys, STORE_AHEAD);
    for (size_t i = 0; i < BURST; i++) {
        store_prefetch_next(store,
                            i + STORE_AHEAD < BURST ? keys[i + STORE_AHEAD] : (struct bytes){0});
        CHECK(store_apply(store, keys[i], (struct tag){.ts = ++s->ts}, false,
                          (struct bytes){value, VALUE_LEN}, &applied) == OK);
    }
}

static void get(struct store *store, const struct bytes *keys, bool in_burst)
{
    static uint8_t value[VALUE_LEN];
    static struct store_burst burst;
    const struct mbytes to = {value, VALUE_LEN};
    struct store_entry entry;

    store_burst_begin(store, &burst, keys, BURST, true);
    for (uint32_t i = 0; i < BURST; i++) {
        CHECK((in_burst ? store_burst_read(store, &burst, i, to, &entry)
                        : store_read(store, keys[i], to, &entry)) == OK);
    }
}

static void do_burst(struct subject *s, enum work work, size_t from)
{
    struct bytes keys[BURST];

    for (size_t i = 0; i < BURST; i++) {
        keys[i] = (struct bytes){(const uint8_t *)drawn[from + i], BENCH_KEY_LEN};
    }
    if (work == UPDATE_IN_BURSTS) {
        update(s, keys);
    } else {
        get(s->fixture.store, keys, work == GET_IN_BURSTS);
    }
}

static double rate_of(struct subject *s, enum work work)
{
    clock_t began;

    for (size_t i = 0; i < DRAWS; i++) {
        make_key(i, zipf_draw(&s->zipf, &s->prng));
    }
    began = clock();
    for (size_t i = 0; i < DRAWS; i += BURST) {
        do_burst(s, work, i);
    }
    return (double)DRAWS * CLOCKS_PER_SEC / (double)(clock() - began);
}

static void fill(struct subject *s)
{
    struct store_stats stats;

    fixture_open(&s->fixture, &(struct fixture_options){.heap_bytes = s->enclave_bytes,
                                                        .arena_bytes = (16 << 20) + s->keys * 160});
    for (uint64_t rank = 0; rank < s->keys; rank += BURST) {
        for (size_t i = 0; i < BURST; i++) {
            make_key(i, rank + i);
        }
        do_burst(s, UPDATE_IN_BURSTS, 0);
    }
    s->zipf = zipf_init(s->keys);
    /* The cache of records fills by use, and takes writes only from the second one of a key on. */
    store_stats(s->fixture.store, &stats);
    for (uint64_t n = 0; stats.pages_cold > 0 && n < s->keys; n += DRAWS) {
        (void)rate_of(s, GET_IN_BURSTS);
        (void)rate_of(s, UPDATE_IN_BURSTS);
    }
}

static void measure(struct subject *s)
{
    (void)rate_of(s, GET_IN_BURSTS); /* The processor's caches hold the previous store. */
    printf("{\"store\": \"%s\", \"keys\": %llu", s->name, (unsigned long long)s->keys);
    printf(", \"gets\": %.0f", rate_of(s, GET));
    printf(", \"gets in bursts\": %.0f", rate_of(s, GET_IN_BURSTS));
    printf(", \"updates in bursts\": %.0f}\n", rate_of(s, UPDATE_IN_BURSTS));
}

int main(int argc, char **argv)
{
    CHECK(argc == 4);
    uint64_t keys = strtoull(argv[1], NULL, 10), budget = strtoull(argv[2], NULL, 10) << 20;
    struct subject subjects[] = {
        {.name = "beyond the budget", .keys = keys, .enclave_bytes = budget},
        {.name = "the same keys inside", .keys = keys, .enclave_bytes = budget + keys * 64},
        {.name = "a tenth of them inside", .keys = keys / 10, .enclave_bytes = budget},
    };
    const size_t n = countof(subjects);

    for (size_t i = 0; i < n; i++) {
        fill(&subjects[i]);
    }
    for (size_t i = 0; i < n * strtoul(argv[3], NULL, 10); i++) {
        measure(&subjects[i % n]);
    }
    for (size_t i = 0; i < n; i++) {
        CHECK(fixture_close(&subjects[i].fixture));
    }
    return 0;
}
