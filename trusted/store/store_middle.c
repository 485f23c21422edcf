// SPDX-License-Identifier: Apache-2.0
/* Divides a range of keys by a separator of the index. */
#include "trusted/store/store_core.h"
#include "trusted/store/store_ref.h"
#include "trusted/store/store_search.h"

static struct bytes separator(struct store_node *node, unsigned at, uint8_t *to)
{
    const struct store_cell c = store_node_cell(node, at, STORE_CHILD_LEN);

    bytes_copy(to, store_node_prefix(node));
    store_node_write_suffix(&c, to + node->prefix_len);
    return (struct bytes){to, node->prefix_len + c.suffix_len};
}

/* The median of the separators between the bounds, in the highest node that has any. */
static struct bytes median(const struct store_index *x, struct bytes low, struct bytes high,
                           uint8_t *to)
{
    uint32_t ref = x->root;

    for (uint32_t level = 0; level < x->depth; level++) {
        struct store_node *node = store_deref(x->heap, ref);
        unsigned first = store_node_route(node, low), end = first;

        while (end < node->n &&
               (high.n == 0 || bytes_compare(separator(node, end, to), high) < 0)) {
            end++;
        }
        if (end > first) {
            return separator(node, (first + end) / 2, to);
        }
        ref = node->first;
        if (first > 0) {
            memcpy(&ref, store_node_payload(node, first - 1), sizeof(ref));
        }
    }
    return (struct bytes){0};
}

struct bytes store_middle(struct store *s, struct bytes low, struct bytes high,
                          uint8_t to[static KEY_MAX + 1])
{
    uint8_t end[STORE_KEY_MAX] = {(uint8_t)(s->part + 1)};
    struct bytes middle;

    if (s->is_part && high.n > 0) {
        end[0] = s->part;
        bytes_copy(end + 1, high);
    }
    high = s->is_part ? (struct bytes){end, high.n + 1} : high;
    low.p = low.n == 0 ? end : low.p; /* The index wants a pointer also with an empty key. */
    middle = median(s->index, store_in_index(s, low), high, to);
    return s->is_part && middle.n > 0 ? (struct bytes){middle.p + 1, middle.n - 1} : middle;
}
