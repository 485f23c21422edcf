// SPDX-License-Identifier: Apache-2.0
/* What a copy costs in round trips, bytes and memory, and that it is complete whatever the voters
 * and the network do (MEM-31 to MEM-33). The last node copies from the others, in virtual time. */
#include "common/prng.h"
#include "tests/copy/pages.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

enum { UNDER_WAY_MAX = NODES_MAX * COPY_RANGES_MAX, VALUE = 64, PAGE = 32768 };

static const uint64_t ms = UINT64_C(1000000);

struct flight {
    struct page page;
    enum err err;
    uint64_t arrives_ns;
};

struct rebuild {
    struct world *w;
    uint8_t self;
    struct copy copy;
    struct copy_budget budget;
    struct copy_cache cache;
    struct prng prng;
    uint32_t loss_percent;
    uint64_t now_ns, rtt_ns[NODES_MAX], jitter_ns;
    uint64_t bytes_from[NODES_MAX], bytes_asked;
    size_t under_way, most_under_way; /* bytes of pages */
    struct flight flights[UNDER_WAY_MAX];
    uint32_t flights_n;
};

static struct bytes key_of(uint32_t i, char to[static 17])
{
    (void)snprintf(to, 17, "user%012u", i * 2654435761U);
    return (struct bytes){(const uint8_t *)to, 16};
}

/* The value tells its timestamp. */
static void put(struct store *s, uint32_t i, uint64_t ts, size_t len)
{
    static uint8_t value[1 << 20];
    char key[17];
    bool applied;

    memset(value, (int)ts, len);
    assert_int_equal(store_apply(s, key_of(i, key), (struct tag){.ts = ts, .writer = 9}, false,
                                 (struct bytes){value, len}, &applied),
                     OK);
}

static void fill(struct world *w, unsigned nodes, uint32_t n, size_t len)
{
    for (uint8_t node = 0; node < w->n; node++) {
        for (uint32_t i = 0; i < n && (nodes >> node & 1) != 0; i++) {
            put(w->nodes[node].store, i, 1, len);
        }
    }
}

static uint64_t ts_at(struct world *w, uint8_t node, uint32_t i)
{
    static uint8_t value[1 << 20];
    struct store_entry e = {0};
    char key[17];

    if (store_read(w->nodes[node].store, key_of(i, key), (struct mbytes){value, sizeof(value)},
                   &e) == OK) {
        assert_int_equal(value[e.value_len - 1], e.tag.ts);
    }
    return e.tag.ts;
}

static struct world *open_world(uint8_t n, size_t heap_mib)
{
    return world_open(&(struct world_options){
        .n = n, .heap_bytes = heap_mib << 20, .arena_bytes = (size_t)24 << 20});
}

static struct rebuild *begin(struct world *w, uint64_t rtt_ns, const struct abd_limits *limits)
{
    struct rebuild *r = calloc(1, sizeof(*r));
    struct copy_member own = copy_member_of(w, (uint8_t)(w->n - 1));

    assert_non_null(r);
    r->w = w;
    r->self = (uint8_t)(w->n - 1);
    own.limits = limits;
    copy_begin(&r->copy, &own, &r->budget, (uint8_t)((1U << r->self) - 1), r->self);
    for (uint8_t i = 0; i < r->self; i++) {
        copy_peer(&r->copy, i, i, true);
        r->rtt_ns[i] = rtt_ns;
    }
    return r;
}

static void ask_all(struct rebuild *r)
{
    for (struct flight *f = &r->flights[r->flights_n];
         copy_next(&r->copy, r->now_ns, &f->page.question); f++) {
        f->page.page = (struct copy_page){0};
        f->err =
            prng_below(&r->prng, 100) < r->loss_percent ? ERR_CLOSED : page_make(r->w, &f->page);
        f->arrives_ns =
            r->now_ns + r->rtt_ns[f->page.question.peer] + prng_below(&r->prng, r->jitter_ns + 1);
        r->bytes_asked += f->page.question.ask.value.n;
        r->under_way += f->page.page.entries.n;
        r->most_under_way = r->under_way > r->most_under_way ? r->under_way : r->most_under_way;
        assert_true(++r->flights_n < UNDER_WAY_MAX);
    }
}

