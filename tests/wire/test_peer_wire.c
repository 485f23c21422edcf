// SPDX-License-Identifier: Apache-2.0
#include "tests/wire/peer_fields.h"
#include "tests/wire/wire_test.h"
#include "trusted/wire/peer_wire.h"

#include <stdcountof.h>

struct ask_case {
    struct peer_ask m;
    struct bytes golden;
    bool open_end; /* may carry a value */
};

static const struct ask_case asks[] = {
    {{.kind = PEER_QUERY, .gc = GC_OF, .key = KEY_OF},
     {(const uint8_t *)"\x01" GC_BYTES "\x02\x00k\0", 9},
     false},
    {{.kind = PEER_READ, .gc = GC_OF, .tag = TAG_OF, .key = KEY_OF},
     {(const uint8_t *)"\x02" GC_BYTES TAG_BYTES "\x02\x00k\0", 25},
     false},
    {{.kind = PEER_APPLY,
      .gc = GC_OF,
      .tag = TAG_OF,
      .key = KEY_OF,
      .value = {(const uint8_t *)"vw", 2}},
     {(const uint8_t *)"\x03" GC_BYTES "\x00" TAG_BYTES "\x02\x00k\0vw", 28},
     true},
    {{.kind = PEER_APPLY, .gc = GC_OF, .tag = TAG_OF, .key = KEY_OF},
     {(const uint8_t *)"\x03" GC_BYTES "\x00" TAG_BYTES "\x02\x00k\0", 26},
     true},
    {{.kind = PEER_APPLY, .gc = GC_OF, .tombstone = true, .tag = TAG_OF, .key = KEY_OF},
     {(const uint8_t *)"\x03" GC_BYTES "\x01" TAG_BYTES "\x02\x00k\0", 26},
     false},
    {{.kind = PEER_PREPARE,
      .gc = GC_OF,
      .tag = TAG_OF,
      .ballot = BALLOT_OF,
      .op = OP_OF,
      .key = KEY_OF},
     {(const uint8_t *)"\x04" GC_BYTES "\x00" TAG_BYTES BALLOT_BYTES OP_BYTES "\x02\x00k\0", 47},
     false},
    {{.kind = PEER_ACCEPT,
      .gc = GC_OF,
      .tag = TAG_OF,
      .ballot = BALLOT_OF,
      .op = OP_OF,
      .key = KEY_OF,
      .value = {(const uint8_t *)"vw", 2}},
     {(const uint8_t *)"\x05" GC_BYTES "\x00" TAG_BYTES BALLOT_BYTES OP_BYTES "\x02\x00k\0vw", 49},
     true},
    {{.kind = PEER_ACCEPT,
      .gc = GC_OF,
      .tombstone = true,
      .tag = TAG_OF,
      .ballot = BALLOT_OF,
      .op = OP_OF,
      .key = KEY_OF},
     {(const uint8_t *)"\x05" GC_BYTES "\x01" TAG_BYTES BALLOT_BYTES OP_BYTES "\x02\x00k\0", 47},
     false},
    {{.kind = PEER_COMMIT,
      .gc = GC_OF,
      .tag = TAG_OF,
      .ballot = BALLOT_OF,
      .op = OP_OF,
      .key = KEY_OF},
     {(const uint8_t *)"\x06" GC_BYTES "\x00" TAG_BYTES BALLOT_BYTES OP_BYTES "\x02\x00k\0", 47},
     false},
    {{.kind = PEER_COMMIT,
      .gc = GC_OF,
      .value_given = true,
      .tag = TAG_OF,
      .ballot = BALLOT_OF,
      .op = OP_OF,
      .key = KEY_OF,
      .value = {(const uint8_t *)"v", 1}},
     {(const uint8_t *)"\x06" GC_BYTES "\x02" TAG_BYTES BALLOT_BYTES OP_BYTES "\x02\x00k\0v", 48},
     true},
    {{.kind = PEER_COMMIT,
      .gc = GC_OF,
      .value_given = true,
      .tombstone = true,
      .tag = TAG_OF,
      .ballot = BALLOT_OF,
      .op = OP_OF,
      .key = KEY_OF},
     {(const uint8_t *)"\x06" GC_BYTES "\x03" TAG_BYTES BALLOT_BYTES OP_BYTES "\x02\x00k\0", 47},
     false},
    {{.kind = PEER_COPY, .gc = GC_OF, .tag = TAG_OF, .key = KEY_OF},
     {(const uint8_t *)"\x14" GC_BYTES TAG_BYTES "\x02\x00k\0", 25},
     false},
    {{.kind = PEER_COPY, .gc = GC_OF},
     {(const uint8_t *)"\x14" GC_BYTES NO_TAG "\x00\x00", 23},
     false},
    {{.kind = PEER_COPY_ABSENT, .gc = GC_OF, .key = KEY_OF},
     {(const uint8_t *)"\x15" GC_BYTES NO_TAG "\x02\x00k\0", 25},
     false},
    {{.kind = PEER_COPY_GC, .gc = GC_OF},
     {(const uint8_t *)"\x16" GC_BYTES NO_TAG "\x00\x00", 23},
     false},
    {{.kind = PEER_OFFER,
      .gc = GC_OF,
      .tag = TAG_OF,
      .key = KEY_OF,
      .value = {(const uint8_t *)"vw", 2}},
     {(const uint8_t *)"\x07" GC_BYTES "\x00" TAG_BYTES "\x02\x00k\0vw", 28},
     true},
    {{.kind = PEER_OFFER, .gc = GC_OF, .tombstone = true, .tag = TAG_OF, .key = KEY_OF},
     {(const uint8_t *)"\x07" GC_BYTES "\x01" TAG_BYTES "\x02\x00k\0", 26},
     false},
    {{.kind = PEER_ACCEPT,
      .gc = GC_OF,
      .decides = true,
      .tag = TAG_OF,
      .ballot = BALLOT_OF,
      .op = OP_OF,
      .key = KEY_OF,
      .value = {(const uint8_t *)"vw", 2}},
     {(const uint8_t *)"\x05" GC_BYTES "\x20" TAG_BYTES BALLOT_BYTES OP_BYTES "\x02\x00k\0vw", 49},
     true},
    {{.kind = PEER_LEASE, .gc = GC_OF, .tag = TAG_OF, .key = KEY_OF},
     {(const uint8_t *)"\x0d" GC_BYTES TAG_BYTES "\x02\x00k\0", 25},
     false},
    {{.kind = PEER_DIRECT,
      .gc = GC_OF,
      .tag = TAG_OF,
      .ballot = BALLOT_OF,
      .op = OP_OF,
      .key = KEY_OF,
      .value = {(const uint8_t *)"vw", 2}},
     {(const uint8_t *)"\x11" GC_BYTES "\x00" TAG_BYTES BALLOT_BYTES OP_BYTES "\x02\x00k\0vw", 49},
     true},
    {{.kind = PEER_COMMIT,
      .gc = GC_OF,
      .tag = TAG_OF,
      .ballot = BALLOT_OF,
      .op = {.number = BALLOT_OF, .writer = GC_OF, .owner = 1, .skipped = 7},
      .key = KEY_OF},
     {(const uint8_t *)"\x06" GC_BYTES "\x00" TAG_BYTES BALLOT_BYTES
                       "\xfe\x07\x01" GC_BYTES BALLOT_BYTES "\x02\x00k\0",
      49},
     false},
};

