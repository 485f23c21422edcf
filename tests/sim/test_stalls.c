// SPDX-License-Identifier: Apache-2.0
/* GW-57, GW-58, CLI-46: with the default timeout a stall costs time, but no command and no job. */
#include "client/core/core.h"
#include "gateway/resp/word.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"
#include "sim/shared/shared.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t MS = UINT64_C(1000000);

/* A round trip of shared.h takes one millisecond. */
enum { GATEWAYS = 3, CLIENTS = 6, NODES = 3, RECOVERY_MS_MAX = 3000, STEP_MS = 50 };

enum stall {
    STALL_MAJORITY,
    STALL_ALL_NODES,
    STALL_NETWORK, /* between the gateways and the nodes */
    STALL_GATEWAYS,
    STALL_THEN_LOSS, /* All nodes stall, and one of them never returns. */
    STALL_DISKS,
    STALLS_N,
};

static void set_flushes(struct shared *s, uint32_t first, uint32_t n, uint32_t ms)
{
    for (uint32_t i = first; i < first + n; i++) {
        replicas_of(shared_cluster(s))->bad_disks.of[i % NODES].flush_ns = ms * MS;
    }
}

static void begin_stall(struct shared *s, enum stall kind, uint32_t first, uint32_t ms)
{
    struct run *r = shared_cluster(s);
    const uint64_t until_ns = r->world.now_ns + ms * MS;

    for (uint32_t i = 0; i < NODES; i++) {
        if (kind == STALL_NETWORK) {
            proxy_cut(shared_gateway(s, i), UINT32_MAX, until_ns);
        } else if (kind == STALL_GATEWAYS) {
            proxy_pause(shared_gateway(s, i), until_ns);
        } else if (kind == STALL_DISKS) {
            set_flushes(s, i, 1, ms);
        } else if (kind == STALL_THEN_LOSS && i == first) {
            r->paused_until_ns[i] = UINT64_MAX / 2;
        } else if (kind != STALL_MAJORITY || i != first) {
            r->paused_until_ns[i] = until_ns;
        }
    }
}

static struct shared_result run_without_errors(struct shared *s, uint32_t ms)
{
    const struct shared_result result = shared_run(s, ms);

    assert_string_equal(result.first_error, "");
    return result;
}

/* Returns the time until no client waits any more, or more than `most_ms`. */
static uint32_t await_recovery(struct shared *s, uint32_t most_ms)
{
    uint32_t ms = 0;

    while (run_without_errors(s, STEP_MS).longest >= (double)STEP_MS / 2.0 && ms <= most_ms) {
        ms += STEP_MS;
    }
    return ms;
}

static void close_and_audit(struct shared *s)
{
    const char *violation = shared_close(s);

    assert_string_equal(violation == NULL ? "" : violation, "");
}

static struct shared *open_busy(struct shared_setup setup)
{
    struct shared *s;

    setup.gateways_n = GATEWAYS;
    setup.clients_n = CLIENTS;
    setup.reorders = true;
    s = shared_open(&setup);
    (void)run_without_errors(s, 30 + (uint32_t)(setup.seed % 7));
    return s;
}

static void survive(uint64_t seed)
{
    static const enum workload_kind kinds[] = {WORKLOAD_QUEUE, WORKLOAD_COUNTER, WORKLOAD_SIDEKIQ,
                                               WORKLOAD_TWO_KEYS, WORKLOAD_UNSHARED};
    struct prng p = {seed};
    const enum stall stall = (enum stall)(seed % STALLS_N);
    const uint32_t ms = prng_chance(&p, 1, 2) ? 30000 : 500 + (uint32_t)prng_below(&p, 6000);
    struct shared_setup setup = {.workload = kinds[seed % 5], .seed = seed};
    struct shared *s;

    setup.uses_intents = prng_chance(&p, 1, 3);
    setup.is_durable = stall == STALL_DISKS || prng_chance(&p, 1, 3);
    print_message("seed %u: stall %d of %u ms, intents %d, durable %d\n", (unsigned)seed, stall, ms,
                  setup.uses_intents, setup.is_durable);
    s = open_busy(setup);
    begin_stall(s, stall, (uint32_t)prng_below(&p, NODES), ms);
    (void)run_without_errors(s, 100);
    set_flushes(s, 0, NODES, 0); /* Those that have begun take their time. */
    (void)run_without_errors(s, ms - 100);
    assert_in_range(await_recovery(s, RECOVERY_MS_MAX), 0, RECOVERY_MS_MAX);
    close_and_audit(s);
}

