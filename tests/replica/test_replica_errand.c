// SPDX-License-Identifier: Apache-2.0
/* Partners and lazy copies. */
#define CLUSTER_CONFIGURE(config, node) ((config)->lazy_ns = REPLICA_LAZY_NS)

#include "tests/replica/one_client.h"

static const uint64_t MS = 1000000;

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_majority_holds_it_at_once_and_the_third_soon, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_lease_reaches_the_third_without_a_timer, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_copies_for_a_silent_member_are_bounded_and_given_up,
                                        setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
