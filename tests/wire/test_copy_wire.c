// SPDX-License-Identifier: Apache-2.0
#include "tests/wire/peer_fields.h"
#include "tests/wire/wire_test.h"
#include "trusted/wire/copy_wire.h"

#include <stdcountof.h>

struct entry_case {
    struct copy_entry e;
    struct bytes golden;
};

static const struct entry_case entries[] = {
    {{.tag = TAG_OF, .key = KEY_OF, .value = {(const uint8_t *)"abc", 3}},
     {(const uint8_t *)"\x00" TAG_BYTES "\x02\x00\x03\x00\x00\x00k\0abc", 28}},
    {{.tag = TAG_OF, .tombstone = true, .follows = true, .key = KEY_OF},
     {(const uint8_t *)"\x09" TAG_BYTES "\x02\x00\x00\x00\x00\x00k\0", 25}},
    {{.tag = TAG_OF, .damaged = true, .key = KEY_OF},
     {(const uint8_t *)"\x02" TAG_BYTES "\x02\x00\x00\x00\x00\x00k\0", 25}},
    {{.accepted = true,
      .ballot = BALLOT_OF,
      .op = OP_OF,
      .key = KEY_OF,
      .value = {(const uint8_t *)"abc", 3}},
     {(const uint8_t *)"\x03" NO_TAG "\x02\x00\x03\x00\x00\x00" BALLOT_BYTES OP_BYTES "k\0abc",
      49}},
    {{.tag = TAG_OF,
      .accepted = true,
      .tombstone = true,
      .ballot = BALLOT_OF,
      .op = OP_OF,
      .key = KEY_OF},
     {(const uint8_t *)"\x04" TAG_BYTES "\x02\x00\x00\x00\x00\x00" BALLOT_BYTES OP_BYTES "k\0",
      46}},
};

/* MEM-7, RMW-16: what a page consists of. */
static void test_page_entries(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(entries); i++) {
        const struct copy_entry *want = &entries[i].e;
        struct bytes golden = entries[i].golden;
        uint8_t to[64];
        struct writer w = {.to = {to, sizeof(to)}};
        struct reader r = {.rest = golden};
        struct copy_entry got;

        copy_entry_put_head(&w, want);
        put_bytes(&w, want->value);
        assert_bytes((struct bytes){to, w.len}, golden);
        assert_true(copy_entry_get(&r, &got));
        assert_true(reader_done(&r));
        assert_int_equal(tag_compare(got.tag, want->tag), 0);
        assert_int_equal(got.tombstone, want->tombstone);
        assert_int_equal(got.damaged, want->damaged);
        assert_int_equal(got.follows, want->follows);
        assert_int_equal(got.accepted, want->accepted);
        assert_true(got.ballot == want->ballot);
        assert_true(rmw_id_equal(got.op, want->op));
        assert_bytes(got.key, want->key);
        assert_bytes(got.value, want->value);
        for (size_t n = 0; n < golden.n; n++) {
            uint8_t *copy = exact_copy(golden.p, n);

            r = (struct reader){.rest = {copy, n}};
            assert_false(copy_entry_get(&r, &got));
            free(copy);
        }
    }
}

/* Kinds that do not exist, values where there are none, and keys without a tag. */
static void test_page_entries_refused(void **state)
{
    uint8_t b[64] = {0};
    struct copy_entry got;
    struct reader r;

    (void)state;
    for (unsigned kind = 1; kind < 256; kind++) {
        memcpy(b, entries[0].golden.p, entries[0].golden.n);
        b[0] = (uint8_t)kind;
        r = (struct reader){.rest = {b, entries[0].golden.n}};
        assert_true(copy_entry_get(&r, &got) == (kind == COPY_FOLLOWS));
    }
    for (unsigned kind = 5; kind < 256; kind++) {
        memcpy(b, entries[4].golden.p, entries[4].golden.n);
        b[0] = (uint8_t)kind;
        r = (struct reader){.rest = {b, sizeof(b)}};
        assert_true(copy_entry_get(&r, &got) == (kind >= 8 && kind <= 10));
    }
    memcpy(b, entries[0].golden.p, entries[0].golden.n);
    memset(b + 1, 0, TAG_WIRE_LEN);
    r = (struct reader){.rest = {b, entries[0].golden.n}};
    assert_false(copy_entry_get(&r, &got));
}