static void arrive(struct rebuild *r, struct flight *f)
{
    r->under_way -= f->page.page.entries.n;
    r->bytes_from[f->page.question.peer] += f->page.page.entries.n;
    if (f->err == OK) {
        page_take(r->w, &r->copy, r->now_ns, &f->page);
    } else {
        copy_on_answer(&r->copy, r->now_ns, f->page.question.peer, f->page.question.ticket, NULL);
    }
    *f = r->flights[--r->flights_n];
}

/* The next answer or deadline. */
static void step(struct rebuild *r)
{
    struct flight *first = NULL;
    uint64_t at;

    ask_all(r);
    at = copy_deadline(&r->copy);
    assert_true(at > r->now_ns); /* A driver would spin. */
    for (struct flight *f = r->flights; f < r->flights + r->flights_n; f++) {
        if (f->arrives_ns < at) {
            first = f;
            at = f->arrives_ns;
        }
    }
    assert_true(at < 3600000 * ms);
    r->now_ns = at;
    if (first != NULL) {
        arrive(r, first);
    }
}

/* Copies to the end, and checks keys 0 to n - 1 against the voters whose streams are complete. */
static void complete(struct rebuild *r, uint32_t n)
{
    while (!copy_is_complete(&r->copy)) {
        step(r);
    }
    assert_true(r->copy.complete_n > r->self / 2);
    for (uint8_t voter = 0; voter < r->self; voter++) {
        for (uint32_t i = 0; i < n && r->copy.streams[voter].phase == COPY_COMPLETE; i++) {
            assert_true(ts_at(r->w, r->self, i) >= ts_at(r->w, voter, i));
        }
    }
}

static void end(struct rebuild *r)
{
    copy_end(&r->copy);
    while (r->flights_n > 0) {
        arrive(r, &r->flights[0]);
    }
    assert_int_equal(r->budget.used, 0);
    world_close(r->w);
    free(r);
}

/* A page at a time takes 190 round trips. */
static void test_values_come_once_and_in_few_round_trips(void **state)
{
    enum { N = 60000 };
    struct world *w = open_world(3, 94);
    struct rebuild *r;

    (void)state;
    fill(w, 0x3, N, VALUE);
    r = begin(w, 10 * ms, NULL);
    complete(r, N);
    assert_int_equal(r->copy.bytes, (uint64_t)N * VALUE);
    assert_in_range(r->bytes_from[1], 0, PAGE / 8);
    assert_in_range(r->bytes_asked, 0, (uint64_t)N * 30);
    assert_in_range(r->now_ns / (10 * ms), 0, 25);
    end(r);
}

/* As after a return from its disk: one key in a hundred is old here, and one is missing. */
static void test_what_is_here_is_not_fetched(void **state)
{
    enum { N = 10000 };
    struct world *w = open_world(3, 16);
    struct rebuild *r;

    (void)state;
    fill(w, 0x7, N, VALUE);
    for (uint32_t i = 0; i < N / 100; i++) {
        put(w->nodes[i % 2].store, i, 2, VALUE);
        put(w->nodes[0].store, N + i, 1, VALUE);
        put(w->nodes[1].store, N + i, 1, VALUE);
        put(w->nodes[2].store, N - 1 - i, 3, VALUE);
    }
    r = begin(w, ms, NULL);
    complete(r, N + N / 100);
    assert_int_equal(r->copy.bytes, 2 * (N / 100) * VALUE);
    end(r);
}

/* Of three voters, the one that gives the values dies, hangs or crawls. */
static void test_another_voter_takes_over(void **state)
{
    enum { N = 10000, DIES = 0, HANGS, CRAWLS };

    (void)state;
    for (int fault = DIES; fault <= CRAWLS; fault++) {
        struct world *w = open_world(4, 4);
        struct rebuild *r;

        fill(w, 0x7, N, VALUE);
        r = begin(w, ms, NULL);
        while (r->copy.keys < N / 4) {
            step(r);
        }
        assert_true(r->copy.streams[0].leads);
        r->rtt_ns[0] = fault == CRAWLS ? 200 * ms : 3600000 * ms;
        copy_peer(&r->copy, 0, 0, fault != DIES);
        complete(r, N);
        assert_in_range(r->now_ns, 0, 150 * ms);
        assert_in_range(r->copy.bytes, 0, N * VALUE + 4 * PAGE);
        end(r);
    }
}

