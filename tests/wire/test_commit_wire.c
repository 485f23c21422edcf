// SPDX-License-Identifier: Apache-2.0
/* STG-1, STG-3: the items of a staged commit, and the messages that carry them. */
#include "tests/wire/wire_test.h"
#include "trusted/wire/client_wire.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/disk_wire.h"
#include "trusted/wire/peer_wire.h"

#include <stdcountof.h>

#define TAG "\x01\0\0\0\0\0\0\0\x02\0\0\0\x03\0\0\0"
#define GC "\x04\0\0\0"
#define NAME "\x05\0\0\0\0\0\0\0\x06\0\0\0\0\0\0\0\x07\0"
#define BLIND "\x01\x00\x01\0\x01\0\0\0kv"
#define FULL "\xc5\x02\x03\0\x02\0\0\0" TAG "\x08\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0keyva"

static const struct tag tag = {.ts = 1, .writer = 2, .rmwc = 3};

static struct bytes encode(const struct commit_item *m)
{
    static uint8_t to[2 * KEY_MAX];
    struct writer w = {.to = {to, sizeof(to)}};

    commit_item_put_head(&w, m);
    put_bytes(&w, m->value);
    assert_false(w.failed);
    assert_int_equal(w.len, commit_item_len(m));
    return (struct bytes){to, w.len};
}

static bool is_taken(struct commit_item m)
{
    struct reader r = {.rest = encode(&m)};
    const bool is_good = commit_item_next(&r, &m);

    assert_true(is_good != r.failed);
    return is_good;
}

static void test_golden_items(void **state)
{
    struct reader r = {.rest = LITERAL(FULL BLIND)};
    struct commit_item m;

    (void)state;
    assert_true(commit_item_next(&r, &m));
    assert_int_equal(m.flags,
                     COMMIT_WRITES | COMMIT_IF_VERSION | COMMIT_SETS_TTL | COMMIT_CHECKS_TTL);
    assert_true(m.form == 2 && tag_compare(m.base, tag) == 0 && m.ttl_ms == 8 && m.left_ms == 9);
    assert_bytes(m.key, LITERAL("key"));
    assert_bytes(m.value, LITERAL("va"));
    assert_bytes(encode(&m), LITERAL(FULL));

    assert_true(commit_item_next(&r, &m)); /* Nothing of the first item may stay. */
    assert_true(m.form == 0 && tag_is_zero(m.base) && m.ttl_ms == 0 && m.left_ms == 0);
    assert_bytes(encode(&m), LITERAL(BLIND));
    assert_false(commit_item_next(&r, &m));
    assert_false(r.failed);
}

static void test_every_truncation_fails(void **state)
{
    const struct bytes whole = LITERAL(FULL);

    (void)state;
    for (size_t n = 1; n < whole.n; n++) {
        uint8_t *copy = exact_copy(whole.p, n);
        struct reader r = {.rest = {copy, n}};

        assert_false(commit_item_next(&r, &(struct commit_item){0}));
        assert_true(r.failed);
        free(copy);
    }
}

