// SPDX-License-Identifier: Apache-2.0
#include "tests/wire/wire_test.h"
#include "trusted/wire/client_wire.h"

#define U32(b) b "\0\0\0"
#define U64(b) U32(b) "\0\0\0\0"

static const struct bytes key = {(const uint8_t *)"k", 1};

/* Intents are stored on disks, so these bytes must not change. */
static void test_intent(void **state)
{
    const uint8_t b[] = "oldnew" U64("\1") U32("\2") U64("\3") U64("\4") "\5\0" U64("\6") U64("\7")
        U64("\10") U32("\11") U32("\12") U64("\13") U32("\3") "\1\1";
    const struct bytes intent = {b, sizeof(b) - 1}, place = {b + 3, intent.n - 3};
    uint8_t again[sizeof(b)];
    struct txn_step m;

    (void)state;
    assert_true(txn_intent_is_legal(intent, 3, 3));
    assert_false(txn_intent_is_legal(intent, 2, 3) || txn_intent_is_legal(intent, 3, 2));
    txn_step_decode(intent, &m);
    assert_true(m.before.n == 3 && m.notice.ticket == 3 && m.commit_proof == 7 && m.ttl_ms == 11);
    assert_true(bytes_equal(txn_step_encode(&m, again), place));
    for (size_t n = 0; n <= intent.n; n++) {
        uint8_t *end = exact_copy(b + intent.n - n, n);

        assert_int_equal(txn_request_is_legal(key, (struct bytes){end, n}), n == place.n);
        free(end);
    }
}

/* TXN-11, TXN-15 */
static void test_steps_keep_to_their_keys_and_show_no_secret(void **state)
{
    uint8_t name[TXN_RECORD_KEY_LEN], room[TXN_PLACE_LEN];
    const struct bytes record = txn_record_key(7, name);

    (void)state;
    for (unsigned kind = 0; kind <= UINT8_MAX; kind++) {
        const struct txn_step step = {.kind = (uint8_t)kind, .notice.ticket = 1};
        struct client_request m = {.op = CLIENT_RMW, .rmw = CLIENT_RMW_TXN, .timeout_ms = 1};

        m.value = txn_step_encode(&step, room);
        m.key = kind < TXN_OPEN ? record : key;
        assert_false(client_request_is_legal(&m));
        m.key = kind < TXN_OPEN ? key : record;
        assert_int_equal(client_request_is_legal(&m), kind >= TXN_PLACE && kind <= TXN_HEARTBEAT);
        m.terms.flags = CLIENT_RETURN_OLD;
        assert_int_equal(client_request_is_legal(&m), kind == TXN_HOLD);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_intent),
        cmocka_unit_test(test_steps_keep_to_their_keys_and_show_no_secret),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
