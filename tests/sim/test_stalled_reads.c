// SPDX-License-Identifier: Apache-2.0
/*
 * SPC-12: one stalled disk holds up no read. In a durable cluster with a gateway in each zone, the
 * disk of one node after another stalls, while one client writes the keys that the others read.
 * Times are virtual.
 */
#include "client/core/core.h"
#include "client/txn/txn.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t MS = UINT64_C(1000000);

enum { NODES = 3, KEYS = 4, STALLS = 4, STALL_MS = 1500, ELEMENTS = 100, READ_MS_MAX = 250 };

/* A request is a pipeline. Semicolons separate its commands, and # stands for a digit. */
static const char *const reads[] = {
    "get n#",
    "mget n0 n1 n2 n3",
    "get n0;get n1;get n2;get n3",
    "multi;get n#;hget small f0;get n0;exec",
    "hgetall small",
    "hmget large f0 f99",
};

static const char *const writes[] = {
    "incr n#",
    "set n# 1",
    "multi;incr n0;incr n3;exec",
    "hincrby small f# 1;hincrby large f# 1;incr n#",
};

enum {
    READS = countof(reads),
    WRITES = countof(writes),
    WRITER = READS, /* its session */
    CLIENTS = NODES * READS + 1,
};

struct client {
    struct proxy *gateway;
    size_t session;
    const char *request;
    uint32_t sent_n, awaited_n;
    uint64_t sent_ns, due_ns;
};

struct lab {
    struct trips *trips;
    struct run *run;
    struct prng prng;
    struct client clients[CLIENTS];
    uint64_t pause_ns;
    uint64_t longest_ns; /* of a read */
    struct client slowest;
};

static uint64_t now_ns(const struct lab *l)
{
    return l->run->world.now_ns;
}

static void send_request(struct lab *l, struct client *c)
{
    struct buffer *to = &proxy_requests(c->gateway)->buffer;
    const uint8_t digit = (uint8_t)('0' + c->sent_n++ % KEYS);

    for (const char *p = c->request; p == c->request || p[-1] != '\0'; p++) {
        if (*p == ';' || *p == '\0') {
            buffer_append(to, (struct bytes){(const uint8_t *)"\r\n", 2});
            c->awaited_n++;
        } else {
            buffer_append(to, (struct bytes){*p == '#' ? &digit : (const uint8_t *)p, 1});
        }
    }
    c->sent_ns = now_ns(l);
    proxy_send(c->gateway, c->session);
}

static void take_replies(struct lab *l, struct client *c)
{
    struct buffer *replies = proxy_replies(c->gateway, c->session);
    struct bytes rest = buffer_bytes(replies), reply;

    while (resp_take_value(&rest, &reply)) {
        assert_int_not_equal(resp_first(reply).kind, '-');
        c->awaited_n--;
    }
    if (rest.n < buffer_length(replies)) {
        buffer_drop(replies, buffer_length(replies) - rest.n);
    }
    if (c->session != WRITER && now_ns(l) - c->sent_ns > l->longest_ns) {
        l->longest_ns = now_ns(l) - c->sent_ns;
        l->slowest = *c;
    }
    if (c->awaited_n == 0) {
        c->due_ns = now_ns(l) + prng_below(&l->prng, 2 * l->pause_ns);
        trips_wake_at(l->trips, c->due_ns);
    }
}

/* Every flush that this node begins meanwhile ends only with the period. NODES stands for none. */
static void run_with_stalled_disk(struct lab *l, uint32_t stalled, uint64_t ns)
{
    const uint64_t until_ns = now_ns(l) + ns;

    trips_wake_at(l->trips, until_ns);
    while (now_ns(l) < until_ns) {
        for (uint32_t node = 0; node < NODES; node++) {
            replicas_of(l->run)->bad_disks.of[node].flush_ns =
                node == stalled ? until_ns - now_ns(l) : MS;
        }
        for (struct client *c = l->clients; c < l->clients + CLIENTS; c++) {
            if (c->awaited_n != 0) {
                take_replies(l, c);
            } else if (c->due_ns <= now_ns(l)) {
                send_request(l, c);
            }
        }
        trips_step(l->trips);
    }
}

static void call(struct lab *l, struct proxy *gateway, const char *request)
{
    struct client c = {.gateway = gateway, .session = WRITER, .request = request};

    send_request(l, &c);
    while (c.awaited_n != 0) {
        trips_step(l->trips);
        take_replies(l, &c);
    }
}

