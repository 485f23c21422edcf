// SPDX-License-Identifier: Apache-2.0
/* CLI-29: more long reads at once than replicas have room to answer. */
#include "tests/client/world.h"

#include <string.h>

enum { VALUE_BYTES = 128 << 10, DEPTH = 128, READS = 8 * DEPTH };

static void submit_read(struct world *w, uint64_t number)
{
    const struct core_request q = {.op = CLIENT_GET,
                                   .timeout_ms = CLIENT_TIMEOUT_MS_MAX,
                                   .user = number,
                                   .key = {(const uint8_t *)"k", 1}};

    assert_int_equal(core_submit(w->core, w->now_ns, &q), OK);
}

/* The application starts a new read for each that ends. */
static void new_reads_do_not_starve_old_ones(void **state)
{
    static char value[VALUE_BYTES + 1];
    struct world *w = world_open(
        &(struct world_setup){.seed = 1, .in_flight_max = DEPTH, .value_max = VALUE_BYTES});
    uint64_t started = 0;

    (void)state;
    memset(value, 'v', VALUE_BYTES);
    world_put(w, "k", value, 1000);
    assert_int_equal(world_one(w, 1000).status, OK);
    for (uint64_t ended = 0; ended < READS; ended++) {
        struct core_completion done;

        while (started < READS && started - ended < DEPTH) {
            submit_read(w, started++);
        }
        done = world_one(w, CLIENT_TIMEOUT_MS_MAX);
        assert_int_equal(done.status, OK);
        assert_int_equal(done.value.n, VALUE_BYTES);
        assert_in_range(ended, 0, done.user + DEPTH);
        core_release(w->core);
    }
    assert_true(core_counters(w->core)->busy > 0);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(new_reads_do_not_starve_old_ones),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
