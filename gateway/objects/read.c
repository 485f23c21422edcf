// SPDX-License-Identifier: Apache-2.0
/* Reads ranges of a tree by rank. One entry is a range of one. */
#include "gateway/objects/internal.h"

enum {
    LOOKAHEAD_LEAVES = 3 * OBJECT_PREFETCH_MAX / 4, /* full ones; most are not */
    NEIGHBOUR_MAX = 8,
    FIRST_BLOCK = 8,
    ENTRIES_PER_POLL = 4,
    LONG_LEAF_BYTES = 2 * OBJECT_PAGE_BYTES,
};

struct reading {
    struct object *object;
    struct tree *tree;
    struct entry *next, *end;
    /* How many entries before and behind these are likely to be read later. */
    uint64_t before, behind;
    bool needs_value;
    /* A block leaves out entries that have a long leaf to themselves, so that its pages take
     * little memory. These are the first and the last such gap. */
    bool skips_long;
    struct entry *first_gap, *last_gap;
};

/* Fetches the pages of a range of the base, and of the entries that are likely to follow. */
static void read_ahead(const struct reading *r, struct range range)
{
    struct tree *t = r->tree;
    uint64_t before = r->before, n = r->behind + (uint64_t)(r->end - r->next), in_leaf;

    if (before + n <= 1 || t->base.level == 0 || r->object->source.prefetch == NULL ||
        (range.from >= t->fetched.from && range.to <= t->fetched.to)) {
        return;
    }
    in_leaf = OBJECT_PAGE_BYTES / (t->base.bytes / t->base.count + 1);
    in_leaf = in_leaf > 0 ? in_leaf : 1;
    /* Leaves may be only a quarter full. */
    if (before + n <= in_leaf / 4 + 1) {
        return;
    }
    before = lesser(lesser(before, LOOKAHEAD_LEAVES * in_leaf), range.from);
    n = lesser(lesser(n, LOOKAHEAD_LEAVES * in_leaf), t->base.count - range.from);
    t->fetched = (struct range){range.from - (uint32_t)before, range.from + (uint32_t)n};
    base_fetch_range(r->object, &t->base, t->fetched);
}

static bool read_leaf(struct reading *r, const struct page *leaf, struct range range)
{
    struct entry *to = r->next;

    if (!page_entries(leaf, range.from, range.to, to)) {
        return object_fail(r->object, OBJECT_DAMAGED);
    }
    r->next += range.to - range.from;
    r->tree->last.bytes = (uint32_t)page_entry_size(r->next[-1].key, r->next[-1].value);
    return true;
}

static bool read_child(struct reading *r, const struct child *c, struct table_place *near,
                       struct range range);

static bool read_subtree(struct reading *r, const struct subtree *s, struct range range)
{
    struct finger *f;

    if (r->skips_long && s->count == 1 && s->level == 0 &&
        (s->bytes > LONG_LEAF_BYTES || is_large_leaf(s))) {
        r->last_gap = r->next++;
        r->first_gap = r->first_gap == NULL ? r->last_gap : r->first_gap;
        r->tree->last.bytes = 0;
        return true;
    }
    if (is_large_leaf(s)) {
        r->tree->last.bytes = 0;
        return large_leaf_entry(r->object, s, r->needs_value, r->next++);
    }
    if ((f = finger_on(r->object, r->tree, s)) == NULL) {
        return false;
    }
    if (s->level == 0) {
        return read_leaf(r, &f->page, range);
    }
    while (range.from < range.to) {
        uint32_t i, to;

        if (range.from - f->child_from >= f->child.count &&
            !(page_child_at(&f->page, range.from, &i) && finger_to_child(r->object, f, i) &&
              range.from - f->child_from < f->child.count)) {
            return object_fail(r->object, OBJECT_DAMAGED);
        }
        to = (uint32_t)lesser(range.to - f->child_from, f->child.count);
        if (!read_child(r, &f->child, &f->place, (struct range){range.from - f->child_from, to})) {
            return false;
        }
        range.from = f->child_from + to;
    }
    return true;
}

static bool read_base(struct reading *r, struct range range)
{
    read_ahead(r, range);
    r->tree->last.rank = range.to - 1;
    return read_subtree(r, &r->tree->base, range);
}

/* Leaves *near at the last piece that it has read. */
static bool read_child(struct reading *r, const struct child *c, struct table_place *near,
                       struct range range)
{
    const bool is_root = c == &r->tree->stored;
    const struct bytes table = c->table;
    struct table_place at, next;
    struct entry *to = r->next;
    struct piece p;

    if (table.n == 0) {
        return read_subtree(r, &c->base, range);
    }
    for (at = table_find(table, c->marks, *near, range.from);; at = next) {
        next = table_piece(table, at, &p);
        if (p.is_run) {
            const struct range below = {p.from + (range.from > at.rank ? range.from - at.rank : 0),
                                        p.from + (range.to < next.rank ? range.to - at.rank : p.n)};

            r->next = to;
            if (!(is_root ? read_base(r, below) : read_subtree(r, &c->base, below))) {
                return false;
            }
            to = r->next;
        } else {
            *to++ = (struct entry){piece_key(&p), piece_value(&p)};
        }
        if (next.rank >= range.to) {
            break;
        }
    }
    if (!p.is_run && !is_root) {
        r->tree->last.bytes = next.offset - at.offset;
    }
    r->next = to;
    *near = at;
    return true;
}

