// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/read_wire.h"

RESULT read_request_decode(struct bytes from, bool is_check, struct read_request *ret)
{
    struct reader r = {.rest = from};
    const uint8_t flags = get_u8(&r);
    struct read_request m = {.values = (flags & READ_FLAG_VALUES) != 0,
                             .times = (flags & READ_FLAG_TIMES) != 0,
                             .wants_other_partner = (flags & READ_FLAG_OTHER_PARTNER) != 0,
                             .spans_shards = (flags & READ_FLAG_SHARDS) != 0,
                             .n = get_u16(&r)};

    if ((flags & ~READ_FLAGS_ALL) != 0 || m.n < 1 || m.n > READ_KEYS_MAX) {
        return ERR_MALFORMED;
    }
    m.keys = r.rest;
    for (uint32_t i = 0; i < m.n; i++) {
        const struct bytes key = read_key_next(&r);

        if (key.n < 1 || key.n > KEY_MAX) {
            return ERR_MALFORMED;
        }
    }
    m.keys.n -= r.rest.n;
    if ((flags & READ_FLAG_KNOWN) != 0) {
        m.known = get_bytes(&r, (size_t)m.n * TAG_WIRE_LEN);
    }
    if (is_check) {
        m.epoch = get_u64(&r);
        m.gc = get_u32(&r);
        m.versions_n = get_u16(&r);
        m.versions = get_bytes(&r, (size_t)m.versions_n * LOOK_ITEM_LEN);
        m.stamps = m.spans_shards ? get_rest(&r) : m.stamps;
    }
    if (!reader_done(&r) || m.versions_n > m.n) {
        return ERR_MALFORMED;
    }
    *ret = m;
    return OK;
}