struct answer_case {
    struct peer_answer m;
    struct bytes golden;
    bool open_end;
};

static const struct answer_case answers[] = {
    {{.kind = PEER_TAG, .tag = TAG_OF}, {(const uint8_t *)"\x01" TAG_BYTES, 17}, false},
    {{.kind = PEER_HOLDS, .holds = PEER_HOLDS_SAME, .tag = TAG_OF},
     {(const uint8_t *)"\x02\x01\x00" TAG_BYTES, 19},
     false},
    {{.kind = PEER_HOLDS, .holds = PEER_HOLDS_OLDER, .tag = TAG_OF},
     {(const uint8_t *)"\x02\x02\x00" TAG_BYTES, 19},
     false},
    {{.kind = PEER_HOLDS,
      .holds = PEER_HOLDS_NEWER,
      .tag = TAG_OF,
      .value = {(const uint8_t *)"value", 5}},
     {(const uint8_t *)"\x02\x03\x00" TAG_BYTES "value", 24},
     true},
    {{.kind = PEER_HOLDS, .holds = PEER_HOLDS_NEWER, .tombstone = true, .tag = TAG_OF},
     {(const uint8_t *)"\x02\x03\x01" TAG_BYTES, 19},
     false},
    {{.kind = PEER_HOLDS, .holds = PEER_HOLDS_DAMAGED, .tag = TAG_OF},
     {(const uint8_t *)"\x02\x04\x00" TAG_BYTES, 19},
     false},
    {{.kind = PEER_APPLIED}, {(const uint8_t *)"\x03", 1}, false},
    {{.kind = PEER_REFUSED, .err = ERR_EPOCH}, {(const uint8_t *)"\x04\x12", 2}, false},
    {{.kind = PEER_INSTANCE, .instance = PEER_ACCEPTED},
     {(const uint8_t *)"\x05\x02\x00"
                       "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"
                       "\0\0\0\0\0\0\0\0"
                       "\0\0\0\0\0\0\0\0\0\0\0\0\0",
      40},
     false},
    {{.kind = PEER_INSTANCE,
      .instance = PEER_PROMISED,
      .holds_base = true,
      .value_given = true,
      .ballot = BALLOT_OF,
      .op = OP_OF,
      .value = {(const uint8_t *)"v", 1}},
     {(const uint8_t *)"\x05\x01\x06"
                       "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0" BALLOT_BYTES OP_BYTES "v",
      41},
     true},
    {{.kind = PEER_INSTANCE,
      .instance = PEER_CLOSED,
      .helped = true,
      .committed = true,
      .value_given = true,
      .tombstone = true,
      .tag = TAG_OF},
     {(const uint8_t *)"\x05\x04\x1b" TAG_BYTES "\0\0\0\0\0\0\0\0"
                       "\0\0\0\0\0\0\0\0\0\0\0\0\0",
      40},
     false},
    {{.kind = PEER_PAGE, .last = true, .value = {(const uint8_t *)"entries", 7}},
     {(const uint8_t *)"\x14\x01"
                       "entries",
      9},
     true},
    {{.kind = PEER_PAGE}, {(const uint8_t *)"\x14\x00", 2}, true},
    {{.kind = PEER_DECIDED}, {(const uint8_t *)"\x0f", 1}, false},
    {{.kind = PEER_LEFT, .left_ms = BALLOT_OF}, {(const uint8_t *)"\x06" BALLOT_BYTES, 9}, false},
    {{.kind = PEER_HOLDS, .holds = PEER_HOLDS_SAME, .due = true, .tag = TAG_OF},
     {(const uint8_t *)"\x02\x01\x80" TAG_BYTES, 19},
     false},
};

