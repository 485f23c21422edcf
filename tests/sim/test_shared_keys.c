// SPDX-License-Identifier: Apache-2.0
/*
 * Rates and latencies of shared keys through 1, 3 and 12 gateways, in virtual time.
 *
 * With arguments it asserts no target, and prints the rows whose names match a regular expression:
 *
 *     test_shared_keys PATTERN [ROUND_TRIPS [SEED]]
 */
#include "client/core/core.h"
#include "sim/faults/replica_plants.h"
#include "tests/sim/shared_shapes.h"
#include "trusted/abd/abd.h"

#include <inttypes.h>
#include <regex.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

enum { WARM_UP_TRIPS = 100, NAME_BYTES = 64 };
enum { LONGEST_WAIT_TRIPS = 100, MACHINE_WAIT_TRIPS = 150 };
enum { SEARCHED_SEEDS = 12 }; /* for an injected bug */

/* Each instance gets at least so much of the mean rate. */
static const double FAIR_SHARE = 0.4;
/* FWD-16. A push from another zone takes over two round trips: to the executor and back, and the
 * commit. So 16 pushers and their pops make fewer than 16 requests in one. */
static const double HANDOFF_RATE = 10;

static uint32_t measured_trips = 200;
static uint64_t seed = 1;
static uint32_t violations_n;
static unsigned plants_of_gateways;
static uint64_t plants_of_replicas;
static bool uses_intents;

static const char *row_name(enum workload_kind workload, enum shape_name shape,
                            char ret[static NAME_BYTES])
{
    (void)snprintf(ret, NAME_BYTES, "%s: %s", workloads[workload].name, shapes[shape].name);
    return ret;
}

static void print_heading(void)
{
    printf("%-36s %6s %6s %6s %7s %7s %6s %7s %9s %9s %4s %9s\n", "in round trips", "rate", "p50",
           "p99", "longest", "slowest", "errors", "batches", "conflicts", "forwarded", "lost",
           "datagrams");
}

/* Prints a row. The longest wait and the errors include the warm-up, in which forwarding begins. */
static struct shared_result measure(enum workload_kind workload, enum shape_name shape)
{
    struct shared_setup setup = shapes[shape].setup;
    struct shared_result first, r;
    const char *violation;
    char name[NAME_BYTES];
    struct shared *s;

    setup.workload = workload;
    setup.seed = seed;
    setup.uses_intents = uses_intents;
    setup.plants = plants_of_gateways;
    setup.replica_plants = plants_of_replicas;
    s = shared_open(&setup);
    first = shared_run(s, WARM_UP_TRIPS);
    if (shapes[shape].fault != NULL) {
        shapes[shape].fault(s);
    }
    r = shared_run(s, measured_trips);
    r.errors_n += first.errors_n;
    r.longest = first.longest > r.longest ? first.longest : r.longest;
    violation = shared_close(s);
    violations_n += violation != NULL;
    printf("%-36s %6.2f %6.1f %6.1f %7.1f %7.2f %6u %7" PRIu64 " %9" PRIu64 " %9" PRIu64
           " %4" PRIu64 " %9.1f %s%s%s\n",
           row_name(workload, shape, name), r.rate, r.p50, r.p99, r.longest, r.slowest_share,
           r.errors_n, r.batches, r.conflicts, r.forwarded, r.executors_lost, r.datagrams,
           first.errors_n > 0 ? first.first_error : r.first_error,
           violation != NULL ? " WRONG: " : "", violation != NULL ? violation : "");
    (void)fflush(stdout);
    return r;
}

static int print_rows(const char *pattern)
{
    char name[NAME_BYTES];
    regex_t filter;

    if (regcomp(&filter, pattern, REG_EXTENDED | REG_NOSUB) != 0) {
        (void)fprintf(stderr, "usage: test_shared_keys [PATTERN [ROUND_TRIPS [SEED]]]\n");
        return 2;
    }
    for (enum workload_kind w = 0; w < WORKLOADS_N; w++) {
        for (enum shape_name shape = 0; shape < SHAPES_N; shape++) {
            if ((shapes[shape].setup.native_n == 0 || w == WORKLOAD_COUNTER ||
                 w == WORKLOAD_TWO_KEYS) &&
                regexec(&filter, row_name(w, shape, name), 0, NULL, 0) == 0) {
                (void)measure(w, shape);
            }
        }
    }
    regfree(&filter);
    return violations_n > 0;
}

