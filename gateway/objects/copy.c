// SPDX-License-Identifier: Apache-2.0
/*
 * A copy keeps the shape of the tree (OBJ-11). It descends with the ranges of each subtree that the
 * tables above it show, and writes every page again with just those entries. Tables keep their
 * live entries, their runs are renumbered, and separators are taken from live keys.
 */
#include "gateway/objects/copy.h"

#include "gateway/objects/internal.h"

enum { SEEN_SLOTS_MIN = 16 };

struct walk {
    struct flush flush; /* Its sink gets the pages. */
    struct object *object;
    const struct subtree *window; /* that the walk is in, or NULL */
    /* A hash set of the serial numbers visited, each plus one. Damaged pages can name one another
     * so that a few of them look like billions. */
    uint64_t *seen;
    size_t seen_n, seen_slots;
};

/* ---- visiting pages ---- */

/* n is a power of two. */
static uint64_t *seen_slot(uint64_t *slots, size_t n, uint64_t number)
{
    size_t i = (number ^ number >> 32) * UINT64_C(0x9e3779b97f4a7c15) >> 32;

    while (slots[i & (n - 1)] != 0 && slots[i & (n - 1)] != number) {
        i++;
    }
    return &slots[i & (n - 1)];
}

static bool grow_seen(struct walk *w)
{
    const size_t n = w->seen_slots == 0 ? SEEN_SLOTS_MIN : 2 * w->seen_slots;
    uint64_t *slots = memory_take(w->object->memory, n * sizeof(*slots));

    if (slots == NULL) {
        (void)object_fail(w->object, OBJECT_NO_MEMORY);
        return false;
    }
    memset(slots, 0, n * sizeof(*slots));
    for (size_t i = 0; i < w->seen_slots; i++) {
        *seen_slot(slots, n, w->seen[i]) = w->seen[i];
    }
    memory_give(w->object->memory, w->seen, w->seen_slots * sizeof(*slots));
    w->seen = slots;
    w->seen_slots = n;
    return true;
}

static bool visit_once(struct walk *w, uint64_t serial)
{
    uint64_t *slot;

    object_poll(w->object);
    if (2 * w->seen_n >= w->seen_slots && !grow_seen(w)) {
        return false;
    }
    slot = seen_slot(w->seen, w->seen_slots, serial + 1);
    if (*slot == serial + 1) {
        return object_fail(w->object, OBJECT_DAMAGED);
    }
    *slot = serial + 1;
    w->seen_n++;
    return true;
}

static void release_pages(struct object *o)
{
    object_forget_pages(o);
    if (o->source.release != NULL) {
        o->source.release(o->source.context);
    }
}

/* Whether the pages below an inner page are few enough to be fetched and released at once. */
static bool is_window(const struct subtree *s)
{
    return s->level == 1 || (s->level == 2 && s->bytes <= 4 << 20) ||
           (s->level == 3 && s->bytes <= 1 << 20);
}

/* Reads a page. An inner page is kept in `kept`, because it has to outlast releases. */
static bool enter(struct walk *w, const struct subtree *s, struct buffer *kept, struct page *ret)
{
    struct object *o = w->object;

    if (!visit_once(w, s->serial) || !base_read(o, s, ret)) {
        return false;
    }
    if (s->level == 0) {
        return true;
    }
    if (!object_append(o, kept, ret->bytes.p, ret->bytes.n)) {
        return false;
    }
    ret->bytes.p = kept->p;
    if (w->window == NULL && is_window(s)) {
        w->window = s;
        base_fetch_range(o, s, (struct range){0, s->count});
    }
    return true;
}

static void leave(struct walk *w, const struct subtree *s, struct buffer *kept)
{
    if (w->window == s) {
        w->window = NULL;
        release_pages(w->object);
    }
    buffer_clear(kept);
}

static void pass_on(const struct walk *w, uint64_t serial, struct bytes page)
{
    const struct page_name name = page_name_of(w->flush.id, serial);

    if (w->flush.sink->put != NULL && !object_has_failed(w->object)) {
        w->flush.sink->put(w->flush.sink->context, &name, page);
    }
}