enum { ASKS_N = countof(asks), ANSWERS_N = countof(answers) };

static void ask_refused(const uint8_t *p, size_t n)
{
    uint8_t *copy = exact_copy(p, n);
    struct peer_ask m, nothing;

    memset(&m, 0xa5, sizeof(m));
    memset(&nothing, 0, sizeof(nothing));
    assert_int_equal(peer_ask_decode((struct bytes){copy, n}, &m), ERR_MALFORMED);
    assert_memory_equal(&m, &nothing, sizeof(m));
    free(copy);
}

static void answer_refused(const uint8_t *p, size_t n)
{
    uint8_t *copy = exact_copy(p, n);
    struct peer_answer m, nothing;

    memset(&m, 0xa5, sizeof(m));
    memset(&nothing, 0, sizeof(nothing));
    assert_int_equal(peer_answer_decode((struct bytes){copy, n}, &m), ERR_MALFORMED);
    assert_memory_equal(&m, &nothing, sizeof(m));
    free(copy);
}

static void test_ask_golden(void **state)
{
    (void)state;
    for (size_t i = 0; i < ASKS_N; i++) {
        const struct peer_ask *want = &asks[i].m;
        uint8_t head[PEER_ASK_HEAD_MAX];
        size_t head_n = peer_ask_encode_head(want, head);
        struct peer_ask got;

        assert_int_equal(head_n + want->key.n + want->value.n, asks[i].golden.n);
        assert_memory_equal(head, asks[i].golden.p, head_n);
        assert_int_equal(peer_ask_decode(asks[i].golden, &got), OK);
        assert_int_equal(got.kind, want->kind);
        assert_int_equal(got.gc, want->gc);
        assert_int_equal(got.tombstone, want->tombstone);
        assert_int_equal(tag_compare(got.tag, want->tag), 0);
        assert_int_equal(got.value_given, want->value_given);
        assert_true(got.ballot == want->ballot);
        assert_true(rmw_id_equal(got.op, want->op));
        assert_bytes(got.key, want->key);
        assert_bytes(got.value, want->value);
    }
}

