// SPDX-License-Identifier: Apache-2.0
/*
 * A removed entry stays in its page until the table that hides it has moved down there. This file
 * measures those bytes, so that a flush can bound them (OBJ-10). An entry counts with its stored
 * size, and a subtree that is hidden completely with the size of its pages.
 */
#include "gateway/objects/internal.h"

struct pending_range {
    struct subtree subtree;
    struct range range;
    uint64_t *sum;
};

/* Sizes come from untrusted pages, so the sum saturates. */
static void add_bytes(uint64_t *sum, uint64_t n)
{
    *sum = n < UINT64_MAX - *sum ? *sum + n : UINT64_MAX;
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
    struct table_reader table = table_open(c);
    struct piece p;

    if (range.from == 0 && range.to >= c->count) {
        add_bytes(sum, c->base.bytes);
        add_bytes(sum, c->table.n);
        return;
    }
    range.to = range.to < c->count ? range.to : c->count;
    for (uint64_t at = 0; at < range.to && table_next(&table, &p); at += p.n) {
        const uint32_t first = (uint32_t)(range.from > at ? range.from - at : 0);
        const uint32_t end = (uint32_t)(range.to - at < p.n ? range.to - at : p.n);

        if (first < end && p.is_run) {
            measurement_add(m, &c->base, (struct range){p.from + first, p.from + end}, sum);
        } else if (first < end) {
            add_bytes(sum, piece_size(&p));
        }
    }
}

static void measure_page(struct measurement *m, const struct pending_range *p)
{
    const struct range range = p->range;
    struct page page;
    struct child c;
    uint32_t i, from;

    if (*p->sum > m->limit || !base_read(m->object, &p->subtree, &page)) {
        return;
    }
    if (page.level == 0) {
        measure_leaf(m->object, &page, range, p->sum);
        return;
    }
    (void)page_child_at(&page, range.from, &i);
    for (; i < page.n && base_child(m->object, &page, i, &c, &from) && from < range.to; i++) {
        measure_child(m, &c,
                      (struct range){range.from > from ? range.from - from : 0, range.to - from},
                      p->sum);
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
        const struct pending_range *all = (const void *)level.p;
        const size_t n = buffer_length(&level) / sizeof(*all);

        m->pending = (struct buffer){.memory = level.memory};
        if (n > 1) {
            prefetch_pending(m, all, n);
        }
        for (size_t i = 0; i < n; i++) {
            object_poll(m->object);
            measure_page(m, &all[i]);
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
