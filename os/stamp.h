// SPDX-License-Identifier: Apache-2.0
#ifndef OS_STAMP_H
#define OS_STAMP_H

/* Notices that a small file was written or replaced. */

#include <stdbool.h>
#include <stdint.h>

/* Has no padding, so memcmp compares it. */
struct file_stamp {
    uint64_t inode, bytes, changed;
};

/* False, with a stamp of zeros, if the file is not there. */
bool file_stamp(const char *path, struct file_stamp *ret);

#endif
