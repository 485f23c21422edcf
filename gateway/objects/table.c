// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/table.h"

struct scan {
    uint64_t base_done; /* the end of the last run */
    uint64_t in_runs;
    uint32_t runs;
};

/* Returns the size of the piece at the start of `rest`, or more than rest.n if it is damaged. */
static NOINLINE size_t scan_piece(struct scan *s, struct bytes rest)
{
    struct reader r = {.rest = rest};
    struct piece p;

    get_piece(&r, &p);
    if (r.failed || (p.is_run && (p.n == 0 || p.from < s->base_done))) {
        return SIZE_MAX;
    }
    if (p.is_run) {
        s->base_done = (uint64_t)p.from + p.n;
        s->in_runs += p.n;
        s->runs++;
    }
    return rest.n - r.rest.n;
}

bool table_scan(struct reader *r, uint32_t pieces_max, uint32_t base_count,
                struct table_place *marks, struct table_sums *ret)
{
    const struct bytes all = r->rest;
    size_t at = 0, next_mark = marks == NULL ? SIZE_MAX : TABLE_MARK_BYTES;
    uint32_t pieces = 0, rank = 0;
    struct scan s = {0};

    if (r->failed || all.n > UINT32_MAX) {
        return false;
    }
    for (; pieces < pieces_max && at + PIECE_BYTES_MIN <= all.n; pieces++) {
        const uint8_t *p = all.p + at;
        const struct table_place place = {(uint32_t)at, rank};
        size_t size = (size_t)1 + p[0] + p[1];

        rank++;
        if (p[0] == 0 || (p[0] | p[1]) >= 0x80) { /* not an entry with one-byte lengths */
            size = scan_piece(&s, (struct bytes){p, all.n - at});
            rank = (uint32_t)(pieces + 1 - s.runs + s.in_runs);
        }
        if (size > all.n - at) {
            return false;
        }
        for (at += size; at >= next_mark; next_mark += TABLE_MARK_BYTES) {
            *marks++ = place;
        }
    }
    (void)get_bytes(r, at);
    *ret = (struct table_sums){pieces, s.runs, (uint32_t)s.in_runs};
    return s.base_done <= base_count && pieces - s.runs + s.in_runs <= UINT32_MAX;
}

struct table_place table_find(struct bytes table, const struct table_place *marks,
                              struct table_place near, uint32_t rank)
{
    struct table_place at = near.rank <= rank ? near : (struct table_place){0};
    size_t low = at.offset / TABLE_MARK_BYTES;
    size_t high = marks == NULL ? 0 : table.n / TABLE_MARK_BYTES;

    if (low < high && marks[low].rank <= rank) {
        while (low < high) {
            const size_t middle = (low + high) / 2;

            if (marks[middle].rank <= rank) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        at = marks[low - 1];
    }
    for (;;) {
        struct piece p;
        const struct table_place next = table_piece(table, at, &p);

        if (next.rank > rank) {
            return at;
        }
        at = next;
    }
}
