// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/paged_value.h"

#include "common/varint.h"
#include "trusted/wire/root_format.h"

static uint64_t id_of(uint8_t kind, struct bytes root)
{
    return kind != 0 ? object_root_id(root) : 0;
}

static uint64_t deadline_of(uint8_t kind, struct bytes root)
{
    struct reader r = {.rest = root};
    const unsigned flags = get_u8(&r);

    if (kind == 0 || (flags & 1U << ROOT_DEADLINE_TREE) == 0) {
        return 0;
    }
    (void)get_bytes(&r, ((flags & ROOT_HAS_PAGES) != 0 ? ROOT_ID_AND_SERIAL_LEN : 0U));
    return get_u8(&r) >= ROOT_DEADLINE_META_LEN ? get_u64(&r) : 0;
}

bool paged_roots_find(struct bytes value, struct paged_roots *ret)
{
    *ret = (struct paged_roots){.roots[0] = value_body(true, value)};
    if (value_is_intent(value.p)) {
        struct txn_step intent;

        txn_step_decode(ret->roots[0], &intent);
        ret->roots[0] = intent.before;
        ret->roots[1] = intent.value;
        ret->ids[1] = id_of(intent.flags >> TXN_KIND_SHIFT, intent.value);
    }
    ret->ids[0] = id_of(value_kind(true, value.p), ret->roots[0]);
    ret->deadline = deadline_of(value_kind(true, value.p), ret->roots[0]);
    return (ret->ids[0] | ret->ids[1]) != 0;
}

static void skip_pieces(struct reader *r, uint32_t n)
{
    for (; n > 0 && !r->failed; n--) {
        const uint32_t tag = get_varint(r);

        (void)get_bytes(r, tag == 0 ? PIECE_RUN_BYTES - 1 : (size_t)tag - 1 + get_varint(r));
    }
}

uint64_t paged_root_bytes(struct bytes root)
{
    struct reader r = {.rest = root};
    unsigned trees = get_u8(&r) & ~(unsigned)ROOT_HAS_PAGES; /* Each other flag is a tree. */
    uint64_t bytes = 0;

    (void)get_bytes(&r, ROOT_ID_AND_SERIAL_LEN);
    (void)get_bytes(&r, get_u8(&r)); /* the metadata */
    for (; trees != 0 && !r.failed; trees &= trees - 1) {
        const uint32_t head = get_varint(&r);

        if (head % 2 != 0) {
            (void)get_bytes(&r, ROOT_BASE_BYTES_AT);
            bytes += get_u64(&r);
            (void)get_bytes(&r, ROOT_BASE_LEN - ROOT_BASE_BYTES_AT - sizeof(uint64_t));
        }
        skip_pieces(&r, head / 2);
    }
    return bytes;
}
