// SPDX-License-Identifier: Apache-2.0
#include "cli/image/gpt.h"

#include "common/codec.h"

enum { MBR_TYPE_AT = 450, MBR_MAGIC_AT = 510, MBR_PROTECTIVE = 0xee, HEADER_CRC_AT = 16 };
enum { GUID_LEN = 16 };

struct header {
    uint64_t first_usable, last_usable, entries_lba;
    uint32_t entries_n, entries_crc;
};

struct partition {
    uint64_t first, sectors;
};

/* C12A7328-F81F-11D2-BA4B-00A0C93EC93B */
static const uint8_t esp_type[GUID_LEN] = {0x28, 0x73, 0x2a, 0xc1, 0x1f, 0xf8, 0xd2, 0x11,
                                           0xba, 0x4b, 0x00, 0xa0, 0xc9, 0x3e, 0xc9, 0x3b};
static const uint8_t unused_type[GUID_LEN] = {0};

uint32_t gpt_crc32(struct bytes b)
{
    uint32_t crc = UINT32_MAX;

    for (size_t i = 0; i < b.n; i++) {
        crc ^= b.p[i];
        for (int bit = 0; bit < 8; bit++) {
            crc = (crc >> 1) ^ ((crc & 1) != 0 ? 0xedb88320U : 0);
        }
    }
    return ~crc;
}

static bool has_protective_mbr(struct bytes start)
{
    return start.n >= GPT_SECTOR && start.p[MBR_TYPE_AT] == MBR_PROTECTIVE &&
           start.p[MBR_MAGIC_AT] == 0x55 && start.p[MBR_MAGIC_AT + 1] == 0xaa;
}

static bool has_signature(struct bytes start)
{
    return start.n >= GPT_SECTOR + 8 && memcmp(start.p + GPT_SECTOR, "EFI PART", 8) == 0;
}

bool gpt_is(struct bytes start)
{
    return has_protective_mbr(start) || has_signature(start);
}

static enum err read_header(const uint8_t raw[static GPT_HEADER_LEN], uint64_t disk_sectors,
                            struct header *ret, struct explain *why)
{
    struct reader r = {.rest = {raw, GPT_HEADER_LEN}};
    uint8_t summed[GPT_HEADER_LEN];
    uint32_t header_len, crc, entry_len;
    uint64_t own_lba, backup_lba;

    (void)get_bytes(&r, 12); /* signature and revision */
    header_len = get_u32(&r);
    crc = get_u32(&r);
    (void)get_u32(&r);
    own_lba = get_u64(&r);
    backup_lba = get_u64(&r);
    ret->first_usable = get_u64(&r);
    ret->last_usable = get_u64(&r);
    (void)get_bytes(&r, GUID_LEN);
    ret->entries_lba = get_u64(&r);
    ret->entries_n = get_u32(&r);
    entry_len = get_u32(&r);
    ret->entries_crc = get_u32(&r);

    memcpy(summed, raw, sizeof(summed));
    memset(summed + HEADER_CRC_AT, 0, sizeof(crc));
    if (header_len != GPT_HEADER_LEN || gpt_crc32((struct bytes){summed, sizeof(summed)}) != crc) {
        return IMAGE_REFUSE(why, "the header of its partition table has a wrong size or checksum");
    }
    if (entry_len != GPT_ENTRY_LEN || ret->entries_n > GPT_ENTRIES_MAX) {
        return IMAGE_REFUSE(why,
                            "its partition table has %u entries of %u bytes; supported are "
                            "up to 128 of 128",
                            ret->entries_n, entry_len);
    }
    if (backup_lba >= disk_sectors) {
        return IMAGE_REFUSE(why, "it is cut off: its partition table describes a larger disk");
    }
    if (own_lba != 1 || ret->entries_lba < 2 || ret->entries_lba >= ret->first_usable ||
        ret->last_usable >= backup_lba || ret->first_usable > ret->last_usable) {
        return IMAGE_REFUSE(why, "the parts of its partition table are out of order");
    }
    return OK;
}

/* Appends the used entries to the event, and finds the system partition among them. */
static enum err read_entries(const struct extent *disk, const struct header *h,
                             const uint8_t *entries, struct gpt *ret, struct explain *why)
{
    struct partition used[GPT_ENTRIES_MAX];
    uint64_t used_n = 0;
    unsigned esps = 0;

    for (uint32_t i = 0; i < h->entries_n; i++) {
        const uint8_t *entry = entries + (size_t)i * GPT_ENTRY_LEN;
        struct reader r = {.rest = {entry + 2 * (size_t)GUID_LEN, 16}};
        uint64_t first = get_u64(&r), last = get_u64(&r);
        struct partition p = {first, last - first + 1};

        if (memcmp(entry, unused_type, GUID_LEN) == 0) {
            continue;
        }
        if (first < h->first_usable || last > h->last_usable || first > last) {
            return IMAGE_REFUSE(why, "partition %u lies outside the disk", i + 1);
        }
        for (size_t k = 0; k < used_n; k++) {
            if (ranges_overlap(p.first, p.sectors, used[k].first, used[k].sectors)) {
                return IMAGE_REFUSE(why, "partition %u overlaps an earlier one", i + 1);
            }
        }
        if (memcmp(entry, esp_type, GUID_LEN) == 0) {
            ret->esp =
                (struct extent){disk->fd, disk->start + first * GPT_SECTOR, p.sectors * GPT_SECTOR};
            esps++;
        }
        used[used_n++] = p;
        memcpy(ret->event + ret->event_len, entry, GPT_ENTRY_LEN);
        ret->event_len += GPT_ENTRY_LEN;
    }
    put_u64(&(struct writer){.to = {ret->event + GPT_HEADER_LEN, sizeof(used_n)}}, used_n);
    return esps == 1 ? OK : IMAGE_REFUSE(why, "it has %u EFI system partitions, not one", esps);
}

enum err gpt_read(const struct extent *disk, struct gpt *ret, struct explain *why)
{
    uint8_t start[GPT_SECTOR + GPT_HEADER_LEN], entries[GPT_ENTRIES_MAX * GPT_ENTRY_LEN];
    struct header h = {0};
    size_t entries_len;

    TRY(extent_read(disk, 0, (struct mbytes){start, sizeof(start)}, why));
    if (!has_protective_mbr((struct bytes){start, sizeof(start)})) {
        return IMAGE_REFUSE(why, "it has no protective MBR, so firmware ignores its partitions");
    }
    if (!has_signature((struct bytes){start, sizeof(start)})) {
        return IMAGE_REFUSE(why, "its second sector of 512 bytes holds no partition table");
    }
    TRY(read_header(start + GPT_SECTOR, disk->len / GPT_SECTOR, &h, why));
    entries_len = (size_t)h.entries_n * GPT_ENTRY_LEN;
    TRY(extent_read(disk, h.entries_lba * GPT_SECTOR, (struct mbytes){entries, entries_len}, why));
    if (gpt_crc32((struct bytes){entries, entries_len}) != h.entries_crc) {
        return IMAGE_REFUSE(why, "the entries of its partition table have a wrong checksum");
    }
    memcpy(ret->event, start + GPT_SECTOR, GPT_HEADER_LEN);
    ret->event_len = GPT_HEADER_LEN + sizeof(uint64_t);
    return read_entries(disk, &h, entries, ret, why);
}
