// SPDX-License-Identifier: Apache-2.0
#ifndef GUEST_DISK_SERVE_H
#define GUEST_DISK_SERVE_H

/*
 * Serves a volume to the kernel through FUSE. All files appear as root's, and nothing checks
 * permissions: a guest separates its users by what it mounts for each. The kernel keeps the locks.
 */

#include "guest/disk/volume.h"

/* `mount` is /dev/fd/N, a FUSE device that root has mounted. Returns true once it is unmounted. */
bool serve_volume(struct volume *v, const char *mount);

#endif
