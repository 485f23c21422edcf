// SPDX-License-Identifier: Apache-2.0
#include "cli/image/fat.h"

#include "common/codec.h"

#include <stdlib.h>

enum { BOOT_SECTOR_LEN = 512, FAT12_CLUSTERS = 4085, FAT16_CLUSTERS = 65525, FIRST_CLUSTER = 2 };
enum { TABLE_MAX = 16 << 20, FOLDER_MAX = 2 << 20, FAT32_NOT_MIRRORED = 0x80 };
enum { ENTRY_LEN = 32, NAME_LEN = 11, NAME_END = 0, NAME_DELETED = 0xe5 };
enum { ATTR_LABEL = 0x08, ATTR_FOLDER = 0x10, ATTR_LONG_NAME = 0x0f };

struct volume {
    const struct extent *esp;
    unsigned bits; /* of an entry of the allocation table */
    uint32_t tables_n, clusters_n, cluster_len;
    uint32_t root_cluster; /* FAT32 */
    uint64_t table_at, table_len, root_at, root_len, data_at;
    uint8_t *table;
};

struct entry {
    uint32_t cluster, size;
};

static bool is_power_of_two(uint32_t n)
{
    return n != 0 && (n & (n - 1)) == 0;
}

static enum err allocate(size_t n, uint8_t **ret, struct explain *why)
{
    *ret = calloc(n + 1, 1);
    if (*ret == NULL) {
        explain(why, "there is no memory for %zu bytes of it", n);
        return ERR_IO;
    }
    return OK;
}

static enum err read_geometry(struct volume *v, struct explain *why)
{
    uint8_t boot[BOOT_SECTOR_LEN];
    struct reader r = {.rest = {boot, sizeof(boot)}};
    uint32_t sector, per_cluster, reserved, root_entries, sectors16, sectors32, table16, table32;
    uint32_t flags;
    uint64_t len;

    TRY(extent_read(v->esp, 0, (struct mbytes){boot, sizeof(boot)}, why));
    (void)get_bytes(&r, 11);
    sector = get_u16(&r);
    per_cluster = get_u8(&r);
    reserved = get_u16(&r);
    v->tables_n = get_u8(&r);
    root_entries = get_u16(&r);
    sectors16 = get_u16(&r);
    (void)get_u8(&r);
    table16 = get_u16(&r);
    (void)get_bytes(&r, 8);
    sectors32 = get_u32(&r);
    table32 = get_u32(&r);
    flags = get_u16(&r);
    (void)get_u16(&r);
    v->root_cluster = get_u32(&r);
    if (!is_power_of_two(sector) || sector < 512 || sector > 4096 ||
        !is_power_of_two(per_cluster) || reserved == 0 || v->tables_n == 0 || v->tables_n > 2) {
        return IMAGE_REFUSE(why, "its EFI system partition holds no FAT file system");
    }
    len = (uint64_t)sector * (sectors16 != 0 ? sectors16 : sectors32);
    v->cluster_len = sector * per_cluster;
    v->table_at = (uint64_t)sector * reserved;
    v->table_len = (uint64_t)sector * (table16 != 0 ? table16 : table32);
    v->root_at = v->table_at + v->tables_n * v->table_len;
    v->root_len = (uint64_t)root_entries * ENTRY_LEN;
    v->data_at = v->root_at + v->root_len;
    if (len > v->esp->len || v->data_at >= len || v->table_len > TABLE_MAX) {
        return IMAGE_REFUSE(why, "the FAT file system exceeds its partition, or 16 MiB of table");
    }
    v->clusters_n = (uint32_t)((len - v->data_at) / v->cluster_len);
    v->bits = v->clusters_n < FAT12_CLUSTERS ? 12 : v->clusters_n < FAT16_CLUSTERS ? 16 : 32;
    /* Readers tell FAT32 by different fields, so all of them must agree. */
    if ((v->bits == 32) != (table16 == 0) || (v->bits == 32) != (root_entries == 0) ||
        (v->bits == 32 && (flags & FAT32_NOT_MIRRORED) != 0) || v->root_len % sector != 0 ||
        ((uint64_t)v->clusters_n + FIRST_CLUSTER) * v->bits > v->table_len * 8) {
        return IMAGE_REFUSE(why, "the sizes in the FAT boot sector contradict each other");
    }
    return OK;
}

static enum err read_table(struct volume *v, struct explain *why)
{
    size_t len = (size_t)v->table_len, all = len * v->tables_n;

    TRY(allocate(all, &v->table, why));
    TRY(extent_read(v->esp, v->table_at, (struct mbytes){v->table, all}, why));
    if (v->tables_n == 2 && memcmp(v->table, v->table + len, len) != 0) {
        return IMAGE_REFUSE(why, "the two copies of the file allocation table differ");
    }
    return OK;
}

static uint32_t cluster_mask(const struct volume *v)
{
    return v->bits == 32 ? 0x0fffffffU : (1U << v->bits) - 1;
}

static uint32_t next_cluster(const struct volume *v, uint32_t cluster)
{
    size_t bit = (size_t)cluster * v->bits;
    struct reader r = {.rest = {v->table + bit / 8, (size_t)v->table_len - bit / 8}};
    uint32_t word = v->bits == 32 ? get_u32(&r) : get_u16(&r);

    return (word >> (bit % 8)) & cluster_mask(v);
}

