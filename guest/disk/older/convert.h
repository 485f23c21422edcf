// SPDX-License-Identifier: Apache-2.0
#ifndef GUEST_DISK_OLDER_CONVERT_H
#define GUEST_DISK_OLDER_CONVERT_H

/*
 * Converts the ext4 of release 0.5, which e2fsck has checked, into a volume. The files' blocks stay
 * where they are, and the ext4 is intact until one sector makes the device a volume.
 */

#include "guest/disk/volume.h"

/* Returns NULL, or why it failed. */
const char *convert_ext4(const struct device *device);

#endif