/* ---- tests ---- */

/* No command may fail, and each must take effect once. */
static struct shared_result measure_without_errors(enum workload_kind workload,
                                                   enum shape_name shape)
{
    const uint32_t violations_before = violations_n;
    const struct shared_result r = measure(workload, shape);

    assert_int_equal(violations_n, violations_before);
    assert_int_equal(r.errors_n, 0);
    return r;
}

/* Pools pause at random, and the rates of single seeds differ by a third. This is their mean. */
static double rate_with_two_users(enum workload_kind workload)
{
    enum { SEEDS = 9 };
    const uint64_t first_seed = seed;
    double sum = 0;

    for (; seed < first_seed + SEEDS; seed++) {
        const struct shared_result r = measure_without_errors(workload, TWO_USERS);

        assert_true(r.slowest_share >= FAIR_SHARE);
        sum += r.rate;
    }
    seed = first_seed;
    return sum / (double)SEEDS;
}

/* The tails of single seeds differ by half. This is their mean. */
static double mean_p99(enum workload_kind workload, enum shape_name shape)
{
    enum { SEEDS = 8 };
    const uint64_t first_seed = seed;
    double sum = 0;

    for (; seed < first_seed + SEEDS; seed++) {
        sum += measure_without_errors(workload, shape).p99;
    }
    seed = first_seed;
    return sum / (double)SEEDS;
}

/* A request from another zone takes two round trips, whether it goes to one gateway or is forwarded
 * (FWD-16), and waits for no other commit (GW-39). Two pools take turns. */
static void rates_hold_through_any_number_of_gateways(void **state)
{
    static const struct {
        enum workload_kind workload;
        double rate, with_two_users;
    } targets[] = {
        {WORKLOAD_QUEUE, 26, 8}, {WORKLOAD_LEADERBOARD, 15, 12}, {WORKLOAD_LIMITER, 25, 8},
        {WORKLOAD_GROUP, 26, 8}, {WORKLOAD_BULLMQ, 4.2, 1.9},    {WORKLOAD_SIDEKIQ, 4.8, 1.9},
    };

    (void)state;
    for (size_t i = 0; i < countof(targets); i++) {
        const enum workload_kind workload = targets[i].workload;
        const struct shared_result results[] = {
            measure_without_errors(workload, ONE), measure_without_errors(workload, ONE_FAR),
            measure_without_errors(workload, THREE), measure_without_errors(workload, TWELVE)};

        for (const struct shared_result *r = results; r < results + 4; r++) {
            assert_true(r->rate >= targets[i].rate);
            assert_true(r->p99 <= 5 || workload == WORKLOAD_BULLMQ);
            assert_true(r->slowest_share >= FAIR_SHARE);
        }
        assert_true(rate_with_two_users(workload) >= targets[i].with_two_users);
    }
    /* In some runs, the collection of one tombstone delays a job of every client (COL-5). */
    for (enum shape_name shape = ONE; shape <= TWELVE; shape++) {
        assert_true(mean_p99(WORKLOAD_BULLMQ, shape) <= 5);
    }
    assert_true(measure_without_errors(WORKLOAD_HANDOFF, TWELVE).rate >= HANDOFF_RATE);
}

/* GW-39. If the clients fall into groups that take turns, they make fewer than 17 requests. */
static void slow_clients_wait_for_no_other_commit(void **state)
{
    (void)state;
    assert_true(measure_without_errors(WORKLOAD_LIMITER, SLOW_CLIENTS).rate >= 22);
}

/* STG-61, EXP-14. Each link passes the key's time to live on to the next, and after a second the
 * replicas compare their timers. A link that failed for either would wait for its ancestors. */
static void a_time_to_live_breaks_no_chain(void **state)
{
    struct shared *s =
        shared_open(&(struct shared_setup){.workload = WORKLOAD_LIMITER, .gateways_n = 1});

    (void)state;
    (void)shared_run(s, WARM_UP_TRIPS);
    assert_true(shared_run(s, 1500).longest < 2);
    assert_null(shared_close(s));
}

/* FWD-16, GW-38. Gateways that have yet to notice that a key is shared compete with the executor,
 * and so does the executor of another pool. */
