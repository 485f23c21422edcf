// SPDX-License-Identifier: Apache-2.0
/* Changes the table of a tree. It starts as one packed piece, and a change unpacks only the stored
 * pieces that it touches. */
#include "gateway/objects/internal.h"

/* ---- pieces ---- */

static void add(struct object *o, struct tree *t, uint32_t rank, const struct piece *like)
{
    struct piece *p = o->free_pieces;

    if (like->n > UINT32_MAX - pieces_weight(t->pieces)) {
        (void)object_fail(o, OBJECT_TOO_BIG);
    } else if (p != NULL) {
        o->free_pieces = p->child[0];
    } else {
        p = object_take(o, sizeof(*p));
    }
    if (p != NULL && !object_has_failed(o)) {
        *p = *like;
        pieces_insert(&t->pieces, rank, p);
    }
}

static struct piece packed_piece(const struct tree *t, struct table_place from,
                                 struct table_place to)
{
    return (struct piece){.is_run = true,
                          .key = t->stored.table.p + from.offset,
                          .key_len = to.offset - from.offset,
                          .from = from.rank,
                          .n = to.rank - from.rank};
}

static struct table_place start_of(const struct tree *t, const struct piece *packed)
{
    return (struct table_place){(uint32_t)(packed->key - t->stored.table.p), packed->from};
}

static struct table_place end_of(const struct tree *t, const struct piece *packed)
{
    return (struct table_place){start_of(t, packed).offset + packed->key_len,
                                packed->from + packed->n};
}

void tree_set_stored(struct object *o, struct tree *t, struct bytes table,
                     const struct table_place *marks, struct table_sums sums)
{
    const struct table_place end = {(uint32_t)table.n, table_weight(sums)};
    struct piece *all = object_take(o, sizeof(*all));

    if (all != NULL) {
        t->stored = (struct child){.table = table, .marks = marks, .count = end.rank};
        t->packed = sums;
        *all = packed_piece(t, (struct table_place){0}, end);
        t->pieces = pieces_link(all, 1);
    }
}

/* For a stored piece that no packed one holds any more. */
static ALWAYS_INLINE void count_unpacked(struct tree *t, const struct piece *p)
{
    t->packed.pieces--;
    if (p->is_run) {
        t->packed.runs--;
        t->packed.in_runs -= p->n;
    }
}

/* The entry or the run of the base that holds this rank. NULL: the object has failed. */
static struct piece *unpack(struct object *o, struct tree *t, uint32_t rank, uint32_t *ret_offset)
{
    struct piece *p = pieces_at(t->pieces, rank, ret_offset), plain, before, behind;
    const uint32_t first = rank - *ret_offset;

    if (!piece_is_packed(p)) {
        return p;
    }
    t->place = table_find(t->stored.table, t->stored.marks, t->place, p->from + *ret_offset);
    before = packed_piece(t, start_of(t, p), t->place);
    behind = packed_piece(t, table_piece(t->stored.table, t->place, &plain), end_of(t, p));
    count_unpacked(t, &plain);
    pieces_shrink(t->pieces, p, first, &plain);
    if (before.n > 0) {
        add(o, t, first, &before);
    }
    if (behind.n > 0) {
        add(o, t, first + before.n + plain.n, &behind);
    }
    *ret_offset -= before.n;
    return object_has_failed(o) ? NULL : p;
}

void tree_unpack(struct object *o, struct tree *t)
{
    struct piece *all, *next;
    struct pieces_walk walk;
    const struct piece *p;
    size_t n = t->packed.pieces;

    if (n == 0) {
        return;
    }
    for (pieces_walk_begin(&walk, t->pieces); (p = pieces_walk_next(&walk)) != NULL;) {
        n += !piece_is_packed(p);
    }
    next = all = object_has_failed(o) ? NULL : object_take(o, n * sizeof(*all));
    for (pieces_walk_begin(&walk, t->pieces);
         all != NULL && (p = pieces_walk_next(&walk)) != NULL;) {
        if (!piece_is_packed(p)) {
            *next++ = *p;
            continue;
        }
        for (struct table_place at = start_of(t, p); at.rank < p->from + p->n;) {
            at = table_piece(t->stored.table, at, next++);
        }
    }
    t->pieces = all == NULL ? NULL : pieces_link(all, n);
    t->packed = (struct table_sums){0};
}

/* Makes a piece begin at this rank. */
static void split(struct object *o, struct tree *t, uint32_t rank)
{
    struct piece *p, left, right;
    uint32_t offset;

    if (rank == 0 || rank >= pieces_weight(t->pieces) || object_has_failed(o) ||
        (t->base.count == 0 && t->packed.pieces == 0)) {
        return;
    }
    p = pieces_at(t->pieces, rank, &offset);
    if (offset > 0 && piece_is_packed(p)) {
        t->place = table_find(t->stored.table, t->stored.marks, t->place, p->from + offset);
        if (t->place.rank != p->from + offset) {
            p = unpack(o, t, rank, &offset);
        }
    }
    if (offset == 0 || p == NULL) {
        return;
    }
    if (piece_is_packed(p)) {
        left = packed_piece(t, start_of(t, p), t->place);
        right = packed_piece(t, t->place, end_of(t, p));
    } else {
        left = (struct piece){.is_run = true, .from = p->from, .n = offset};
        right = (struct piece){.is_run = true, .from = p->from + offset, .n = p->n - offset};
    }
    pieces_shrink(t->pieces, p, rank - offset, &left);
    add(o, t, rank, &right);
}

/* ---- by rank ---- */

static void note_change(struct object *o)
{
    o->searched.key_len = 0;
    o->is_changed = true;
}

