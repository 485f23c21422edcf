// SPDX-License-Identifier: Apache-2.0
#include "cli/attest/ovmf.h"

enum { RESET_VECTOR_LEN = 32, TRAILER_LEN = 2 + OVMF_GUID_LEN };

static const struct ovmf_guid table_guid = {
    0x96b582de, 0x1fb2, 0x45f7, {0xba, 0xea, 0xa3, 0x66, 0xc5, 0x5a, 0x08, 0x2d}};

void ovmf_put_guid(struct writer *w, const struct ovmf_guid *guid)
{
    put_u32(w, guid->a);
    put_u16(w, guid->b);
    put_u16(w, guid->c);
    put_bytes(w, (struct bytes){guid->d, sizeof(guid->d)});
}

/* Entries are read backwards: each ends in its length and name. The table is such an entry too. */
static struct bytes find(struct bytes within, const struct ovmf_guid *guid)
{
    uint8_t name[OVMF_GUID_LEN] = {0};

    ovmf_put_guid(&(struct writer){.to = {name, sizeof(name)}}, guid);
    while (within.n >= TRAILER_LEN) {
        struct reader r = {.rest = {within.p + within.n - TRAILER_LEN, TRAILER_LEN}};
        size_t n = get_u16(&r);

        if (n < TRAILER_LEN || n > within.n) {
            break;
        }
        within.n -= n;
        if (bytes_equal(r.rest, (struct bytes){name, sizeof(name)})) {
            return (struct bytes){within.p + within.n, n - TRAILER_LEN};
        }
    }
    return (struct bytes){0};
}

uint32_t ovmf_entry(struct bytes image, const struct ovmf_guid *guid)
{
    if (image.n < RESET_VECTOR_LEN) {
        return 0;
    }
    image.n -= RESET_VECTOR_LEN;
    return get_u32(&(struct reader){.rest = find(find(image, &table_guid), guid)});
}

struct bytes ovmf_sections(struct bytes image, const struct ovmf_guid *guid, const char *signature,
                           size_t section_len)
{
    uint32_t from_end = ovmf_entry(image, guid), n;
    struct reader r = {0};

    if (from_end > image.n || !bytes_slice(image, image.n - from_end, from_end, &r.rest) ||
        !bytes_equal(get_bytes(&r, 4), (struct bytes){(const uint8_t *)signature, 4})) {
        return (struct bytes){0};
    }
    (void)get_u32(&r); /* the length, which follows from the number of sections */
    if (get_u32(&r) != 1) {
        return (struct bytes){0};
    }
    n = get_u32(&r);
    return get_bytes(&r, n * section_len);
}
