// SPDX-License-Identifier: Apache-2.0
/* The input is the label and a file table of a guest's data disk, and gets right checksums.
 * A volume that opens must stay within its device, and must open again after it was used. */
#include "common/arithmetic.h"
#include "common/check.h"
#include "common/codec.h"
#include "guest/disk/table.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { LABEL_LEN = 32, DISK_BYTES = 48 * VOLUME_BLOCK };

static uint8_t disk[DISK_BYTES];

static uint64_t disk_size(void *context)
{
    (void)context;
    return DISK_BYTES;
}

static void disk_read(void *context, uint64_t offset, struct mbytes to)
{
    (void)context;
    CHECK(offset <= DISK_BYTES && to.n <= DISK_BYTES - offset);
    memcpy(to.p, disk + offset, to.n);
}

static void disk_write(void *context, uint64_t offset, struct bytes from)
{
    (void)context;
    CHECK(offset <= DISK_BYTES && from.n <= DISK_BYTES - offset);
    memcpy(disk + offset, from.p, from.n);
}

static void disk_flush(void *context)
{
    (void)context;
}

static void fill_disk(const uint8_t *label, struct bytes table)
{
    struct writer w = {.to = {disk, DISK_BYTES}};

    memset(disk, 0, DISK_BYTES);
    put_bytes(&w, (struct bytes){label, LABEL_LEN});
    put_u64(&w, XXH64(label, LABEL_LEN, 0));
    w.len = VOLUME_BLOCK + 8;
    put_u64(&w, 16 + table.n);
    put_bytes(&w, table);
    w.len = VOLUME_BLOCK;
    put_u64(&w, XXH64(disk + VOLUME_BLOCK + 8, 8 + table.n, 0));
}

static void use_file(struct volume *v, uint64_t folder, const struct file_status *f)
{
    uint8_t buffer[5000] = {0};
    struct mbytes to = {buffer, sizeof(buffer)};

    (void)volume_read(v, f->id, f->size / 2, &to);
    (void)volume_write(v, f->id, f->size / 2, (struct bytes){buffer, sizeof(buffer)});
    (void)volume_truncate(v, f->id, f->size / 3);
    if (f->name[0] % 2 == 0) {
        (void)volume_remove(v, folder, f->name);
    } else {
        (void)volume_rename(v, folder, f->name, VOLUME_ROOT, "renamed");
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct device device = {NULL, disk_size, disk_read, disk_write, disk_flush};
    struct file_status f;

    if (size < LABEL_LEN) {
        return 0;
    }
    fill_disk(data, (struct bytes){data + LABEL_LEN, lesser(size - LABEL_LEN, DISK_BYTES / 2)});
    struct volume *v = volume_open(&device);

    if (v == NULL) {
        return 0;
    }
    for (size_t i = 0; i < v->files_end; i++) {
        const uint64_t folder = v->files[i].id;

        for (uint64_t cursor = 0; folder != 0 && volume_list(v, folder, &cursor, &f);) {
            use_file(v, folder, &f);
        }
    }
    volume_flush(v);
    const uint64_t free_blocks = volume_usage(v).free_blocks, sequence = v->sequence;

    volume_free(v);
    if (sequence <= INT64_MAX) {
        v = volume_open(&device);
        CHECK(v != NULL && volume_usage(v).free_blocks == free_blocks);
        volume_free(v);
    }
    return 0;
}
