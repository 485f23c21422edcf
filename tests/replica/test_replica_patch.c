// SPDX-License-Identifier: Apache-2.0
/* PCH-3: what a coordinator does with a client's patch. */
#include "tests/replica/one_client.h"

/* Writes the key `k`, and returns its version. */
static struct tag store(struct ctx *x, const char *value)
{
    static const uint8_t look[] = {0, 1, 0, 1, 0, 'k'};
    struct bytes body;

    put(x, "k", text(value));
    assert_int_equal(
        ask(x, 0, (struct client_request){.op = CLIENT_LOOK, .value = {look, sizeof(look)}}), OK);
    body = (struct bytes){x->body, x->body_n};
    assert_int_equal(look_witness_decode(&body, &x->witness), OK);
    assert_int_equal(look_items_decode(body, false, 1, x->items), OK);
    return x->items[0].tag;
}

/* Replaces the value by n of its own bytes. */
static enum err keep_range(struct ctx *x, struct tag version, uint16_t from, uint16_t n)
{
    uint8_t value[2 * TAG_WIRE_LEN + 8];
    struct writer w = {.to = {value, sizeof(value)}};

    put_tag(&w, version);
    put_u16(&w, (uint16_t)(TAG_WIRE_LEN + n));
    put_u16(&w, TAG_WIRE_LEN);
    put_tag(&w, version);
    put_u16(&w, from);
    put_u16(&w, n);
    return ask(x, 0,
               (struct client_request){.op = CLIENT_RMW,
                                       .rmw = CLIENT_RMW_SET,
                                       .key = text("k"),
                                       .value = {value, w.len},
                                       .expect_len = TAG_WIRE_LEN,
                                       .terms.when = CLIENT_IF_VERSION,
                                       .is_patch = true});
}

static void test_a_patch_applies_only_within_its_own_base(void **state)
{
    struct ctx *x = *state;
    const struct tag old = store(x, "abcdefgh"), current = store(x, "01234567");

    assert_int_equal(keep_range(x, old, 0, 4), ERR_CONFLICT);
    assert_int_equal(keep_range(x, current, 6, 3), ERR_CONFLICT);
    assert_int_equal(keep_range(x, current, 5, 3), OK);
    assert_int_equal(ask(x, 1, (struct client_request){.op = CLIENT_GET, .key = text("k")}), OK);
    assert_true(bytes_equal((struct bytes){x->body, x->body_n}, text("567")));
}

static void test_an_intent_is_no_base(void **state)
{
    struct ctx *x = *state;
    const struct tag version = store(x, "01234567");
    const struct txn_step step = {
        .kind = TXN_PLACE,
        .notice = {.record = 1, .ticket = 1, .number = 1, .patience_ms = TXN_PATIENCE_MS_MIN}};
    uint8_t place[TXN_PLACE_LEN];

    assert_int_equal(ask(x, 0,
                         (struct client_request){.op = CLIENT_RMW,
                                                 .rmw = CLIENT_RMW_TXN,
                                                 .key = text("k"),
                                                 .value = txn_step_encode(&step, place)}),
                     OK);
    assert_int_equal(keep_range(x, version, 8, TXN_PLACE_LEN), ERR_CONFLICT);
    assert_int_equal(keep_range(x, tag_after(version, 1), 8, TXN_PLACE_LEN), ERR_CONFLICT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_patch_applies_only_within_its_own_base, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_intent_is_no_base, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