static uint64_t first_seed, seeds_n = 18;

static void no_stall_fails_a_command(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + seeds_n; seed++) {
        survive(seed);
    }
}

/* STG-31, CLI-46: here a node is down, and one gateway commits two keys without a pause. */
static void commits_of_several_keys_starve_no_read(void **state)
{
    (void)state;
    survive(178);
    survive(448);
    survive(898);
}

static void a_longer_outage_is_refused_at_once_until_it_ends(void **state)
{
    struct shared *s = open_busy((struct shared_setup){.workload = WORKLOAD_COUNTER});
    struct shared_result refused;

    (void)state;
    begin_stall(s, STALL_MAJORITY, 0, 38000);
    (void)run_without_errors(s, 34000);
    (void)shared_run(s, 3900);
    refused = shared_run(s, 100);
    assert_true(refused.errors_n > CLIENTS && refused.longest < 10);
    assert_non_null(strstr(refused.first_error, "CLUSTERDOWN"));
    (void)shared_run(s, 600);
    begin_stall(s, STALL_MAJORITY, 0, 3000);
    (void)run_without_errors(s, 3000);
    assert_in_range(await_recovery(s, RECOVERY_MS_MAX), 0, RECOVERY_MS_MAX);
    close_and_audit(s);
}

static void one_node_that_reaches_the_others_is_enough(void **state)
{
    struct shared *s = open_busy((struct shared_setup){.workload = WORKLOAD_UNSHARED});

    (void)state;
    shared_leave_alone(s, 0);
    proxy_cut(shared_gateway(s, 0), 1U << 1 | 1U << 2, UINT64_MAX);
    (void)run_without_errors(s, 3000);
    assert_in_range(await_recovery(s, RECOVERY_MS_MAX), 0, RECOVERY_MS_MAX);
    close_and_audit(s);
}

enum fate { FATE_DROPPED, FATE_WAITS_IN_GATEWAY, FATE_WAITS_AT_REPLICAS };

/* What happens to a SET whose client leaves during a stall. The last two fates end with OK. */
static enum fate fate_of_leftover(unsigned plants)
{
    static const uint8_t set[] = "SET leftover 1\r\n";
    const size_t session = CLIENTS / GATEWAYS; /* No client of the workload has it. */
    struct shared *s =
        open_busy((struct shared_setup){.workload = WORKLOAD_COUNTER, .plants = plants});
    struct proxy *gateway = shared_gateway(s, 0);
    struct bytes reply;
    uint64_t waiting_n;
    enum fate fate;

    begin_stall(s, STALL_MAJORITY, 0, 4000);
    (void)run_without_errors(s, 3000);
    waiting_n = proxy_counters(gateway)->waiting_for_slots;
    (void)proxy_offer(gateway, session, (struct bytes){set, sizeof(set) - 1});
    (void)run_without_errors(s, 500);
    fate = proxy_counters(gateway)->waiting_for_slots > waiting_n ? FATE_WAITS_IN_GATEWAY
                                                                  : FATE_WAITS_AT_REPLICAS;
    proxy_hang_up(gateway, session);
    (void)run_without_errors(s, 300);
    (void)await_recovery(s, RECOVERY_MS_MAX);
    (void)run_without_errors(s, 1000); /* GW-77 lets the other gateways recover first. */
    reply = buffer_bytes(proxy_replies(gateway, session));
    assert_true(reply.n > 0);
    if (resp_first(reply).kind != '+') {
        fate = FATE_DROPPED;
    }
    close_and_audit(s);
    return fate;
}

