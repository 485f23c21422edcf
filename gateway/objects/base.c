// SPDX-License-Identifier: Apache-2.0
/* Reads the B-tree of pages. Levels fall by one with each step, so every descent ends. */
#include "common/check.h"
#include "gateway/objects/internal.h"

enum {
    LOOKAHEAD_LEAVES = 3 * OBJECT_PREFETCH_MAX / 4, /* full ones; most are not */
    /* Damaged pages can name one another, and so reach any number of others. */
    LOOKAHEAD_VISITS_MAX = 4 * OBJECT_PREFETCH_MAX,
    NEIGHBOUR_MAX = 8,
};

struct page_name page_name_of(uint64_t id, uint64_t serial)
{
    const uint64_t words[] = {__builtin_bswap64(id), __builtin_bswap64(serial)};
    struct page_name name;

    memcpy(name.bytes, words, sizeof(name.bytes));
    return name;
}

bool base_read_bytes(struct object *o, uint64_t serial, struct bytes *ret)
{
    const struct page_name name = page_name_of(o->id, serial);

    if (o->failure != OBJECT_OK || o->source.read == NULL ||
        !o->source.read(o->source.context, &name, ret)) {
        (void)object_fail(o, OBJECT_UNREAD);
        return false;
    }
    return true;
}

bool base_read(struct object *o, const struct subtree *s, struct page *ret)
{
    struct bytes bytes;

    return base_read_bytes(o, s->serial, &bytes) &&
           (page_open(bytes, s, ret) || object_fail(o, OBJECT_DAMAGED));
}

bool base_child(struct object *o, const struct page *inner, uint32_t i, struct child *ret,
                uint32_t *ret_from)
{
    return page_child(inner, i, ret, ret_from) || object_fail(o, OBJECT_DAMAGED);
}

/* ---- fetching ahead ---- */

void base_prefetch(struct object *o, struct page_names *names)
{
    if (names->n > 1 && o->source.prefetch != NULL && o->failure == OBJECT_OK) {
        o->source.prefetch(o->source.context, names->names, names->n);
    }
    names->n = 0;
}

void base_announce(struct object *o, struct page_names *names, const struct subtree *s)
{
    if (names->n == OBJECT_PREFETCH_MAX) {
        base_prefetch(o, names);
    }
    names->names[names->n++] = page_name_of(o->id, s->serial);
}

void base_prefetch_children(struct object *o, const struct page *inner)
{
    struct page_names names = {0};
    struct child child;
    uint32_t from;

    for (uint32_t i = 0; i < inner->n && base_child(o, inner, i, &child, &from); i++) {
        base_announce(o, &names, &child.base);
    }
    base_prefetch(o, &names);
}

/* The ranks of a child's base that lie between those which this range of its table names. */
static struct range range_below(const struct child *c, struct range range)
{
    struct table_reader table = table_open(c);
    struct range below = {0};
    struct piece p;

    for (uint64_t at = 0; at < range.to && table_next(&table, &p); at += p.n) {
        if (p.is_run && at + p.n > range.from) {
            if (below.to == 0) {
                below.from = p.from + (uint32_t)(range.from > at ? range.from - at : 0);
            }
            below.to = p.from + (uint32_t)(range.to - at < p.n ? range.to - at : p.n);
        }
    }
    return below;
}

struct lookahead {
    struct page_names names;
    uint8_t level;
    size_t visits_left;
};

/* Announces the pages of one level that hold a range of a subtree. */
static void announce_range(struct object *o, struct lookahead *l, const struct subtree *s,
                           struct range range)
{
    struct child c;
    struct page page;
    uint32_t i, from;

    if (range.from >= range.to) {
        return;
    }
    if (s->level == l->level) {
        base_announce(o, &l->names, s);
        return;
    }
    if (!base_read(o, s, &page) || !page_child_at(&page, range.from, &i)) {
        return;
    }
    for (;
         i < page.n && l->visits_left > 0 && base_child(o, &page, i, &c, &from) && from < range.to;
         i++) {
        const struct range part = {range.from > from ? range.from - from : 0, range.to - from};

        l->visits_left--;
        announce_range(o, l, &c.base, range_below(&c, part));
    }
}

