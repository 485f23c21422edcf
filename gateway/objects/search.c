// SPDX-License-Identifier: Apache-2.0
/* Searches a tree by key. A table asks its base only if its own entries do not decide, so a recent
 * entry may need no page. */
#include "gateway/objects/internal.h"

struct search {
    struct object *object;
    struct tree *tree;
    struct bytes key;
};

/* What lies below a table, and the result for it once that has been needed. */
struct below {
    const struct subtree *base;
    bool is_searched;
    struct found found;
};

/* bytes_compare. Most keys differ in their first eight bytes. */
static ALWAYS_INLINE int compare_keys(struct bytes a, struct bytes b)
{
    uint64_t x, y;

    if (a.n >= sizeof(x) && b.n >= sizeof(y)) {
        memcpy(&x, a.p, sizeof(x));
        memcpy(&y, b.p, sizeof(y));
        if (x != y) {
            return __builtin_bswap64(x) < __builtin_bswap64(y) ? -1 : 1;
        }
    }
    return bytes_compare(a, b);
}

/* ---- pages ---- */

static void search_leaf(const struct search *s, const struct page *leaf, struct found *ret)
{
    uint32_t low = 0, high = leaf->n;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        struct entry e;
        int order;

        if (!page_entry(leaf, middle, &e.key, &e.value)) {
            (void)object_fail(s->object, OBJECT_DAMAGED);
            return;
        }
        order = compare_keys(e.key, s->key);
        if (order == 0) {
            *ret = (struct found){middle, (uint32_t)page_entry_size(e.key, e.value), true, e};
            return;
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    ret->rank = low;
}

/* Whether all keys of a child are higher. A separator that was cut may not tell, and then the first
 * key itself is read. */
static bool begins_above(const struct search *s, struct finger *f, uint32_t i)
{
    struct bytes first;
    int order;

    if (!page_child_separator(&f->page, i, &first)) {
        return object_fail(s->object, OBJECT_DAMAGED);
    }
    order = compare_keys(first, page_separator(s->key));
    if (order != 0 || first.n < PAGE_SEPARATOR_MAX) {
        return order > 0;
    }
    return finger_to_child(s->object, f, i) &&
           child_first_key(s->object, s->tree, &f->child, &first) &&
           bytes_compare(first, s->key) > 0;
}

/* Moves the finger to the child in which the key belongs. */
static bool find_child(const struct search *s, struct finger *f)
{
    uint32_t low = 1;

    page_prefetch_slots(&f->page);
    for (uint32_t high = f->page.n; low < high;) {
        const uint32_t middle = low + (high - low) / 2;

        if (begins_above(s, f, middle)) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return finger_to_child(s->object, f, low - 1);
}

static void search_child(const struct search *s, const struct child *c, struct below *b,
                         struct found *ret);

/* *ret is zero at first. */
static void search_subtree(const struct search *s, const struct subtree *subtree, struct found *ret)
{
    struct finger *f;
    int order;

    if (is_large_leaf(subtree)) {
        if (large_leaf_compare(s->object, subtree, s->key, &order)) {
            ret->rank = order < 0;
            ret->is_found = order == 0;
        }
    } else if ((f = finger_on(s->object, s->tree, subtree)) == NULL) {
        return;
    } else if (subtree->level == 0) {
        page_prefetch_slots(&f->page);
        search_leaf(s, &f->page, ret);
    } else if (find_child(s, f)) {
        if (f->child.table.n == 0) {
            search_subtree(s, &f->child.base, ret);
        } else {
            search_child(s, &f->child, &(struct below){.base = &f->child.base}, ret);
        }
        ret->rank += f->child_from;
    }
}

/* ---- tables ---- */

static const struct found *search_below(const struct search *s, struct below *b)
{
    if (!b->is_searched) {
        b->is_searched = true;
        search_subtree(s, b->base, &b->found);
    }
    return &b->found;
}

/* Turns the result for what a run refers to into that for a table in which the run begins at
 * `rank`. False: all entries of the run are lower than the key. */
static ALWAYS_INLINE bool ends_in_run(const struct piece *run, uint32_t rank,
                                      const struct found *below, struct found *ret)
{
    if (below->rank >= run->from + run->n) {
        return false;
    }
    if (below->rank >= run->from) {
        *ret = *below;
        ret->rank = rank + (below->rank - run->from);
    } else {
        *ret = (struct found){.rank = rank};
    }
    return true;
}

/* Returns the first mark whose piece is not wholly lower than the key. */
static size_t find_mark(const struct search *s, const struct child *c, struct below *b,
                        size_t marks_n)
{
    size_t low = 0;

    for (size_t high = marks_n; low < high;) {
        const size_t middle = (low + high) / 2;
        struct piece p;

        /* The next step goes to one of these two, which are unlikely to be in the CPU's cache. */
        __builtin_prefetch(c->table.p + c->marks[(low + middle) / 2].offset);
        __builtin_prefetch(c->table.p + c->marks[(middle + high) / 2].offset);
        (void)table_piece(c->table, c->marks[middle], &p);
        if (p.is_run ? search_below(s, b)->rank >= p.from + p.n
                     : compare_keys(piece_key(&p), s->key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void search_child(const struct search *s, const struct child *c, struct below *b,
                         struct found *ret)
{
    const struct bytes table = c->table;
    const size_t marks_n = c->marks == NULL ? 0 : table.n / TABLE_MARK_BYTES;
    const size_t mark = marks_n == 0 ? 0 : find_mark(s, c, b, marks_n);
    const size_t end = mark < marks_n ? c->marks[mark].offset + (size_t)1 : table.n;
    struct table_place at = mark > 0 ? c->marks[mark - 1] : (struct table_place){0}, runs = at;
    struct piece p;

    /* Only runs lie between `runs`, which is behind the last lower entry, and `at`. */
    for (struct table_place next; at.offset < end; at = next) {
        int order;

        next = table_piece(table, at, &p);
        if (p.is_run) {
            continue;
        }
        if ((order = compare_keys(piece_key(&p), s->key)) > 0) {
            break;
        }
        if (order == 0) {
            *ret = (struct found){
                at.rank, next.offset - at.offset, true, {piece_key(&p), piece_value(&p)}};
            return;
        }
        runs = next;
    }
    while (runs.offset < at.offset) {
        const uint32_t rank = runs.rank;

        runs = table_piece(table, runs, &p);
        if (ends_in_run(&p, rank, search_below(s, b), ret)) {
            return;
        }
    }
    ret->rank = at.rank;
}

static void search_pieces(const struct search *s, struct found *ret)
{
    struct tree *t = s->tree;
    struct below base = {.base = &t->base};
    struct found stored = {0};
    bool is_stored_searched = false;
    uint32_t rank = 0;

    for (const struct piece *p = t->pieces; p != NULL;) {
        const uint32_t first = rank + pieces_weight(p->child[0]);
        bool is_lower;

        if (piece_is_packed(p) && !is_stored_searched) {
            is_stored_searched = true;
            search_child(s, &t->stored, &base, &stored);
        }
        if (p->is_run) {
            is_lower =
                !ends_in_run(p, first, piece_is_packed(p) ? &stored : search_below(s, &base), ret);
        } else {
            const int order = compare_keys(piece_key(p), s->key);

            is_lower = order < 0;
            if (order == 0) {
                *ret = (struct found){first, 1, true, {piece_key(p), piece_value(p)}};
            }
        }
        if (ret->is_found || (p->is_run && !is_lower && ret->rank > first)) {
            break;
        }
        rank = is_lower ? first + p->n : rank;
        ret->rank = rank;
        p = p->child[is_lower];
    }
    if (base.found.is_found) {
        t->last.rank = base.found.rank;
        t->last.bytes = base.found.bytes;
    }
}

/* ---- the tree ---- */

const struct found *tree_search(struct object *o, unsigned tree, struct bytes key)
{
    struct tree *t = &o->trees[tree];
    struct found *found = &o->searched.found;

    if (tree_count(o, tree) > 0 && key.n > 0 && tree == o->searched.tree &&
        bytes_equal(key, (struct bytes){o->searched.key, o->searched.key_len})) {
        return found;
    }
    *found = (struct found){0};
    o->searched.key_len = 0;
    if (tree_count(o, tree) > 0) {
        object_poll(o);
        search_pieces(&(struct search){o, t, key}, found);
    }
    if (object_has_failed(o)) {
        *found = (struct found){0};
    } else if (key.n <= SEARCHED_KEY_MAX) {
        bytes_copy(o->searched.key, key);
        o->searched.key_len = (uint8_t)key.n;
        o->searched.tree = (uint8_t)tree;
    }
    return found;
}

bool tree_find(struct object *o, unsigned tree, struct bytes key, struct bytes *ret_value)
{
    const struct found *found = tree_search(o, tree, key);
    struct entry e = found->entry;

    if (!found->is_found || ret_value == NULL) {
        return found->is_found;
    }
    if (found->bytes == 0 && !tree_at(o, tree, found->rank, &e)) {
        return false;
    }
    *ret_value = e.value;
    return true;
}

uint64_t tree_rank(struct object *o, unsigned tree, struct bytes key)
{
    return tree_search(o, tree, key)->rank;
}

bool tree_has_inner_pages(const struct object *o, unsigned tree)
{
    return tree_count(o, tree) > 0 && o->trees[tree].base.count > 0 &&
           o->trees[tree].base.level > 0;
}

void tree_prefetch_keys(struct object *o, unsigned tree, const struct bytes *keys, size_t n)
{
    struct subtree at[TREE_PREFETCH_KEYS_MAX];
    struct tree *t = &o->trees[tree];
    struct page_names names = {0};

    CHECK(n <= TREE_PREFETCH_KEYS_MAX);
    if (!tree_has_inner_pages(o, tree) || o->source.prefetch == NULL) {
        return;
    }
    for (size_t i = 0; i < n; i++) {
        at[i] = t->base;
    }
    for (unsigned level = t->base.level; level > 0; level--) {
        for (size_t i = 0; i < n; i++) {
            struct finger *f = finger_on(o, t, &at[i]);
            size_t first = 0;

            object_poll(o);
            if (f == NULL || !find_child(&(struct search){o, t, keys[i]}, f)) {
                return;
            }
            at[i] = f->child.base;
            while (at[first].serial != at[i].serial) {
                first++;
            }
            if (first == i) {
                base_announce(o, &names, &at[i]);
            }
        }
        base_prefetch(o, &names);
    }
}