/* All clusters of a chain that holds at most `max` bytes. That bound also ends a loop. */
static enum err read_chain(const struct volume *v, uint32_t first, size_t max, struct mbytes *ret,
                           struct explain *why)
{
    uint32_t cluster = first;
    size_t len = 0;

    do {
        if (cluster < FIRST_CLUSTER || cluster - FIRST_CLUSTER >= v->clusters_n) {
            return IMAGE_REFUSE(why, "a chain of FAT clusters leaves the file system");
        }
        if (len >= max) {
            return IMAGE_REFUSE(why, "a chain of FAT clusters loops, or is longer than its file");
        }
        len += v->cluster_len;
        cluster = next_cluster(v, cluster);
    } while (cluster < cluster_mask(v) - 7);

    TRY(allocate(len, &ret->p, why));
    ret->n = len;
    cluster = first;
    for (size_t at = 0; at < len; at += v->cluster_len) {
        TRY(extent_read(v->esp, v->data_at + (uint64_t)(cluster - FIRST_CLUSTER) * v->cluster_len,
                        (struct mbytes){ret->p + at, v->cluster_len}, why));
        cluster = next_cluster(v, cluster);
    }
    return OK;
}

static bool names_nothing(const uint8_t *entry)
{
    return entry[0] == NAME_END || entry[0] == NAME_DELETED || entry[NAME_LEN] == ATTR_LABEL ||
           memcmp(entry, ".          ", NAME_LEN) == 0 ||
           memcmp(entry, "..         ", NAME_LEN) == 0;
}

/* Entries behind the end mark are checked too, because some readers go on there. */
static enum err only_entry(const struct volume *v, struct mbytes folder, const char *name,
                           bool is_folder, struct entry *ret, struct explain *why)
{
    bool is_found = false, has_ended = false;

    for (size_t at = 0; at < folder.n; at += ENTRY_LEN) {
        const uint8_t *entry = folder.p + at;
        struct reader r = {.rest = {entry + NAME_LEN, ENTRY_LEN - NAME_LEN}};
        uint8_t attributes = get_u8(&r);
        uint32_t high;

        has_ended = has_ended || entry[0] == NAME_END;
        if (names_nothing(entry)) {
            continue;
        }
        if ((attributes & ATTR_LONG_NAME) == ATTR_LONG_NAME) {
            return IMAGE_REFUSE(why, "the EFI system partition has a long file name; it may hold "
                                     "only EFI/BOOT/BOOTX64.EFI");
        }
        if (is_found || has_ended || memcmp(entry, name, NAME_LEN) != 0 ||
            (attributes & (ATTR_FOLDER | ATTR_LABEL)) != (is_folder ? ATTR_FOLDER : 0)) {
            return IMAGE_REFUSE(why,
                                "the EFI system partition has a stray entry '%.11s'; it may "
                                "hold only EFI/BOOT/BOOTX64.EFI",
                                (const char *)entry);
        }
        (void)get_bytes(&r, 8);
        high = get_u16(&r);
        (void)get_u32(&r);
        ret->cluster = get_u16(&r) | (v->bits == 32 ? high << 16 : 0);
        ret->size = get_u32(&r);
        is_found = true;
    }
    return is_found ? OK : IMAGE_REFUSE(why, "it has no EFI/BOOT/BOOTX64.EFI");
}

static enum err read_root(const struct volume *v, struct mbytes *ret, struct explain *why)
{
    if (v->bits == 32) {
        return read_chain(v, v->root_cluster, FOLDER_MAX, ret, why);
    }
    TRY(allocate((size_t)v->root_len, &ret->p, why));
    ret->n = (size_t)v->root_len;
    return extent_read(v->esp, v->root_at, *ret, why);
}

/* `content` holds each folder in turn and then the file; the caller frees it in any case. */
static enum err walk(struct volume *v, size_t max, struct mbytes *content, struct explain *why)
{
    static const char *const path[] = {"EFI        ", "BOOT       ", "BOOTX64 EFI"};
    struct entry e = {0};

    TRY(read_geometry(v, why));
    TRY(read_table(v, why));
    TRY(read_root(v, content, why));
    for (size_t i = 0; i < 3; i++) {
        bool is_folder = i < 2;

        TRY(only_entry(v, *content, path[i], is_folder, &e, why));
        if (!is_folder && (e.size == 0 || e.size > max)) {
            return IMAGE_REFUSE(why, "BOOTX64.EFI is empty, or has more than %zu MiB", max >> 20);
        }
        free(content->p);
        *content = (struct mbytes){0};
        TRY(read_chain(v, e.cluster, is_folder ? FOLDER_MAX : e.size, content, why));
    }
    if (content->n < e.size) {
        return IMAGE_REFUSE(why, "the chain of FAT clusters is shorter than BOOTX64.EFI");
    }
    content->n = e.size;
    return OK;
}

enum err fat_read_loader(const struct extent *esp, size_t max, struct mbytes *ret,
                         struct explain *why)
{
    struct volume v = {.esp = esp};
    struct mbytes content = {0};
    enum err err = walk(&v, max, &content, why);

    free(v.table);
    if (err != OK) {
        free(content.p);
        return err;
    }
    *ret = content;
    return OK;
}
