// SPDX-License-Identifier: Apache-2.0
/* The bytes in which kinds travel (KND-1, KND-3, KND-4). */
#include "tests/wire/wire_test.h"
#include "trusted/wire/batch_wire.h"
#include "trusted/wire/client_wire.h"
#include "trusted/wire/look_wire.h"

#define ZERO_8 "\0\0\0\0\0\0\0\0"
#define TAG_1 "\1\0\0\0\0\0\0\0" ZERO_8

static void a_head(void **state)
{
    uint8_t head[VALUE_HEAD_LEN];
    const struct bytes value = {head, sizeof(head)};

    (void)state;
    value_head_encode(&(struct value_head){.kind = 4}, head);
    assert_bytes(value, LITERAL(ZERO_8 ZERO_8 "\0\0\0\x40" ZERO_8 ZERO_8));
    assert_true(value_head_is_legal(value) && value_head_decode(head).kind == 4);
    head[VALUE_STOPWATCH_LEN] = 0x80;
    assert_false(value_head_is_legal(value));
}

static void a_request(void **state)
{
    uint8_t wire[] = "\xa2\0\5\0\1\0\1\0\x30\0" ZERO_8 "k", head[CLIENT_REQUEST_HEAD_MAX];
    const struct bytes body = {wire, sizeof(wire) - 1};
    struct client_request m;

    (void)state;
    assert_int_equal(client_request_decode(body, &m), OK);
    assert_true(m.op == CLIENT_PUT && m.timeout_ms == 5 && m.terms.kind == 3);
    assert_bytes((struct bytes){head, client_request_encode_head(&m, head)},
                 (struct bytes){wire, body.n - 1});
    wire[0] = 0x80 | CLIENT_GET;
    assert_int_equal(client_request_decode(body, &m), ERR_MALFORMED);
    wire[0] = 0x80 | CLIENT_PUT;
    wire[4] = 2;
    assert_int_equal(client_request_decode(body, &m), ERR_MALFORMED);
}

static void a_response(void **state)
{
    uint8_t wire[] = "\x1b\x50" TAG_1, head[CLIENT_RESPONSE_HEAD_LEN];
    const struct bytes body = {wire, sizeof(wire) - 1};
    struct client_response m;

    (void)state;
    assert_int_equal(client_response_decode(body, &m), OK);
    assert_true(m.status == ERR_WRONG_KIND && m.kind == 5);
    client_response_encode_head(&m, head);
    assert_bytes((struct bytes){head, sizeof(head)}, body);
    wire[0] = ERR_NOT_FOUND;
    assert_int_equal(client_response_decode(body, &m), ERR_MALFORMED);
}

static void a_quorum_read_and_a_page(void **state)
{
    static struct look_item items[LOOK_KEYS_MAX];
    struct scan_page page;
    struct batch_item item;

    (void)state;
    assert_int_equal(look_items_decode(LITERAL("\x21" TAG_1), false, 1, items), OK);
    assert_true(items[0].state == LOOK_LIVE && items[0].kind == 2);
    assert_int_equal(look_items_decode(LITERAL("\x22" TAG_1), false, 1, items), ERR_MALFORMED);
    assert_int_equal(scan_page_decode(LITERAL("\x10\0\0\1\0\4\1\0k"), false, &page), OK);
    assert_true(batch_list_next(&page.list, &item) && item.kind == 4);
    assert_int_equal(scan_page_decode(LITERAL("\x10\0\0\1\0\x08\1\0k"), false, &page),
                     ERR_MALFORMED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_head),
        cmocka_unit_test(a_request),
        cmocka_unit_test(a_response),
        cmocka_unit_test(a_quorum_read_and_a_page),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