static void write_first_data(struct lab *l, struct proxy *gateway)
{
    call(l, gateway, "mset n0 0 n1 0 n2 0 n3 0;hset small f0 0");
    for (unsigned i = KEYS; i < ELEMENTS; i++) {
        char request[512];

        (void)snprintf(request, sizeof(request), "hset large f%u %0400u", i, i);
        call(l, gateway, request);
    }
}

static void open_lab(struct lab *l, uint64_t seed, unsigned plants)
{
    struct prng *p = &l->prng;
    struct swarm s;

    *l = (struct lab){.prng.state = seed};
    s = trips_swarm(NODES, prng_chance(p, 1, 4) ? 0 : MS);
    s.clients_n = s.true_clocks_n = NODES;
    s.groups_n = seed / WRITES % 4 == 2 ? 2 : 1;
    s.durable = true;
    s.intent_clients = seed / WRITES % 4 == 3 ? INTENTS_ALL_CLIENTS : INTENTS_NO_CLIENT;
    s.delay_min_ns = MS / 100;
    s.delay_max_ns = MS / 10;
    s.hedge_ns = 5 * MS;
    s.sync_ns = s.collect_ns = 200 * MS;
    s.txn.inner_max = 2 * TXN_STEPS_MAX;
    for (uint32_t i = 0; i < NODES; i++) {
        s.zones.of_client[i] = (uint8_t)i;
    }
    l->trips = trips_open(&s, seed);
    l->run = trips_run(l->trips);
    l->pause_ns = (2 + prng_below(p, 30)) * MS;
    for (uint32_t i = 0; i < NODES; i++) {
        const struct proxy_config config = {.habits.timeout_ms = GATEWAY_TIMEOUT_MS,
                                            .sessions_n = READS + 1,
                                            .seed = prng_u64(p),
                                            .sweep_ms = 1000};
        struct proxy *gateway;

        core_plant(replicas_of(l->run)->ends[FIRST_CLIENT + i].core, plants);
        gateway = trips_gateway(l->trips, i, config);
        for (uint32_t k = 0; k < READS; k++) {
            l->clients[i * READS + k] = (struct client){gateway, k, .request = reads[k]};
        }
    }
    l->clients[CLIENTS - 1] = (struct client){l->clients[prng_below(p, NODES) * READS].gateway,
                                              WRITER, .request = writes[seed % WRITES]};
    write_first_data(l, l->clients[0].gateway);
}

static uint64_t longest_read_ms(uint64_t seed, unsigned plants)
{
    struct lab l;

    open_lab(&l, seed, plants);
    for (uint32_t i = 0; i < STALLS; i++) {
        const uint32_t node = (uint32_t)prng_below(&l.prng, NODES);

        run_with_stalled_disk(&l, NODES, (200 + prng_below(&l.prng, 600)) * MS);
        run_with_stalled_disk(&l, node, STALL_MS * MS);
    }
    print_message("seed %u: %u ms for \"%s\" at %u ms, beside \"%s\"\n", (unsigned)seed,
                  (unsigned)(l.longest_ns / MS), l.slowest.request,
                  (unsigned)(l.slowest.sent_ns / MS), writes[seed % WRITES]);
    trips_close(l.trips);
    return l.longest_ns / MS;
}

static uint64_t first_seed, seeds_n = 16;

static void no_read_waits_for_one_disk(void **state)
{
    uint64_t longest_ms = 0;

    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + seeds_n; seed++) {
        longest_ms = greater(longest_ms, longest_read_ms(seed, 0));
    }
    assert_in_range(longest_ms, 0, READ_MS_MAX);
}

static bool some_read_waits(unsigned plants)
{
    uint64_t seed = 0;

    while (seed < seeds_n && longest_read_ms(seed, plants) <= READ_MS_MAX) {
        seed++;
    }
    return seed < seeds_n;
}

static void each_rule_is_needed(void **state)
{
    (void)state;
    assert_true(some_read_waits(CORE_PLANT_WAITS_FOR_DISK));
}

/* With the arguments FIRST and COUNT it tries only so many other seeds. */
int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_read_waits_for_one_disk),
        cmocka_unit_test(each_rule_is_needed),
    };

    if (argc == 3) {
        first_seed = strtoull(argv[1], NULL, 10);
        seeds_n = strtoull(argv[2], NULL, 10);
        cmocka_set_test_filter("no_read_*");
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
