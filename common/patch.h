// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_PATCH_H
#define COMMON_PATCH_H

/*
 * A patch describes a value by its differences from a base that the receiver has (PCH-1).
 *
 *   patch  length of the value u16 | one or more steps
 *   step   n u16 | n literal bytes | offset u16 | length u16 of the bytes to copy from the base
 *
 * A long patch, begins with a u16 of 0, and has a u32 in place of each u16 above.
 */

#include "common/bytes.h"

enum {
    PATCH_VALUE_MAX = UINT16_MAX, /* of a base and of a result, unless the patch is long */
    PATCH_GAIN_MIN = 128,         /* A patch is sent only if it saves this many bytes. */
};

/* Returns the length of the patch, or 0 if it does not fit into `to`. */
size_t patch_make(struct bytes base, struct bytes value, struct mbytes to);
/* The same for values of any length. It finds only the bytes that have kept their place: the value
 * is expected to be `head_len` new bytes, followed by a changed copy of the base. */
size_t patch_make_long(struct bytes base, struct bytes value, size_t head_len, struct mbytes to);
/* The length of the value that a patch claims to describe, or 0 if no message is that long. */
size_t patch_result_len(struct bytes patch);
/* Returns false unless the patch is well-formed for this base and fills `to` exactly. */
bool patch_apply(struct bytes base, struct bytes patch, struct mbytes to);

#endif
