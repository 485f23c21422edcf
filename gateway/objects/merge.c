// SPDX-License-Identifier: Apache-2.0
/*
 * Moves a piece table down into its base (OBJ-3). The table is divided among the children of the
 * top page, and composed with theirs. The children with the longest tables are then taken apart in
 * the same way, until the tables of the others fit into one page. So a page is rewritten for many
 * changes at once.
 */
#include "gateway/objects/internal.h"

/* More than a transaction has keys. Damaged pages can name one another, and so reach any number. */
enum { PAGES_PASSED_MAX = 1 << 20 };
/* One compaction opens so many pages of a level, so that it keeps writers waiting only briefly. */
constexpr size_t COMPACTED_PAGES_MAX = 64;

/* A subtree with the table that it has to get. */
struct draft {
    struct subtree base;
    struct buffer pieces; /* of struct piece, without links */
    size_t table_bytes;
    uint32_t count, in_runs;
    struct bytes counted; /* the stored table for which hidden_bytes holds, until limit_hidden */
    uint64_t hidden_bytes;
    bool hides_more, is_opened;
};

struct merge {
    const struct flush *flush;
    bool needs_entries, compacts;
    struct buffer items;
};

void items_add(const struct flush *f, struct buffer *items, const struct item *item)
{
    (void)object_append(f->object, items, item, sizeof(*item));
    object_poll(f->object);
}

void items_add_child(const struct flush *f, struct buffer *items, const struct child *c)
{
    struct child *copy = object_take(f->object, sizeof(*copy));

    if (copy != NULL) {
        *copy = *c;
        items_add(f, items, &(struct item){.child = copy, .height = (uint8_t)(c->base.level + 1)});
    }
}

/* ---- old pages ---- */

static bool may_pass_page(struct object *o)
{
    return ++o->pages_passed <= PAGES_PASSED_MAX || object_fail(o, OBJECT_TOO_BIG);
}

static void drop(const struct flush *f, const struct subtree *s)
{
    struct object *o = f->object;
    struct large_leaf large = {0};

    if (is_large_leaf(s)) {
        if (!large_leaf_open(o, s, &large)) {
            return;
        }
        o->large_leaves_n -= o->large_leaves_n > 0;
    }
    for (uint64_t i = 0; i <= large.parts_n && may_pass_page(o) && f->sink->drop != NULL; i++) {
        const struct page_name name = page_name_of(o->id, s->serial + i);

        f->sink->drop(f->sink->context, &name);
    }
}

static void drop_subtree(const struct flush *f, const struct subtree *s)
{
    struct child c;
    struct page page;
    uint32_t from;

    drop(f, s);
    if (f->sink->drop == NULL || s->level == 0 || !base_read(f->object, s, &page)) {
        return;
    }
    if (page.level > 1) {
        base_prefetch_children(f->object, &page);
    }
    for (uint32_t i = 0; i < page.n && base_child(f->object, &page, i, &c, &from); i++) {
        drop_subtree(f, &c.base);
    }
}

/* ---- drafts ---- */

static struct draft draft_of(const struct flush *f, const struct subtree *base)
{
    return (struct draft){.base = *base, .pieces.memory = f->object->memory};
}

static size_t pieces_n(const struct draft *d)
{
    return buffer_length(&d->pieces) / sizeof(struct piece);
}

static struct piece *piece_at(const struct draft *d, size_t i)
{
    return (struct piece *)(void *)d->pieces.p + i;
}

static void draft_add(const struct flush *f, struct draft *d, const struct piece *p)
{
    struct piece *last = pieces_n(d) == 0 ? NULL : piece_at(d, pieces_n(d) - 1);

    if (last != NULL && last->is_run && p->is_run && last->from + last->n == p->from) {
        last->n += p->n;
    } else if (object_append(f->object, &d->pieces, p, sizeof(*p))) {
        d->table_bytes += piece_size(p);
    }
    d->count += p->n;
    d->in_runs += p->is_run ? p->n : 0;
}

static bool is_whole(const struct draft *d)
{
    return pieces_n(d) == 1 && d->in_runs == d->base.count;
}

/* What its table takes of the parent's page. */
static uint64_t burden_of(const struct draft *d)
{
    return d->is_opened || is_whole(d) ? 0 : d->table_bytes;
}

/* Whether entries are only added before or behind a leaf that is full enough. */
static bool keeps_leaf(const struct merge *m, const struct draft *d)
{
    return !m->needs_entries && d->base.level == 0 && d->in_runs == d->base.count &&
           pieces_n(d) == (size_t)d->count - d->in_runs + 1 &&
           d->base.bytes > m->flush->page_bytes / 2;
}

