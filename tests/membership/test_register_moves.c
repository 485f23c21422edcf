// SPDX-License-Identifier: Apache-2.0
/* Machines that come back at each other's addresses, CAS-63. */
#include "common/prng.h"
#include "tests/membership/fixture.h"

enum { NODES = 5, PORTS = 7, SEEDS = 500 };

static void expect_apart(const struct cluster *c)
{
    for (uint32_t i = 0; i < c->members_n; i++) {
        for (uint32_t k = 0; k < i; k++) {
            assert_int_not_equal(c->members[i].control_port, c->members[k].control_port);
        }
    }
}

static void come_back(struct config_register *r, uint32_t n, uint16_t port)
{
    const struct register_wish w = {n, "127.0.0.1", port, port};
    uint32_t other = register_wished_at(r, &w);
    struct explain why;

    register_on_lost(r, r->current.members[n - 1].incarnation);
    if (other != 0) {
        register_wish_exchange(r, n, other);
    } else {
        assert_int_equal(register_wish_move(r, &w, &why), OK);
    }
}

/* Five nodes take any of seven ports, one after the other. Those that have not come yet are
 * silent, and are displaced without being lost. */
static void test_cycles_and_chains_end_where_the_machines_are(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct config_register r = founded(NODES);
        struct prng random = {seed};
        uint16_t port[PORTS];

        for (unsigned i = 0; i < PORTS; i++) {
            uint64_t k = prng_below(&random, (uint64_t)i + 1);

            port[i] = k == i ? 0 : port[k];
            port[k] = (uint16_t)(7000 + i);
        }
        for (uint32_t n = 1; n <= NODES; n++) {
            come_back(&r, n, port[n - 1]);
            if (n % 2 == 1 && n < NODES && prng_chance(&random, 1, 2)) {
                continue; /* the next one comes before this one has its address */
            }
            for (copy(&r); register_advance(&r); copy(&r)) {
                expect_apart(&r.next);
                install(&r);
            }
        }
        for (uint32_t n = 1; n <= NODES; n++) {
            assert_int_equal(r.current.members[n - 1].control_port, port[n - 1]);
        }
        assert_int_equal(register_health(&r), REGISTER_HEALTH_WHOLE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_cycles_and_chains_end_where_the_machines_are),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
