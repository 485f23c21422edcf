// SPDX-License-Identifier: Apache-2.0
/* Reads the B-tree of pages. Levels fall by one with each step, so every descent ends. */
#include "gateway/objects/internal.h"

struct page_name page_name_of(uint64_t id, uint64_t serial)
{
    const uint64_t words[] = {__builtin_bswap64(id), __builtin_bswap64(serial)};
    struct page_name name;

    memcpy(name.bytes, words, sizeof(name.bytes));
    return name;
}

uint64_t page_name_id(const struct page_name *name)
{
    uint64_t word;

    memcpy(&word, name->bytes, sizeof(word));
    return __builtin_bswap64(word);
}

bool base_read(struct object *o, const struct subtree *s, struct page *ret)
{
    const struct page_name name = page_name_of(o->id, s->serial);
    struct bytes bytes;

    if (o->failure != OBJECT_OK || o->source.read == NULL ||
        !o->source.read(o->source.context, &name, &bytes)) {
        (void)object_fail(o, OBJECT_UNREAD);
        return false;
    }
    return page_open(bytes, s, ret) || object_fail(o, OBJECT_DAMAGED);
}

bool base_child(struct object *o, const struct page *inner, uint32_t i, struct subtree *ret,
                uint32_t *ret_from)
{
    return page_child(inner, i, ret, ret_from) || object_fail(o, OBJECT_DAMAGED);
}

void base_prefetch(struct object *o, const struct page *inner, uint32_t first, uint32_t end)
{
    while (o->source.prefetch != NULL && first + 1 < end && o->failure == OBJECT_OK) {
        struct page_name names[OBJECT_PREFETCH_MAX];
        struct subtree child;
        uint32_t from;
        size_t n = 0;

        for (; n < OBJECT_PREFETCH_MAX && first < end && base_child(o, inner, first, &child, &from);
             first++) {
            names[n++] = page_name_of(o->id, child.serial);
        }
        o->source.prefetch(o->source.context, names, n);
    }
}

/* Fetches the leaves that are likely to follow leaf i: those that were announced, or as many as
 * have just been read in a row. `from` is the rank at which the inner page begins. */
static void read_ahead(struct object *o, struct tree *t, const struct page *inner, uint32_t i,
                       uint32_t from, uint32_t rank)
{
    const bool is_next = t->leaf.n > 0 && rank == t->leaf_from + t->leaf.n;
    const bool is_previous = t->leaf.n > 0 && rank + 1 == t->leaf_from;
    uint32_t first = i, last = i, ahead, offset;
    struct subtree child;

    t->leaves_in_order = is_next || is_previous ? t->leaves_in_order + 1 : 0;
    if (rank >= t->fetched_from && rank < t->fetched_to) {
        return;
    }
    ahead = t->leaves_in_order < OBJECT_PREFETCH_MAX ? t->leaves_in_order : OBJECT_PREFETCH_MAX;
    if (is_previous) {
        first = i > ahead ? i - ahead : 0;
    } else if (rank >= t->wanted_to) {
        last = i + ahead < inner->n ? i + ahead : inner->n - 1;
    } else if (!page_child_at(inner, t->wanted_to - 1 - from, &last)) {
        last = inner->n - 1;
    }
    if (first < last && base_child(o, inner, first, &child, &t->fetched_from) &&
        base_child(o, inner, last, &child, &offset)) {
        t->fetched_from += from;
        t->fetched_to = from + offset + child.count;
        base_prefetch(o, inner, first, last + 1);
    }
}

static bool find_leaf(struct object *o, struct tree *t, uint32_t rank)
{
    struct subtree s = t->base;
    uint32_t from = 0, i, offset;
    struct page page;

    while (base_read(o, &s, &page)) {
        if (page.level == 0) {
            t->leaf = page;
            t->leaf_from = from;
            return true;
        }
        if (!page_child_at(&page, rank - from, &i) || !page_child(&page, i, &s, &offset)) {
            return object_fail(o, OBJECT_DAMAGED);
        }
        if (page.level == 1) {
            read_ahead(o, t, &page, i, from, rank);
        }
        from += offset;
    }
    return false;
}

bool base_at(struct object *o, struct tree *t, uint32_t rank, struct entry *ret)
{
    if ((rank < t->leaf_from || rank - t->leaf_from >= t->leaf.n) && !find_leaf(o, t, rank)) {
        return false;
    }
    return page_entry(&t->leaf, rank - t->leaf_from, &ret->key, &ret->value) ||
           object_fail(o, OBJECT_DAMAGED);
}

/* Whether the first key below a child is higher than `key`. A separator that was cut may not tell,
 * and then the key itself is read. */
static bool begins_above(struct object *o, struct tree *t, const struct subtree *child,
                         uint32_t from, struct bytes key)
{
    const int order = bytes_compare(child->separator, page_separator(key));
    struct entry first;

    if (order != 0 || child->separator.n < PAGE_SEPARATOR_MAX) {
        return order > 0;
    }
    return base_at(o, t, from, &first) && bytes_compare(first.key, key) > 0;
}

static bool rank_in_leaf(struct object *o, const struct page *leaf, struct bytes key,
                         uint32_t *ret_rank, bool *ret_is_found)
{
    uint32_t low = 0, high = leaf->n;

    *ret_is_found = false;
    while (low < high && !*ret_is_found) {
        const uint32_t middle = low + (high - low) / 2;
        struct entry e;
        int order;

        if (!page_entry(leaf, middle, &e.key, &e.value)) {
            return object_fail(o, OBJECT_DAMAGED);
        }
        order = bytes_compare(e.key, key);
        *ret_is_found = order == 0;
        low = order < 0 ? middle + 1 : order == 0 ? middle : low;
        high = order < 0 ? high : middle;
    }
    *ret_rank = low;
    return true;
}

bool base_rank(struct object *o, struct tree *t, struct bytes key, uint32_t *ret_rank,
               bool *ret_is_found)
{
    struct subtree s = t->base;
    uint32_t from = 0, offset;
    struct page page;

    while (base_read(o, &s, &page)) {
        uint32_t low = 1, high = page.n;

        if (page.level == 0) {
            t->leaf = page;
            t->leaf_from = from;
            if (!rank_in_leaf(o, &page, key, &offset, ret_is_found)) {
                return false;
            }
            *ret_rank = from + offset;
            return true;
        }
        while (low < high) {
            const uint32_t middle = low + (high - low) / 2;

            if (!base_child(o, &page, middle, &s, &offset)) {
                return false;
            }
            if (begins_above(o, t, &s, from + offset, key)) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        if (!base_child(o, &page, low - 1, &s, &offset)) {
            return false;
        }
        from += offset;
    }
    return false;
}