/* ---- composing two tables ---- */

/* A child's own table, read in the order of its ranks. */
struct lower {
    struct table_reader table;
    struct piece piece;
    uint64_t at; /* the rank at which that piece begins */
};

/* Adds the pieces that stand at these ranks. */
static void add_ranks(const struct flush *f, struct draft *d, struct lower *l, uint32_t from,
                      uint32_t to)
{
    while (from < to) {
        struct piece part;

        while (from >= l->at + l->piece.n) {
            l->at += l->piece.n;
            if (!table_next(&l->table, &l->piece)) {
                (void)object_fail(f->object, OBJECT_DAMAGED);
                return;
            }
        }
        part = l->piece;
        part.from += (uint32_t)(from - l->at);
        part.n -= (uint32_t)(from - l->at);
        part.n = part.n < to - from ? part.n : to - from;
        draft_add(f, d, &part);
        from += part.n;
    }
}

static uint32_t count_in_runs(const struct child *c)
{
    struct table_reader table = table_open(c);
    struct piece p;
    uint32_t n = 0;

    while (table_next(&table, &p)) {
        n += p.is_run ? p.n : 0;
    }
    return n;
}

/* The table of a page, as it is handed out to the children. */
struct upper {
    const struct draft *draft;
    size_t next, next_run;
};

/* An entry goes to the child in which the next run begins, or to the last. So no child but the last
 * gets a key above its own, and the separators behind it stay right. */
static struct draft compose(const struct flush *f, struct upper *u, const struct child *c,
                            uint32_t from, bool is_last)
{
    const size_t n = pieces_n(u->draft);
    struct lower l = {.table = table_open(c)};
    struct draft d = draft_of(f, &c->base);

    while (u->next < n && !object_has_failed(f->object)) {
        struct piece *run;
        uint32_t taken;

        while (u->next_run < n && !piece_at(u->draft, u->next_run)->is_run) {
            u->next_run++;
        }
        run = u->next_run < n ? piece_at(u->draft, u->next_run) : NULL;
        if (run == NULL ? !is_last : run->from >= from + c->count) {
            break;
        }
        while (u->next < u->next_run) {
            draft_add(f, &d, piece_at(u->draft, u->next++));
        }
        if (run != NULL) {
            taken = piece_below(run, from + c->count);
            add_ranks(f, &d, &l, run->from - from, run->from - from + taken);
            run->from += taken;
            run->n -= taken;
            u->next_run += run->n == 0;
            u->next = u->next_run;
        }
    }
    d.hides_more = d.in_runs < d.base.count && d.in_runs < count_in_runs(c);
    return d;
}

/* ---- moving down ---- */

/* The child stays, with a new table. */
static void keep(struct merge *m, const struct draft *d)
{
    struct writer w = {.to.n = is_whole(d) ? 0 : d->table_bytes};

    if (w.to.n > 0 && (w.to.p = object_take(m->flush->object, w.to.n)) == NULL) {
        return;
    }
    for (size_t i = 0; w.to.n > 0 && i < pieces_n(d); i++) {
        put_piece(&w, piece_at(d, i));
    }
    items_add_child(
        m->flush, &m->items,
        &(struct child){d->base, {w.to.p, w.len}, d->count, (uint32_t)d->hidden_bytes, NULL});
}

/* The draft's runs lie within those of the counted table. This adds what they leave out. */
static void measure_newly_hidden(struct measurement *m, struct draft *d)
{
    struct table_reader table = table_open(&(struct child){.base = d->base, .table = d->counted});
    struct piece old;
    uint32_t done = 0;

    for (size_t i = 0; table_next(&table, &old);) {
        const uint32_t end = old.from + old.n;

        if (!old.is_run) {
            continue;
        }
        done = done > old.from ? done : old.from;
        for (; i < pieces_n(d) && (!piece_at(d, i)->is_run || piece_at(d, i)->from < end); i++) {
            const struct piece *p = piece_at(d, i);

            if (p->is_run) {
                measurement_add(m, &d->base, (struct range){done, p->from}, &d->hidden_bytes);
                done = p->from + p->n;
            }
        }
        measurement_add(m, &d->base, (struct range){done, end}, &d->hidden_bytes);
    }
}

