// SPDX-License-Identifier: Apache-2.0
/* SCAN-14: scans that begin at a random key. */
#include "tests/replica/one_client.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/batch_wire.h"
#include "trusted/wire/key_space.h"

enum { SUFFIX_LEN = 8, DRAWS = 4000 }; /* The suffix is as long as that of a record's key. */

/* Stores n keys at the nodes from `first_node` on. Deletes are later than values. */
static void store_keys(struct ctx *x, uint8_t first_node, struct bytes prefix, uint8_t n,
                       bool deletes)
{
    uint8_t key[KEY_MAX] = {};

    bytes_copy(key, prefix);
    for (; key[prefix.n] < n; key[prefix.n]++) {
        for (unsigned node = first_node; node < CLUSTER_NODES; node++) {
            assert_int_equal(store_apply(replica_store(x->c.nodes[node].replica),
                                         (struct bytes){key, prefix.n + SUFFIX_LEN},
                                         (struct tag){.ts = 1U + deletes, .writer = 100}, deletes,
                                         (struct bytes){}, &(bool){false}),
                             OK);
        }
    }
}

static enum err scan(struct ctx *x, struct scan_ask m)
{
    uint8_t body[SCAN_ASK_MAX];

    m.from_random = true;
    m.keys_max = 1;
    m.bytes_max = BATCH_BYTES;
    return ask(
        x, 0,
        (struct client_request){
            .op = CLIENT_SCAN,
            .value = {body, scan_ask_encode(&m, false, (struct mbytes){body, sizeof(body)})}});
}

/* Returns how many different keys are drawn. All of them must begin with `expected`. */
static unsigned draw_keys(struct ctx *x, struct scan_ask m, struct bytes expected,
                          unsigned *ret_empty_n)
{
    bool is_drawn[256] = {};
    unsigned drawn_n = 0;
    struct scan_page page;
    struct batch_item item;

    *ret_empty_n = 0;
    for (unsigned i = 0; i < DRAWS; i++) {
        assert_int_equal(scan(x, m), OK);
        assert_int_equal(scan_page_decode((struct bytes){x->body, x->body_n}, false, &page), OK);
        *ret_empty_n += page.list.n == 0;
        while (batch_list_next(&page.list, &item)) {
            assert_int_equal(item.key.n, expected.n + SUFFIX_LEN);
            assert_memory_equal(item.key.p, expected.p, expected.n);
            drawn_n += !is_drawn[item.key.p[expected.n]];
            is_drawn[item.key.p[expected.n]] = true;
        }
    }
    return drawn_n;
}

static void every_key_of_the_range_is_drawn_and_no_other(void **state)
{
    struct ctx *x = *state;
    struct access rules = {};
    unsigned empty_n;

    store_keys(x, 0, text("m-"), 250, false);
    store_keys(x, 0, text("m."), 200, false);
    store_keys(x, 0, text("m/"), 250, false);
    assert_int_equal(access_add(&rules, "scan:m."), OK);
    cluster_renew_client(&x->c, &rules);
    assert_int_equal(draw_keys(x, (struct scan_ask){.low = text("m."), .high = text("m/")},
                               text("m."), &empty_n),
                     200);
    assert_int_equal(empty_n, 0);
    assert_int_equal(draw_keys(x, (struct scan_ask){.low = text("m.\xfe"), .high = text("m/")},
                               text(""), &empty_n),
                     0);
    assert_int_equal(scan(x, (struct scan_ask){.low = text("m.")}), ERR_POLICY);
}

static void tombstones_records_and_other_spaces_take_no_draws(void **state)
{
    const struct bytes high_keys = text("\xff\xff\xff");
    uint8_t room[3][KEY_MAX];
    const struct bytes second = key_space_join(2, text("two"), room[0]);
    struct ctx *x = *state;
    unsigned empty_n;

    store_keys(x, 0, text("gone"), 250, true);
    store_keys(x, 0, (struct bytes){(const uint8_t *)TXN_RECORD_PREFIX, TXN_PREFIX_LEN}, 250,
               false);
    store_keys(x, 0, second, 100, false);
    store_keys(x, 0, key_space_join(KEY_SPACE_SYSTEM, text("s"), room[1]), 250, false);
    store_keys(x, 0, high_keys, 3, false);
    assert_int_equal(draw_keys(x, (struct scan_ask){}, high_keys, &empty_n), 3);
    assert_int_equal(empty_n, 0);
    assert_int_equal(draw_keys(x,
                               (struct scan_ask){.spaces = true,
                                                 .low = key_space_join(2, text(""), room[1]),
                                                 .high = key_space_join(3, text(""), room[2])},
                               second, &empty_n),
                     100);
    assert_int_equal(empty_n, 0);
}

static void a_key_whose_delete_the_coordinator_has_missed_is_not_drawn(void **state)
{
    struct ctx *x = *state;
    unsigned empty_n;

    store_keys(x, 0, text("gone"), 100, false);
    store_keys(x, 1, text("gone"), 100, true);
    store_keys(x, 0, text("kept"), 5, false);
    assert_int_equal(draw_keys(x, (struct scan_ask){}, text("kept"), &empty_n), 5);
}

static void only_an_upward_scan_of_one_shard_begins_at_random(void **state)
{
    assert_int_not_equal(scan(*state, (struct scan_ask){.down = true}), OK);
    assert_int_not_equal(scan(*state, (struct scan_ask){.spans_shards = true}), OK);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        CASE(every_key_of_the_range_is_drawn_and_no_other),
        CASE(tombstones_records_and_other_spaces_take_no_draws),
        CASE(a_key_whose_delete_the_coordinator_has_missed_is_not_drawn),
        CASE(only_an_upward_scan_of_one_shard_begins_at_random),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
