// SPDX-License-Identifier: Apache-2.0
/* Disk images and unified kernel images. Disks are mostly zeroes, so the input is: flags u8, the
 * size of the file u32, then runs of offset u32, length u16 and bytes. A refusal must name its
 * cause, and an accepted command line must be fit for a terminal. */
#include "cli/image/boot.h"
#include "cli/image/gpt.h"
#include "common/check.h"
#include "common/codec.h"

#include <sys/mman.h>
#include <unistd.h>

enum { MEND_CHECKSUMS = 1, SECURE_BOOT = 2, FILE_MAX = 64 << 20, LOADER_MAX = 1 << 16 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* So that the fuzzer reaches what lies behind the checksums of the partition table. */
static void mend_checksums(const struct extent *file)
{
    static uint8_t table[GPT_SECTOR + GPT_ENTRIES_MAX * GPT_ENTRY_LEN];
    struct bytes entries = {table + GPT_SECTOR, sizeof(table) - GPT_SECTOR};

    if (extent_read(file, GPT_SECTOR, (struct mbytes){table, sizeof(table)}, NULL) != OK) {
        return;
    }
    put_u32(&(struct writer){.to = {table + 88, 4}}, gpt_crc32(entries));
    memset(table + 16, 0, 4);
    put_u32(&(struct writer){.to = {table + 16, 4}},
            gpt_crc32((struct bytes){table, GPT_HEADER_LEN}));
    CHECK(pwrite(file->fd, table, GPT_HEADER_LEN, GPT_SECTOR) == GPT_HEADER_LEN);
}

/* A file that is no disk is read whole, which only costs time if it is large. */
static bool is_worth_reading(const struct extent *file)
{
    uint8_t start[2 * GPT_SECTOR];

    return file->len <= LOADER_MAX ||
           (extent_read(file, 0, (struct mbytes){start, sizeof(start)}, NULL) == OK &&
            gpt_is((struct bytes){start, sizeof(start)}));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct boot boot;
    struct reader r = {.rest = {data, size}};
    uint8_t flags = get_u8(&r);
    struct extent file = {memfd_create("image", MFD_CLOEXEC), 0, get_u32(&r) % FILE_MAX};
    struct explain why = {{0}};

    CHECK(file.fd >= 0);
    (void)uki_is(r.rest);
    while (r.rest.n > 0 && !r.failed) {
        off_t at = (off_t)(get_u32(&r) % FILE_MAX);
        struct bytes run = get_bytes(&r, get_u16(&r));

        CHECK(run.n == 0 || pwrite(file.fd, run.p, run.n, at) == (ssize_t)run.n);
    }
    CHECK(ftruncate(file.fd, (off_t)file.len) == 0);
    if ((flags & MEND_CHECKSUMS) != 0) {
        mend_checksums(&file);
    }
    if (is_worth_reading(&file)) {
        enum err err = boot_predict(&file, (flags & SECURE_BOOT) != 0, &boot, &why);

        CHECK(err == OK || (err == ERR_MALFORMED && why.text[0] != '\0'));
        for (const char *c = boot.cmdline; err == OK && *c != '\0'; c++) {
            CHECK(*c >= ' ' && *c <= '~');
        }
    }
    (void)close(file.fd);
    return 0;
}
