// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/table.h"

struct scan {
    uint64_t base_done; /* the end of the last run */
    uint64_t in_runs;
    uint32_t runs;
};

static ALWAYS_INLINE bool add_run(struct scan *s, uint32_t from, uint32_t n)
{
    const bool is_in_order = n > 0 && from >= s->base_done;

    s->base_done = (uint64_t)from + n;
    s->in_runs += n;
    s->runs++;
    return is_in_order;
}

/* Returns the size of the piece at the start of `rest`, or SIZE_MAX if it is damaged. */
static NOINLINE size_t scan_piece(struct scan *s, struct bytes rest)
{
    struct reader r = {.rest = rest};
    struct piece p;

    get_piece(&r, &p);
    return r.failed || (p.is_run && !add_run(s, p.from, p.n)) ? SIZE_MAX : rest.n - r.rest.n;
}

/* Passes entries with one-byte lengths, which most are, up to the one that holds the byte before
 * `stop` or is the last of `most`. That one remains. Returns how many it has passed. */
static ALWAYS_INLINE uint32_t skip_short_entries(const uint8_t *table, size_t *at, size_t stop,
                                                 uint32_t most)
{
    size_t offset = *at;
    uint32_t left = most;

    for (; left > 1; left--) {
        const size_t tag = table[offset], value_len = table[offset + 1];
        const size_t next = offset + 1 + tag + value_len;

        if (((tag - 1) | tag | value_len) >= 0x80 || next >= stop) {
            break;
        }
        offset = next;
    }
    *at = offset;
    return most - left;
}

bool table_scan(struct reader *r, uint32_t pieces_max, uint32_t base_count,
                struct table_place *marks, struct table_sums *ret)
{
    const struct bytes all = r->rest;
    size_t at = 0, next_mark = marks == NULL ? SIZE_MAX : TABLE_MARK_BYTES;
    struct scan s = {0};
    uint32_t pieces = 0;

    if (r->failed || all.n > UINT32_MAX) {
        return false;
    }
    while (pieces < pieces_max && at + PIECE_BYTES_MIN <= all.n) {
        const size_t stop = next_mark < all.n - 1 ? next_mark : all.n - 1;
        struct table_place place;
        const uint8_t *p;
        size_t size;

        pieces += skip_short_entries(all.p, &at, stop, pieces_max - pieces);
        place = (struct table_place){(uint32_t)at, (uint32_t)(pieces++ - s.runs + s.in_runs)};
        p = all.p + at;
        if (p[0] == 0 && all.n - at >= PIECE_RUN_BYTES) {
            uint32_t run[2];

            memcpy(run, p + 1, sizeof(run));
            size = add_run(&s, run[0], run[1]) ? PIECE_RUN_BYTES : SIZE_MAX;
        } else if (p[0] != 0 && (p[0] | p[1]) < 0x80) {
            size = (size_t)1 + p[0] + p[1];
        } else {
            size = scan_piece(&s, (struct bytes){p, all.n - at});
        }
        if (size > all.n - at) {
            return false;
        }
        for (at += size; at >= next_mark && marks != NULL; next_mark += TABLE_MARK_BYTES) {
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
