// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_STRING_PARTS_H
#define GATEWAY_COMMANDS_STRING_PARTS_H

/* What the commands share that work on parts of a string. */

#include "gateway/engine/pages/string_value.h"

/* Redis refuses a longer string with errors of its own. Ours end earlier (string_fits). */
enum { REDIS_STRING_MAX = 512 << 20 };

/* [first, end) */
struct span {
    uint64_t first, end;
};

/* Cuts Redis' inclusive range, in which -1 is the last of n, to what exists. */
struct span string_span(int64_t first, int64_t last, uint64_t n);

command_handler cmd_bitfield, cmd_lcs;
/* "#3" counts fields of `width` bits, and is refused if that is 0. False: it has replied. */
bool bits_read_offset(struct call *c, struct bytes word, unsigned width, uint64_t *ret);

/* The highest bit of a byte is its first, and zeros follow the string. */
static inline bool bit_at(struct bytes string, uint64_t offset)
{
    return offset / 8 < string.n && (string.p[offset / 8] & 0x80 >> offset % 8) != 0;
}

static inline void bit_set(uint8_t *string, uint64_t offset, bool bit)
{
    const unsigned mask = 0x80U >> offset % 8;

    string[offset / 8] = (uint8_t)(bit ? string[offset / 8] | mask : string[offset / 8] & ~mask);
}

#endif