static bool read_tree(struct reading *r, uint32_t rank)
{
    struct tree *t = r->tree;

    while (r->next < r->end) {
        uint32_t offset;
        const struct piece *p = pieces_at(t->pieces, rank, &offset);
        const uint32_t n = (uint32_t)lesser(p->n - offset, (uint64_t)(r->end - r->next));
        const struct range range = {p->from + offset, p->from + offset + n};

        if (!p->is_run) {
            *r->next++ = (struct entry){piece_key(p), piece_value(p)};
        } else if (!(piece_is_packed(p) ? read_child(r, &t->stored, &t->place, range)
                                        : read_base(r, range))) {
            return false;
        }
        rank += n;
    }
    return true;
}

bool child_first_key(struct object *o, struct tree *t, const struct child *c, struct bytes *ret)
{
    struct entry first = {0};
    struct reading r = {.object = o, .tree = t, .next = &first, .end = &first + 1};
    const bool is_read = read_child(&r, c, &(struct table_place){0}, (struct range){0, 1});

    t->last.bytes = 0;
    *ret = first.key;
    return is_read;
}

bool base_first(struct object *o, struct tree *t, struct entry *ret)
{
    struct reading r = {.object = o, .tree = t, .next = ret, .end = ret + 1, .needs_value = true};

    return read_base(&r, (struct range){0, 1});
}

/* ---- single entries ---- */

bool tree_at(struct object *o, unsigned tree, uint64_t rank, struct entry *ret)
{
    struct tree *t = &o->trees[tree];
    struct reading r = {.object = o, .tree = t, .next = ret, .end = ret + 1, .needs_value = true};
    uint64_t distance;

    if (rank >= tree_count(o, tree)) {
        return false;
    }
    object_poll(o);
    /* What follows is what was announced, or as many entries as have just been read in a row. */
    distance = rank < t->previous_rank ? t->previous_rank - rank : rank - t->previous_rank;
    t->in_order = distance <= NEIGHBOUR_MAX ? t->in_order + (uint32_t)distance : 0;
    if (rank < t->previous_rank && distance <= NEIGHBOUR_MAX) {
        r.before = t->in_order;
    } else if (rank < t->wanted_to) {
        r.behind = t->wanted_to - rank - 1;
    } else if (t->in_order > 0) {
        r.behind = t->in_order - 1;
    }
    t->previous_rank = (uint32_t)rank;
    return read_tree(&r, (uint32_t)rank);
}

/* Leaves are fetched when the first of them is needed. */
void tree_prefetch(struct object *o, unsigned tree, uint64_t rank, uint64_t n)
{
    const uint64_t count = tree_count(o, tree);

    o->trees[tree].wanted_to = (uint32_t)(rank < count && n < count - rank ? rank + n : count);
}

/* ---- walks ---- */

void tree_walk_begin(struct tree_walk *w, struct object *o, unsigned tree, uint64_t rank,
                     uint64_t n, unsigned flags)
{
    const uint64_t count = o == NULL ? 0 : tree_count(o, tree);

    w->object = o;
    w->tree = tree;
    w->flags = flags;
    w->first = rank;
    w->left = rank < count ? lesser(n, count - rank) : 0;
    w->passed = w->n = 0;
    w->block_max = (flags & WALK_MAY_END_EARLY) != 0 ? 1 : FIRST_BLOCK;
}

static void reverse(struct entry *entries, size_t n)
{
    for (struct entry *a = entries, *b = entries + n - 1; a < b; a++, b--) {
        struct entry other;

        other = *a;
        *a = *b;
        *b = other;
    }
}

/* Reads the next n entries, and returns how many come before the first gap. */
static size_t read_block(struct tree_walk *w, size_t n)
{
    const bool is_backwards = (w->flags & WALK_BACKWARDS) != 0;
    const uint64_t later =
        lesser(w->left - n, (w->flags & WALK_MAY_END_EARLY) != 0 ? w->passed : UINT64_MAX);
    const uint64_t rank = is_backwards ? w->first + w->left - n : w->first;
    struct reading r = {.object = w->object,
                        .tree = &w->object->trees[w->tree],
                        .next = w->entries,
                        .end = w->entries + n,
                        .before = is_backwards ? later : 0,
                        .behind = is_backwards ? 0 : later,
                        .needs_value = true,
                        .skips_long = n > 1};

    if (rank + n > tree_count(w->object, w->tree) || !read_tree(&r, (uint32_t)rank)) {
        return 0;
    }
    if (is_backwards) {
        reverse(w->entries, n);
    }
    if (r.first_gap == NULL) {
        return n;
    }
    return (size_t)(is_backwards ? r.end - 1 - r.last_gap : r.first_gap - w->entries);
}

bool tree_walk_next(struct tree_walk *w)
{
    const struct finger *leaf;

    w->n = w->left == 0 ? 0 : read_block(w, lesser(w->left, w->block_max));
    if (w->n == 0 && (w->left == 0 || (w->n = read_block(w, 1)) == 0)) {
        return false;
    }
    for (size_t i = 0; i < w->n; i += ENTRIES_PER_POLL) {
        object_poll(w->object);
    }
    w->first += (w->flags & WALK_BACKWARDS) != 0 ? 0 : w->n;
    w->left -= w->n;
    w->passed += w->n;
    /* Blocks grow to the size of a leaf, so the caller can release pages at that pace. */
    w->block_max = lesser(4 * w->n, TREE_WALK_BLOCK);
    leaf = w->object->trees[w->tree].fingers;
    if (leaf != NULL && leaf->page.n > 0) {
        w->block_max = lesser(w->block_max, leaf->page.n);
    }
    return true;
}