/* OBJ-10: opens the children whose tables would hide too many bytes. */
static void limit_hidden(const struct flush *f, struct draft *drafts, size_t n)
{
    struct measurement m = measurement_begin(f->object, HIDDEN_PAGES_MAX * f->page_bytes);

    for (struct draft *d = drafts; d < drafts + n; d++) {
        if (d->hides_more && !d->is_opened) {
            measure_newly_hidden(&m, d);
        }
    }
    measurement_finish(&m);
    for (struct draft *d = drafts; d < drafts + n; d++) {
        d->hides_more &= !planted(f->sink->plants, OBJECT_PLANT_HIDES_ALL);
        d->is_opened |= d->hides_more && d->hidden_bytes > hidden_limit(&d->base, f->page_bytes);
        d->hides_more = false;
    }
}

/* OBJ-20: opens children that hide anything. It begins at a varying one, so that steady removals in
 * the first children do not keep it from the last. */
static void open_hiding(const struct flush *f, struct draft *drafts, size_t n, unsigned level)
{
    CHECK(n > 0 && f->sink->next_serial != nullptr);
    const uint64_t first = (*f->sink->next_serial * UINT64_C(0x9e3779b97f4a7c15) >> 32) % n;

    for (size_t i = 0, opened_n = 0; i < n && opened_n < COMPACTED_PAGES_MAX; i++) {
        struct draft *d = &drafts[(first + i) % n];

        if (d->hidden_bytes > 0 && !d->is_opened && d->base.level == level) {
            d->is_opened = true;
            opened_n++;
        }
    }
}

/* Opens the children with the longest tables, until the others fit into their page. */
static void choose(const struct merge *m, struct draft *drafts, size_t n)
{
    const size_t page_bytes = m->flush->page_bytes, inner_bytes = m->flush->inner_bytes;
    const size_t room = inner_bytes - page_bytes / INNER_PARTS;
    const size_t table_max = inner_bytes > page_bytes ? room / 2 : room;

    for (size_t i = 0; i < n; i++) {
        drafts[i].is_opened =
            m->needs_entries || drafts[i].in_runs == 0 || burden_of(&drafts[i]) > table_max;
    }
    for (;;) {
        struct draft *heaviest = drafts;
        uint64_t sum = 0, most = 0;

        for (struct draft *d = drafts; d < drafts + n; d++) {
            const uint64_t burden = burden_of(d);

            sum += burden;
            heaviest = burden > most ? d : heaviest;
            most = burden > most ? burden : most;
        }
        if (sum <= room) {
            break;
        }
        heaviest->is_opened = true;
    }
}

static size_t drafts_n(const struct buffer *drafts)
{
    return buffer_length(drafts) / sizeof(struct draft);
}

static struct draft *draft_at(const struct buffer *drafts, size_t i)
{
    return (struct draft *)(void *)drafts->p + i;
}

/* The array takes the draft's pieces over. */
static void drafts_add(const struct flush *f, struct buffer *drafts, struct draft *d)
{
    if (!object_append(f->object, drafts, d, sizeof(*d))) {
        buffer_clear(&d->pieces);
    }
}

static void take_inner_apart(const struct merge *m, struct draft *d, struct buffer *to)
{
    struct object *o = m->flush->object;
    const size_t first = drafts_n(to);
    struct upper u = {.draft = d};
    struct page page;
    struct child c;

    if (base_read(o, &d->base, &page)) {
        drop(m->flush, &d->base);
        for (uint32_t i = 0, from; i < page.n && base_child(o, &page, i, &c, &from); i++) {
            struct draft child = compose(m->flush, &u, &c, from, i + 1 == page.n);

            child.hidden_bytes = page_hidden_bytes(&page, i);
            child.counted = child.hidden_bytes > 0 ? c.table : (struct bytes){0};
            drafts_add(m->flush, to, &child);
        }
    }
    if (drafts_n(to) > first) {
        choose(m, draft_at(to, first), drafts_n(to) - first);
    }
    buffer_clear(&d->pieces);
    object_poll(o);
}

/* Replaces opened inner pages with their children, and fetches those that are opened in turn. */
static void descend(const struct merge *m, struct buffer *drafts, unsigned level)
{
    struct buffer above = *drafts;
    struct page_names names = {0};

    *drafts = (struct buffer){.memory = above.memory};
    for (size_t i = 0; i < drafts_n(&above); i++) {
        struct draft *d = draft_at(&above, i);

        if (d->is_opened && d->in_runs > 0) {
            take_inner_apart(m, d, drafts);
        } else {
            drafts_add(m->flush, drafts, d);
        }
    }
    buffer_clear(&above);
    if (drafts_n(drafts) > 0) {
        limit_hidden(m->flush, draft_at(drafts, 0), drafts_n(drafts));
        if (m->compacts) {
            open_hiding(m->flush, draft_at(drafts, 0), drafts_n(drafts), level - 1);
        }
    }
    for (size_t i = 0; i < drafts_n(drafts); i++) {
        const struct draft *d = draft_at(drafts, i);

        if (d->is_opened && d->in_runs > 0 && !keeps_leaf(m, d)) {
            base_announce(m->flush->object, &names, &d->base);
        }
    }
    base_prefetch(m->flush->object, &names);
}

