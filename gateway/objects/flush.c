// SPDX-License-Identifier: Apache-2.0
/*
 * Builds a new B-tree from a piece table (OBJ-3). The table is first spelled out as a sequence of
 * entries and of the old subtrees that lie wholly in a run. Each pass then packs the lowest items
 * into pages of the next level, until one item is left. Every old page that is not kept is dropped.
 */
#include "gateway/objects/internal.h"

enum { SPARSE = 4 }; /* Less than this part of a page is merged with its right neighbour. */

struct item {
    union {
        struct entry entry;
        struct subtree subtree;
    };
    uint8_t height; /* 0: an entry; else the level of the subtree plus one */
    bool is_old;
};

/* A range of ranks of the old base. */
struct span {
    uint32_t from, to;
    bool is_live;
    bool is_followed;   /* by more entries in the table */
    bool needs_entries; /* No subtree is kept. */
};

static size_t items_n(const struct buffer *items)
{
    return buffer_length(items) / sizeof(struct item);
}

static struct item *item_at(const struct buffer *items, size_t i)
{
    return (struct item *)(void *)items->p + i;
}

static void push(const struct flush *f, struct buffer *items, const struct item *item)
{
    uint8_t *to = object_has_failed(f->object) ? NULL : buffer_extend(items, sizeof(*item));

    if (to == NULL) {
        (void)object_fail(f->object, OBJECT_NO_MEMORY);
    } else {
        memcpy(to, item, sizeof(*item));
    }
}

static struct item old_item(const struct subtree *s)
{
    return (struct item){.subtree = *s, .height = (uint8_t)(s->level + 1), .is_old = true};
}

static void push_slot(const struct flush *f, struct buffer *items, const struct page *p, uint32_t i)
{
    struct item item = {.height = p->level, .is_old = p->level > 0};
    uint32_t from;

    if (p->level == 0 ? page_entry(p, i, &item.entry.key, &item.entry.value)
                      : page_child(p, i, &item.subtree, &from)) {
        push(f, items, &item);
    } else {
        (void)object_fail(f->object, OBJECT_DAMAGED);
    }
}

/* ---- the old pages ---- */

static void drop(const struct flush *f, const struct subtree *s)
{
    const struct page_name name = page_name_of(f->object->id, s->serial);

    if (!f->sink->is_moved && f->sink->drop != NULL) {
        f->sink->drop(f->sink->context, &name);
    }
}

void flush_copy(const struct flush *f, const struct subtree *s)
{
    const struct page_name name = page_name_of(f->id, s->serial);
    struct subtree child;
    struct page page;
    uint32_t from;

    if (!base_read(f->object, s, &page)) {
        return;
    }
    f->sink->put(f->sink->context, &name, page.bytes);
    if (page.level > 0) {
        base_prefetch(f->object, &page, 0, page.n);
        for (uint32_t i = 0; i < page.n && base_child(f->object, &page, i, &child, &from); i++) {
            flush_copy(f, &child);
        }
    }
}

/* Only the last pages of each level are sparse by design. They are filled when entries follow. */
static bool may_keep(const struct flush *f, const struct tree *t, const struct subtree *s,
                     uint32_t from, const struct span *span)
{
    return !span->needs_entries && (from + s->count < t->base.count || !span->is_followed ||
                                    (s->level == 0 && s->bytes > f->page_bytes / 2));
}

struct spelling {
    const struct flush *flush;
    const struct tree *tree;
    struct buffer items;
};

/* The spans cover the base without overlap, and a page is dropped by the one in which it begins. */
static void spell_span(struct spelling *sp, const struct subtree *s, uint32_t from,
                       const struct span *span)
{
    const struct flush *f = sp->flush;
    const bool is_inside = span->from <= from && from + s->count <= span->to;
    const uint32_t low = span->from > from ? span->from - from : 0;
    struct subtree child;
    struct page page;
    uint32_t i, offset;

    if (is_inside && span->is_live && may_keep(f, sp->tree, s, from, span)) {
        const struct item item = old_item(s);

        push(f, &sp->items, &item);
        return;
    }
    if (span->from <= from) {
        drop(f, s);
    }
    if ((!span->is_live && (s->level == 0 || f->sink->is_moved)) ||
        !base_read(f->object, s, &page)) {
        return;
    }
    if (page.level == 0) {
        for (i = low; i < page.n && from + i < span->to; i++) {
            push_slot(f, &sp->items, &page, i);
        }
        return;
    }
    (void)page_child_at(&page, low, &i);
    for (;
         i < page.n && base_child(f->object, &page, i, &child, &offset) && from + offset < span->to;
         i++) {
        spell_span(sp, &child, from + offset, span);
    }
}

