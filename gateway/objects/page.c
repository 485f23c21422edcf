// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/page.h"

#include "common/prefetch.h"

/* Zero, which no child has, if the slot is damaged. */
static ALWAYS_INLINE uint32_t end_of_child(const struct page *p, uint32_t i)
{
    struct bytes slot = {0};
    uint32_t end = 0;

    if (page_slot(p, i, &slot) && slot.n >= sizeof(end)) {
        memcpy(&end, slot.p, sizeof(end));
    }
    return end;
}

uint32_t page_hidden_bytes(const struct page *inner, uint32_t i)
{
    const size_t at = PAGE_HEAD + (size_t)inner->n * PAGE_OFFSET;
    struct reader r = {0};

    r.failed = page_offset(inner, 0) != at + inner->n * sizeof(uint32_t) ||
               !bytes_slice(inner->bytes, at + i * sizeof(uint32_t), sizeof(uint32_t), &r.rest);
    return get_u32(&r);
}

void page_prefetch_slots(const struct page *p)
{
    const uint32_t step = p->n / 16 + 1;

    for (uint32_t i = 0; i < p->n; i += step) {
        const size_t offset = page_offset(p, i);

        if (offset + PAGE_CHILD_HEAD < p->bytes.n) {
            __builtin_prefetch(p->bytes.p + offset);
            __builtin_prefetch(p->bytes.p + offset + PAGE_CHILD_HEAD);
        }
    }
    PREFETCHES_COUNT();
}

bool page_open(struct bytes bytes, const struct subtree *as, struct page *ret)
{
    struct reader r = {.rest = bytes};

    ret->bytes = bytes;
    ret->marks = NULL;
    ret->level = get_u8(&r);
    ret->n = get_u16(&r);
    if (!reader_has(&r, (size_t)ret->n * PAGE_OFFSET) || ret->n == 0 || ret->level != as->level) {
        return false;
    }
    return as->count == (ret->level == 0 ? ret->n : end_of_child(ret, ret->n - 1));
}

bool page_entries(const struct page *leaf, uint32_t from, uint32_t to, struct entry *ret)
{
    struct page own; /* The stores below cannot change a local copy, so it stays in registers. */

    own = *leaf;
    for (uint32_t i = from; i < to; i++, ret++) {
        struct bytes key, value;

        if (!page_entry(&own, i, &key, &value)) {
            return false;
        }
        ret->key = key;
        ret->value = value;
    }
    return true;
}

/* Splits what follows the fixed part of an inner slot. */
static ALWAYS_INLINE bool get_separator_and_table(struct bytes slot, struct bytes *ret_separator,
                                                  struct bytes *ret_table)
{
    const size_t n = slot.n < PAGE_CHILD_HEAD ? SIZE_MAX : slot.p[PAGE_CHILD_HEAD - 1];

    if (n > PAGE_SEPARATOR_MAX || n > slot.n - PAGE_CHILD_HEAD) {
        return false;
    }
    *ret_separator = (struct bytes){slot.p + PAGE_CHILD_HEAD, n};
    *ret_table = (struct bytes){slot.p + PAGE_CHILD_HEAD + n, slot.n - PAGE_CHILD_HEAD - n};
    return true;
}

bool page_child(const struct page *inner, uint32_t i, struct child *ret, uint32_t *ret_from)
{
    struct __attribute__((packed)) {
        uint32_t end;
        uint64_t serial, bytes;
        uint32_t count;
    } head;
    struct bytes slot = {0};

    *ret = (struct child){.base.level = (uint8_t)(inner->level - 1)};
    *ret_from = i == 0 ? 0 : end_of_child(inner, i - 1);
    if (!page_slot(inner, i, &slot) ||
        !get_separator_and_table(slot, &ret->base.separator, &ret->table)) {
        return false;
    }
    memcpy(&head, slot.p, sizeof(head));
    ret->count = head.end - *ret_from;
    ret->base.serial = head.serial;
    ret->base.bytes = head.bytes;
    ret->base.count = head.count;
    return head.end > *ret_from && head.end <= end_of_child(inner, inner->n - 1) && head.count > 0;
}

/* Tables do not overlap, so neither do their marks. */
static size_t first_mark(const struct page *inner, const struct child *c)
{
    return (size_t)(c->table.p - inner->bytes.p) / TABLE_MARK_BYTES;
}

static bool scan_child(const struct child *c, struct table_place *marks)
{
    struct reader r = {.rest = c->table};
    struct table_sums sums;

    if (c->table.n == 0) {
        return c->count == c->base.count;
    }
    return table_scan(&r, UINT32_MAX, c->base.count, marks, &sums) && reader_done(&r) &&
           table_weight(sums) == c->count;
}

bool page_scanned_child(const struct page *inner, uint32_t i, struct child *ret, uint32_t *ret_from)
{
    if (!page_child(inner, i, ret, ret_from)) {
        return false;
    }
    if (inner->marks == NULL) {
        return scan_child(ret, NULL);
    }
    ret->marks = inner->marks + first_mark(inner, ret);
    return true;
}

bool page_mark_tables(const struct page *inner, struct table_place *marks)
{
    struct child c;
    uint32_t from;

    for (uint32_t i = 0; i < inner->n; i++) {
        if (!page_child(inner, i, &c, &from) || !scan_child(&c, marks + first_mark(inner, &c))) {
            return false;
        }
    }
    return true;
}

bool page_child_separator(const struct page *inner, uint32_t i, struct bytes *ret)
{
    struct bytes slot = {0}, table;
    struct reader r;
    struct piece first;

    if (!page_slot(inner, i, &slot) || !get_separator_and_table(slot, ret, &table)) {
        return false;
    }
    if (table.n == 0 || table.p[0] == 0) {
        return true;
    }
    r = (struct reader){.rest = table};
    get_piece(&r, &first);
    if (!first.is_run) {
        *ret = page_separator(piece_key(&first));
    }
    return !r.failed;
}

struct bytes child_separator(const struct child *c)
{
    struct table_reader table = table_open(c);
    struct piece first;

    return table_next(&table, &first) && !first.is_run ? page_separator(piece_key(&first))
                                                       : c->base.separator;
}

bool page_child_at(const struct page *inner, uint32_t rank, uint32_t *ret_i)
{
    uint32_t low = 0, high = inner->n;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;

        if (end_of_child(inner, middle) <= rank) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *ret_i = low;
    return low < inner->n;
}