static void competing_writers_delay_the_executor_only_briefly(void **state)
{
    (void)state;
    assert_true(mean_p99(WORKLOAD_ZIPF, TWELVE) <= 13);
    assert_true(mean_p99(WORKLOAD_HANDOFF, TWO_USERS) <= 22);
}

/* FWD-15 */
static void commits_of_unrelated_keys_do_not_queue_at_a_ledger(void **state)
{
    const double rate = measure_without_errors(WORKLOAD_TAGS, THREE).rate;
    double with_one_slot;

    (void)state;
    plants_of_gateways = GATEWAY_PLANT_ONE_SLOT;
    with_one_slot = measure_without_errors(WORKLOAD_TAGS, THREE).rate;
    plants_of_gateways = 0;
    assert_true(rate >= 20 && with_one_slot < 0.8 * rate);
}

/* FWD-13 */
static void each_hash_tag_has_its_own_executor(void **state)
{
    const struct shared_result own = measure_without_errors(WORKLOAD_TAGS, TWELVE);
    struct shared_result common;

    (void)state;
    plants_of_gateways = GATEWAY_PLANT_ONE_EXECUTOR;
    common = measure_without_errors(WORKLOAD_TAGS, TWELVE);
    plants_of_gateways = 0;
    assert_true(own.most_batches < own.batches / 3 && common.most_batches > common.batches / 2);
    assert_true(own.rate > 0.9 * common.rate && own.slowest_share >= FAIR_SHARE);
}

/* The conflicts of the beginning last longer with some seeds, so this compares sums of rates. */
static void tags_that_are_used_together_share_an_executor(void **state)
{
    enum { SEEDS = 8 };
    const uint64_t first_seed = seed;
    double together = 0, apart = 0;

    (void)state;
    for (; seed < first_seed + SEEDS; seed++) {
        const struct shared_result r = measure_without_errors(WORKLOAD_MIXED_TAGS, TWELVE);

        assert_true(r.most_batches > r.batches / 2);
        together += r.rate;
        plants_of_gateways = GATEWAY_PLANT_IGNORES_MIXED_TAGS;
        apart += measure(WORKLOAD_MIXED_TAGS, TWELVE).rate;
        plants_of_gateways = 0;
    }
    seed = first_seed;
    assert_true(apart < 0.75 * together);
}

/* Where no commit is staged, a forwarded write of one key also needs intents, for its stored reply
 * (FWD-16). Through one gateway it is a conditional write, so those rates are not compared. */
static void rates_hold_with_intents(void **state)
{
    static const enum workload_kind kinds[] = {WORKLOAD_QUEUE, WORKLOAD_LEADERBOARD, WORKLOAD_GROUP,
                                               WORKLOAD_BULLMQ, WORKLOAD_SIDEKIQ};

    (void)state;
    uses_intents = true;
    for (size_t i = 0; i < countof(kinds); i++) {
        const struct shared_result one = measure_without_errors(kinds[i], ONE_FAR),
                                   many = measure_without_errors(kinds[i], TWELVE);

        assert_true(many.rate >= (workloads[kinds[i]].has_jobs ? 1.5 : 10) && many.p99 <= 15);
        assert_true(many.rate >= 0.8 * one.rate || kinds[i] == WORKLOAD_QUEUE);
        assert_true(many.slowest_share >= FAIR_SHARE);
    }
    uses_intents = false;
}

static double least_rate(enum workload_kind workload)
{
    if (workload == WORKLOAD_HANDOFF) {
        return HANDOFF_RATE;
    }
    return workloads[workload].has_jobs ? 2 : 13;
}

/* Which datagram overtakes which depends on the seed, so each of several must meet the bounds. Over
 * twelve seeds the worst rate was 0.64 of the one on links that keep order, because the transport
 * takes fragments that are overtaken for lost ones. */
