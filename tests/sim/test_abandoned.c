// SPDX-License-Identifier: Apache-2.0
/* GW-58, CLI-51, FWD-14, ONCE-22: a command whose client has left runs, and undoes nothing. */
#include "client/core/core.h"
#include "gateway/engine/engine.h"
#include "sim/faults/replica_plants.h"
#include "sim/gateway/impatient.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdlib.h>

#include <cmocka.h>

static uint64_t first_seed, seeds_n = 8;

static void leftovers_run_and_undo_nothing(void **state)
{
    uint64_t given_up_n = 0, forwarded_n = 0;

    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + seeds_n; seed++) {
        for (enum impatient_stall stall = 0; stall < IMPATIENT_STALLS_N; stall++) {
            const struct impatient_result result =
                impatient_run(&(struct impatient_setup){.stall = stall, .seed = seed});

            if (result.violation[0] != '\0') {
                fail_msg("seed %u, stall %d: %s", (unsigned)seed, stall, result.violation);
            }
            given_up_n += result.given_up_n;
            forwarded_n += result.forwarded_n;
        }
    }
    assert_true(given_up_n > seeds_n * IMPATIENT_STALLS_N && forwarded_n > 0);
}

static void expect_found(struct impatient_setup setup, const char *violation)
{
    enum { SEEDS_MAX = 100 };

    for (setup.seed = 0; setup.seed < SEEDS_MAX; setup.seed++) {
        const struct impatient_result result = impatient_run(&setup);

        if (strstr(result.violation, violation) != NULL) {
            print_message("seed %u: %s\n", (unsigned)setup.seed, result.violation);
            return;
        }
    }
    fail_msg("no seed shows \"%s\" with plants %u and %u", violation, setup.plants,
             (unsigned)setup.replica_plants);
}

static void injected_bugs_of_gateways_are_found(void **state)
{
    static const struct {
        unsigned plant;
        enum impatient_stall stall;
        const char *violation;
    } cases[] = {
        {GATEWAY_PLANT_DROPS_LEFTOVERS, IMPATIENT_GATEWAY_CUT, "did not all run"},
        {GATEWAY_PLANT_IGNORES_LEAVING, IMPATIENT_GATEWAY_CUT, "was sent"},
        {GATEWAY_PLANT_IGNORES_VERDICTS, IMPATIENT_GATEWAY_CUT, "was sent"},
        {GATEWAY_PLANT_PURSUES_BATCHES, IMPATIENT_GATEWAY_CUT, "was sent"},
        {GATEWAY_PLANT_EXECUTOR_PURSUES, IMPATIENT_GATEWAYS_CUT, "was sent"},
        {GATEWAY_PLANT_RESUMES_AT_ONCE, IMPATIENT_GATEWAY_PAUSED, "was sent"},
        {GATEWAY_PLANT_TRUSTS_FIRST_VERDICT, IMPATIENT_GATEWAYS_CUT, "was undone"},
        {GATEWAY_PLANT_VERDICT_UNGUARDED, IMPATIENT_GATEWAYS_CUT, "was undone"},
        {GATEWAY_PLANT_PASSES_LEFTOVERS, IMPATIENT_NODES_PARTED, "was undone"},
        {CORE_PLANT_NO_INQUIRY, IMPATIENT_ZONE_CUT, "was undone"},
        {CORE_PLANT_WITHDRAWAL_ASSUMES, IMPATIENT_DISKS_STALLED, "the counter is"},
    };

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        expect_found((struct impatient_setup){.stall = cases[i].stall, .plants = cases[i].plant},
                     cases[i].violation);
    }
}

static void injected_bugs_of_replicas_are_found(void **state)
{
    struct impatient_setup setup = {.stall = IMPATIENT_ZONE_CUT};

    (void)state;
    setup.replica_plants = ABD_PLANT_PURSUES_WITHDRAWN;
    expect_found(setup, "was undone");
    setup.replica_plants = ABD_PLANT_FINISHES_WITHDRAWN;
    expect_found(setup, "was undone");
}

/* With the arguments FIRST and COUNT it tries only so many other seeds. */
int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(leftovers_run_and_undo_nothing),
        cmocka_unit_test(injected_bugs_of_gateways_are_found),
        cmocka_unit_test(injected_bugs_of_replicas_are_found),
    };

    if (argc == 3) {
        first_seed = strtoull(argv[1], NULL, 10);
        seeds_n = strtoull(argv[2], NULL, 10);
        cmocka_set_test_filter("leftovers_*");
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
