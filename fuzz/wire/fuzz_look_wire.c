// SPDX-License-Identifier: Apache-2.0
/* Whatever decodes encodes to the very same bytes. */
#include "common/check.h"
#include "trusted/wire/read_wire.h"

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
        (m.values ? LOOK_FLAG_VALUES : 0U) | (m.relay ? LOOK_FLAG_RELAY : 0U) |
            (m.may_be_long ? LOOK_FLAG_LONG : 0U) | (m.is_fence ? LOOK_FLAG_FENCE : 0U) |
            (m.times ? LOOK_FLAG_TIMES : 0U) | (m.proofs.n != 0 ? LOOK_FLAG_PROOFS : 0U) |
            (m.known.n != 0 ? LOOK_FLAG_KNOWN : 0U) | (m.spans_groups ? LOOK_FLAG_GROUPS : 0U),
        m.n, head);
    CHECK(memcmp(head, in.p, sizeof(head)) == 0);
    for (uint32_t i = 0; i < m.n; i++) {
        CHECK(m.keys[i].p == in.p + n + 2);
        n += 2 + m.keys[i].n;
    }
    CHECK(n + m.proofs.n + m.known.n == in.n &&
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

static void atomic_read(struct bytes in, bool is_check)
{
    struct read_request m;
    struct reader keys;

    if (read_request_decode(in, is_check, &m) != OK) {
        return;
    }
    keys = (struct reader){.rest = m.keys};
    for (uint32_t i = 0; i < m.n; i++) {
        const struct bytes key = read_key_next(&keys);

        CHECK(key.n >= 1 && key.n <= KEY_MAX);
    }
    CHECK(reader_done(&keys) && m.versions_n <= m.n);
    CHECK(READ_HEAD_LEN + m.keys.n + m.known.n + (is_check ? READ_CHECK_HEAD_LEN : 0U) +
              m.versions.n ==
          in.n);
}

static void atomic_results(struct bytes in, bool has_times)
{
    struct reader r = {.rest = in};
    uint8_t head[LOOK_VALUE_ITEM_LEN];
    struct read_result m;

    for (const uint8_t *at = in.p; read_result_next(&r, has_times, &m); at = r.rest.p) {
        const uint32_t len = m.is_known ? READ_VALUE_KNOWN : (uint32_t)m.item.value.n;

        CHECK(memcmp(head, at, look_item_encode_head(&m.item, true, len, head)) == 0);
        CHECK(m.item.state < LOOK_ASK && (m.item.state == LOOK_LIVE || len == 0));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > 1) {
        struct bytes in = {data + 1, size - 1};

        ask(in);
        atomic_read(in, (data[0] & 1) != 0);
        atomic_results(in, (data[0] & 1) != 0);
        answer(in, (data[0] & 1) != 0, 1 + (data[0] >> 1) % LOOK_KEYS_MAX);
    }
    return 0;
}