void base_fetch_range(struct object *o, const struct subtree *top, struct range range)
{
    struct lookahead l = {0};

    for (l.level = top->level; l.level-- > 0;) {
        l.visits_left = LOOKAHEAD_VISITS_MAX;
        announce_range(o, &l, top, range);
        base_prefetch(o, &l.names);
    }
}

/* Fetches the pages of the entries that are likely to follow this one: those that were announced,
 * or as many as have just been read in a row. */
static void read_ahead(struct object *o, struct tree *t, uint32_t rank, bool is_backwards)
{
    const uint64_t mean = t->base.bytes / t->base.count + 1;
    const uint32_t in_leaf = mean < OBJECT_PAGE_BYTES ? (uint32_t)(OBJECT_PAGE_BYTES / mean) : 1;
    const uint32_t most = LOOKAHEAD_LEAVES * in_leaf;
    const uint32_t left = is_backwards ? rank + 1 : t->base.count - rank;
    uint32_t n = !is_backwards && rank < t->wanted_to ? t->wanted_to - rank : t->in_order;

    /* Leaves may be only a quarter full. */
    if (n <= in_leaf / 4 + 1 || (rank >= t->fetched_from && rank < t->fetched_to)) {
        return;
    }
    n = n < most ? n : most;
    n = n < left ? n : left;
    t->fetched_from = is_backwards ? rank + 1 - n : rank;
    t->fetched_to = t->fetched_from + n;
    base_fetch_range(o, &t->base, (struct range){t->fetched_from, t->fetched_to});
}

/* ---- by rank ---- */

/* Where an entry lies, and how many neighbours lie beside it there. */
struct place {
    struct page leaf; /* n is 0: in a table or a large leaf */
    uint32_t index, before, after;
};

static bool locate(struct object *o, struct child c, uint32_t rank, bool needs_value,
                   struct entry *ret, struct place *ret_place)
{
    struct page page;

    *ret_place = (struct place){.before = UINT32_MAX, .after = UINT32_MAX};
    for (;;) {
        struct table_reader table = table_open(&c);
        struct piece p = {0};
        uint32_t i, from;

        do {
            rank -= p.n;
            if (!table_next(&table, &p)) {
                return object_fail(o, OBJECT_DAMAGED);
            }
        } while (rank >= p.n);
        if (!p.is_run) {
            *ret = (struct entry){piece_key(&p), piece_value(&p)};
            return true;
        }
        ret_place->before = rank < ret_place->before ? rank : ret_place->before;
        ret_place->after = p.n - rank - 1 < ret_place->after ? p.n - rank - 1 : ret_place->after;
        rank += p.from;
        if (is_large_leaf(&c.base)) {
            return large_leaf_entry(o, &c.base, needs_value, ret);
        }
        if (!base_read(o, &c.base, &page)) {
            return false;
        }
        if (page.level == 0) {
            break;
        }
        if (!page_child_at(&page, rank, &i) || !page_child(&page, i, &c, &from)) {
            return object_fail(o, OBJECT_DAMAGED);
        }
        rank -= from;
    }
    ret_place->leaf = page;
    ret_place->index = rank;
    return page_entry(&page, rank, &ret->key, &ret->value) || object_fail(o, OBJECT_DAMAGED);
}

static void remember(struct tree *t, uint32_t rank, const struct place *place)
{
    if (place->leaf.n > 0) {
        t->leaf = place->leaf;
        t->leaf_index = place->index - place->before;
        t->leaf_from = rank - place->before;
        t->leaf_n = place->before + 1 + place->after;
    }
}