static void test_items_that_are_none(void **state)
{
    enum { PUT = COMMIT_WRITES, DELETE = PUT | COMMIT_DELETES, READ = COMMIT_IF_VERSION };
    static const uint8_t long_key[KEY_MAX + 1];
    const struct bytes k = LITERAL("k"), v = LITERAL("v");
    const struct commit_item good[] = {
        {.flags = PUT, .key = {long_key, KEY_MAX}},
        {.flags = DELETE | COMMIT_IF_ABSENT, .key = k},
        {.flags = READ | COMMIT_CHECKS_TTL, .key = k},
        {.flags = PUT | READ | COMMIT_IS_PATCH | COMMIT_KEEPS_TTL, .key = k, .value = v},
        {.flags = PUT | COMMIT_SETS_TTL, .ttl_ms = TTL_MS_MAX, .key = k, .form = VALUE_KIND_MAX},
    };
    const struct commit_item bad[] = {
        {.key = k},
        {.flags = PUT},
        {.flags = PUT, .key = {long_key, KEY_MAX + 1}},
        {.flags = PUT, .key = commit_key()},
        {.flags = PUT | COMMIT_SETS_TTL, .ttl_ms = TTL_MS_MAX + 1, .key = k},
        {.flags = READ, .key = k, .value = v},
        {.flags = DELETE, .key = k, .value = v},
        {.flags = DELETE | COMMIT_SETS_TTL, .key = k},
        {.flags = COMMIT_KEEPS_TTL, .key = k},
        {.flags = PUT | COMMIT_IS_PATCH, .key = k, .value = v},
        {.flags = COMMIT_IF_ABSENT | COMMIT_CHECKS_TTL, .key = k},
        {.flags = PUT, .key = k, .form = VALUE_KIND_MAX + 1},
        {.flags = PUT | COMMIT_IF_VERSION, .key = k, .form = COMMIT_IS_PLAIN},
    };

    (void)state;
    for (size_t i = 0; i < countof(good); i++) {
        assert_true(is_taken(good[i]));
    }
    for (size_t i = 0; i < countof(bad); i++) {
        if (is_taken(bad[i])) {
            fail_msg("item %zu is taken", i);
        }
    }
}

static void test_golden_name(void **state)
{
    struct reader r = {.rest = LITERAL(NAME)};
    const struct write_name name = commit_name_get(&r);
    uint8_t to[COMMIT_NAME_LEN];
    struct writer w = {.to = {to, sizeof(to)}};

    (void)state;
    assert_true(!r.failed && r.rest.n == 0);
    assert_true(name.lane == 5 && name.end_ms == 6 && name.number == 7 && name.claim == 0);
    commit_name_put(&w, &name);
    assert_bytes((struct bytes){to, w.len}, LITERAL(NAME));
}

static void test_the_tag_of_a_result(void **state)
{
    const struct tag commit = {.ts = 50, .writer = 9};
    struct commit_item m = {.flags = COMMIT_WRITES};

    (void)state;
    assert_int_equal(tag_compare(commit_result_tag(&m, commit), commit), 0);
    m.flags |= COMMIT_IF_VERSION;
    assert_int_equal(
        tag_compare(commit_result_tag(&m, commit), (struct tag){50, 9 | TAG_CREATED, 1}), 0);
    m.base = tag;
    assert_int_equal(tag_compare(commit_result_tag(&m, commit), (struct tag){1, 2, 4}), 0);
}

static void check_question(struct bytes golden, enum peer_ask_kind kind, bool decides)
{
    uint8_t head[PEER_ASK_HEAD_MAX];
    struct peer_ask m;
    size_t head_len;

    assert_int_equal(peer_ask_decode(golden, &m), OK);
    assert_true(m.kind == kind && m.decides == decides && tag_compare(m.tag, tag) == 0);
    assert_bytes(m.value, LITERAL(NAME BLIND));
    head_len = peer_ask_encode_head(&m, head);
    assert_bytes((struct bytes){head, head_len}, (struct bytes){golden.p, golden.n - m.value.n});
    for (size_t n = 0; n < head_len; n++) {
        assert_int_equal(peer_ask_decode((struct bytes){golden.p, n}, &m), ERR_MALFORMED);
    }
}

static void test_golden_questions_and_records(void **state)
{
    (void)state;
    check_question(LITERAL("\x1b" GC TAG NAME BLIND), PEER_STAGE, false);
    check_question(LITERAL("\x1c" GC "\x00" TAG NAME BLIND), PEER_SPREAD, false);
    check_question(LITERAL("\x1c" GC "\x20" TAG NAME BLIND), PEER_SPREAD, true);
    assert_int_equal(DISK_NOTES, 10);
    assert_int_equal(DISK_COMMIT, 11);
}

