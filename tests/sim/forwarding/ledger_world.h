// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_SIM_FORWARDING_LEDGER_WORLD_H
#define TESTS_SIM_FORWARDING_LEDGER_WORLD_H

/* The three gateways of test_ledgers.c: a sender, its executor, and one that forwards nothing. */

#include "gateway/engine/contention.h"
#include "gateway/forward/internal.h"
#include "sim/redis/resp.h"
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t MS = 1000000;

/* Each is in a zone of its own. */
enum { EXECUTOR, BYSTANDER, SENDER, GATEWAYS, NATIVE = GATEWAYS };
enum { LEASE_MS = 100, LEDGER_LIFE_MS = 12 * LEASE_MS, TEXT_MAX = 256, ALL_HOSTS = 7 };

static struct trips *trips;
static struct proxy *gateways[GATEWAYS];

struct setup {
    unsigned plant;
    uint32_t sweep_ms;
    uint8_t groups_n;
    bool has_short_leases, skips_scrub, uses_intents, has_leaving_clients;
    uint8_t eviction;
    const char *rule; /* of the user; NULL: it may do everything. */
};

static uint64_t now_ns(void)
{
    return trips_run(trips)->world.now_ns;
}

static const struct engine_counters *counters(int gateway)
{
    return proxy_counters(gateways[gateway]);
}

static void say(int gateway, const char *command)
{
    buffer_append(&proxy_requests(gateways[gateway])->buffer, word_of(command));
    buffer_append(&proxy_requests(gateways[gateway])->buffer, word_of("\r\n"));
    proxy_send(gateways[gateway], 0);
}

/* Waits for the next reply, and returns its first line or its string. */
static const char *hear(int gateway)
{
    static char text[TEXT_MAX];
    struct buffer *replies = proxy_replies(gateways[gateway], 0);
    struct bytes rest = buffer_bytes(replies), reply;

    while (!resp_take_value(&rest, &reply)) {
        trips_step(trips);
        rest = buffer_bytes(replies);
    }
    (void)snprintf(text, sizeof(text), "%.*s", (int)resp_first(reply).text.n,
                   (const char *)resp_first(reply).text.p);
    buffer_drop(replies, reply.n);
    return text;
}

static const char *call(int gateway, const char *command)
{
    say(gateway, command);
    return hear(gateway);
}

static bool begins_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static struct user *user_of(int gateway)
{
    return LIST_FIRST(&proxy_engine(gateways[gateway])->users);
}

/* Has the same effect as a conflict at the key. */
static void share(int gateway, const char *key)
{
    (void)call(gateway, "ping"); /* This sets the engine's clock. */
    contention_note_key((struct engine *)(uintptr_t)proxy_engine(gateways[gateway]),
                        user_of(gateway), word_of(key));
    (void)call(gateway, "ping");
}

/* Afterwards the sender has a ledger, and forwards its writes of the hash `app:h`. */
static void open_gateways(struct setup setup)
{
    struct swarm s = trips_swarm(3, MS);
    struct access rights = {0};

    s.clients_n = GATEWAYS + 1;
    s.groups_n = setup.groups_n == 0 ? 1 : setup.groups_n;
    s.spare_bytes = 1 << 20;
    s.arena_bytes = (2 << 20) + s.spare_bytes;
    s.true_clocks_n = 3;
    s.eviction.mode = setup.eviction;
    s.intent_clients = setup.uses_intents ? INTENTS_ALL_CLIENTS : INTENTS_NO_CLIENT;
    s.collect_ns = 20 * MS;
    for (int i = 0; i < GATEWAYS; i++) {
        s.zones.of_client[i] = (uint8_t)i;
    }
    trips = trips_open(&s, 1);
    assert_true(setup.rule == NULL || access_add_typed(&rights, setup.rule) == OK);
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        gateways[i] =
            trips_gateway(trips, i,
                          (struct proxy_config){.habits.timeout_ms = 5000,
                                                .sessions_n = 1,
                                                .plants = setup.plant,
                                                .seed = i,
                                                .has_leaving_clients = setup.has_leaving_clients,
                                                .lease_ms = setup.has_short_leases ? LEASE_MS : 0,
                                                .sweep_ms = setup.sweep_ms,
                                                .skips_scrub = setup.skips_scrub});
        proxy_set_rights(gateways[i], &rights);
        assert_string_equal(call((int)i, "hset app:h n 0"), i == 0 ? "1" : "0");
    }
    share(EXECUTOR, "app:h");
    trips_pass(trips, 50 * MS);
    share(SENDER, "app:h");
    trips_pass(trips, 50 * MS);
    assert_string_equal(call(SENDER, "hdel app:h absent"), "0");
    assert_int_equal(counters(EXECUTOR)->commands_executed_for_others, 1);
    trips_pass(trips, 20 * MS);
}

/* Returns the counter when all that was under way has ended, and ends the scenario. */
static int close_with_count(void)
{
    int n;

    trips_pass(trips, 500 * MS);
    n = call(BYSTANDER, "hget app:h n")[0] - '0';
    trips_close(trips);
    return n;
}

static void await_arrival(uint64_t commands_n)
{
    while (counters(EXECUTOR)->commands_executed_for_others < 1 + commands_n) {
        trips_step(trips);
    }
}

/* The commit has left the executor, and will succeed. */
static void kill_executor_in_commit(const char *command)
{
    const uint64_t before = counters(EXECUTOR)->commands_executed_for_others;

    say(SENDER, command);
    await_arrival(before);
    trips_pass(trips, MS / 2);
    trips_kill_gateway(trips, EXECUTOR);
}

#endif
