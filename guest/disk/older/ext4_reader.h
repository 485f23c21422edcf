// SPDX-License-Identifier: Apache-2.0
#ifndef GUEST_DISK_OLDER_EXT4_READER_H
#define GUEST_DISK_OLDER_EXT4_READER_H

/*
 * Opens the ext4 of release 0.5 for reading. libext2fs takes the sizes of its buffers from the
 * superblock, and checks too few of them. So it gets a copy that was checked here, and never reads
 * the superblock from the disk, which the host can change at any time.
 */

#include "guest/disk/volume.h"

#include <sys/types.h>

#include <ext2fs/ext2fs.h>

/* Returns NULL if it is no such file system. Close it with ext2fs_close_free. Not thread-safe. */
ext2_filsys ext4_open(const struct device *device);

#endif
