// SPDX-License-Identifier: Apache-2.0
/* Partners, lazy copies and relayed looks. */
#define CLUSTER_CONFIGURE(config, node) ((config)->lazy_ns = REPLICA_LAZY_NS)

#include "tests/replica/one_client.h"

static const uint64_t MS = 1000000;
static const uint8_t RELAY_A[] = {LOOK_FLAG_VALUES | LOOK_FLAG_RELAY, 1, 0, 1, 0, 'a'};
static const struct client_request LOOK_AT_A = {
    .op = CLIENT_LOOK, .timeout_ms = 1000, .value = {RELAY_A, sizeof(RELAY_A)}};

static bool holds(struct ctx *x, uint8_t node, const char *key)
{
    struct store_entry e;

    return store_find(replica_store(x->c.nodes[node].replica), text(key), &e) == OK;
}

/* ABD-24, ABD-25 */
static void test_a_majority_holds_it_at_once_and_the_third_soon(void **state)
{
    struct ctx *x = *state;
    uint64_t before;

    put(x, "first", text("proves the client's address"));
    before = x->c.datagrams;
    for (char key[] = "a"; key[0] < 'k'; key[0]++) {
        put(x, key, text("v"));
        assert_true(holds(x, 0, key) && holds(x, 1, key));
    }
    cluster_pass(&x->c, MS);
    for (char key[] = "a"; key[0] < 'k'; key[0]++) {
        assert_true(holds(x, 2, key));
    }
    assert_int_equal(x->c.datagrams - before, 10 * 4 + 2);
}

/* ABD-25: a coordinator whose clock stands must not hold back the third stopwatch. */
static void test_a_lease_reaches_the_third_without_a_timer(void **state)
{
    const struct client_request m = {
        .op = CLIENT_PUT, .key = text("a"), .value = text("v"), .terms.ttl_ms = 1000};
    struct ctx *x = *state;

    put(x, "first", text("proves the client's address"));
    assert_int_equal(ask(x, 0, m), OK);
    put(x, "b", text("v"));
    assert_true(holds(x, 2, "a"));
    assert_false(holds(x, 2, "b"));
}

/* ABD-25 */
static void test_copies_for_a_silent_member_are_bounded_and_given_up(void **state)
{
    static const uint8_t value[400];
    struct ctx *x = *state;
    size_t before = heap_used(x->c.nodes[0].heap);

    x->c.nodes[2].dead = true;
    for (int i = 0; i < 20000; i++) { /* 8 MB, in less time than it takes to notice the death */
        put(x, "a", (struct bytes){value, sizeof(value)});
    }
    assert_in_range(heap_used(x->c.nodes[0].heap) - before, HEAP / 64, 5 << 20);
    cluster_pass(&x->c, 3000 * MS);
    assert_in_range(heap_used(x->c.nodes[0].heap) - before, 0, HEAP / 64 - 1);
}

static struct look_item shown(struct bytes body, bool values, struct look_witness *ret)
{
    struct look_item items[LOOK_KEYS_MAX];

    assert_int_equal(look_witness_decode(&body, ret), OK);
    assert_int_equal(look_items_decode(body, values, 1, items), OK);
    return items[0];
}

/* ABD-26: the third replica lacks the write so far, and its partner must give that away. */
static void test_a_relay_brings_what_the_partner_holds(void **state)
{
    struct ctx *x = *state;
    struct look_witness own, partner;
    struct client_response relayed;
    struct bytes body;

    put(x, "a", text("v"));
    assert_int_equal(ask(x, 2, LOOK_AT_A), OK);
    body = (struct bytes){x->body, x->body_n};
    assert_int_equal(client_response_decode(look_relayed_decode(&body), &relayed), OK);
    assert_int_equal(shown(body, true, &own).state, LOOK_ABSENT);
    assert_int_equal(shown(relayed.value, false, &partner).state, LOOK_LIVE);
    assert_true(look_witnesses_agree(&own, &partner));
}

static void give_rules(struct ctx *x, const char *rule)
{
    struct access rules = {0};

    assert_int_equal(access_add(&rules, rule), OK);
    cluster_renew_client(&x->c, &rules);
}

/* ABD-26 */
static void test_a_relay_shows_nothing_that_the_rules_forbid(void **state)
{
    struct ctx *x = *state;

    put(x, "a", text("v"));
    give_rules(x, "read:b");
    assert_int_equal(ask(x, 0, LOOK_AT_A), ERR_UNAVAILABLE);
    assert_int_equal(x->body_n, 0);
    give_rules(x, "read:a");
    assert_int_equal(ask(x, 0, LOOK_AT_A), OK);
}

static void test_a_client_may_go_while_its_look_is_relayed(void **state)
{
    struct ctx *x = *state;

    give_rules(x, "read:a");
    assert_int_equal(cluster_submit(&x->c, 0, &LOOK_AT_A, 0), OK);
    assert_true(cluster_burst(&x->c));
    give_rules(x, "read:b");
    cluster_settle(&x->c);
    assert_int_equal(x->answers, 0);
}

static void test_a_dead_partner_is_passed_over(void **state)
{
    struct ctx *x = *state;

    x->c.nodes[1].dead = true;
    assert_int_equal(ask(x, 0, LOOK_AT_A), ERR_UNAVAILABLE);
    assert_int_equal(ask(x, 0, LOOK_AT_A), OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_majority_holds_it_at_once_and_the_third_soon, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_lease_reaches_the_third_without_a_timer, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_copies_for_a_silent_member_are_bounded_and_given_up,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_relay_brings_what_the_partner_holds, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_relay_shows_nothing_that_the_rules_forbid, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_client_may_go_while_its_look_is_relayed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_dead_partner_is_passed_over, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
