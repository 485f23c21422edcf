// SPDX-License-Identifier: Apache-2.0
/* The bytes of heads and terms. */
#include "tests/wire/wire_test.h"
#include "trusted/wire/client_wire.h"
#include "trusted/wire/peer_wire.h"
#include "trusted/wire/reap_wire.h"

#include <stdcountof.h>

#define NO_TAG "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"
#define TTL_BYTES "\x38\x37\x36\x35\x34\x33\x32\x31"
#define TTL_OF UINT64_C(0x3132333435363738)

/* EXP-1 */
static void test_headed_value(void **state)
{
    uint8_t b[] = "\x03"
                  "\x07\0\0\0"
                  "\x40" NO_TAG "\x01\x00k" NO_TAG "\0\0\0\x01"
                  "\x07\0\0\0" TTL_BYTES "\0\0\0\0v";
    uint8_t head[VALUE_HEAD_LEN];
    struct peer_ask m;

    (void)state;
    value_head_encode(&(struct value_head){.since = 7, .ttl_ms = TTL_OF}, head);
    assert_memory_equal(head, b + 25, sizeof(head));
    assert_int_equal(peer_ask_decode((struct bytes){b, 25}, &m), ERR_MALFORMED);
    for (size_t n = 1; n <= VALUE_HEAD_LEN + 1; n++) {
        assert_int_equal(peer_ask_decode((struct bytes){b, 25 + n}, &m), OK);
        assert_int_equal(value_is_legal(FORM_OF(&m), m.value, 1), n >= VALUE_HEAD_LEN);
    }
    assert_false(value_is_legal(VALUE_HEADED, m.value, 0));
    b[25 + VALUE_STOPWATCH_LEN] = 9; /* a part of a later level */
    assert_false(value_is_legal(VALUE_HEADED, m.value, 1));
}

/* CLI-40 */
static void test_request_with_terms(void **state)
{
    uint8_t b[] =
        "\xa4\0\x01\0\x01\0\x01\0\x07\0\0\0\0\0\0\0\0\x10\0\0\0\x03\x05" TTL_BYTES "k" NO_TAG;
    /* A put, a plain kind, a delete, a short tag, other conditions, KEEP_TTL, a flag, a
     * sign. */
    const uint8_t faults[][2] = {{0, 0xa2}, {8, 1},  {8, 8},   {17, 15},  {21, 1},
                                 {21, 5},   {22, 2}, {22, 16}, {30, 0x80}};
    const struct bytes whole = {b, sizeof(b) - 1};
    uint8_t head[CLIENT_REQUEST_HEAD_MAX];
    struct client_request m;

    (void)state;
    assert_int_equal(client_request_decode(whole, &m), OK);
    assert_true(m.rmw == CLIENT_RMW_SET && m.terms.when == CLIENT_IF_VERSION &&
                m.terms.ttl_ms == TTL_OF);
    assert_bytes((struct bytes){head, client_request_encode_head(&m, head)}, (struct bytes){b, 31});
    for (size_t n = 0; n < whole.n; n++) {
        assert_int_equal(client_request_decode((struct bytes){b, n}, &m), ERR_MALFORMED);
    }
    for (size_t i = 0; i < countof(faults); i++) {
        uint8_t was = b[faults[i][0]];

        b[faults[i][0]] = faults[i][1];
        assert_int_equal(client_request_decode(whole, &m), ERR_MALFORMED);
        b[faults[i][0]] = was;
    }
}

/* EXP-15 */
static void test_request_with_a_date(void **state)
{
    uint8_t b[] = "\xa2\0\x01\0\x01\0\x01\0\0\0"
                  "\x05\0\0\0\0\0\0\x80"
                  "\x07\0\0\0\0\0\0\0"
                  "k";
    const struct bytes whole = {b, sizeof(b) - 1};
    uint8_t head[CLIENT_REQUEST_HEAD_MAX];
    struct client_request m;

    (void)state;
    assert_int_equal(client_request_decode(whole, &m), OK);
    assert_true(m.op == CLIENT_PUT && m.terms.ttl_ms == 5 && m.terms.sent_date_ms == 7);
    assert_bytes((struct bytes){head, client_request_encode_head(&m, head)}, (struct bytes){b, 26});
    for (size_t n = 0; n < whole.n; n++) {
        assert_int_equal(client_request_decode((struct bytes){b, n}, &m), ERR_MALFORMED);
    }
    for (size_t at = 10; at <= 18; at += 8) { /* Neither may be zero. */
        const uint8_t was = b[at];

        b[at] = 0;
        assert_int_equal(client_request_decode(whole, &m), ERR_MALFORMED);
        b[at] = was;
    }
}

static void test_response_with_ttl(void **state)
{
    uint8_t b[] = "\0\x02" NO_TAG "v" TTL_BYTES;
    struct client_response m;

    (void)state;
    assert_int_equal(client_response_decode((struct bytes){b, sizeof(b) - 1}, &m), OK);
    assert_true(m.value.n == 1 && m.ttl_ms == TTL_OF);
    assert_int_equal(client_response_decode((struct bytes){b, sizeof(b) - 3}, &m), ERR_MALFORMED);
    b[0] = ERR_NOT_FOUND;
    assert_int_equal(client_response_decode((struct bytes){b, sizeof(b) - 2}, &m), ERR_MALFORMED);
}

/* EXP-8 */
static void test_reap(void **state)
{
    uint8_t b[] = "\x02\x07\0\0\0" TTL_BYTES "\x01\0" NO_TAG TTL_BYTES "\x01\0k";
    uint8_t again[sizeof(b) - 1];
    struct writer w = {.to = {again, sizeof(again)}};
    struct batch_item item;
    struct reap_ask m;

    (void)state;
    assert_int_equal(reap_ask_decode((struct bytes){b, sizeof(again)}, &m), OK);
    assert_true(m.step == REAP_PREPARE_EVICTED && m.op.writer == 7 && m.op.number == TTL_OF);
    assert_true(batch_list_next(&m.list, &item) && item.print == TTL_OF);
    assert_bytes(item.key, LITERAL("k"));
    reap_ask_put_head(&w, &m, 1);
    batch_item_put(&w, REAP_ITEMS, &item);
    assert_bytes((struct bytes){again, w.len}, (struct bytes){b, sizeof(again)});
    for (size_t n = 0; n <= sizeof(b); n++) {
        assert_true(n == sizeof(again) || reap_ask_decode((struct bytes){b, n}, &m) != OK);
    }
    b[0] = REAP_STEPS_END;
    assert_int_equal(reap_ask_decode((struct bytes){b, sizeof(again)}, &m), ERR_MALFORMED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_headed_value),
        cmocka_unit_test(test_request_with_terms),
        cmocka_unit_test(test_request_with_a_date),
        cmocka_unit_test(test_response_with_ttl),
        cmocka_unit_test(test_reap),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