static void test_apply_from_parts(void **state)
{
    (void)state;
    for (enum value_form form = VALUE_PLAIN; form <= VALUE_HEADED; form++) {
        const struct peer_ask m = {.kind = PEER_APPLY,
                                   .gc = 0x01020304,
                                   .tombstone = form == VALUE_TOMBSTONE,
                                   .headed = form == VALUE_HEADED,
                                   .tag = {5, 6, 7},
                                   .key = {(const uint8_t *)"key", 3},
                                   .value = {(const uint8_t *)"v", form != VALUE_TOMBSTONE}};
        uint8_t want[PEER_ASK_HEAD_MAX], got[PEER_APPLY_HEAD_LEN];

        assert_int_equal(peer_ask_encode_head(&m, want), sizeof(got));
        peer_apply_encode_head(m.gc, form, m.tag, m.key.n, got);
        assert_memory_equal(got, want, sizeof(got));
    }
}

static void test_answer_golden(void **state)
{
    (void)state;
    for (size_t i = 0; i < ANSWERS_N; i++) {
        const struct peer_answer *want = &answers[i].m;
        struct bytes golden = answers[i].golden;
        uint8_t to[64];
        size_t n = SIZE_MAX;
        struct peer_answer got;

        assert_int_equal(peer_answer_len(want), golden.n);
        for (size_t room = 0; room < golden.n; room++) {
            assert_int_equal(peer_answer_encode(want, (struct mbytes){to, room}, &n), ERR_TOO_BIG);
            assert_true(n == SIZE_MAX);
        }
        assert_int_equal(peer_answer_encode(want, (struct mbytes){to, golden.n}, &n), OK);
        assert_bytes((struct bytes){to, n}, golden);
        assert_int_equal(peer_answer_decode(golden, &got), OK);
        assert_int_equal(got.kind, want->kind);
        assert_int_equal(got.holds, want->holds);
        assert_int_equal(got.tombstone, want->tombstone);
        assert_int_equal(got.err, want->err);
        assert_int_equal(got.instance, want->instance);
        assert_int_equal(got.value_given, want->value_given);
        assert_int_equal(got.holds_base, want->holds_base);
        assert_int_equal(got.helped, want->helped);
        assert_int_equal(got.committed, want->committed);
        assert_int_equal(got.due, want->due);
        assert_int_equal(got.last, want->last);
        assert_true(got.ballot == want->ballot);
        assert_true(rmw_id_equal(got.op, want->op));
        assert_int_equal(tag_compare(got.tag, want->tag), 0);
        assert_bytes(got.value, want->value);
    }
}

static void test_lengths(void **state)
{
    uint8_t longer[64];

    (void)state;
    for (size_t i = 0; i < ASKS_N; i++) {
        size_t least = asks[i].golden.n - asks[i].m.value.n;

        for (size_t n = 0; n < least; n++) {
            ask_refused(asks[i].golden.p, n);
        }
        memset(longer, 0, sizeof(longer));
        memcpy(longer, asks[i].golden.p, asks[i].golden.n);
        for (size_t n = asks[i].golden.n + 1; !asks[i].open_end && n <= sizeof(longer); n++) {
            ask_refused(longer, n);
        }
    }
    for (size_t i = 0; i < ANSWERS_N; i++) {
        size_t least = answers[i].golden.n - answers[i].m.value.n;

        for (size_t n = 0; n < least; n++) {
            answer_refused(answers[i].golden.p, n);
        }
        memset(longer, 0, sizeof(longer));
        memcpy(longer, answers[i].golden.p, answers[i].golden.n);
        for (size_t n = answers[i].golden.n + 1; !answers[i].open_end && n <= sizeof(longer); n++) {
            answer_refused(longer, n);
        }
    }
}