/* STG-50, STG-54 */
static void test_golden_questions_of_a_path(void **state)
{
    const struct bytes with_stamps = LITERAL("\x21" GC TAG "\x04\x12\x04\0" GC NAME BLIND);
    const struct bytes release = LITERAL("\x1c" GC "\x30" TAG NAME BLIND);
    struct peer_ask m;

    (void)state;
    check_question(LITERAL("\x21" GC TAG "\x04\x12\0\0" NAME BLIND), PEER_STAGE_ON, false);
    assert_int_equal(peer_ask_decode(with_stamps, &m), OK);
    assert_true(m.home == 4 && m.path == 0x12 && !m.is_spread);
    assert_bytes(m.key, LITERAL(GC));
    assert_bytes(m.value, LITERAL(NAME BLIND));
    for (size_t n = 0; n <= with_stamps.n - LITERAL(NAME BLIND).n; n++) {
        assert_int_equal(peer_ask_decode((struct bytes){with_stamps.p, n}, &m), ERR_MALFORMED);
    }
    check_question(release, PEER_SPREAD, true);
    assert_int_equal(peer_ask_decode(release, &m), OK);
    assert_true(m.is_spread);
}

static void test_a_path_has_its_home_and_a_further_member(void **state)
{
    const struct bytes bad[] = {LITERAL("\x21" GC TAG "\x04\x10\0\0" NAME BLIND),
                                LITERAL("\x21" GC TAG "\x04\x03\0\0" NAME BLIND),
                                LITERAL("\x21" GC TAG "\x07\x81\0\0" NAME BLIND),
                                LITERAL("\x21" GC TAG "\x01\x82\0\0" NAME BLIND),
                                LITERAL("\x21" GC TAG "\xff\x03\0\0" NAME BLIND)};
    struct peer_ask m;

    (void)state;
    for (size_t i = 0; i < countof(bad); i++) {
        assert_int_equal(peer_ask_decode(bad[i], &m), ERR_MALFORMED);
    }
}

/* STG-52 */
static void test_golden_answer_of_the_middle(void **state)
{
    const struct bytes golden = LITERAL("\x11\x06" TAG);
    struct peer_answer m;
    uint8_t again[32];
    size_t len;

    (void)state;
    assert_int_equal(peer_answer_decode(golden, &m), OK);
    assert_true(m.kind == PEER_STAGED && m.path == 6 && tag_compare(m.tag, tag) == 0);
    assert_int_equal(peer_answer_encode(&m, (struct mbytes){again, sizeof(again)}, &len), OK);
    assert_bytes((struct bytes){again, len}, golden);
    for (size_t n = 0; n < golden.n; n++) {
        assert_int_equal(peer_answer_decode((struct bytes){golden.p, n}, &m), ERR_MALFORMED);
    }
    assert_int_equal(peer_answer_decode(LITERAL("\x11\0" TAG), &m), ERR_MALFORMED);
    assert_int_equal(peer_answer_decode(LITERAL("\x11\x86" TAG), &m), ERR_MALFORMED);
}

static void test_a_request_has_only_the_key_of_commits(void **state)
{
    const struct client_request good = {.op = CLIENT_RMW,
                                        .rmw = CLIENT_RMW_COMMIT,
                                        .timeout_ms = 1,
                                        .key = commit_key(),
                                        .value = LITERAL(BLIND)};
    struct client_request bad[] = {good, good, good, good};

    (void)state;
    assert_true(client_request_is_legal(&good));
    bad[0].key = LITERAL("k");
    bad[1].delta = 1;
    bad[2].expect_len = 1;
    bad[3].terms.ttl_ms = 1;
    for (size_t i = 0; i < countof(bad); i++) {
        assert_false(client_request_is_legal(&bad[i]));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_golden_items),
        cmocka_unit_test(test_every_truncation_fails),
        cmocka_unit_test(test_items_that_are_none),
        cmocka_unit_test(test_golden_name),
        cmocka_unit_test(test_the_tag_of_a_result),
        cmocka_unit_test(test_golden_questions_and_records),
        cmocka_unit_test(test_golden_questions_of_a_path),
        cmocka_unit_test(test_a_path_has_its_home_and_a_further_member),
        cmocka_unit_test(test_golden_answer_of_the_middle),
        cmocka_unit_test(test_a_request_has_only_the_key_of_commits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