static void pass_on_large_leaf(struct walk *w, const struct large_leaf *l)
{
    struct bytes part;

    if (visit_once(w, l->serial)) {
        pass_on(w, l->serial, l->head);
    }
    for (uint32_t i = 0; i < l->parts_n && large_leaf_part(w->object, l, i, &part) &&
                         visit_once(w, l->serial + 1 + i);
         i++) {
        pass_on(w, l->serial + 1 + i, part);
        if ((i + 1) % LARGE_PARTS_TOGETHER == 0 || i + 1 == l->parts_n) {
            release_pages(w->object);
        }
    }
}

/* Reads a child, and checks its whole table. */
static bool read_child(struct object *o, const struct page *inner, uint32_t i, struct child *ret,
                       uint32_t *ret_from)
{
    return !object_has_failed(o) &&
           (page_scanned_child(inner, i, ret, ret_from) || object_fail(o, OBJECT_DAMAGED));
}

/* ---- verifying ---- */

static void verify_subtree(struct walk *w, const struct subtree *s)
{
    struct buffer kept = {.memory = w->object->memory};
    struct large_leaf large;
    struct page page;

    if (is_large_leaf(s) && large_leaf_open(w->object, s, &large)) {
        pass_on_large_leaf(w, &large);
    } else if (enter(w, s, &kept, &page)) {
        for (uint32_t i = 0; i < page.n; i++) {
            struct entry e;
            struct child c;
            uint32_t from;

            if (page.level == 0 && !page_entry(&page, i, &e.key, &e.value)) {
                (void)object_fail(w->object, OBJECT_DAMAGED);
            } else if (page.level > 0 && read_child(w->object, &page, i, &c, &from)) {
                verify_subtree(w, &c.base);
            }
        }
        pass_on(w, s->serial, page.bytes);
    }
    leave(w, s, &kept);
}

bool object_verify(struct object *o, page_visitor *visit, void *context)
{
    const struct object_sink sink = {.put = visit, .context = context};
    struct walk w = {.flush = flush_begin(o, &sink, o->id), .object = o};

    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        if (o->trees[tree].base.count > 0) {
            verify_subtree(&w, &o->trees[tree].base);
        }
    }
    memory_give(o->memory, w.seen, w.seen_slots * sizeof(*w.seen));
    return !object_has_failed(o);
}

/* ---- tables ---- */

/* Ascending ranges of live entries. */
struct live_ranges {
    const struct range *next, *end;
};

/* What remains of a table. */
struct live_table {
    struct buffer pieces; /* in their stored form; empty if there is just one run */
    struct buffer ranges; /* of the old base */
    uint32_t entries_n, in_runs;
    uint32_t open_run; /* the length of a last run that is not in `pieces` yet */
};

static struct live_table live_table_new(const struct object *o)
{
    return (struct live_table){.pieces.memory = o->memory, .ranges.memory = o->memory};
}

static struct live_ranges ranges_of(const struct live_table *t)
{
    const struct range *first = (const void *)t->ranges.p;
    const size_t n = buffer_length(&t->ranges) / sizeof(*first);

    return (struct live_ranges){first, first + n};
}

static void store_piece(struct object *o, struct live_table *t, const struct piece *p)
{
    struct writer w = {.to = {buffer_extend(&t->pieces, piece_size(p)), piece_size(p)}};

    if (w.to.p == NULL) {
        (void)object_fail(o, OBJECT_NO_MEMORY);
    } else {
        put_piece(&w, p);
    }
}

static void close_run(struct object *o, struct live_table *t)
{
    if (t->open_run > 0) {
        store_piece(
            o, t,
            &(struct piece){.is_run = true, .from = t->in_runs - t->open_run, .n = t->open_run});
        t->open_run = 0;
    }
}

static void add_range(struct object *o, struct live_table *t, struct range range)
{
    (void)object_append(o, &t->ranges, &range, sizeof(range));
    t->in_runs += range.to - range.from;
    t->open_run += range.to - range.from;
}

