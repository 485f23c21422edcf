// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_IMAGE_EXTENT_H
#define CLI_IMAGE_EXTENT_H

/* A range of an open file: a disk image, or one of its partitions. */

#include "common/bytes.h"
#include "common/result.h"
#include "trusted/config/explain.h"

struct extent {
    int fd;
    uint64_t start, len;
};

/* Fills `to` from offset `at` of the range. MALFORMED: that goes past its end. IO. */
enum err extent_read(const struct extent *e, uint64_t at, struct mbytes to, struct explain *why);

/* Explains what is wrong with an image, and has the value ERR_MALFORMED. */
#define IMAGE_REFUSE(why, ...) (explain((why), __VA_ARGS__), ERR_MALFORMED)

static inline bool ranges_overlap(uint64_t a, uint64_t a_len, uint64_t b, uint64_t b_len)
{
    return a_len != 0 && b_len != 0 && a < b + b_len && b < a + a_len;
}

#endif