static void a_command_whose_client_has_gone_runs_after_a_stall(void **state)
{
    (void)state;
    assert_int_equal(fate_of_leftover(0), FATE_WAITS_IN_GATEWAY);
    assert_int_equal(fate_of_leftover(GATEWAY_PLANT_DROPS_LEFTOVERS), FATE_DROPPED);
    assert_int_equal(fate_of_leftover(GATEWAY_PLANT_STARTS_WITHOUT_QUORUM), FATE_WAITS_AT_REPLICAS);
}

/* Sends a command and closes the sending side at once. Returns whether the reply begins so. */
static bool half_closed_client_gets(const char *reply, const char *command, bool kills_executor,
                                    unsigned plants)
{
    const size_t session = CLIENTS / GATEWAYS;
    struct shared *s =
        open_busy((struct shared_setup){.workload = WORKLOAD_LIMITER, .plants = plants});
    const struct shared_result warm = run_without_errors(s, 300);
    const uint32_t executor = shared_executor(s);
    struct proxy *gateway = shared_gateway(s, (executor + 1) % GATEWAYS);
    struct bytes got;
    bool has_reply;

    assert_true(warm.forwarded > 0);
    if (kills_executor) {
        shared_kill_gateway(s, executor);
    } else {
        /* The gateway's own replica stalls too. It would otherwise pass a write on. */
        begin_stall(s, STALL_MAJORITY, executor, 4000);
    }
    (void)proxy_offer(gateway, session, word_of(command));
    (void)shared_run(s, 1);
    proxy_hang_up(gateway, session);
    (void)shared_run(s, kills_executor ? 1000 : 4000 + RECOVERY_MS_MAX);
    got = buffer_bytes(proxy_replies(gateway, session));
    has_reply = got.n >= strlen(reply) && memcmp(got.p, reply, strlen(reply)) == 0;
    close_and_audit(s);
    return has_reply;
}

static void a_client_that_half_closes_at_once_waits_out_a_stall(void **state)
{
    static const char set[] = "SET patient 1\r\n";

    (void)state;
    assert_true(half_closed_client_gets("+OK", set, false, 0));
    assert_false(half_closed_client_gets("+OK", set, false, GATEWAY_PLANT_DROPS_LEFTOVERS));
}

/* BLK-1. The shared counter is no list, so a null shows that nobody has looked at the key. */
static void a_blocking_command_that_returns_from_its_executor_still_runs(void **state)
{
    static const char pop[] = "BLPOP " WORKLOAD_COUNTER_KEY " 0\r\n";

    (void)state;
    assert_true(half_closed_client_gets("-WRONGTYPE", pop, true, 0));
    assert_true(half_closed_client_gets("*-1", pop, true, GATEWAY_PLANT_RETURNED_FINDS_NOTHING));
}

static uint32_t wait_beside_one_stalled_disk_ms(unsigned plants)
{
    struct shared *s = open_busy(
        (struct shared_setup){.workload = WORKLOAD_UNSHARED, .is_durable = true, .plants = plants});
    uint32_t ms;

    set_flushes(s, 0, 1, 10000);
    ms = await_recovery(s, 700);
    set_flushes(s, 0, 1, 0);
    close_and_audit(s);
    return ms;
}

static void one_stalled_disk_costs_only_a_moment(void **state)
{
    (void)state;
    assert_in_range(wait_beside_one_stalled_disk_ms(0), 0, 200);
    assert_true(wait_beside_one_stalled_disk_ms(CORE_PLANT_WAITS_FOR_DISK) > 200);
}

/* Node 0 still hears the gateway of its zone, but no other node. */
static uint32_t wait_beside_isolated_node_ms(unsigned plants)
{
    struct shared *s =
        open_busy((struct shared_setup){.workload = WORKLOAD_UNSHARED, .plants = plants});
    struct run *r = shared_cluster(s);
    uint32_t ms;

    r->blocked[0][1] = r->blocked[0][2] = true;
    ms = (uint32_t)run_without_errors(s, 6000).longest;
    r->blocked[0][1] = r->blocked[0][2] = false;
    close_and_audit(s);
    return ms;
}