/* Keeps the live pieces of a child that begins at rank `at` of its page. */
static void filter_table(struct object *o, const struct child *c, uint32_t at,
                         struct live_ranges *live, struct live_table *to)
{
    struct table_reader table = table_open(c);
    struct piece p;

    for (; table_next(&table, &p); at += p.n) {
        for (; live->next < live->end && live->next->from < at + p.n; live->next++) {
            const uint32_t first = live->next->from > at ? live->next->from - at : 0;
            const uint32_t end = live->next->to - at;

            if (p.is_run) {
                add_range(o, to, (struct range){p.from + first, p.from + (end < p.n ? end : p.n)});
            } else {
                close_run(o, to);
                store_piece(o, to, &p);
                to->entries_n++;
            }
            if (end > p.n) {
                break;
            }
        }
    }
    if (to->entries_n > 0) {
        close_run(o, to);
    }
}

/* ---- copying pages ---- */

/* A child of the copy, with the memory that it refers to. */
struct copied {
    struct child child;
    struct live_table table;
    uint8_t separator[PAGE_SEPARATOR_MAX];
};

static void set_base(struct copied *to, const struct subtree *base, struct bytes separator)
{
    if (separator.n > 0) {
        memmove(to->separator, separator.p, separator.n);
    }
    to->child = child_of(base);
    to->child.base.separator = (struct bytes){to->separator, separator.n};
}

/* Writes the items as the base of `to`, and frees them. */
static void put_base(struct walk *w, struct buffer *items, uint64_t serial, struct copied *to)
{
    struct subtree base;

    if (!object_has_failed(w->object) &&
        flush_put_items(&w->flush, item_at(items, 0), items_n(items), serial, &base)) {
        set_base(to, &base, base.separator);
    }
    buffer_clear(items);
}

/* A child needs a base. If only entries of its table are live, they become a leaf, which takes
 * the place of the first leaf of the old base. */
static void replace_subtree(struct walk *w, const struct subtree *s, struct copied *to)
{
    const uint64_t serial = is_large_leaf(s) ? s->serial & ~(UINT64_C(1) << 62) : s->serial;
    struct buffer items = {.memory = w->object->memory};
    struct page page;
    struct child first;
    uint32_t from;

    if (!visit_once(w, serial)) {
        return;
    }
    if (s->level == 0) {
        for (struct reader r = {.rest = buffer_bytes(&to->table.pieces)}; r.rest.n > 0;) {
            struct piece p;

            get_piece(&r, &p);
            items_add(&w->flush, &items, &(struct item){.entry = {piece_key(&p), piece_value(&p)}});
        }
    } else if (base_read(w->object, s, &page) && base_child(w->object, &page, 0, &first, &from)) {
        replace_subtree(w, &first.base, to);
        items_add(&w->flush, &items, &(struct item){.child = &to->child, .height = s->level});
    }
    put_base(w, &items, serial, to);
}

static void copy_leaf(struct walk *w, const struct page *leaf, uint64_t serial, struct copied *to)
{
    struct buffer items = {.memory = w->object->memory};
    struct item item = {0};

    for (struct live_ranges live = ranges_of(&to->table); live.next < live.end; live.next++) {
        for (uint32_t i = live.next->from; i < live.next->to; i++) {
            if (!page_entry(leaf, i, &item.entry.key, &item.entry.value)) {
                (void)object_fail(w->object, OBJECT_DAMAGED);
            }
            items_add(&w->flush, &items, &item);
        }
    }
    put_base(w, &items, serial, to);
}

static void copy_subtree(struct walk *w, const struct subtree *s, struct copied *to);