/* The far voter is needed, but no value has to come from there. */
static void test_values_come_from_the_near_voter(void **state)
{
    struct world *w = open_world(3, 16);
    struct rebuild *r;

    (void)state;
    fill(w, 0x3, 5000, VALUE);
    r = begin(w, ms, NULL);
    r->rtt_ns[0] = 40 * ms;
    complete(r, 5000);
    assert_in_range(r->bytes_from[0], 0, PAGE / 8);
    end(r);
}

/* Long values follow short ones, when many pages are under way. */
static void test_memory_is_bounded(void **state)
{
    enum { N = 20000, LONG = 100000, HEAP_MIB = 16 };
    struct world *w = open_world(3, HEAP_MIB);
    struct rebuild *r;

    (void)state;
    fill(w, 0x3, N, VALUE);
    for (uint32_t i = 0; i < 100; i++) {
        put(w->nodes[0].store, i * (N / 100), 2, LONG);
    }
    r = begin(w, 100 * ms, NULL);
    complete(r, N);
    assert_in_range(r->most_under_way, 4 * PAGE, (HEAP_MIB << 20) / 32 + LONG);
    end(r);
}

/* Voters that differ, in paged stores too; answers are lost and overtake each other; the
 * configuration changes on the way. */
static void test_random_copies_are_complete(void **state)
{
    enum { N = 1500 };

    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct world *w = world_open(&(struct world_options){.n = (uint8_t)(3 + seed % 2),
                                                             .heap_bytes = 2 << 20,
                                                             .leaves = seed % 3 == 0 ? 300000 : 0});
        struct abd_limits limits = ABD_LIMITS;
        struct prng p = {.state = seed};
        struct rebuild *r;

        for (uint8_t node = 0; node < w->n; node++) {
            for (uint64_t n = prng_below(&p, UINT64_C(2) * N); n > 0; n--) {
                put(w->nodes[node].store, (uint32_t)prng_below(&p, N), 1 + prng_below(&p, 4),
                    1 + prng_below(&p, 300));
            }
        }
        limits.copy_bytes = (uint32_t)(100 + prng_below(&p, 4000));
        limits.copy_keys = (uint32_t)(1 + prng_below(&p, 100));
        r = begin(w, ms, &limits);
        r->prng = p;
        r->jitter_ns = prng_below(&p, 2) * 100 * ms;
        r->loss_percent = (uint32_t)prng_below(&p, 20);
        for (uint64_t n = prng_below(&p, 30); n > 0 && !copy_is_complete(&r->copy); n--) {
            step(r);
        }
        copy_stop(&r->copy);
        for (uint8_t i = 0; i < r->self; i++) {
            copy_peer(&r->copy, i, i, true);
        }
        complete(r, N);
        end(r);
    }
}

/* ---- with values from a former disk (DUR-30 to DUR-32) ---- */

/* The value is that which put() writes for `ts`. */
static void cache(struct rebuild *r, uint32_t i, uint64_t ts, size_t len)
{
    static const uint8_t secret[SIPHASH_KEY_LEN] = {1};
    static uint8_t value[PAGE];
    char key[17];

    r->copy.secret = secret;
    r->copy.own.cache = &r->cache;
    memset(value, (int)ts, len);
    copy_cache_put(&r->cache, r->copy.own.store, secret,
                   &(struct copy_entry){.key = key_of(i, key), .value = {value, len}});
}

static void complete_exactly(struct rebuild *r, uint32_t n)
{
    complete(r, n);
    assert_int_equal(r->cache.n, 0);
    for (uint32_t i = 0; i < n; i++) {
        const uint64_t a = ts_at(r->w, 0, i), b = ts_at(r->w, 1, i);

        assert_int_equal(ts_at(r->w, r->self, i), a > b ? a : b);
    }
}

static void test_cached_values_are_not_fetched(void **state)
{
    enum { N = 20000 };
    struct rebuild *r = begin(open_world(3, 94), ms, NULL);

    (void)state;
    fill(r->w, 0x3, N, VALUE);
    for (uint32_t i = 0; i < N + 100; i++) {
        cache(r, i, i % 100 == 0 ? 2 : 1, VALUE);
    }
    complete_exactly(r, N + 100);
    assert_int_equal(r->copy.reused, N - N / 100);
    assert_int_equal(copy_finished_keys(&r->copy), N);
    assert_in_range(r->bytes_from[0] + r->bytes_from[1], 0, N * 6);
    assert_in_range(r->bytes_asked, 0, N * 25);
    end(r);
}