static void rates_hold_on_links_that_reorder(void **state)
{
    enum { SEEDS = 3 };
    static const enum workload_kind kinds[] = {
        WORKLOAD_QUEUE,   WORKLOAD_LEADERBOARD, WORKLOAD_LIMITER, WORKLOAD_GROUP,
        WORKLOAD_HANDOFF, WORKLOAD_BULLMQ,      WORKLOAD_SIDEKIQ};
    const uint64_t first_seed = seed;

    (void)state;
    for (size_t i = 0; i < countof(kinds); i++) {
        const double in_order = measure_without_errors(kinds[i], TWELVE).rate;

        for (; seed < first_seed + SEEDS; seed++) {
            const struct shared_result r = measure_without_errors(kinds[i], REORDERED);

            assert_true(r.rate >= least_rate(kinds[i]));
            assert_true(r.rate >= 0.6 * in_order);
            assert_true(r.p99 <= 15 && r.slowest_share >= FAIR_SHARE);
        }
        seed = first_seed;
    }
}

/* TXN-13. A gateway that commits without a conflict does not know that another one waits. */
static void no_gateway_starves_before_forwarding_begins(void **state)
{
    (void)state;
    for (uint64_t i = 1; i <= 8; i++) {
        struct shared *s = shared_open(&(struct shared_setup){.workload = WORKLOAD_SIDEKIQ,
                                                              .gateways_n = i % 2 == 0 ? 12 : 3,
                                                              .reorders = true,
                                                              .seed = i});

        assert_true(shared_run(s, 2 * WARM_UP_TRIPS).longest < 1.5 * (double)WARM_UP_TRIPS);
        assert_null(shared_close(s));
    }
}

static void more_clients_do_not_lower_the_rate(void **state)
{
    static const enum workload_kind kinds[] = {WORKLOAD_QUEUE, WORKLOAD_COUNTER};

    (void)state;
    for (size_t i = 0; i < countof(kinds); i++) {
        const struct shared_result few = measure_without_errors(kinds[i], TWELVE),
                                   many = measure_without_errors(kinds[i], CROWDED);

        assert_true(many.rate >= few.rate && many.slowest_share >= FAIR_SHARE);
    }
}

static void rivals_that_do_not_forward_are_served_too(void **state)
{
    const struct shared_result native = measure_without_errors(WORKLOAD_COUNTER, NATIVE);

    (void)state;
    assert_true(native.rate >= 10 && native.p99 <= 15 && native.slowest_share >= FAIR_SHARE);
    assert_true(measure_without_errors(WORKLOAD_QUEUE, SOME_OLD).slowest_share > 0);
    assert_int_equal(measure_without_errors(WORKLOAD_LIMITER, TWELVE_USERS).forwarded, 0);
}

/* STG-16. The gateway stages one commit after the other, and the native clients use Paxos. */
static void staged_commits_do_not_starve_a_proposer(void **state)
{
    const uint64_t first_seed = seed;

    (void)state;
    for (; seed < first_seed + 4; seed++) {
        assert_true(measure_without_errors(WORKLOAD_TWO_KEYS, MOSTLY_NATIVE).longest <
                    (double)LONGEST_WAIT_TRIPS);
    }
    seed = first_seed;
}

/* FWD-9. A round trip is a millisecond. */
static void others_go_on_when_the_executor_or_its_relay_fails(void **state)
{
    static const enum workload_kind kinds[] = {WORKLOAD_QUEUE, WORKLOAD_LIMITER, WORKLOAD_SIDEKIQ};

    (void)state;
    for (size_t i = 0; i < countof(kinds); i++) {
        for (enum shape_name shape = KILLED; shape <= WOKEN; shape++) {
            const struct shared_result r = measure_without_errors(kinds[i], shape);

            assert_true(r.executors_lost > 0 && r.longest < (double)LONGEST_WAIT_TRIPS);
        }
        assert_true(measure_without_errors(kinds[i], RELAY_KILLED).slowest_share > 0);
    }
}

/* It depends on the seed which write is under way when the replica is lost. */
static bool some_seed_waits_long(enum workload_kind workload, enum shape_name shape)
{
    const uint64_t first_seed = seed;
    bool waits_long = false;

    for (; !waits_long && seed < first_seed + SEARCHED_SEEDS; seed++) {
        waits_long = measure(workload, shape).longest > (double)MACHINE_WAIT_TRIPS;
    }
    seed = first_seed;
    return waits_long;
}