static void test_unknown_kinds(void **state)
{
    uint8_t b[24] = {0};

    (void)state;
    for (unsigned kind = 0; kind < 256; kind++) {
        unsigned ask = kind & ~(unsigned)PEER_NEEDS_FLUSH;

        b[0] = (uint8_t)kind;
        if ((ask == 0 || ask > PEER_COMMIT) && !peer_ask_is_batch(ask) && ask != PEER_LEASE &&
            ask != PEER_CLOCK && !peer_ask_is_copy(ask)) {
            for (size_t n = 1; n <= sizeof(b); n++) {
                ask_refused(b, n);
            }
        }
        if ((kind == 0 || kind > PEER_DECIDED) && kind != PEER_PAGE && kind != PEER_REAPED) {
            for (size_t n = 1; n <= sizeof(b); n++) {
                answer_refused(b, n);
            }
        }
    }
}

static void test_needs_flush(void **state)
{
    const struct peer_ask read = {
        .kind = PEER_READ, .needs_flush = true, .key = {(const uint8_t *)"k", 1}};
    uint8_t b[PEER_ASK_HEAD_MAX + 1];
    size_t n = peer_ask_encode_head(&read, b);
    struct peer_ask m;

    (void)state;
    b[n++] = 'k';
    assert_int_equal(b[0], 0x42);
    assert_int_equal(peer_ask_decode((struct bytes){b, n}, &m), OK);
    assert_true(m.kind == PEER_READ && m.needs_flush);
}

static void test_reserved_bits(void **state)
{
    uint8_t b[32];

    (void)state;
    memcpy(b, asks[3].golden.p, asks[3].golden.n);
    for (unsigned flags = 2; flags < 256; flags++) {
        b[5] = (uint8_t)flags; /* behind the kind and the stamp */
        ask_refused(b, asks[3].golden.n);
    }
    for (size_t i = 1; i <= 5; i++) { /* the HOLDS answers */
        memcpy(b, answers[i].golden.p, answers[i].golden.n);
        for (unsigned flags = 2; flags < PEER_FLAG_HEADED; flags++) {
            b[2] = (uint8_t)flags;
            answer_refused(b, answers[i].golden.n);
        }
        if (answers[i].m.holds != PEER_HOLDS_NEWER) {
            b[2] = PEER_FLAG_TOMBSTONE;
            answer_refused(b, answers[i].golden.n);
        }
    }
    for (unsigned flags = 2; flags < 256; flags++) {
        b[0] = PEER_PAGE;
        b[1] = (uint8_t)flags;
        answer_refused(b, 2);
    }
    for (size_t i = 5; i <= 10; i++) { /* PREPARE, ACCEPT, COMMIT */
        uint8_t rmw[56];

        memcpy(rmw, asks[i].golden.p, asks[i].golden.n);
        for (unsigned flags = 4; flags < 256; flags++) {
            rmw[5] = (uint8_t)flags;
            if ((flags &
                 ~(3U | PEER_FLAG_HEADED | (rmw[0] == PEER_ACCEPT ? PEER_FLAG_DECIDES : 0))) != 0) {
                ask_refused(rmw, asks[i].golden.n);
            }
        }
        if (rmw[0] != PEER_COMMIT) {
            rmw[5] = PEER_FLAG_VALUE; /* only a COMMIT has the choice */
            ask_refused(rmw, asks[i].golden.n);
        } else {
            rmw[5] = PEER_FLAG_TOMBSTONE; /* a tombstone that does not come along */
            ask_refused(rmw, asks[i].golden.n);
        }
    }
    for (size_t i = 8; i <= 10; i++) { /* the INSTANCE answers */
        uint8_t instance[48];

        memcpy(instance, answers[i].golden.p, answers[i].golden.n);
        for (unsigned flags = 32; flags < PEER_FLAG_HEADED; flags++) {
            instance[2] = (uint8_t)flags;
            answer_refused(instance, answers[i].golden.n);
        }
        instance[2] = PEER_FLAG_TOMBSTONE;
        answer_refused(instance, answers[i].golden.n);
        instance[2] = 0;
        for (unsigned state_n = 0; state_n < 256; state_n++) {
            if (state_n < PEER_PROMISED || state_n > PEER_CLOSED) {
                instance[1] = (uint8_t)state_n;
                answer_refused(instance, answers[i].golden.n);
            }
        }
    }
    memcpy(b, answers[1].golden.p, answers[1].golden.n);
    for (unsigned holds = 0; holds < 256; holds++) {
        if (holds < PEER_HOLDS_SAME || holds > PEER_HOLDS_DAMAGED) {
            b[1] = (uint8_t)holds;
            answer_refused(b, answers[1].golden.n);
        }
    }
}