static void spell_gap(struct spelling *sp, uint32_t from, uint32_t to)
{
    if (from < to) {
        spell_span(sp, &sp->tree->base, 0, &(struct span){.from = from, .to = to});
    }
}

static struct buffer spell(const struct flush *f, const struct tree *t, bool needs_entries)
{
    struct spelling sp = {.flush = f, .tree = t, .items.memory = f->object->memory};
    struct pieces_walk walk;
    const struct piece *p;
    uint32_t done = 0;

    pieces_walk_begin(&walk, t->pieces);
    while ((p = pieces_walk_next(&walk)) != NULL) {
        if (p->is_run) {
            spell_gap(&sp, done, p->from);
            done = p->from + p->n;
            spell_span(&sp, &t->base, 0,
                       &(struct span){p->from, done, true, walk.depth > 0, needs_entries});
        } else {
            push(f, &sp.items, &(struct item){.entry = {piece_key(p), piece_value(p)}});
        }
    }
    spell_gap(&sp, done, t->base.count);
    return sp.items;
}

/* ---- the new pages ---- */

static size_t size_of(const struct item *item)
{
    return item->height == 0 ? page_entry_size(item->entry.key, item->entry.value)
                             : PAGE_OFFSET + PAGE_CHILD_HEAD + item->subtree.separator.n;
}

static void put_slot(const struct flush *f, struct writer *w, const struct item *item,
                     struct subtree *parent)
{
    if (item->height == 0) {
        parent->count++;
        put_varint(w, (uint32_t)item->entry.key.n);
        put_bytes(w, item->entry.key);
        put_bytes(w, item->entry.value);
        return;
    }
    parent->count += item->subtree.count;
    parent->bytes += item->subtree.bytes;
    put_u64(w, item->subtree.serial);
    put_u64(w, item->subtree.bytes);
    put_u32(w, parent->count);
    put_bytes(w, item->subtree.separator);
    if (item->is_old && f->sink->is_moved) {
        flush_copy(f, &item->subtree);
    }
}

/* `bytes` is the sum of the sizes of the items. */
static void put_page(const struct flush *f, const struct item *items, size_t n, size_t bytes,
                     struct buffer *to)
{
    struct object *o = f->object;
    struct item page = {.height = (uint8_t)(items->height + 1)};
    struct writer w = {.to.n = PAGE_HEAD + bytes};
    size_t offset = PAGE_HEAD + n * PAGE_OFFSET;
    struct page_name name;

    if (w.to.n > f->sink->value_max || page.height > PAGE_LEVELS_MAX) {
        (void)object_fail(o, OBJECT_TOO_BIG);
    }
    if (object_has_failed(o) || (w.to.p = object_take(o, w.to.n)) == NULL) {
        return;
    }
    page.subtree =
        (struct subtree){.serial = o->next_serial++,
                         .bytes = w.to.n,
                         .level = items->height,
                         .separator = items->height == 0 ? page_separator(items->entry.key)
                                                         : items->subtree.separator};
    put_u8(&w, items->height);
    put_u16(&w, (uint16_t)n);
    for (size_t i = 0; i < n; i++) {
        put_u16(&w, (uint16_t)offset);
        offset += size_of(&items[i]) - PAGE_OFFSET;
    }
    for (size_t i = 0; i < n; i++) {
        put_slot(f, &w, &items[i], &page.subtree);
    }
    name = page_name_of(f->id, page.subtree.serial);
    f->sink->put(f->sink->context, &name, (struct bytes){w.to.p, w.to.n});
    push(f, to, &page);
}

/* Spreads a group evenly over pages. At the end of the tree it fills them instead, which suits
 * appending. An entry that is longer than a page gets its own; an inner page has two children at
 * least if there are two, so that each pass shortens the sequence. */
static void pack(const struct flush *f, const struct buffer *group, size_t bytes, bool is_last,
                 struct buffer *to)
{
    const size_t n = items_n(group), capacity = f->page_bytes - PAGE_HEAD;

    for (size_t i = 0; i < n && !object_has_failed(f->object);) {
        const struct item *first = item_at(group, i);
        const size_t pages = (bytes + capacity - 1) / capacity;
        const size_t share = is_last || pages < 2 ? capacity : bytes / pages;
        const size_t least = first->height == 0 ? 1 : 2;
        size_t taken = 0, sum = 0;

        while (i + taken < n &&
               (taken < least || (sum < share && sum + size_of(first + taken) <= capacity))) {
            sum += size_of(first + taken++);
        }
        put_page(f, first, taken, sum, to);
        i += taken;
        bytes -= sum;
    }
}

