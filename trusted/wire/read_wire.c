// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/read_wire.h"

enum err read_request_decode(struct bytes from, bool is_check, struct read_request *ret)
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
        m.check_len = r.rest.n;
        m.epoch = get_u64(&r);
        m.gc = get_u32(&r);
        m.versions_n = get_u16(&r);
        if ((m.versions_n & READ_CHECK_HAS_PATH) != 0) {
            m.versions_n -= READ_CHECK_HAS_PATH;
            m.path = get_u8(&r);
            r.failed = r.failed || m.path == 0;
        }
        m.versions = get_bytes(&r, (size_t)m.versions_n * LOOK_ITEM_LEN);
        m.stamps = m.spans_shards ? get_rest(&r) : m.stamps;
    }
    if (!reader_done(&r) || m.versions_n > m.n) {
        return ERR_MALFORMED;
    }
    *ret = m;
    return OK;
}

void read_check_put_head(struct writer *w, uint64_t epoch, uint32_t gc, uint16_t n, uint8_t path)
{
    put_u64(w, epoch);
    put_u32(w, gc);
    put_u16(w, path != 0 ? n | READ_CHECK_HAS_PATH : n);
    if (path != 0) {
        put_u8(w, path);
    }
}
