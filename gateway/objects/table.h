// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_TABLE_H
#define GATEWAY_OBJECTS_TABLE_H

/*
 * Reads a piece table in its stored form, in a root or an inner page. One scan validates it and
 * leaves marks, from which a search by rank or key starts. The other functions take only tables
 * that have passed the scan.
 */

#include "common/check.h"
#include "gateway/objects/pieces.h"

/* A table has a mark for every so many bytes: the place of the piece that holds the last one. */
enum { TABLE_MARK_BYTES = 128 };

/* Where a piece begins, and the rank of its first entry. */
struct table_place {
    uint32_t offset, rank;
};

struct table_sums {
    uint32_t pieces, runs, in_runs;
};

static inline uint32_t table_weight(struct table_sums s)
{
    return s.pieces - s.runs + s.in_runs;
}

/* Reads pieces until `pieces_max` or the reader's end. `marks` may be NULL. False: a piece is cut
 * off, the runs are not in order within the base, or there are 2^32 entries. */
bool table_scan(struct reader *r, uint32_t pieces_max, uint32_t base_count,
                struct table_place *marks, struct table_sums *ret);

/* Decodes the piece at a place, and returns the place of the next one. It sets no links. */
static ALWAYS_INLINE struct table_place table_piece(struct bytes table, struct table_place at,
                                                    struct piece *ret)
{
    const uint8_t *p = table.p + at.offset;

    if (p[0] == 0) {
        uint32_t run[2];

        memcpy(run, p + 1, sizeof(run));
        *ret = (struct piece){.is_run = true, .from = run[0], .n = run[1]};
        at.offset += PIECE_RUN_BYTES;
    } else if ((p[0] | p[1]) < 0x80) {
        *ret = (struct piece){
            .key = p + 2, .key_len = p[0] - 1U, .value = p + 1 + p[0], .value_len = p[1], .n = 1};
        at.offset += 1U + p[0] + p[1];
    } else {
        struct reader r = {.rest = {p, table.n - at.offset}};
        struct piece any;

        get_piece(&r, &any);
        *ret = any;
        at.offset = (uint32_t)(table.n - r.rest.n);
    }
    at.rank += ret->n;
    return at;
}

/* The place of the piece that holds a rank below the table's weight. The search is shortest from a
 * place `near` just before it. `marks` may be NULL. */
struct table_place table_find(struct bytes table, const struct table_place *marks,
                              struct table_place near, uint32_t rank);

#endif