bool base_at(struct object *o, struct tree *t, uint32_t rank, struct entry *ret)
{
    /* The tree's own table may hide a few entries between two neighbours. */
    const uint32_t distance = rank < t->last_rank ? t->last_rank - rank : rank - t->last_rank;
    const bool is_backwards = rank < t->last_rank && distance <= NEIGHBOUR_MAX;
    struct place place;

    t->in_order = distance <= NEIGHBOUR_MAX ? t->in_order + distance : 0;
    t->last_rank = rank;
    if (rank >= t->leaf_from && rank - t->leaf_from < t->leaf_n) {
        return page_entry(&t->leaf, t->leaf_index + rank - t->leaf_from, &ret->key, &ret->value) ||
               object_fail(o, OBJECT_DAMAGED);
    }
    read_ahead(o, t, rank, is_backwards);
    if (!locate(o, child_of(&t->base), rank, true, ret, &place)) {
        return false;
    }
    remember(t, rank, &place);
    return true;
}

/* ---- by key ---- */

struct search {
    struct bytes key;
    uint32_t rank; /* the number of lower keys */
    bool is_found;
    struct place place; /* if it is found */
};

/* Whether all keys of a child are higher. A separator that was cut may not tell, and then the first
 * key itself is read. */
static bool begins_above(struct object *o, const struct child *c, struct bytes key)
{
    const struct bytes separator = child_separator(c);
    const int order = bytes_compare(separator, page_separator(key));
    struct entry first = {0};
    struct place place;

    if (order != 0 || separator.n < PAGE_SEPARATOR_MAX) {
        return order > 0;
    }
    return locate(o, *c, 0, false, &first, &place) && bytes_compare(first.key, key) > 0;
}

static bool search_leaf(struct object *o, const struct page *leaf, struct search *s)
{
    uint32_t low = 0, high = leaf->n;

    while (low < high && !s->is_found) {
        const uint32_t middle = low + (high - low) / 2;
        struct entry e;
        int order;

        if (!page_entry(leaf, middle, &e.key, &e.value)) {
            return object_fail(o, OBJECT_DAMAGED);
        }
        order = bytes_compare(e.key, s->key);
        s->is_found = order == 0;
        low = order < 0 ? middle + 1 : order == 0 ? middle : low;
        high = order < 0 ? high : middle;
    }
    s->rank = low;
    s->place = (struct place){.leaf = *leaf, .index = low};
    return true;
}

/* Moves the reader behind the last run that lies below this rank of the base, and returns how many
 * entries it has passed. Their keys need no comparison. Searches of large trees spend much of their
 * time here, so it decodes only pieces with one-byte lengths, and leaves the rest to the caller. */
static uint64_t skip_lower_pieces(struct table_reader *table, uint32_t rank)
{
    const struct bytes all = table->reader.rest;
    uint64_t passed = 0, entries = 0;

    for (size_t at = 0; at + PIECE_RUN_BYTES <= all.n;) {
        const uint8_t *p = all.p + at;
        uint32_t run[2]; /* from, n */

        if (p[0] != 0 && (p[0] | p[1]) < 0x80) {
            at += (size_t)1 + p[0] + p[1];
            entries++;
            continue;
        }
        memcpy(run, p + 1, sizeof(run));
        if (p[0] != 0 || (uint64_t)run[0] + run[1] > rank) {
            break;
        }
        at += PIECE_RUN_BYTES;
        entries += run[1];
        passed = entries;
        table->done = run[0] + run[1];
        table->reader.rest = (struct bytes){all.p + at, all.n - at};
    }
    return passed;
}

/* Turns the result for a child's base into that for the child. */
static bool search_table(struct object *o, const struct child *c, struct search *s)
{
    struct table_reader table = table_open(c);
    bool is_found = false, is_passed = true;
    uint64_t rank = skip_lower_pieces(&table, s->rank);
    struct piece p;

    while (is_passed && table_next(&table, &p)) {
        const int order = p.is_run ? 0 : bytes_compare(piece_key(&p), s->key);
        const uint32_t lower = p.is_run ? piece_below(&p, s->rank) : order < 0;

        rank += lower;
        is_passed = lower == p.n;
        is_found = !is_passed && (p.is_run ? s->is_found && s->rank >= p.from : order == 0);
        s->place.leaf.n = is_found && !p.is_run ? 0 : s->place.leaf.n;
    }
    s->rank = (uint32_t)rank;
    s->is_found = is_found;
    return (!table.reader.failed && rank + is_found <= c->count) || object_fail(o, OBJECT_DAMAGED);
}

