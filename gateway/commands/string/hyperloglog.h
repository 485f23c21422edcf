// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_STRING_HYPERLOGLOG_H
#define GATEWAY_COMMANDS_STRING_HYPERLOGLOG_H

/*
 * HyperLogLog with Redis' hash function and string format, so that a counter can move between the
 * two and go on. Pure.
 *
 *   header  "HYLL", 0 for dense or 1 for sparse, 3 unused bytes, the cached count in 8 bytes
 *   dense   6 bits for each register, from the lowest bit up
 *   sparse  runs: 00nnnnnn and 01nnnnnn nnnnnnnn are n + 1 zeros, 1vvvvvnn is n + 1 times v + 1
 */

#include "gateway/resp/buffer.h"

enum { HLL_REGISTERS = 1 << 14 };

/* All zero is an empty counter. */
struct hll {
    bool is_dense;
    uint8_t registers[HLL_REGISTERS];
};

bool hll_has_header(struct bytes value);
/* These two take a value with a header. False: it is damaged; it has no valid count. */
bool hll_merge(struct hll *h, struct bytes value);
bool hll_cached_count(struct bytes value, int64_t *ret);

/* True: a register has changed. */
bool hll_add(struct hll *h, struct bytes element);
int64_t hll_count(const struct hll *h);
/* Fills `to`, which is empty. */
void hll_encode(const struct hll *h, struct buffer *to);

#endif