static void insert(struct object *o, struct tree *t, uint32_t rank, struct bytes key,
                   struct bytes value)
{
    const struct piece entry = {.key = object_keep(o, key),
                                .value = object_keep(o, value),
                                .key_len = (uint32_t)key.n,
                                .value_len = (uint32_t)value.n,
                                .n = 1};

    object_poll(o);
    split(o, t, rank);
    add(o, t, rank, &entry);
    note_change(o);
    o->entries_written++;
    o->has_grown = true;
}

void tree_insert_at(struct object *o, unsigned tree, uint64_t rank, struct bytes value)
{
    if (rank <= tree_count(o, tree) && !object_has_failed(o)) {
        insert(o, &o->trees[tree], (uint32_t)rank, (struct bytes){0}, value);
    }
}

void tree_append(struct object *o, unsigned tree, struct bytes key, struct bytes value)
{
    if (!object_has_failed(o)) {
        insert(o, &o->trees[tree], (uint32_t)tree_count(o, tree), key, value);
    }
}

static void count_removed(struct object *o, struct tree *t, const struct piece *removed)
{
    struct piece p;

    if (!piece_is_packed(removed)) {
        if (removed->is_run) {
            hidden_add_run(o, t, (struct range){removed->from, removed->from + removed->n});
        }
        return;
    }
    for (struct table_place at = start_of(t, removed); at.rank < removed->from + removed->n;) {
        at = table_piece(t->stored.table, at, &p);
        count_unpacked(t, &p);
        if (p.is_run) {
            hidden_add_run(o, t, (struct range){p.from, p.from + p.n});
        }
    }
}

void tree_remove_range(struct object *o, unsigned tree, uint64_t rank, uint64_t n)
{
    const uint64_t count = tree_count(o, tree);
    struct tree *t = &o->trees[tree];

    if (rank >= count || n == 0) {
        return;
    }
    n = lesser(n, count - rank);
    split(o, t, (uint32_t)rank);
    split(o, t, (uint32_t)(rank + n));
    while (n > 0 && !object_has_failed(o)) {
        struct piece *p = pieces_remove(&t->pieces, (uint32_t)rank);

        count_removed(o, t, p);
        n -= p->n;
        p->child[0] = o->free_pieces;
        o->free_pieces = p;
    }
    note_change(o);
}

static void replace(struct object *o, unsigned tree, uint32_t rank, struct entry old,
                    struct bytes value)
{
    struct tree *t = &o->trees[tree];
    struct piece *p;
    uint32_t offset;

    note_change(o); /* As in Redis, writing the same value again is a change to WATCH. */
    if (bytes_equal(old.value, value) || (p = unpack(o, t, rank, &offset)) == NULL) {
        return;
    }
    if (p->is_run) {
        tree_remove_range(o, tree, rank, 1);
        insert(o, t, rank, old.key, value);
    } else {
        o->has_grown |= value.n > p->value_len;
        p->value = object_keep(o, value);
        p->value_len = (uint32_t)value.n;
        p->value_spare = 0;
        o->entries_written++;
    }
}

void tree_replace_at(struct object *o, unsigned tree, uint64_t rank, struct bytes value)
{
    struct entry old;

    if (tree_at(o, tree, rank, &old)) {
        replace(o, tree, (uint32_t)rank, old, value);
    }
}

static bool is_borrowed(const struct object *o, const uint8_t *p)
{
    return (uintptr_t)p - (uintptr_t)o->borrowed.p < o->borrowed.n;
}

uint8_t *tree_edit_at(struct object *o, unsigned tree, uint64_t rank, size_t n)
{
    struct tree *t = &o->trees[tree];
    struct entry old;
    struct piece *p;
    uint32_t offset;

    if (!tree_at(o, tree, rank, &old) || (p = unpack(o, t, (uint32_t)rank, &offset)) == NULL) {
        (void)object_fail(o, OBJECT_DAMAGED);
        return NULL;
    }
    if (p->is_run || is_borrowed(o, p->value)) {
        tree_remove_range(o, tree, rank, 1);
        insert(o, t, (uint32_t)rank, old.key, old.value);
    }
    if (object_has_failed(o)) {
        return NULL;
    }
    p = pieces_at(t->pieces, (uint32_t)rank, &offset);
    if (n > (size_t)p->value_len + p->value_spare) {
        const size_t spare = n / 2 < UINT16_MAX ? n / 2 : UINT16_MAX;
        uint8_t *longer = object_take(o, n + spare);

        if (longer == NULL) {
            return NULL;
        }
        bytes_copy(longer, old.value);
        memset(longer + old.value.n, 0, n + spare - old.value.n);
        p->value = longer;
        p->value_len = (uint32_t)n;
        p->value_spare = (uint16_t)spare;
    } else if (n > p->value_len) {
        p->value_spare = (uint16_t)(p->value_spare - (n - p->value_len));
        p->value_len = (uint32_t)n;
    }
    note_change(o);
    o->has_grown = true;
    return (uint8_t *)(uintptr_t)p->value; /* It lies in the object's own memory. */
}

/* ---- by key ---- */

bool tree_put(struct object *o, unsigned tree, struct bytes key, struct bytes value)
{
    const struct found *found = tree_search(o, tree, key);

    if (!found->is_found) {
        if (!object_has_failed(o)) {
            insert(o, &o->trees[tree], found->rank, key, value);
        }
        return !object_has_failed(o);
    }
    if (found->bytes == 0) {
        tree_replace_at(o, tree, found->rank, value);
    } else {
        replace(o, tree, found->rank, found->entry, value);
    }
    return false;
}

bool tree_remove(struct object *o, unsigned tree, struct bytes key)
{
    const struct found *found = tree_search(o, tree, key);

    if (found->is_found) {
        tree_remove_range(o, tree, found->rank, 1);
    }
    return found->is_found;
}