static void test_refusal_needs_a_reason(void **state)
{
    uint8_t b[2] = {PEER_REFUSED, 0};

    (void)state;
    answer_refused(b, sizeof(b)); /* refused because of OK */
    for (unsigned err = ERR_N; err < 256; err++) {
        b[1] = (uint8_t)err;
        answer_refused(b, sizeof(b));
    }
}

static void test_key_limits(void **state)
{
    size_t n = 1 + 4 + 2 + KEY_MAX + 1;
    uint8_t *b = calloc(1, n);
    struct peer_ask m;

    (void)state;
    assert_non_null(b);
    b[0] = PEER_QUERY;
    ask_refused(b, 7); /* a key of nothing */
    b[5] = KEY_MAX & 0xff;
    b[6] = KEY_MAX >> 8;
    assert_int_equal(peer_ask_decode((struct bytes){b, n - 1}, &m), OK);
    assert_int_equal(m.key.n, KEY_MAX);
    b[5]++;
    ask_refused(b, n);
    free(b);
}

static void test_value_limits(void **state)
{
    size_t n = 1 + 4 + 1 + TAG_WIRE_LEN + 2 + 1 + (size_t)VALUE_MAX + 1;
    uint8_t *b = calloc(1, n + 64);
    struct peer_ask q;
    struct peer_answer a;

    (void)state;
    assert_non_null(b);
    b[0] = PEER_APPLY;
    b[22] = 1; /* key length */
    assert_int_equal(peer_ask_decode((struct bytes){b, n - 1}, &q), OK);
    assert_int_equal(q.value.n, VALUE_MAX);
    assert_int_equal(peer_ask_decode((struct bytes){b, n}, &q), ERR_MALFORMED);
    b[22] = 0;
    b[0] = PEER_HOLDS;
    b[1] = PEER_HOLDS_NEWER;
    n = PEER_HOLDS_HEAD_LEN + (size_t)VALUE_MAX;
    assert_int_equal(peer_answer_decode((struct bytes){b, n}, &a), OK);
    assert_int_equal(a.value.n, VALUE_MAX);
    assert_int_equal(peer_answer_decode((struct bytes){b, n + 1}, &a), ERR_MALFORMED);
    b[0] = PEER_INSTANCE;
    b[1] = PEER_PROMISED;
    b[2] = PEER_FLAG_VALUE;
    n = PEER_INSTANCE_HEAD_LEN + (size_t)VALUE_MAX;
    assert_int_equal(peer_answer_decode((struct bytes){b, n}, &a), OK);
    assert_int_equal(peer_answer_decode((struct bytes){b, n + 1}, &a), ERR_MALFORMED);
    free(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ask_golden),    cmocka_unit_test(test_answer_golden),
        cmocka_unit_test(test_lengths),       cmocka_unit_test(test_unknown_kinds),
        cmocka_unit_test(test_needs_flush),   cmocka_unit_test(test_apply_from_parts),
        cmocka_unit_test(test_reserved_bits), cmocka_unit_test(test_refusal_needs_a_reason),
        cmocka_unit_test(test_key_limits),    cmocka_unit_test(test_value_limits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
