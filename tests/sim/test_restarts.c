// SPDX-License-Identifier: Apache-2.0
/* A client keeps running while the whole cluster restarts from its disks. */
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

constexpr uint64_t MS = 1000000;
constexpr uint8_t NODES = 3;

static void await_health(struct trips *t)
{
    constexpr uint64_t HANG_MS = 60000;
    struct run *r = trips_run(t);
    const uint64_t until_ns = r->world.now_ns + HANG_MS * MS;

    do {
        assert_true(r->world.now_ns < until_ns);
        trips_pass(t, 200 * MS);
    } while (members_want(r) != nullptr);
}

static uint32_t failures_of_a_put(struct trips *t)
{
    return trips_load(t, (struct trips_load){TRIPS_PUT, .ops_n = 1, .value_bytes = 8}).failed_n;
}

/* ONCE-23: the restart moves the group's clock past the end of all earlier writes. If the client
 * still used its old reading, no other replica would take the repetition of its next write. */
static void the_first_write_after_a_restart_survives_its_coordinator(void **state)
{
    (void)state;
    for (uint8_t lost = 0; lost < NODES; lost++) {
        struct swarm s = trips_swarm(NODES, MS);
        struct trips *t;
        struct run *r;

        s.durable = s.dynamic = true;
        s.zones.of_client[0] = lost;
        t = trips_open(&s, 1);
        r = trips_run(t);
        assert_int_equal(failures_of_a_put(t), 0);
        power_cut(r, NODES);
        await_health(t);
        trips_pass(t, 2000 * MS);
        r->paused_until_ns[lost] = UINT64_MAX / 2;
        assert_int_equal(failures_of_a_put(t), 0);
        trips_close(t);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_write_after_a_restart_survives_its_coordinator),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
