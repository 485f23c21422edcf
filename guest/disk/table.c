// SPDX-License-Identifier: Apache-2.0
#include "guest/disk/table.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "common/codec.h"

#include <stdlib.h>

enum { SECTOR = 512, CHECKSUM_LEN = 8, LABEL_LEN = 32, HEADER_LEN = 26 };

/* A slot takes a thousandth of the device, within these limits. */
enum { SLOT_BLOCKS_MIN = 4, SLOT_BLOCKS_MAX = 4096 };

static const uint8_t MAGIC[16] = "avocado data 1\n";

static struct mbytes allocate(size_t n)
{
    const struct mbytes buffer = {calloc(1, n + 1), n};

    CHECK(buffer.p != NULL);
    return buffer;
}

/* ---- files ---- */

/* Returns the offset on the device, and limits *length to what is contiguous there. */
static uint64_t locate(const struct file *f, uint64_t offset, size_t *length)
{
    const struct extent e = extents_locate(&f->extents, offset / VOLUME_BLOCK);

    *length = lesser(*length, e.blocks * VOLUME_BLOCK - offset % VOLUME_BLOCK);
    return e.start * VOLUME_BLOCK + offset % VOLUME_BLOCK;
}

void file_load(const struct volume *v, const struct file *f, uint64_t offset, struct mbytes to)
{
    for (size_t done = 0; done < to.n;) {
        size_t n = to.n - done;
        const uint64_t at = locate(f, offset + done, &n);

        v->device.read(v->device.context, at, (struct mbytes){to.p + done, n});
        done += n;
    }
}

void file_store(const struct volume *v, const struct file *f, uint64_t offset, struct bytes from)
{
    for (size_t done = 0; done < from.n;) {
        size_t n = from.n - done;
        const uint64_t at = locate(f, offset + done, &n);

        v->device.write(v->device.context, at, (struct bytes){from.p + done, n});
        done += n;
    }
}

void file_start_tail(struct file *f)
{
    f->tail_start = f->size;
    (void)XXH64_reset(&f->tail_hash, 0);
}

/* ---- the table in memory ---- */

struct volume *table_new(const struct device *device)
{
    struct volume *v = calloc(1, sizeof(*v));

    CHECK(v != NULL);
    CHECK(pthread_mutex_init(&v->lock, NULL) == 0 && pthread_cond_init(&v->changed, NULL) == 0);
    v->device = *device;
    v->files[0].id = VOLUME_ROOT;
    v->files[0].is_folder = true;
    v->files[0].holds = 1;
    v->files_end = 1;
    v->blocks = 1;
    table_update_size(v);
    return v;
}

void table_update_size(struct volume *v)
{
    const uint64_t blocks = v->device.size(v->device.context) / VOLUME_BLOCK;

    if (blocks > v->blocks) {
        space_add(&v->space, (struct extent){v->blocks, blocks - v->blocks});
        v->blocks = blocks;
    }
}

static bool is_valid_name(struct bytes name)
{
    return name.n > 0 && name.n <= VOLUME_NAME_MAX && memchr(name.p, '/', name.n) == NULL &&
           memchr(name.p, '\0', name.n) == NULL &&
           (name.n > 2 || memcmp(name.p, "..", name.n) != 0);
}

struct file *table_add(struct volume *v, size_t index, struct file *folder, struct bytes name)
{
    if (index >= VOLUME_FILES_MAX || v->files[index].id != 0 || !is_valid_name(name)) {
        return NULL;
    }
    struct file *f = &v->files[index];

    f->id = v->files_created++ * VOLUME_FILES_MAX + index + 1;
    f->folder = folder;
    memcpy(f->name, name.p, name.n);
    file_start_tail(f);
    v->files_end = greater(v->files_end, index + 1);
    return f;
}

static size_t table_length(const struct volume *v)
{
    size_t length = HEADER_LEN;

    for (const struct file *f = v->files; f < v->files + v->files_end; f++) {
        if (f->folder != NULL) {
            length += TABLE_FILE_LEN + strlen(f->name) + f->extents.count * TABLE_EXTENT_LEN;
        }
    }
    return length;
}

static size_t slot_length(const struct volume *v)
{
    return v->slots.blocks / 2 * VOLUME_BLOCK;
}

static uint64_t slot_offset(const struct volume *v, uint64_t slot)
{
    return v->slots.start * VOLUME_BLOCK + slot * slot_length(v);
}

size_t table_spare(const struct volume *v)
{
    return slot_length(v) - table_length(v);
}

/* ---- writing ---- */