static void copy_inner(struct walk *w, const struct page *inner, uint64_t serial, struct copied *to)
{
    struct object *o = w->object;
    struct copied *children = memory_take(o->memory, inner->n * sizeof(*children));
    struct live_ranges live = ranges_of(&to->table);
    struct buffer items = {.memory = o->memory};
    struct child old;
    uint32_t n = 0, from;

    if (children == NULL) {
        (void)object_fail(o, OBJECT_NO_MEMORY);
        return;
    }
    for (; n < inner->n && read_child(o, inner, n, &old, &from); n++) {
        struct copied *c = &children[n];

        *c = (struct copied){.table = live_table_new(o)};
        filter_table(o, &old, from, &live, &c->table);
        if (c->table.in_runs > 0) {
            copy_subtree(w, &old.base, c);
            c->child.table = buffer_bytes(&c->table.pieces);
            c->child.count += c->table.entries_n;
        } else if (c->table.entries_n > 0) {
            replace_subtree(w, &old.base, c);
        }
        if (c->child.count > 0) {
            items_add(&w->flush, &items,
                      &(struct item){.child = &c->child, .height = inner->level});
        }
        buffer_clear(&c->table.ranges);
    }
    put_base(w, &items, serial, to);
    while (n > 0) {
        buffer_clear(&children[--n].table.pieces);
    }
    memory_give(o->memory, children, inner->n * sizeof(*children));
}

/* Copies the ranges that `to->table` names, of which there is at least one. */
static void copy_subtree(struct walk *w, const struct subtree *s, struct copied *to)
{
    struct buffer kept = {.memory = w->object->memory};
    struct large_leaf large;
    struct page page;

    if (is_large_leaf(s) && large_leaf_open(w->object, s, &large)) {
        set_base(to, s, large.separator);
        pass_on_large_leaf(w, &large);
        w->object->large_leaves_n++;
    } else if (enter(w, s, &kept, &page)) {
        (page.level == 0 ? copy_leaf : copy_inner)(w, &page, s->serial, to);
    }
    leave(w, s, &kept);
}

/* Collects the runs of the root's table, and renumbers them for the new base. */
static void renumber_runs(struct object *o, struct piece *p, struct live_table *to)
{
    for (; p != NULL; p = p->child[1]) {
        renumber_runs(o, p->child[0], to);
        if (p->is_run) {
            add_range(o, to, (struct range){p->from, p->from + p->n});
            p->from = to->in_runs - p->n;
        }
    }
}

static void copy_tree(struct walk *w, struct tree *t)
{
    struct copied top = {.table = live_table_new(w->object)};

    tree_unpack(w->object, t);
    if (planted(w->flush.sink->plants, OBJECT_PLANT_COPIES_HIDDEN)) {
        add_range(w->object, &top.table, (struct range){0, t->base.count});
    } else {
        renumber_runs(w->object, t->pieces, &top.table);
    }
    if (top.table.in_runs > 0) {
        copy_subtree(w, &t->base, &top);
    }
    t->base = top.child.base;
    t->fingers = NULL;
    t->base.separator = (struct bytes){0};
    buffer_clear(&top.table.ranges);
}

bool object_copy(struct object *o, const struct object_sink *sink, struct bytes *ret_root)
{
    struct overlay overlay = {o, o->source, {.memory = o->memory}};
    struct object_sink without_drops = *sink;
    struct walk w = {.flush = flush_begin(o, &without_drops, sink->fresh_id), .object = o};

    without_drops.drop = NULL;
    if (o->id == 0 && sink->next_serial != NULL) {
        return object_encode(o, sink, ret_root); /* Without pages, nothing is hidden. */
    }
    if (sink->put != NULL && sink->next_serial != NULL) {
        overlay_flush(&overlay, w.flush);
    }
    o->large_leaves_n = 0;
    for (unsigned tree = 0; tree < OBJECT_TREES && !object_has_failed(o); tree++) {
        if (sink->put == NULL) {
            flush_absorb(&w.flush, &o->trees[tree]);
        } else {
            copy_tree(&w, &o->trees[tree]);
        }
    }
    o->source = overlay.below;
    o->hidden_bytes = 0;
    o->needs_recount = false;
    buffer_clear(&overlay.pages);
    memory_give(o->memory, w.seen, w.seen_slots * sizeof(*w.seen));
    return root_encode(&w.flush, ret_root);
}