/* FWD-9, CLI-43, ONCE-21. Clients on the other machines see no error, and all of them go on. */
static void others_go_on_when_a_machine_or_zone_is_lost(void **state)
{
    static const struct {
        enum workload_kind workload;
        enum shape_name shape;
    } cases[] = {
        {WORKLOAD_QUEUE, MACHINE_KILLED},  {WORKLOAD_SIDEKIQ, MACHINE_KILLED},
        {WORKLOAD_LIMITER, SENDER_KILLED}, {WORKLOAD_SIDEKIQ, SENDER_KILLED},
        {WORKLOAD_COUNTER, SENDER_KILLED}, {WORKLOAD_LIMITER, NEAR_KILLED},
        {WORKLOAD_QUEUE, ZONE_KILLED},     {WORKLOAD_SIDEKIQ, ZONE_KILLED},
        {WORKLOAD_LIMITER, ZONE_CUT},      {WORKLOAD_QUEUE, SENDERS_CUT},
        {WORKLOAD_LIMITER, BESIDE_KILLED}, {WORKLOAD_TAGS, ZONE_KILLED},
        {WORKLOAD_TAGS, BESIDE_KILLED},    {WORKLOAD_ROAMING, ZONE_CUT},
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        const struct shared_result r = measure_without_errors(cases[i].workload, cases[i].shape);

        assert_true(r.longest < (double)MACHINE_WAIT_TRIPS && r.slowest_share >= FAIR_SHARE);
    }
    plants_of_gateways = CORE_PLANT_WAITS_FOR_SILENT;
    assert_true(measure(WORKLOAD_LIMITER, NEAR_KILLED).longest > (double)MACHINE_WAIT_TRIPS);
    plants_of_gateways = 0;
    uses_intents = true; /* A write of one key is then a proposal. */
    assert_true(measure_without_errors(WORKLOAD_ROAMING, ZONE_KILLED).longest <
                (double)MACHINE_WAIT_TRIPS);
    plants_of_replicas = ABD_PLANT_WAITS_FOR_SILENT;
    assert_true(some_seed_waits_long(WORKLOAD_ROAMING, ZONE_KILLED));
    plants_of_replicas = 0;
    uses_intents = false;
}

/* RMW-27, STG-7, CLI-43. Sooner or later each of these clients needs every executor and every key,
 * so one slow key stops them all. */
static void clients_that_roam_over_tags_go_on_whichever_machine_is_lost(void **state)
{
    enum { MACHINES = 3, SEEDS = 2 };
    static const struct {
        uint32_t gateways_n;
        bool is_durable;
        void (*lose)(struct shared *s, uint32_t gateway);
        uint64_t first_seed;
    } cases[] = {{3, false, shared_kill_machine, 2},
                 {12, false, shared_kill_machine, 6},
                 {12, false, shared_kill_zone, 0},
                 {3, true, shared_kill_machine, 0}};

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        for (uint32_t run = 0; run < SEEDS * MACHINES; run++) {
            struct shared *s = shared_open(
                &(struct shared_setup){.workload = WORKLOAD_ROAMING,
                                       .gateways_n = cases[i].gateways_n,
                                       .is_durable = cases[i].is_durable,
                                       .seed = seed + cases[i].first_seed + run / MACHINES});
            struct shared_result r;

            (void)shared_run(s, WARM_UP_TRIPS);
            cases[i].lose(s, run % MACHINES);
            r = shared_run(s, measured_trips);
            printf("roaming, case %zu, machine %u: rate %.2f, longest wait %.1f\n", i,
                   run % MACHINES, r.rate, r.longest);
            assert_null(shared_close(s));
            assert_int_equal(r.errors_n, 0);
            assert_true(r.longest < (double)MACHINE_WAIT_TRIPS && r.slowest_share >= FAIR_SHARE);
        }
    }
}

/* FWD-1, FWD-11. With these seeds some workers begin to wait before the executor is settled. */
static void no_worker_waits_while_others_get_every_job(void **state)
{
    const uint64_t first_seed = seed;

    (void)state;
    seed = 9;
    assert_true(measure_without_errors(WORKLOAD_HANDOFF, TWELVE).slowest_share >= FAIR_SHARE);
    seed = 2;
    assert_true(measure_without_errors(WORKLOAD_HANDOFF, TWELVE).longest <
                (double)LONGEST_WAIT_TRIPS);
    assert_true(measure_without_errors(WORKLOAD_HANDOFF, REORDERED).longest <
                (double)LONGEST_WAIT_TRIPS);
    seed = first_seed;
}

