// SPDX-License-Identifier: Apache-2.0
#include "tests/wire/wire_test.h"
#include "trusted/wire/watch_wire.h"

#include <stdcountof.h>

#define ID "\x07\0\0\0\0\0\0\0"
#define ASK_HEAD "\x09\0\0\0\x01"
#define HEAD "\x01\x02\x09\0\0\0\x04\0\0\0\0\0\0\0\x02\x01"
#define TAG "\x05\0\0\0\0\0\0\0\x06\0\0\0\0\0\0\0"

static void an_ask_has_these_bytes_and_ends_with_an_order(void **state)
{
    const struct bytes golden = LITERAL(ASK_HEAD "\x01" ID "\x01\0k");
    const struct bytes illegal[] = {
        LITERAL("\0\0\0\0\x01"),               /* no generation */
        LITERAL("\x09\0\0\0\x02"),             /* neither first nor not */
        LITERAL(ASK_HEAD "\x01" ID "\0\0"),    /* an empty key */
        LITERAL(ASK_HEAD "\x03" ID "\x01\0k"), /* a drop with a key */
        LITERAL(ASK_HEAD "\x04" ID "\0\0"),
    };
    uint8_t bytes[64];
    struct writer w = {.to = {bytes, sizeof(bytes)}};
    struct watch_ask m;

    (void)state;
    watch_ask_put_head(&w, &(struct watch_ask){.generation = 9, .is_first = true});
    watch_order_put(&w, &(struct watch_order){WATCH_ADD_KEY, 7, LITERAL("k")});
    assert_bytes((struct bytes){bytes, w.len}, golden);
    for (size_t n = 0; n <= golden.n; n++) {
        uint8_t *copy = exact_copy(golden.p, n);

        assert_int_equal(watch_ask_decode((struct bytes){copy, n}, &m),
                         n == golden.n || n == WATCH_ASK_HEAD_LEN ? OK : ERR_MALFORMED);
        free(copy);
    }
    for (size_t i = 0; i < countof(illegal); i++) {
        assert_int_equal(watch_ask_decode(illegal[i], &m), ERR_MALFORMED);
    }
}

static void a_push_has_these_bytes_and_ends_with_a_notice(void **state)
{
    const struct bytes golden = LITERAL(HEAD ID "\x81" TAG "\x08\0\0\0\0\0\0\0\x01\0k");
    uint8_t bytes[128];
    struct writer w = {.to = {bytes, sizeof(bytes)}};

    (void)state;
    watch_head_put(&w, &(struct watch_head){4, 9, 2, 2, WATCH_FEED_OVERFLOWED});
    watch_notice_put(&w, &(struct watch_notice){7, LOOK_LIVE, {5, 6, 0}, 8, LITERAL("k"), true});
    assert_bytes((struct bytes){bytes, w.len}, golden);
    for (size_t n = 0; n <= golden.n; n++) {
        uint8_t *copy = exact_copy(golden.p, n);
        struct reader r = {.rest = {copy, n}};

        assert_int_equal(watch_head_get(&r, &(struct watch_head){0}), n >= WATCH_HEAD_LEN);
        assert_int_equal(watch_notice_get(&r, &(struct watch_notice){0}), n == golden.n);
        assert_int_equal(r.failed, n != golden.n && n != WATCH_HEAD_LEN);
        free(copy);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_ask_has_these_bytes_and_ends_with_an_order),
        cmocka_unit_test(a_push_has_these_bytes_and_ends_with_a_notice),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