/* Replaces the subtree on top of the stack with its slots. */
static void open_top(const struct flush *f, struct buffer *stack)
{
    const struct subtree s = item_at(stack, items_n(stack) - 1)->subtree;
    struct page page;

    stack->end -= sizeof(struct item);
    drop(f, &s);
    if (base_read(f->object, &s, &page)) {
        for (uint32_t i = page.n; i > 0; i--) {
            push_slot(f, stack, &page, i - 1);
        }
    }
}

static void reverse(struct buffer *items)
{
    for (size_t i = 0, n = items_n(items); i < n / 2; i++) {
        struct item other;

        other = *item_at(items, i);
        *item_at(items, i) = *item_at(items, n - 1 - i);
        *item_at(items, n - 1 - i) = other;
    }
}

/* Packs the items of this height. All higher ones are old. */
static void pass(const struct flush *f, struct buffer *items, uint8_t height)
{
    struct buffer stack = *items, group = {.memory = stack.memory};
    size_t bytes = 0;

    *items = group;
    reverse(&stack);
    while (items_n(&stack) > 0 && !object_has_failed(f->object)) {
        const struct item *next = item_at(&stack, items_n(&stack) - 1);
        const bool is_sparse =
            bytes > 0 && (bytes < f->page_bytes / SPARSE || (height > 0 && items_n(&group) == 1));

        if (next->height == height) {
            bytes += size_of(next);
            push(f, &group, next);
        } else if (is_sparse && (next->height > 1 || next->subtree.bytes <= f->page_bytes)) {
            open_top(f, &stack);
            continue;
        } else {
            pack(f, &group, bytes, false, items);
            group.end = bytes = 0;
            push(f, items, next);
        }
        stack.end -= sizeof(*next);
    }
    pack(f, &group, bytes, true, items);
    buffer_clear(&group);
    buffer_clear(&stack);
}

/* The separator of the top page is not stored, but an old top can become a child. */
static void find_first_key(const struct flush *f, struct tree *t)
{
    struct subtree child;
    struct entry first;
    struct page top;
    uint32_t from;

    if (t->base.count == 0 || !base_read(f->object, &t->base, &top)) {
        return;
    }
    if (top.level > 0 && base_child(f->object, &top, 0, &child, &from)) {
        t->base.separator = child.separator;
    } else if (top.level == 0 && page_entry(&top, 0, &first.key, &first.value)) {
        t->base.separator = page_separator(first.key);
    }
}

void flush_tree(const struct flush *f, struct tree *t)
{
    struct piece *run = object_take(f->object, sizeof(*run));
    struct buffer items;

    find_first_key(f, t);
    items = spell(f, t, false);
    for (uint8_t height = 0; !object_has_failed(f->object) && items_n(&items) > 0 &&
                             (items_n(&items) > 1 || item_at(&items, 0)->height == 0);
         height++) {
        pass(f, &items, height);
    }
    memset(t, 0, sizeof(*t));
    if (run != NULL && !object_has_failed(f->object) && items_n(&items) > 0) {
        t->base = item_at(&items, 0)->subtree;
        *run = (struct piece){.is_run = true, .n = t->base.count};
        t->pieces = pieces_link(run, 1);
        if (item_at(&items, 0)->is_old && f->sink->is_moved) {
            flush_copy(f, &t->base);
        }
    }
    buffer_clear(&items);
}

void flush_absorb(const struct flush *f, struct tree *t)
{
    struct buffer items = spell(f, t, true);
    const size_t n = object_has_failed(f->object) ? 0 : items_n(&items);
    struct piece *pieces = n == 0 ? NULL : object_take(f->object, n * sizeof(*pieces));

    memset(t, 0, sizeof(*t));
    for (size_t i = 0; pieces != NULL && i < n; i++) {
        const struct entry *e = &item_at(&items, i)->entry;

        pieces[i] = (struct piece){.key = e->key.p,
                                   .value = e->value.p,
                                   .key_len = (uint32_t)e->key.n,
                                   .value_len = (uint32_t)e->value.n,
                                   .n = 1};
    }
    t->pieces = pieces == NULL ? NULL : pieces_link(pieces, n);
    buffer_clear(&items);
}
