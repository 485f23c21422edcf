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

/* What an element asks of a counter: this register is to have at least this rank. */
struct hll_update {
    unsigned index, rank;
};

/* Replaces `old_n` bytes of a value by `n` new ones. */
struct hll_edit {
    size_t at, old_n, n;
    uint8_t bytes[12];
};

enum hll_effect { HLL_UNCHANGED, HLL_EDITED, HLL_NEEDS_DECODING };

struct hll_update hll_update_for(struct bytes element);

/* ---- the stored form ---- */

bool hll_has_header(struct bytes value);
/* The functions below take a value with a header. Returns false if it has no valid count. */
bool hll_cached_count(struct bytes value, int64_t *ret);
/* Returns false if the value is damaged. */
bool hll_count_stored(struct bytes value, int64_t *ret);
bool hll_is_dense(struct bytes value);
/* Finds the edit that applies an update. HLL_NEEDS_DECODING: the value is damaged, or has to
 * become dense. */
enum hll_effect hll_find_edit(struct bytes value, struct hll_update u, struct hll_edit *ret);
/* The edit that marks the count in the header as stale. */
struct hll_edit hll_stale_header(struct bytes value);

/* ---- the decoded form ---- */

/* Returns false if the value is damaged. */
bool hll_merge(struct hll *h, struct bytes value);
/* Returns true if a register has changed. */
bool hll_add(struct hll *h, struct hll_update u);
int64_t hll_count(const struct hll *h);
/* Fills `to`, which is empty. */
void hll_encode(const struct hll *h, struct buffer *to);

#endif