/* Without a leaf the base stays as it is, or the table has no run. */
static void add_entries(struct merge *m, const struct draft *d, const struct page *leaf)
{
    const struct flush *f = m->flush;

    for (size_t i = 0; i < pieces_n(d) && !object_has_failed(f->object); i++) {
        const struct piece *p = piece_at(d, i);
        struct item item = {.entry = {piece_key(p), piece_value(p)}};

        if (p->is_run && leaf == NULL) {
            items_add_child(f, &m->items, &(struct child){.base = d->base, .count = p->n});
            continue;
        }
        for (uint32_t k = 0; k < p->n; k++) {
            if (p->is_run && !page_entry(leaf, p->from + k, &item.entry.key, &item.entry.value)) {
                (void)object_fail(f->object, OBJECT_DAMAGED);
            }
            items_add(f, &m->items, &item);
        }
    }
}

/* A large leaf can be short enough for this if it was written under a lower value_max. */
static void take_large_leaf_apart(struct merge *m, const struct draft *d)
{
    struct entry large;

    if (large_leaf_entry(m->flush->object, &d->base, true, &large)) {
        drop(m->flush, &d->base);
        for (size_t i = 0; i < pieces_n(d); i++) {
            const struct piece *p = piece_at(d, i);
            const struct entry own = {piece_key(p), piece_value(p)};

            items_add(m->flush, &m->items, &(struct item){.entry = p->is_run ? large : own});
        }
    }
}

/* For a leaf, or a subtree of which nothing remains. */
static void apply_table(struct merge *m, const struct draft *d, bool may_keep)
{
    struct page page;

    if (d->in_runs == 0) {
        if (d->base.count > 0) {
            drop_subtree(m->flush, &d->base);
        }
        add_entries(m, d, NULL);
    } else if ((may_keep || d->base.bytes > m->flush->page_bytes) && keeps_leaf(m, d)) {
        add_entries(m, d, NULL);
    } else if (is_large_leaf(&d->base)) {
        take_large_leaf_apart(m, d);
    } else if (base_read(m->flush->object, &d->base, &page)) {
        drop(m->flush, &d->base);
        add_entries(m, d, &page);
    }
}

/* Goes down a level at a time, so that the pages of a level are fetched together. */
static void take_apart(struct merge *m, struct draft *top, bool may_keep_top)
{
    struct buffer drafts = {.memory = m->items.memory};

    top->is_opened = true;
    drafts_add(m->flush, &drafts, top);
    for (unsigned level = top->base.level; level > 0; level--) {
        descend(m, &drafts, level);
    }
    for (size_t i = 0; i < drafts_n(&drafts); i++) {
        struct draft *d = draft_at(&drafts, i);

        if (d->is_opened) {
            apply_table(m, d, may_keep_top || top->base.level > 0);
        } else {
            keep(m, d);
        }
        buffer_clear(&d->pieces);
    }
    buffer_clear(&drafts);
}

struct buffer merge_tree(const struct flush *f, struct tree *t, bool needs_entries)
{
    struct merge m = {f, needs_entries, f->object->is_compacting, {.memory = f->object->memory}};
    struct draft d = draft_of(f, &t->base);
    struct pieces_walk walk;
    const struct piece *p;

    tree_unpack(f->object, t);
    pieces_walk_begin(&walk, t->pieces);
    while ((p = pieces_walk_next(&walk)) != NULL) {
        if (t->base.count > 0) {
            draft_add(f, &d, p);
        } else { /* The first flush can be of very many entries, so they are not copied twice. */
            items_add(f, &m.items, &(struct item){.entry = {piece_key(p), piece_value(p)}});
        }
    }
    take_apart(&m, &d, true);
    return m.items;
}

struct buffer merge_child(const struct flush *f, const struct child *c)
{
    struct merge m = {f, false, false, {.memory = f->object->memory}};
    struct lower l = {.table = table_open(c)};
    struct draft d = draft_of(f, &c->base);

    add_ranks(f, &d, &l, 0, c->count);
    take_apart(&m, &d, false);
    return m.items;
}