/* FWD-3, TXN-13 */
static void wrong_clocks_slow_nobody_down(void **state)
{
    const struct shared_result right = measure_without_errors(WORKLOAD_SIDEKIQ, TWELVE),
                               wrong = measure_without_errors(WORKLOAD_SIDEKIQ, SKEWED);

    (void)state;
    assert_true(wrong.rate >= 0.9 * right.rate && wrong.slowest_share >= FAIR_SHARE);
    assert_true(wrong.longest < (double)LONGEST_WAIT_TRIPS);
    for (enum shape_name shape = LONE_BEHIND; shape <= LONE_AHEAD; shape++) {
        const struct shared_result r = measure_without_errors(WORKLOAD_BULLMQ, shape);

        assert_true(r.longest < (double)LONGEST_WAIT_TRIPS && r.slowest_share >= FAIR_SHARE);
    }
}

static uint64_t conflicts_while_gateways_learn(unsigned plants)
{
    struct shared *s = shared_open(
        &(struct shared_setup){.workload = WORKLOAD_COUNTERS, .gateways_n = 12, .plants = plants});
    const uint64_t n = shared_run(s, 3 * WARM_UP_TRIPS).conflicts;

    assert_null(shared_close(s));
    return n;
}

/* CHK-11. Without it, each gateway has to lose at each key by itself. */
static void the_replicas_tell_which_keys_are_shared(void **state)
{
    (void)state;
    assert_true(measure_without_errors(WORKLOAD_COUNTERS, TWELVE).rate >= 25);
    assert_true(2 * conflicts_while_gateways_learn(0) <
                conflicts_while_gateways_learn(GATEWAY_PLANT_ANNOUNCES_NOTHING));
}

/* FWD-1 */
static void only_shared_keys_are_forwarded(void **state)
{
    struct shared *s = shared_open(
        &(struct shared_setup){.workload = WORKLOAD_LIMITER, .gateways_n = 3, .clients_n = 3});
    struct shared_result r;

    (void)state;
    assert_true(shared_run(s, WARM_UP_TRIPS).forwarded > 0);
    shared_leave_alone(s, (shared_executor(s) + 1) % 3);
    assert_true(shared_run(s, 4000).forwarded > 0);
    r = shared_run(s, WARM_UP_TRIPS);
    assert_true(r.forwarded == 0 && r.requests_n > 0 && r.p99 < 1.5);
    assert_null(shared_close(s));
    assert_int_equal(measure_without_errors(WORKLOAD_UNSHARED, TWELVE).forwarded, 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rates_hold_through_any_number_of_gateways),
        cmocka_unit_test(slow_clients_wait_for_no_other_commit),
        cmocka_unit_test(a_time_to_live_breaks_no_chain),
        cmocka_unit_test(competing_writers_delay_the_executor_only_briefly),
        cmocka_unit_test(commits_of_unrelated_keys_do_not_queue_at_a_ledger),
        cmocka_unit_test(each_hash_tag_has_its_own_executor),
        cmocka_unit_test(tags_that_are_used_together_share_an_executor),
        cmocka_unit_test(rates_hold_with_intents),
        cmocka_unit_test(rates_hold_on_links_that_reorder),
        cmocka_unit_test(no_gateway_starves_before_forwarding_begins),
        cmocka_unit_test(more_clients_do_not_lower_the_rate),
        cmocka_unit_test(rivals_that_do_not_forward_are_served_too),
        cmocka_unit_test(staged_commits_do_not_starve_a_proposer),
        cmocka_unit_test(others_go_on_when_the_executor_or_its_relay_fails),
        cmocka_unit_test(others_go_on_when_a_machine_or_zone_is_lost),
        cmocka_unit_test(clients_that_roam_over_tags_go_on_whichever_machine_is_lost),
        cmocka_unit_test(no_worker_waits_while_others_get_every_job),
        cmocka_unit_test(wrong_clocks_slow_nobody_down),
        cmocka_unit_test(the_replicas_tell_which_keys_are_shared),
        cmocka_unit_test(only_shared_keys_are_forwarded),
    };

    measured_trips = argc > 2 ? (uint32_t)strtoul(argv[2], NULL, 10) : measured_trips;
    seed = argc > 3 ? strtoull(argv[3], NULL, 10) : seed;
    print_heading();
    return argc > 1 ? print_rows(argv[1]) : cmocka_run_group_tests(tests, NULL, NULL);
}
