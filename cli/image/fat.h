// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_IMAGE_FAT_H
#define CLI_IMAGE_FAT_H

/* Reads the boot loader from an EFI system partition: FAT12, FAT16 or FAT32. */

#include "cli/image/extent.h"

/* EFI/BOOT/BOOTX64.EFI, of at most `max` bytes; the caller frees ret->p. It must be the only file:
 * the stub would add others to the initrd, and a second name could make two readers of the
 * partition see different loaders. MALFORMED, IO. */
enum err fat_read_loader(const struct extent *esp, size_t max, struct mbytes *ret,
                         struct explain *why);

#endif
