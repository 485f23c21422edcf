// SPDX-License-Identifier: Apache-2.0
/* Forwarded commands of whole workloads while their executor is cut off or loses its rights. */
#include "tests/sim/shared_shapes.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>

#include <cmocka.h>

enum { WARM_UP_TRIPS = 100, CUTS = 12 };
enum { SEARCHED_SEEDS = 12 }; /* for an injected bug */

static uint64_t seed = 1;
static bool uses_intents;

/* Cuts one executor after the other off from its relay, while it can still commit. */
static const char *cut_executors(enum workload_kind workload, unsigned plants,
                                 uint32_t *ret_errors_n)
{
    struct shared *s = shared_open(&(struct shared_setup){.workload = workload,
                                                          .gateways_n = 3,
                                                          .clients_n = 12,
                                                          .uses_intents = uses_intents,
                                                          .plants = plants,
                                                          .seed = seed});

    *ret_errors_n = shared_run(s, WARM_UP_TRIPS).errors_n;
    for (uint32_t i = 0; i < CUTS; i++) {
        shared_cut_gateway(s, shared_executor(s), SHORT_PAUSE_TRIPS);
        *ret_errors_n += shared_run(s, WARM_UP_TRIPS).errors_n;
        *ret_errors_n += shared_run(s, WARM_UP_TRIPS / 2 + i).errors_n;
    }
    return shared_close(s);
}

/* FWD-9, FWD-16. Random runs take hundreds of seeds to meet some of these bugs. */
static void nothing_runs_twice_when_the_executor_is_cut_off(void **state)
{
    static const struct {
        enum workload_kind workload;
        enum gateway_plant plant;
        bool uses_intents;
    } cases[] = {{WORKLOAD_SIDEKIQ, GATEWAY_PLANT_RERUNS_UNASKED, false},
                 {WORKLOAD_SIDEKIQ, GATEWAY_PLANT_RERUNS_UNASKED, true},
                 {WORKLOAD_SIDEKIQ, GATEWAY_PLANT_SLOT_REUSED, false},
                 {WORKLOAD_HANDOFF, GATEWAY_PLANT_HANDOFF_UNSTORED, false}};
    uint32_t errors_n;

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        const uint64_t first_seed = seed;
        const char *violation;

        uses_intents = cases[i].uses_intents;
        while ((violation = cut_executors(cases[i].workload, cases[i].plant, &errors_n)) == NULL &&
               seed < first_seed + SEARCHED_SEEDS) {
            seed++;
        }
        printf("%s with an injected bug: %s\n", workloads[cases[i].workload].name,
               violation != NULL ? violation : "all results are right");
        assert_non_null(violation);
        assert_null(cut_executors(cases[i].workload, 0, &errors_n));
        assert_int_equal(errors_n, 0);
        seed = first_seed;
    }
    uses_intents = false;
}

/* Returns how many scripts of the other gateway fail. A script that is alone in its batch is
 * suspended at each key that it computes. */
static uint32_t revoke_executor(unsigned plants)
{
    struct shared *s = shared_open(&(struct shared_setup){.workload = WORKLOAD_BULLMQ,
                                                          .gateways_n = 2,
                                                          .clients_n = 2,
                                                          .plants = plants,
                                                          .seed = seed});
    uint32_t executor, errors_n;

    assert_true(shared_run(s, WARM_UP_TRIPS).forwarded > 0);
    executor = shared_executor(s);
    shared_leave_alone(s, 1 - executor);
    shared_revoke_gateway(s, executor);
    errors_n = shared_run(s, WARM_UP_TRIPS).errors_n;
    (void)shared_close(s); /* The executor's own script may have failed halfway. */
    return errors_n;
}

/* FWD-2 */
static void a_script_keeps_its_rights_when_those_of_the_executor_change(void **state)
{
    const uint64_t first_seed = seed;
    uint32_t with_bug_n = 0;

    (void)state;
    for (; seed < first_seed + SEARCHED_SEEDS; seed++) {
        assert_int_equal(revoke_executor(0), 0);
        with_bug_n += revoke_executor(GATEWAY_PLANT_RIGHTS_OF_EXECUTOR);
    }
    seed = first_seed;
    assert_true(with_bug_n > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_runs_twice_when_the_executor_is_cut_off),
        cmocka_unit_test(a_script_keeps_its_rights_when_those_of_the_executor_change),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