static void an_isolated_node_is_left_long_before_the_timeout(void **state)
{
    (void)state;
    assert_in_range(wait_beside_isolated_node_ms(0), 0, 4000);
    assert_true(wait_beside_isolated_node_ms(CORE_PLANT_NO_PACE) > 4000);
}

static struct shared_result run_on_slow_disks(struct shared_setup setup, uint32_t flush_ms)
{
    struct shared_result result;
    struct shared *s;

    setup.is_durable = true;
    s = open_busy(setup);
    set_flushes(s, 0, NODES, flush_ms);
    result = shared_run(s, 45000);
    print_message("workload %d, intents %d, %u ms a flush: %u requests, the longest %.0f ms\n",
                  setup.workload, setup.uses_intents, flush_ms, result.requests_n, result.longest);
    set_flushes(s, 0, NODES, 0);
    close_and_audit(s);
    return result;
}

static void slow_disks_fail_no_command(void **state)
{
    static const struct {
        enum workload_kind workload;
        uint32_t flush_ms;
        uint64_t seed;
    } cases[] = {
        {WORKLOAD_UNSHARED, 1500, 2}, {WORKLOAD_COUNTER, 400, 0}, {WORKLOAD_SIDEKIQ, 400, 0}};

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        const struct shared_result result = run_on_slow_disks(
            (struct shared_setup){.workload = cases[i].workload, .seed = cases[i].seed},
            cases[i].flush_ms);

        assert_string_equal(result.first_error, "");
        assert_true(result.longest < (double)GATEWAY_TIMEOUT_MS);
    }
}

/* FWD-3, GW-39. The executor stays the same, and most commits carry the requests of all clients. */
static void slow_disks_do_not_break_up_the_batches_of_a_shared_key(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 2; seed++) {
        const struct shared_result result = run_on_slow_disks(
            (struct shared_setup){.workload = WORKLOAD_SIDEKIQ, .seed = seed}, 400);

        assert_true(result.requests_n >= 200 && result.longest < 5000);
    }
}

static void writes_do_not_move_in_circles_among_slow_disks(void **state)
{
    struct shared_setup setup = {.workload = WORKLOAD_SIDEKIQ, .uses_intents = true, .seed = 1};
    struct shared_result result = run_on_slow_disks(setup, 400);

    (void)state;
    assert_true(result.errors_n == 0 && result.longest < (double)GATEWAY_TIMEOUT_MS);
    setup.plants = CORE_PLANT_FIXED_PACE;
    result = run_on_slow_disks(setup, 400);
    assert_true(result.longest >= (double)GATEWAY_TIMEOUT_MS);
}

/* With the arguments FIRST and COUNT it tries only so many other seeds. */
int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_stall_fails_a_command),
        cmocka_unit_test(commits_of_several_keys_starve_no_read),
        cmocka_unit_test(a_longer_outage_is_refused_at_once_until_it_ends),
        cmocka_unit_test(one_node_that_reaches_the_others_is_enough),
        cmocka_unit_test(a_command_whose_client_has_gone_runs_after_a_stall),
        cmocka_unit_test(a_client_that_half_closes_at_once_waits_out_a_stall),
        cmocka_unit_test(a_blocking_command_that_returns_from_its_executor_still_runs),
        cmocka_unit_test(one_stalled_disk_costs_only_a_moment),
        cmocka_unit_test(an_isolated_node_is_left_long_before_the_timeout),
        cmocka_unit_test(slow_disks_fail_no_command),
        cmocka_unit_test(slow_disks_do_not_break_up_the_batches_of_a_shared_key),
        cmocka_unit_test(writes_do_not_move_in_circles_among_slow_disks),
    };

    if (argc == 3) {
        first_seed = strtoull(argv[1], NULL, 10);
        seeds_n = strtoull(argv[2], NULL, 10);
        cmocka_set_test_filter("no_stall_*");
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
