// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_node.h"

#include "common/check.h"
#include "trusted/store/store_search.h"

/* Order of a suffix and a cell whose heads are equal. Zero padding made equal what differs in
 * length only, and then the length decides. */
static int compare_tail(struct bytes suffix, const struct store_cell *c)
{
    size_t both = suffix.n < c->suffix_len ? suffix.n : c->suffix_len, at = STORE_HEAD_LEN;

    /* Tails differ early as a rule, so a call of memcmp would cost more than the comparison. */
    for (; at + sizeof(uint64_t) <= both; at += sizeof(uint64_t)) {
        uint64_t ours = store_word_at(suffix.p + at);
        uint64_t theirs = store_word_at(c->tail + (at - STORE_HEAD_LEN));

        if (ours != theirs) {
            return __builtin_bswap64(ours) < __builtin_bswap64(theirs) ? -1 : 1;
        }
    }
    for (; at < both; at++) {
        if (suffix.p[at] != c->tail[at - STORE_HEAD_LEN]) {
            return suffix.p[at] - c->tail[at - STORE_HEAD_LEN];
        }
    }
    return suffix.n < c->suffix_len ? -1 : suffix.n > c->suffix_len;
}

struct store_position store_node_search_tails(struct store_node *x, size_t payload_len,
                                              struct bytes suffix, unsigned first)
{
    uint32_t head = store_head_of(suffix);
    unsigned lo = first, hi = first + 1;

    if (lo == x->n || store_node_head(x, lo) != head) {
        return (struct store_position){lo, false};
    }
    /* As a rule exactly one entry has this head; in nodes without a prefix many may. */
    if (hi < x->n && store_node_head(x, hi) == head) {
        hi = head == UINT32_MAX ? x->n : store_node_bound(x, head + 1);
    }
    while (lo < hi) {
        unsigned mid = (lo + hi) / 2;
        struct store_cell c = store_node_cell(x, mid, payload_len);
        int order = compare_tail(suffix, &c);

        if (order == 0) {
            return (struct store_position){mid, true};
        }
        lo = order > 0 ? mid + 1 : lo;
        hi = order > 0 ? hi : mid;
    }
    return (struct store_position){lo, false};
}

void store_node_init(struct store_node *x, size_t block, struct bytes prefix)
{
    CHECK(block <= UINT16_MAX && prefix.n <= block - sizeof(*x));
    *x = (struct store_node){
        .block = (uint16_t)block,
        .cells = (uint16_t)prefix.n,
        .prefix_len = (uint16_t)prefix.n,
    };
    if (prefix.n > 0) {
        memcpy((uint8_t *)x + block - prefix.n, prefix.p, prefix.n);
    }
}

void store_node_copy(struct store_node *to, size_t block, const struct store_node *from)
{
    CHECK(block <= UINT16_MAX && block >= store_node_used(from));
    memcpy(to, from, sizeof(*from) + (size_t)from->n * STORE_ENTRY_LEN);
    memcpy((uint8_t *)to + block - from->cells, (const uint8_t *)from + from->block - from->cells,
           from->cells);
    to->block = (uint16_t)block;
}

void store_node_insert(struct store_node *x, unsigned i, struct bytes suffix, struct bytes payload)
{
    size_t cost = store_node_cost(payload.n, suffix.n);
    uint16_t distance = (uint16_t)(x->cells + cost - STORE_ENTRY_LEN);
    uint32_t head = store_head_of(suffix);
    uint8_t *entry = x->b + (size_t)i * STORE_ENTRY_LEN;
    uint8_t *p = (uint8_t *)x + x->block - distance;

    CHECK(i <= x->n && store_node_used(x) + cost <= x->block);
    memmove(entry + STORE_ENTRY_LEN, entry, (size_t)(x->n - i) * STORE_ENTRY_LEN);
    memcpy(entry, &head, sizeof(head));
    memcpy(entry + STORE_HEAD_LEN, &distance, sizeof(distance));
    x->n++;
    x->cells = distance;

    memcpy(p, payload.p, payload.n);
    p += payload.n;
    if (suffix.n <= STORE_BRIEF) {
        *p++ = (uint8_t)suffix.n;
    } else {
        *p++ = (uint8_t)(128 | suffix.n >> 8);
        *p++ = (uint8_t)suffix.n;
    }
    if (suffix.n > STORE_HEAD_LEN) {
        memcpy(p, suffix.p + STORE_HEAD_LEN, suffix.n - STORE_HEAD_LEN);
    }
}

void store_node_remove(struct store_node *x, unsigned i, size_t payload_len)
{
    CHECK(i < x->n);
    uint8_t *entry = x->b + (size_t)i * STORE_ENTRY_LEN;
    uint32_t suffix_len = store_node_cell(x, i, payload_len).suffix_len;
    uint16_t len = (uint16_t)(store_node_cost(payload_len, suffix_len) - STORE_ENTRY_LEN);
    uint8_t *cells = (uint8_t *)x + x->block - x->cells;
    const uint8_t *cell = store_node_payload(x, i);
    uint16_t gone = (uint16_t)((uint8_t *)x + x->block - cell);

    memmove(cells + len, cells, (size_t)(cell - cells));
    memmove(entry, entry + STORE_ENTRY_LEN, (size_t)(x->n - i - 1) * STORE_ENTRY_LEN);
    x->n--;
    x->cells = (uint16_t)(x->cells - len);
    for (unsigned k = 0; k < x->n; k++) {
        uint8_t *p = x->b + (size_t)k * STORE_ENTRY_LEN + STORE_HEAD_LEN;
        uint16_t distance;

        memcpy(&distance, p, sizeof(distance));
        if (distance > gone) {
            distance = (uint16_t)(distance - len);
            memcpy(p, &distance, sizeof(distance));
        }
    }
}

void store_node_write_suffix(const struct store_cell *c, uint8_t *to)
{
    uint32_t n = c->suffix_len < STORE_HEAD_LEN ? c->suffix_len : STORE_HEAD_LEN;

    for (uint32_t i = 0; i < n; i++) {
        to[i] = (uint8_t)(c->head >> (24 - 8 * i));
    }
    if (c->suffix_len > STORE_HEAD_LEN) {
        memcpy(to + STORE_HEAD_LEN, c->tail, c->suffix_len - STORE_HEAD_LEN);
    }
}