/* Finds the child of an inner page in which a key belongs. */
static bool find_child(struct object *o, const struct page *inner, struct bytes key,
                       struct child *ret, uint32_t *ret_from)
{
    uint32_t low = 1;

    page_prefetch_slots(inner);
    for (uint32_t high = inner->n; low < high;) {
        const uint32_t middle = low + (high - low) / 2;

        if (!base_child(o, inner, middle, ret, ret_from)) {
            return false;
        }
        if (begins_above(o, ret, key)) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return base_child(o, inner, low - 1, ret, ret_from);
}

static bool search_large_leaf(struct object *o, const struct subtree *leaf, struct search *s)
{
    int order;

    if (!large_leaf_compare(o, leaf, s->key, &order)) {
        return false;
    }
    s->rank = order < 0;
    s->is_found = order == 0;
    return true;
}

static bool search_subtree(struct object *o, const struct subtree *subtree, struct search *s)
{
    struct page page;
    struct child c;
    uint32_t from;

    if (is_large_leaf(subtree)) {
        return search_large_leaf(o, subtree, s);
    }
    if (!base_read(o, subtree, &page)) {
        return false;
    }
    if (page.level == 0) {
        page_prefetch_slots(&page);
        return search_leaf(o, &page, s);
    }
    if (!find_child(o, &page, s->key, &c, &from) || !search_subtree(o, &c.base, s) ||
        !search_table(o, &c, s)) {
        return false;
    }
    s->rank += from;
    return true;
}

bool base_rank(struct object *o, struct tree *t, struct bytes key, uint32_t *ret_rank,
               bool *ret_is_found)
{
    struct search s = {.key = key};

    if (key.n > 0 && bytes_equal(key, (struct bytes){t->searched.key, t->searched.key_len})) {
        s.rank = t->searched.rank;
        s.is_found = t->searched.is_found;
    } else if (!search_subtree(o, &t->base, &s)) {
        return false;
    } else if (key.n <= SEARCHED_KEY_MAX) {
        bytes_copy(t->searched.key, key);
        t->searched.key_len = (uint8_t)key.n;
        t->searched.rank = s.rank;
        t->searched.is_found = s.is_found;
    }
    if (s.is_found) {
        remember(t, s.rank, &s.place);
    }
    *ret_rank = s.rank;
    *ret_is_found = s.is_found;
    return true;
}

bool tree_has_inner_pages(const struct object *o, unsigned tree)
{
    return tree_count(o, tree) > 0 && o->trees[tree].base.count > 0 &&
           o->trees[tree].base.level > 0;
}

void tree_prefetch_keys(struct object *o, unsigned tree, const struct bytes *keys, size_t n)
{
    struct subtree at[TREE_PREFETCH_KEYS_MAX];
    struct page_names names = {0};

    CHECK(n <= TREE_PREFETCH_KEYS_MAX);
    if (!tree_has_inner_pages(o, tree)) {
        return;
    }
    for (size_t i = 0; i < n; i++) {
        at[i] = o->trees[tree].base;
    }
    for (unsigned level = o->trees[tree].base.level; level > 0; level--) {
        for (size_t i = 0; i < n; i++) {
            struct page page;
            struct child c;
            uint32_t from;
            size_t first = 0;

            object_poll(o);
            if (!base_read(o, &at[i], &page) || page.level == 0 ||
                !find_child(o, &page, keys[i], &c, &from)) {
                return;
            }
            at[i] = c.base;
            while (at[first].serial != c.base.serial) {
                first++;
            }
            if (first == i) {
                base_announce(o, &names, &c.base);
            }
        }
        base_prefetch(o, &names);
    }
}
