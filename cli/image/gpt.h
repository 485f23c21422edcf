// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_IMAGE_GPT_H
#define CLI_IMAGE_GPT_H

/* The GUID partition table of a disk with sectors of 512 bytes (UEFI specification, chapter 5). */

#include "cli/image/extent.h"

enum { GPT_SECTOR = 512, GPT_HEADER_LEN = 92, GPT_ENTRY_LEN = 128, GPT_ENTRIES_MAX = 128 };

struct gpt {
    struct extent esp; /* the EFI system partition */
    /* What the firmware measures: the header, the number of used entries, and these entries. */
    uint8_t event[GPT_HEADER_LEN + 8 + GPT_ENTRIES_MAX * GPT_ENTRY_LEN];
    size_t event_len;
};

/* Whether a file that begins so is meant to be such a disk, even a damaged one. */
bool gpt_is(struct bytes start);
/* Reads the primary table. MALFORMED also if firmware would repair it from the backup. IO. */
enum err gpt_read(const struct extent *disk, struct gpt *ret, struct explain *why);
uint32_t gpt_crc32(struct bytes b);

#endif
