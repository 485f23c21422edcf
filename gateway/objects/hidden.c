// SPDX-License-Identifier: Apache-2.0
/*
 * A removed entry stays in its page until the table that hides it has moved down there. This file
 * measures those bytes, so that a flush can bound them (OBJ-10). An entry counts with its stored
 * size, and a subtree that is hidden completely with the size of its pages.
 */
#include "gateway/objects/internal.h"

#include <stdckdint.h>

struct pending_range {
    struct subtree subtree;
    struct range range;
    uint64_t *sum;
};

/* Sizes come from untrusted pages, so the sum saturates. */
static void add_bytes(uint64_t *sum, uint64_t n)
{
    if (ckd_add(sum, *sum, n)) {
        *sum = UINT64_MAX;
    }
}

void measurement_add(struct measurement *m, const struct subtree *s, struct range range,
                     uint64_t *sum)
{
    const uint64_t n = range.to - range.from;

    if (range.from >= range.to || *sum > m->limit) {
        return;
    }
    if (n == s->count) {
        add_bytes(sum, s->bytes);
    } else if (n * PIECE_BYTES_MIN > m->limit) {
        add_bytes(sum, n * PIECE_BYTES_MIN);
    } else {
        const struct pending_range pending = {*s, range, sum};

        (void)object_append(m->object, &m->pending, &pending, sizeof(pending));
    }
}

static void measure_leaf(struct object *o, const struct page *leaf, struct range range,
                         uint64_t *sum)
{
    struct entry e;

    for (uint32_t i = range.from; i < range.to; i++) {
        if (!page_entry(leaf, i, &e.key, &e.value)) {
            (void)object_fail(o, OBJECT_DAMAGED);
            return;
        }
        add_bytes(sum, page_entry_size(e.key, e.value));
    }
}

/* The range counts in the child's table, and may extend beyond it. */
static void measure_child(struct measurement *m, const struct child *c, struct range range,
                          uint64_t *sum)
{
    struct table_place at, next;
    struct piece p;

    if (range.from == 0 && range.to >= c->count) {
        add_bytes(sum, c->base.bytes);
        add_bytes(sum, c->table.n);
        return;
    }
    range.to = range.to < c->count ? range.to : c->count;
    if (c->table.n == 0 || range.from >= range.to) {
        measurement_add(m, &c->base, range, sum);
        return;
    }
    for (at = table_find(c->table, c->marks, (struct table_place){0}, range.from);
         at.rank < range.to; at = next) {
        next = table_piece(c->table, at, &p);
        if (p.is_run) {
            const uint32_t first = range.from > at.rank ? range.from - at.rank : 0;
            const uint32_t end = range.to < next.rank ? range.to - at.rank : p.n;

            measurement_add(m, &c->base, (struct range){p.from + first, p.from + end}, sum);
        } else {
            add_bytes(sum, next.offset - at.offset);
        }
    }
}

/* Neighbouring ranges mostly lie in one page and child, which the finger keeps. */
static void measure_page(struct measurement *m, const struct pending_range *p, struct finger *f)
{
    const struct range range = p->range;
    uint32_t i;

    if (*p->sum > m->limit || !finger_to_page(m->object, f, &p->subtree)) {
        return;
    }
    if (f->page.level == 0) {
        measure_leaf(m->object, &f->page, range, p->sum);
        return;
    }
    (void)page_child_at(&f->page, range.from, &i);
    for (; i < f->page.n && finger_to_child(m->object, f, i); i++) {
        const uint32_t from = f->child_from;

        if (from < range.to) {
            measure_child(
                m, &f->child,
                (struct range){range.from > from ? range.from - from : 0, range.to - from}, p->sum);
        }
        if (from + f->child.count >= range.to) {
            return;
        }
    }
}

static void prefetch_pending(struct measurement *m, const struct pending_range *all, size_t n)
{
    struct page_names names = {0};

    for (size_t i = 0; i < n; i++) {
        if (*all[i].sum <= m->limit &&
            (i == 0 || all[i].subtree.serial != all[i - 1].subtree.serial)) {
            base_announce(m->object, &names, &all[i].subtree);
        }
    }
    base_prefetch(m->object, &names);
}

void measurement_finish(struct measurement *m)
{
    while (buffer_length(&m->pending) > 0) {
        struct buffer level = m->pending;
        struct finger finger = {0};
        const struct pending_range *all = (const void *)level.p;
        const size_t n = buffer_length(&level) / sizeof(*all);

        m->pending = (struct buffer){.memory = level.memory};
        if (n > 1) {
            prefetch_pending(m, all, n);
        }
        for (size_t i = 0; i < n; i++) {
            object_poll(m->object);
            measure_page(m, &all[i], &finger);
        }
        buffer_clear(&level);
    }
}

void hidden_add_run(struct object *o, const struct tree *t, struct range run)
{
    if (o->needs_recount) {
        return;
    }
    /* Most commands have just read the entry that they remove. */
    if (t->last.bytes > 0 && run.from == t->last.rank && run.to == run.from + 1) {
        add_bytes(&o->hidden_bytes, t->last.bytes);
    } else {
        struct measurement m = measurement_begin(o, MEASURED_BYTES_MAX);

        measurement_add(&m, &t->base, run, &o->hidden_bytes);
        measurement_finish(&m);
    }
}

uint64_t measure_bases(struct object *o, bool is_hidden, uint64_t limit)
{
    struct measurement m = measurement_begin(o, limit);
    uint64_t sum = 0;

    for (struct tree *t = o->trees; t < o->trees + OBJECT_TREES; t++) {
        struct pieces_walk walk;
        const struct piece *p;
        uint32_t done = 0;

        tree_unpack(o, t);
        pieces_walk_begin(&walk, t->pieces);
        while ((p = pieces_walk_next(&walk)) != NULL) {
            if (p->is_run) {
                const struct range gap = {done, p->from}, run = {p->from, p->from + p->n};

                measurement_add(&m, &t->base, is_hidden ? gap : run, &sum);
                done = run.to;
            }
        }
        if (is_hidden) {
            measurement_add(&m, &t->base, (struct range){done, t->base.count}, &sum);
        }
    }
    measurement_finish(&m);
    return sum;
}

/* The shares of all levels, 1/5 + 1/16 + 1/32 + ..., add up to less than a third. */
uint64_t hidden_limit(const struct subtree *s, size_t page_bytes)
{
    const uint64_t share = s->level == 0 ? s->bytes / 5 : s->bytes / 8 >> s->level;
    const uint64_t most = HIDDEN_PAGES_MAX * page_bytes;

    return share < most ? share : most;
}