/* MEM-31 */
static void test_range(void **state)
{
    static const uint8_t golden[] = {7, 0, 0, 0,   0,   0, 0, 0, 2,   0,   0, 0, 0, 0, 0, 0,
                                     0, 2, 0, 'a', 'b', 7, 0, 0, 0,   0,   0, 0, 0, 2, 0, 0,
                                     0, 0, 0, 0,   0,   1, 1, 0, 'c', 'z', 1, 0, 0, 1, 0, 0};
    const struct tag tag = {.ts = 7, .writer = 2};
    uint8_t to[sizeof(golden)];
    struct writer w = {.to = {to, sizeof(to)}};
    struct copy_range_ask m = {.high = {(const uint8_t *)"z", 1}, .room = 256};
    struct copy_held held = {0};

    (void)state;
    copy_held_put(&w, &held, (struct bytes){(const uint8_t *)"ab", 2}, tag);
    copy_held_put(&w, &held, (struct bytes){(const uint8_t *)"ac", 2}, tag);
    copy_range_ask_put_end(&w, &m);
    assert_true(!w.failed && w.len == sizeof(golden));
    assert_memory_equal(to, golden, sizeof(golden));
    assert_int_equal(copy_range_ask_decode((struct bytes){golden, sizeof(golden)}, &m), OK);
    assert_true(m.room == 256 && m.high.n == 1 && m.held.n == 41);
    for (size_t n = 1; n <= m.held.n; n++) {
        uint8_t *copy = exact_copy(golden, n);
        struct reader r = {.rest = {copy, n}};

        held = (struct copy_held){0};
        while (copy_held_get(&r, &held)) {
        }
        assert_int_equal(r.failed, n != 21 && n != 41);
        free(copy);
    }
    assert_memory_equal(held.key, "ac", 2);
    held = (struct copy_held){0}; /* The second item shares a byte with a key that is not there. */
    assert_false(copy_held_get(&(struct reader){.rest = {golden + 21, 20}}, &held));
    for (size_t n = 0; n <= COPY_TRAILER_LEN; n++) {
        assert_int_equal(copy_range_ask_decode((struct bytes){golden + sizeof(golden) - n, n}, &m),
                         ERR_MALFORMED);
    }
}

static void test_match(void **state)
{
    static const uint8_t golden[] = {0x16, 0x17, 2, 0xac, 0x02, 7, 100};
    static const uint8_t too_far[] = {0x06, 0x01, 0x80, 0x80, 0x80, 0x80, 0x10};
    struct copy_match m = {.skipped = 2, .tag = {300, 7, 0}, .left_ms = 99, .headed = true};
    uint8_t to[COPY_MATCH_MAX];
    struct writer w = {.to = {to, sizeof(to)}};

    (void)state;
    copy_match_put(&w, &m);
    assert_int_equal(w.len, sizeof(golden));
    assert_memory_equal(to, golden, sizeof(golden));
    assert_false(copy_match_get(&(struct reader){.rest = {too_far, sizeof(too_far)}}, &m));
    for (size_t n = 0; n <= sizeof(golden); n++) {
        assert_int_equal(copy_match_get(&(struct reader){.rest = {golden, n}}, &m),
                         n == sizeof(golden));
    }
    assert_true(m.skipped == 2 && m.tag.ts == 300 && m.tag.writer == 7 && m.left_ms == 99);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_match),
        cmocka_unit_test(test_page_entries),
        cmocka_unit_test(test_range),
        cmocka_unit_test(test_page_entries_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