/* The stale keys fill the memory, and lie behind all others, so no page drops them in time. */
static void test_a_cache_gives_way_when_memory_is_short(void **state)
{
    enum { N = 1000, LEN = 16000 };
    struct rebuild *r = begin(open_world(3, 16), ms, NULL);

    (void)state;
    for (uint32_t i = 0; i < 4 * N; i++) {
        if (i * 2654435761U < UINT32_MAX / 4) {
            put(r->w->nodes[0].store, i, 1, LEN);
        } else {
            cache(r, i, 1, LEN);
        }
    }
    assert_in_range(r->cache.n, N, 2 * N);
    complete_exactly(r, 4 * N);
    end(r);
}

static void test_no_cache_changes_the_result(void **state)
{
    enum { N = 1000 };

    (void)state;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct world *w = world_open(&(struct world_options){
            .n = 3, .heap_bytes = 2 << 20, .leaves = seed % 3 == 0 ? 300000 : 0});
        struct abd_limits limits = ABD_LIMITS;
        struct prng p = {.state = seed};
        struct rebuild *r;

        limits.copy_bytes = (uint32_t)(100 + prng_below(&p, 4000));
        limits.copy_keys = (uint32_t)(1 + prng_below(&p, 100));
        r = begin(w, ms, &limits);
        for (uint32_t n = 0; n < 3 * N; n++) {
            const uint32_t i = (uint32_t)prng_below(&p, N);

            if (n % 3 == r->self) {
                cache(r, i, 1 + prng_below(&p, 3), 1 + i % 300);
            } else {
                put(w->nodes[n % 3].store, i, 1 + prng_below(&p, 2), 1 + i % 300);
            }
        }
        r->prng = p;
        r->jitter_ns = seed % 2 * 100 * ms;
        r->loss_percent = (uint32_t)prng_below(&p, 20);
        while (r->copy.reused == 0) {
            step(r);
        }
        if (seed % 5 == 0) {
            copy_cache_clear(&r->cache, r->copy.own.store);
        }
        r->rtt_ns[r->copy.streams[1].leads] *= seed % 4 == 0 ? 200 : 1; /* The other takes over. */
        complete_exactly(r, N);
        end(r);
    }
}

/* With several groups, each is a part of one index. */
static void test_middle_of_a_part(void **state)
{
    struct world *w = open_world(1, 8);
    struct store *parts[3];
    uint8_t to[KEY_MAX + 1], upper[KEY_MAX + 1];
    char key[17];

    (void)state;
    for (uint8_t i = 0; i < 3; i++) {
        assert_int_equal(store_open_part(w->nodes[0].store, i, &parts[i]), OK);
        assert_int_equal(store_middle(parts[i], (struct bytes){0}, (struct bytes){0}, to).n, 0);
        for (uint32_t k = 0; k < 3000; k++) {
            put(parts[i], k, 1, 1);
        }
    }
    for (uint8_t i = 0; i < 3; i++) {
        const struct bytes high =
            store_middle(parts[i], (struct bytes){0}, (struct bytes){0}, upper);
        const struct bytes middle = store_middle(parts[i], (struct bytes){0}, high, to);
        uint32_t below = 0;

        for (uint32_t k = 0; k < 3000; k++) {
            below += bytes_compare(key_of(k, key), high) < 0;
        }
        assert_in_range(below, 1, 2999);
        assert_true(bytes_compare(middle, high) < 0);
        store_fini(parts[i]);
    }
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_values_come_once_and_in_few_round_trips),
        cmocka_unit_test(test_what_is_here_is_not_fetched),
        cmocka_unit_test(test_another_voter_takes_over),
        cmocka_unit_test(test_values_come_from_the_near_voter),
        cmocka_unit_test(test_memory_is_bounded),
        cmocka_unit_test(test_random_copies_are_complete),
        cmocka_unit_test(test_cached_values_are_not_fetched),
        cmocka_unit_test(test_a_cache_gives_way_when_memory_is_short),
        cmocka_unit_test(test_no_cache_changes_the_result),
        cmocka_unit_test(test_middle_of_a_part),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
