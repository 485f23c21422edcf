// SPDX-License-Identifier: Apache-2.0
/* Read-modify-writes in one round trip. docs/internals/protocol/rmw.md */
#include "sim/faults/replica_plants.h"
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

/* Node 1 has applied what node 0 proposed for a key that expires, and is silent from then on. The
 * timer of node 2 has run out, so it suspects that proposal when it proposes itself. */
static bool keeps_what_a_silent_partner_applied(uint64_t plant)
{
    struct world *w = open_with((struct world_options){.n = 3}, plant);
    struct peer_answer lost;
    uint32_t user;
    bool keeps;

    (void)ask(w, 0,
              (struct client_request){.op = CLIENT_PUT,
                                      .timeout_ms = 1000,
                                      .key = {(const uint8_t *)"k", 1},
                                      .value = {(const uint8_t *)"5", 1},
                                      .terms.ttl_ms = 500},
              NOBODY);
    (void)add(w, 0, "10");
    world_ask(w, world_call(w, 0, 1), &lost);
    w->nodes[2].ahead_ns += UINT64_C(600000000);
    world_up(w, 2, 1, false);
    user = add(w, 2, "1");
    run_without(w, 1);
    keeps = world_is(w, user, OK, "16");
    assert_true(keeps || world_is(w, user, OK, "6"));
    world_close(w);
    return keeps;
}

/* RMW-27 */
static void a_direct_ballot_is_void_only_if_its_partner_has_promised(void **state)
{
    (void)state;
    assert_true(keeps_what_a_silent_partner_applied(0));
    assert_false(keeps_what_a_silent_partner_applied(ABD_PLANT_DIRECT_DROPPED));
}

static void pass_ms_without(struct world *w, uint64_t ms, uint8_t away)
{
    for (const uint64_t until_ns = w->now_ns + ms * 1000000; w->now_ns < until_ns;) {
        run_without(w, away);
    }
}

/* RMW-27. Node 1 loses power, so it still counts as up. The timer of node 2 runs out, so both other
 * nodes suspect the proposal of node 0. Each prepares while the other waits for node 1. */
static void two_proposers_get_past_a_lost_partner(void **state)
{
    struct world *w = open_with((struct world_options){.n = 3, .hedge_ns = UINT64_C(5000000)}, 0);
    uint32_t first, second;

    (void)state;
    (void)ask(w, 0,
              (struct client_request){.op = CLIENT_PUT,
                                      .timeout_ms = 1000,
                                      .key = {(const uint8_t *)"k", 1},
                                      .value = {(const uint8_t *)"5", 1},
                                      .terms.ttl_ms = 500},
              NOBODY);
    w->nodes[2].ahead_ns += UINT64_C(600000000);
    second = add(w, 2, "1"); /* It first waits 50 ms for a third timer (EXP-2). */
    pass_ms_without(w, 20, 1);
    first = add(w, 0, "10");
    pass_ms_without(w, 150, 1);
    assert_true(world_is(w, first, OK, "15"));
    assert_true(world_is(w, second, OK, "16"));
    world_close(w);
}

/* Places the intent of attempt n, whose commit has the proof 10 n. */
static enum err place(struct world *w, uint32_t n, uint64_t earlier_proof)
{
    const struct txn_step step = {.kind = TXN_PLACE,
                                  .notice = {.record = 1, .ticket = n, .number = n},
                                  .proof = 1,
                                  .commit_proof = UINT64_C(10) * n,
                                  .value = {(const uint8_t *)"v", 1}};
    uint8_t room[1 + TXN_PLACE_LEN];
    const struct client_request r = {.op = CLIENT_RMW,
                                     .rmw = CLIENT_RMW_TXN,
                                     .timeout_ms = 1000,
                                     .key = {(const uint8_t *)"k", 1},
                                     .value = txn_step_encode(&step, room),
                                     .delta = (int64_t)earlier_proof};
    const uint32_t user = ask(w, 0, r, NOBODY);

    return w->replies[user].status;
}

static bool replaces_an_intent_with(uint64_t proof, uint64_t plant)
{
    struct world *w = open_with((struct world_options){.n = 3}, plant);
    enum err status;

    assert_int_equal(place(w, 1, 0), OK);
    status = place(w, 2, proof);
    assert_true(status == OK || status == ERR_INTENT);
    world_close(w);
    return status == OK;
}

/* TXN-28 */
static void only_the_proof_of_its_commit_replaces_an_intent(void **state)
{
    (void)state;
    assert_true(replaces_an_intent_with(10, 0));
    assert_false(replaces_an_intent_with(1, 0)); /* the proof of its abort, and its ticket */
    assert_false(replaces_an_intent_with(30, 0));
    assert_true(replaces_an_intent_with(30, ABD_PLANT_TXN_ANY_PROOF));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_exchange_is_enough_at_every_coordinator),
        cmocka_unit_test(a_coordinator_that_is_behind_adds_to_the_newest_value),
        cmocka_unit_test(a_direct_ballot_is_void_only_if_its_partner_has_promised),
        cmocka_unit_test(two_proposers_get_past_a_lost_partner),
        cmocka_unit_test(only_the_proof_of_its_commit_replaces_an_intent),
        cmocka_unit_test(two_voters_know_whose_proposal_may_have_won),
        cmocka_unit_test(a_decision_of_an_earlier_configuration_stands),
        cmocka_unit_test(a_leftover_slows_its_own_key_until_that_is_written),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
