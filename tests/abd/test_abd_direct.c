// SPDX-License-Identifier: Apache-2.0
/* Read-modify-writes in one round trip. docs/internals/protocol/rmw.md */
#include "tests/abd/once_world.h"

static uint32_t add(struct world *w, uint8_t node, const char *amount)
{
    return world_rmw(w, node, CLIENT_RMW_INCR, "k", NULL, amount);
}

/* RMW-20 */
static void one_exchange_is_enough_at_every_coordinator(void **state)
{
    static const char *const sums[] = {"1", "2", "3"};
    struct world *w = open_three(0);

    (void)state;
    for (uint8_t node = 0; node < 3; node++) {
        uint32_t user = add(w, node, "1");

        assert_true(world_exchange(w, node, (uint8_t)((node + 1) % 3)));
        assert_true(world_is(w, user, OK, sums[node]));
        world_settle(w);
        assert_true(world_holds(w, (uint8_t)((node + 2) % 3), "k", sums[node]));
        assert_int_equal(world_counters(w, node)->rmw_records, 0);
    }
    world_close(w);
}

static void a_coordinator_that_is_behind_adds_to_the_newest_value(void **state)
{
    struct world *w = open_three(0);
    uint32_t user;

    (void)state;
    plant_all(w, "k", older, "5");
    world_plant(w, 1, "k", newer, "50");
    world_plant(w, 2, "k", newer, "50");
    user = add(w, 0, "1");
    run_without(w, NOBODY);
    assert_true(world_is(w, user, OK, "51"));
    world_close(w);
}

/* Node 1 has applied what node 0 proposed, and goes down. Then node 2 proposes. */
static bool keeps_what_the_partner_applied(uint64_t plant, bool members_change)
{
    struct world *w = open_three(plant);
    struct peer_answer lost;
    uint32_t user;
    bool keeps;

    plant_all(w, "k", older, "5");
    (void)add(w, 0, "10");
    world_ask(w, world_call(w, 0, 1), &lost);
    assert_true(world_holds(w, 1, "k", "15"));
    if (members_change) {
        reconfigure_all(w, 0x7);
        run_without(w, NOBODY);
    }
    user = add(w, 2, "1");
    world_up(w, 2, 1, false);
    run_without(w, 1);
    keeps = world_is(w, user, OK, "16");
    assert_true(keeps || world_is(w, user, OK, "6"));
    world_close(w);
    return keeps;
}

/* RMW-21 */
static void two_voters_know_whose_proposal_may_have_won(void **state)
{
    (void)state;
    assert_true(keeps_what_the_partner_applied(0, false));
    assert_false(keeps_what_the_partner_applied(ABD_PLANT_NO_RING, false));
}

/* RMW-22 */
static void a_decision_of_an_earlier_configuration_stands(void **state)
{
    (void)state;
    assert_true(keeps_what_the_partner_applied(0, true));
    assert_false(keeps_what_the_partner_applied(ABD_PLANT_LEFTOVERS_UNTOLD, true));
}

static void a_leftover_slows_its_own_key_until_that_is_written(void **state)
{
    struct world *w = open_three(0);

    (void)state;
    (void)add(w, 0, "10");
    reconfigure_all(w, 0x7);
    run_without(w, NOBODY);
    (void)add(w, 0, "1");
    (void)world_rmw(w, 0, CLIENT_RMW_INCR, "another", NULL, "1");
    run_without(w, NOBODY);
    assert_int_equal(world_counters(w, 0)->rmw_direct, 1);
    pass_seconds(w, 5, NOBODY);
    (void)add(w, 0, "1");
    run_without(w, NOBODY);
    assert_int_equal(world_counters(w, 0)->rmw_direct, 2);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_exchange_is_enough_at_every_coordinator),
        cmocka_unit_test(a_coordinator_that_is_behind_adds_to_the_newest_value),
        cmocka_unit_test(two_voters_know_whose_proposal_may_have_won),
        cmocka_unit_test(a_decision_of_an_earlier_configuration_stands),
        cmocka_unit_test(a_leftover_slows_its_own_key_until_that_is_written),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