static void encode_file(const struct volume *v, const struct file *f, struct writer *w)
{
    put_u16(w, (uint16_t)(f - v->files));
    put_u16(w, (uint16_t)(f->folder - v->files));
    put_u8(w, f->is_folder);
    put_u64(w, f->size);
    put_u64(w, f->tail_start);
    put_u64(w, XXH64_digest(&f->tail_hash));
    put_u32(w, (uint32_t)f->extents.count);
    put_u8(w, (uint8_t)strlen(f->name));
    put_bytes(w, (struct bytes){(const uint8_t *)f->name, strlen(f->name)});
}

/* Returns whole blocks on the heap. */
static struct mbytes encode(const struct volume *v)
{
    const size_t length = table_length(v);
    const struct mbytes table = allocate(blocks_for(length) * VOLUME_BLOCK);
    struct writer w = {.to = table, .len = HEADER_LEN};
    uint16_t count = 0;

    for (const struct file *f = v->files; f < v->files + v->files_end; f++) {
        if (f->folder != NULL) {
            encode_file(v, f, &w);
            count++;
        }
    }
    for (const struct file *f = v->files; f < v->files + v->files_end; f++) {
        for (size_t i = 0; f->folder != NULL && i < f->extents.count; i++) {
            put_u64(&w, f->extents.list[i].start);
            put_u64(&w, f->extents.list[i].blocks);
        }
    }
    CHECK(w.len == length && length <= slot_length(v));
    w.len = CHECKSUM_LEN;
    put_u64(&w, length);
    put_u64(&w, v->sequence);
    put_u16(&w, count);
    w.len = 0;
    put_u64(&w, XXH64(table.p + CHECKSUM_LEN, length - CHECKSUM_LEN, 0));
    return table;
}

/* Writes only the blocks that differ, which is usually the first. It keeps the table. */
static void store(struct volume *v, uint64_t slot, struct mbytes table)
{
    const struct mbytes old = v->stored[slot];

    for (size_t at = 0; at < table.n; at += VOLUME_BLOCK) {
        if (at >= old.n || memcmp(old.p + at, table.p + at, VOLUME_BLOCK) != 0) {
            v->device.write(v->device.context, slot_offset(v, slot) + at,
                            (struct bytes){table.p + at, VOLUME_BLOCK});
        }
    }
    free(old.p);
    v->stored[slot] = table;
}

static void commit_now(struct volume *v)
{
    const uint64_t sequence = ++v->sequence;
    const struct mbytes table = encode(v);

    /* The next table is written after this flush, and so can rely on the present tails. */
    for (struct file *f = v->files; f < v->files + v->files_end; f++) {
        if (f->tail_start < f->size) {
            f->tail_sequence = sequence;
            file_start_tail(f);
        }
    }
    v->is_dirty = false;
    (void)pthread_mutex_unlock(&v->lock);
    store(v, sequence % 2, table);
    v->device.flush(v->device.context);
    (void)pthread_mutex_lock(&v->lock);
    v->flushed_sequence = sequence;
    (void)pthread_cond_broadcast(&v->changed);
}

void table_commit(struct volume *v)
{
    const uint64_t needed = v->sequence + v->is_dirty;

    while (v->flushed_sequence < needed) {
        if (v->flushed_sequence < v->sequence) {
            (void)pthread_cond_wait(&v->changed, &v->lock);
        } else {
            commit_now(v);
        }
    }
}

bool table_install(struct volume *v)
{
    const struct extent gap = space_largest(&v->space);
    const uint64_t needed = greater(SLOT_BLOCKS_MIN, blocks_for(2 * table_length(v)));
    const uint64_t possible = lesser(SLOT_BLOCKS_MAX, gap.blocks / 2);
    /* Other programs see an empty partition table, and so do not take the disk for blank. */
    uint8_t sector[SECTOR] = {[SECTOR - 2] = 0x55, 0xaa};
    struct writer w = {.to = {sector, SECTOR}};

    if (possible < needed) {
        return false;
    }
    v->slots = (struct extent){gap.start, 2 * lesser(possible, greater(needed, v->blocks / 1024))};
    for (v->sequence = 1; v->sequence <= 2; v->sequence++) {
        store(v, v->sequence % 2, encode(v));
    }
    v->device.flush(v->device.context);
    put_bytes(&w, (struct bytes){MAGIC, sizeof(MAGIC)});
    put_u64(&w, v->slots.start);
    put_u64(&w, v->slots.blocks);
    put_u64(&w, XXH64(sector, LABEL_LEN, 0));
    v->device.write(v->device.context, 0, (struct bytes){sector, SECTOR});
    v->device.flush(v->device.context);
    return true;
}

/* ---- loading ---- */

static bool load_label(struct volume *v)
{
    uint8_t sector[SECTOR];
    struct reader r = {.rest = {sector + sizeof(MAGIC), SECTOR - sizeof(MAGIC)}};

    v->device.read(v->device.context, 0, (struct mbytes){sector, SECTOR});
    v->slots.start = get_u64(&r);
    v->slots.blocks = get_u64(&r);
    return memcmp(sector, MAGIC, sizeof(MAGIC)) == 0 &&
           get_u64(&r) == XXH64(sector, LABEL_LEN, 0) && v->slots.blocks / 2 >= SLOT_BLOCKS_MIN &&
           v->slots.blocks / 2 <= SLOT_BLOCKS_MAX && space_take(&v->space, v->slots);
}

