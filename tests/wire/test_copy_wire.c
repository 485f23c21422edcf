// SPDX-License-Identifier: Apache-2.0
#include "tests/wire/peer_fields.h"
#include "tests/wire/wire_test.h"
#include "trusted/wire/copy_wire.h"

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
    for (size_t i = 0; i < sizeof(entries) / sizeof(entries[0]); i++) {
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_page_entries),
        cmocka_unit_test(test_page_entries_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
