// SPDX-License-Identifier: Apache-2.0
/* COL-3: clients delete and increment a few keys while their tombstones are collected. No request
 * may wait for a round of collection that itself waits for the request. */
#include "sim/faults/replica_plants.h"
#include "sim/zones/trips.h"
#include "trusted/abd/abd.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const uint64_t US = UINT64_C(1000), MS = UINT64_C(1000000);

enum { CLIENTS = 3, REQUESTS = 1500, SEEDS = 3, SEARCH_SEEDS_MAX = 100 };
enum { WAIT_MS_MAX = 140 }; /* COL-13 ends a round that is stuck after 150 ms. */

struct client {
    uint64_t began_ns, due_ns;
    bool is_busy, deletes;
};

struct load {
    struct run *run;
    struct prng prng;
    struct client clients[CLIENTS];
    uint32_t answers_n;
    uint64_t longest_ns;
};

static void on_answer(void *context, size_t user, enum err status, struct bytes value)
{
    struct load *l = context;
    struct client *c = &l->clients[user];
    const uint64_t now_ns = l->run->world.now_ns;

    (void)status;
    (void)value;
    if (now_ns - c->began_ns > l->longest_ns) {
        l->longest_ns = now_ns - c->began_ns;
    }
    c->is_busy = false;
    c->due_ns = now_ns + prng_below(&l->prng, 8 * MS);
    l->answers_n++;
}

static void submit(struct trips *t, struct load *l, uint32_t number)
{
    struct client *c = &l->clients[number];
    struct core_request q = {.op = CLIENT_DELETE,
                             .key = {(const uint8_t *)"abc" + prng_below(&l->prng, 3), 1},
                             .timeout_ms = 5000,
                             .user = number};

    if (!c->deletes) {
        q.op = CLIENT_RMW;
        q.rmw = CLIENT_RMW_INCR;
        q.delta = 1;
    }
    *c = (struct client){.began_ns = l->run->world.now_ns, .is_busy = true, .deletes = !c->deletes};
    trips_submit(t, number, &q, (struct trips_listener){on_answer, l});
}

static uint64_t longest_wait_ms(uint64_t seed, uint64_t plants)
{
    struct swarm s = trips_swarm(3, 0);
    struct load l = {.prng = {seed}};
    struct trips *t;

    s.clients_n = CLIENTS;
    s.delay_min_ns = 50 * US;
    s.delay_max_ns = 1 * MS;
    s.collect_ns = 2 * MS;
    s.heap_bytes = s.arena_bytes = s.client_heap_bytes = (size_t)8 << 20;
    t = trips_open_planted(&s, seed, plants);
    l.run = trips_run(t);
    while (l.answers_n < REQUESTS) {
        for (uint32_t i = 0; i < CLIENTS; i++) {
            if (!l.clients[i].is_busy && l.clients[i].due_ns <= l.run->world.now_ns) {
                submit(t, &l, i);
            }
        }
        trips_pass(t, 200 * US);
    }
    trips_close(t);
    return l.longest_ns / MS;
}

static void no_write_waits_for_long(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        assert_in_range(longest_wait_ms(seed, 0), 0, WAIT_MS_MAX);
    }
}

static void a_write_that_blocks_the_barrier_is_found(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEARCH_SEEDS_MAX; seed++) {
        if (longest_wait_ms(seed, ABD_PLANT_PREPARE_BLOCKS_BARRIER) > WAIT_MS_MAX) {
            print_message("found with seed %u\n", (unsigned)seed);
            assert_in_range(longest_wait_ms(seed, 0), 0, WAIT_MS_MAX);
            return;
        }
    }
    fail_msg("the injected bug was not found");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_write_waits_for_long),
        cmocka_unit_test(a_write_that_blocks_the_barrier_is_found),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