/* Returns the sequence number, or 0 if the slot has no valid table. The caller frees ret->p. */
static uint64_t load_slot(const struct volume *v, uint64_t slot, struct mbytes *ret)
{
    uint8_t header[HEADER_LEN];
    struct reader r = {.rest = {header, HEADER_LEN}};

    v->device.read(v->device.context, slot_offset(v, slot), (struct mbytes){header, HEADER_LEN});
    const uint64_t checksum = get_u64(&r), length = get_u64(&r), sequence = get_u64(&r);

    if (length < HEADER_LEN || length > slot_length(v) || sequence % 2 != slot ||
        sequence > INT64_MAX) {
        return 0;
    }
    *ret = allocate(length);
    memcpy(ret->p, header, HEADER_LEN);
    v->device.read(v->device.context, slot_offset(v, slot) + HEADER_LEN,
                   (struct mbytes){ret->p + HEADER_LEN, length - HEADER_LEN});
    return checksum == XXH64(ret->p + CHECKSUM_LEN, length - CHECKSUM_LEN, 0) ? sequence : 0;
}

/* What decode_content needs of a file's record. */
struct record {
    struct file *file;
    uint64_t tail_checksum;
    uint32_t extents;
};

static bool decode_file(struct volume *v, struct reader *r, struct record *ret)
{
    const uint16_t index = get_u16(r), folder = get_u16(r);
    const uint8_t is_folder = get_u8(r);
    const uint64_t size = get_u64(r), tail_start = get_u64(r);

    ret->tail_checksum = get_u64(r);
    ret->extents = get_u32(r);
    const struct bytes name = get_bytes(r, get_u8(r));

    if (r->failed || folder >= VOLUME_FILES_MAX || is_folder > 1 || tail_start > size ||
        size - tail_start > TAIL_MAX) {
        return false;
    }
    ret->file = table_add(v, index, &v->files[folder], name);
    if (ret->file == NULL) {
        return false;
    }
    ret->file->is_folder = is_folder;
    ret->file->size = size;
    ret->file->tail_start = tail_start;
    return true;
}

static bool decode_content(struct volume *v, struct reader *r, const struct record *record)
{
    struct file *f = record->file;

    for (uint32_t i = 0; i < record->extents; i++) {
        const uint64_t start = get_u64(r), blocks = get_u64(r);

        if (!space_take(&v->space, (struct extent){start, blocks})) {
            return false;
        }
        extents_append(&f->extents, (struct extent){start, blocks});
    }
    if (!f->folder->is_folder || blocks_for(f->size) > f->extents.blocks) {
        return false;
    }
    const struct mbytes tail = allocate(f->size - f->tail_start);

    file_load(v, f, f->tail_start, tail);
    if (XXH64(tail.p, tail.n, 0) != record->tail_checksum) {
        f->size = f->tail_start;
    }
    free(tail.p);
    file_start_tail(f);
    return true;
}

static bool decode(struct volume *v, struct mbytes table)
{
    struct reader r = {.rest = {table.p, table.n}};

    (void)get_bytes(&r, HEADER_LEN - sizeof(uint16_t));
    const size_t count = get_u16(&r);
    struct record *records = calloc(count + 1, sizeof(*records));
    bool is_valid = true;

    CHECK(records != NULL);
    for (size_t i = 0; is_valid && i < count; i++) {
        is_valid = decode_file(v, &r, &records[i]);
    }
    for (size_t i = 0; is_valid && i < count; i++) {
        is_valid = decode_content(v, &r, &records[i]);
    }
    free(records);
    return is_valid && reader_done(&r);
}

bool table_load(struct volume *v)
{
    static const uint8_t zeros[VOLUME_BLOCK - SECTOR];
    struct mbytes tables[2] = {0};

    if (v->space.blocks == 0 || !load_label(v)) {
        return false;
    }
    v->sequence = greater(load_slot(v, 0, &tables[0]), load_slot(v, 1, &tables[1]));
    v->flushed_sequence = v->sequence;
    const bool is_valid = v->sequence != 0 && decode(v, tables[v->sequence % 2]);

    free(tables[0].p);
    free(tables[1].p);
    if (is_valid) {
        /* A converted disk loses the superblock of ext4 before any other block of it is reused.
         * The flush also covers what a killed predecessor has left in the device's cache. */
        v->device.write(v->device.context, SECTOR, (struct bytes){zeros, sizeof(zeros)});
        v->device.flush(v->device.context);
    }
    return is_valid;
}
