// SPDX-License-Identifier: Apache-2.0
/*
 * The input describes a disk for the converter, as runs of bytes in a disk of zeros: u32 offset, u8
 * length, and the bytes. The converter must stay within the disk, and its result must open.
 * libext2fs has no instrumentation, but AddressSanitizer sees its calls of memcpy and memset.
 */
#include "common/arithmetic.h"
#include "common/check.h"
#include "guest/disk/older/convert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { DISK_BYTES = 256 * VOLUME_BLOCK, RUN_HEAD = 5 };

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

static void fill_disk(const uint8_t *data, size_t size)
{
    memset(disk, 0, DISK_BYTES);
    for (size_t at = 0; at + RUN_HEAD <= size; at += RUN_HEAD + (size_t)data[at + 4]) {
        const size_t n = lesser(data[at + 4], size - at - RUN_HEAD);
        uint32_t offset;

        memcpy(&offset, data + at, sizeof(offset));
        offset %= DISK_BYTES;
        memcpy(disk + offset, data + at + RUN_HEAD, lesser(n, DISK_BYTES - offset));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct device device = {NULL, disk_size, disk_read, disk_write, disk_flush};

    fill_disk(data, size);
    if (convert_ext4(&device) == NULL) {
        struct volume *v = volume_open(&device);

        CHECK(v != NULL);
        volume_free(v);
    }
    return 0;
}
