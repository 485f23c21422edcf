// SPDX-License-Identifier: Apache-2.0
/* Whatever decodes encodes to the very same bytes. */
#include "common/check.h"
#include "trusted/wire/look_wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void ask(struct bytes in)
{
    static struct look_ask m;
    uint8_t head[LOOK_ASK_HEAD_LEN];
    size_t n = sizeof(head);

    if (look_ask_decode(in, &m) != OK) {
        return;
    }
    if (m.fence_id != 0) { /* TXN-32 */
        struct bytes prefix;

        CHECK(in.p[0] == LOOK_FLAGS_OWN_FENCE && m.is_fence && !m.values);
        while (look_prefix_next(&m.prefixes, &prefix)) {
        }
        CHECK(m.prefixes.n == 0);
        return;
    }
    look_ask_encode_head(
        (m.values ? LOOK_FLAG_VALUES : 0U) | (m.may_be_long ? LOOK_FLAG_LONG : 0U) |
            (m.is_fence ? LOOK_FLAG_FENCE : 0U) | (m.times ? LOOK_FLAG_TIMES : 0U) |
            (m.proofs.n != 0 ? LOOK_FLAG_PROOFS : 0U) | (m.known.n != 0 ? LOOK_FLAG_KNOWN : 0U) |
            (m.spans_groups ? LOOK_FLAG_GROUPS : 0U),
        m.n | (m.copies.n != 0 ? LOOK_IS_CHECK : 0U), head);
    CHECK(memcmp(head, in.p, sizeof(head)) == 0);
    for (uint32_t i = 0; i < m.n; i++) {
        CHECK(m.keys[i].p == in.p + n + 2);
        n += 2 + m.keys[i].n;
    }
    CHECK((m.copies.n == 0) == (m.runs.n == 0) && m.runs.n % CHECK_RUN_LEN == 0 &&
          (m.copies.n == 0 || m.copies.n == (size_t)m.n * CHECK_COPY_LEN));
    CHECK(n + m.proofs.n + m.known.n + m.copies.n + m.runs.n == in.n &&
          (m.known.n == 0 || m.known.n == (size_t)m.n * TAG_WIRE_LEN) &&
          (m.proofs.n == 0 || m.proofs.n == (size_t)m.n * LOOK_PROOF_LEN));
}

static void answer(struct bytes in, bool values, uint32_t keys_n)
{
    static struct look_item items[LOOK_KEYS_MAX];
    uint8_t head[LOOK_WITNESS_MAX + LOOK_VALUE_ITEM_LEN];
    struct bytes rest = in;
    struct look_witness w;
    size_t n;

    if (look_witness_decode(&rest, &w) != OK) {
        return;
    }
    n = look_witness_encode(&w, head);
    CHECK(n + rest.n == in.n && memcmp(head, in.p, n) == 0);
    CHECK(!look_witnesses_agree(&w, &w)); /* nobody is two */
    if (look_items_decode(rest, values, keys_n, items) != OK) {
        return;
    }
    for (uint32_t i = 0; i < keys_n; i++) {
        size_t len = look_item_encode_head(&items[i], values, (uint32_t)items[i].value.n, head);

        CHECK(memcmp(head, in.p + n, len) == 0);
        n += len + items[i].value.n;
    }
    CHECK(n == in.n);
}

static void check_items(struct bytes in, bool values)
{
    struct reader r = {.rest = in};
    uint8_t head[LOOK_VALUE_ITEM_LEN];
    struct check_item m;

    for (const uint8_t *at = in.p; check_item_next(&r, values, &m); at = r.rest.p) {
        if (m.is_same) {
            CHECK(r.rest.p == at + 1 && *at == CHECK_SAME);
            continue;
        }
        const size_t len = look_item_encode_head(&m.look, values, (uint32_t)m.look.value.n, head);

        if (m.ends_ms != 0) {
            head[0] += CHECK_EXPIRING - LOOK_LIVE;
        }
        head[0] |= m.is_recent ? CHECK_IS_RECENT : 0;
        CHECK(memcmp(head, at, len) == 0 && (m.look.state == LOOK_LIVE || m.ends_ms == 0));
        CHECK(r.rest.p == at + len + m.look.value.n + (m.ends_ms != 0 ? LOOK_TIME_LEN : 0));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > 1) {
        struct bytes in = {data + 1, size - 1};

        ask(in);
        check_items(in, (data[0] & 1) != 0);
        answer(in, (data[0] & 1) != 0, 1 + (data[0] >> 1) % LOOK_KEYS_MAX);
    }
    return 0;
}
