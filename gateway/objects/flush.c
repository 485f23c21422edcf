// SPDX-License-Identifier: Apache-2.0
/*
 * Builds a new B-tree (OBJ-3). merge.c turns the table into a sequence of entries and of the old
 * children that stay. Each pass then packs the lowest items into pages of the next level, until one
 * item is left.
 */
#include "gateway/objects/internal.h"

enum { SPARSE = 4 }; /* Less than this part of a page is merged with its right neighbour. */
/* The fewer children share the room for tables, the more changes move down together. */
enum { CHILDREN_MAX = 16 };

static void pass(const struct flush *f, struct buffer *items, uint8_t height, bool ends_tree);

static size_t size_of(const struct item *item)
{
    return item->height == 0 ? page_entry_size(item->entry.key, item->entry.value)
                             : PAGE_OFFSET + PAGE_CHILD_HEAD + item->child->base.separator.n +
                                   item->child->table.n;
}

/* What it claims of a page. A child claims its share of the room for tables, used or not. */
static size_t claim_of(const struct flush *f, const struct item *item)
{
    const size_t least = (f->page_bytes - PAGE_HEAD) / CHILDREN_MAX;
    size_t claim;

    if (item->height == 0) {
        return size_of(item);
    }
    claim = INNER_PARTS * (size_of(item) - item->child->table.n);
    return claim > least ? claim : least;
}

static void put_slot(const struct flush *f, struct writer *w, const struct item *item,
                     struct subtree *parent)
{
    const struct child *c;

    if (item->height == 0) {
        parent->count++;
        put_varint(w, (uint32_t)item->entry.key.n);
        put_bytes(w, item->entry.key);
        put_bytes(w, item->entry.value);
        return;
    }
    c = item->child;
    parent->count += c->count;
    parent->bytes += c->base.bytes;
    put_u32(w, parent->count);
    put_u64(w, c->base.serial);
    put_u64(w, c->base.bytes);
    put_u32(w, c->base.count);
    put_u8(w, (uint8_t)c->base.separator.n);
    put_bytes(w, c->base.separator);
    put_bytes(w, c->table);
    if (item->is_old && f->sink->is_moved) {
        merge_copy(f, &c->base);
    }
}

/* `bytes` is the sum of the sizes of the items. */
static void put_page(const struct flush *f, const struct item *items, size_t n, size_t bytes,
                     struct buffer *to)
{
    struct object *o = f->object;
    struct child page = {0};
    struct writer w = {.to.n = PAGE_HEAD + bytes};
    size_t offset = PAGE_HEAD + n * PAGE_OFFSET;
    struct page_name name;

    if (w.to.n > f->sink->value_max || items->height >= PAGE_LEVELS_MAX) {
        (void)object_fail(o, OBJECT_TOO_BIG);
    }
    if (object_has_failed(o) || (w.to.p = object_take(o, w.to.n)) == NULL) {
        return;
    }
    page.base = (struct subtree){.serial = o->next_serial++,
                                 .bytes = w.to.n,
                                 .level = items->height,
                                 .separator = items->height == 0 ? page_separator(items->entry.key)
                                                                 : child_separator(items->child)};
    put_u8(&w, items->height);
    put_u16(&w, (uint16_t)n);
    for (size_t i = 0; i < n; i++) {
        put_u16(&w, (uint16_t)offset);
        offset += size_of(&items[i]) - PAGE_OFFSET;
    }
    for (size_t i = 0; i < n; i++) {
        put_slot(f, &w, &items[i], &page.base);
    }
    name = page_name_of(f->id, page.base.serial);
    f->sink->put(f->sink->context, &name, (struct bytes){w.to.p, w.to.n});
    page.count = page.base.count;
    items_add_child(f, to, &page, false);
}

/* Spreads a group evenly over pages. At the end of the tree it fills them instead, which suits
 * appending. An entry that is longer than a page gets its own; an inner page has two children at
 * least if there are two, so that each pass shortens the sequence. */
static void pack(const struct flush *f, const struct buffer *group, size_t claims, bool is_last,
                 struct buffer *to)
{
    const size_t n = items_n(group), capacity = f->page_bytes - PAGE_HEAD;

    for (size_t i = 0; i < n && !object_has_failed(f->object);) {
        const struct item *first = item_at(group, i), *next = first;
        const size_t pages = (claims + capacity - 1) / capacity;
        const size_t share = is_last || pages < 2 ? capacity : claims / pages;
        const size_t least = first->height == 0 ? 1 : 2;
        size_t taken = 0, claimed = 0, bytes = 0;

        for (; i + taken < n &&
               (taken < least || (claimed < share && claimed + claim_of(f, next) <= capacity &&
                                  bytes + size_of(next) <= capacity));
             taken++, next++) {
            claimed += claim_of(f, next);
            bytes += size_of(next);
        }
        put_page(f, first, taken, bytes, to);
        i += taken;
        claims -= claimed;
    }
}

/* Replaces the child on top of the stack with lower items, of at least this height. */
static void open_top(const struct flush *f, struct buffer *stack, uint8_t height)
{
    struct buffer items = merge_child(f, item_at(stack, items_n(stack) - 1)->child);

    stack->end -= sizeof(struct item);
    for (uint8_t lower = 0; lower < height; lower++) {
        pass(f, &items, lower, false);
    }
    for (size_t i = items_n(&items); i > 0; i--) {
        items_add(f, stack, item_at(&items, i - 1));
    }
    buffer_clear(&items);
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
static void pass(const struct flush *f, struct buffer *items, uint8_t height, bool ends_tree)
{
    struct buffer stack = *items, group = {.memory = stack.memory};
    size_t claims = 0;

    *items = group;
    reverse(&stack);
    while (items_n(&stack) > 0 && !object_has_failed(f->object)) {
        const struct item *next = item_at(&stack, items_n(&stack) - 1);
        const bool is_sparse =
            claims > 0 && (claims < f->page_bytes / SPARSE || (height > 0 && items_n(&group) == 1));

        if (next->height == height) {
            claims += claim_of(f, next);
            items_add(f, &group, next);
        } else if (is_sparse && (next->height > 1 || next->child->base.bytes <= f->page_bytes)) {
            open_top(f, &stack, height);
            continue;
        } else {
            pack(f, &group, claims, false, items);
            group.end = claims = 0;
            items_add(f, items, next);
        }
        stack.end -= sizeof(*next);
    }
    pack(f, &group, claims, ends_tree, items);
    buffer_clear(&group);
    buffer_clear(&stack);
}

/* The separator of the top page is not stored, but a leaf there can become a child. */
static void find_first_key(const struct flush *f, struct tree *t)
{
    struct entry first;

    if (t->base.count > 0 && t->base.level == 0 && base_at(f->object, t, 0, &first)) {
        t->base.separator = page_separator(first.key);
    }
}

/* NULL: there are none, or several, or it is an entry. */
static const struct child *only_child(const struct buffer *items)
{
    return items_n(items) == 1 && item_at(items, 0)->height > 0 ? item_at(items, 0)->child : NULL;
}

void flush_tree(const struct flush *f, struct tree *t)
{
    struct piece *run = object_take(f->object, sizeof(*run));
    const struct child *top;
    struct buffer items;

    find_first_key(f, t);
    items = merge_tree(f, t, false);
    while ((top = only_child(&items)) != NULL && top->table.n > 0) {
        buffer_clear(&items);
        items = merge_child(f, top);
    }
    for (uint8_t height = 0; top == NULL && items_n(&items) > 0; height++) {
        pass(f, &items, height, true);
        top = only_child(&items);
    }
    memset(t, 0, sizeof(*t));
    if (run != NULL && top != NULL && !object_has_failed(f->object)) {
        t->base = top->base;
        *run = (struct piece){.is_run = true, .n = t->base.count};
        t->pieces = pieces_link(run, 1);
        if (item_at(&items, 0)->is_old && f->sink->is_moved) {
            merge_copy(f, &t->base);
        }
    }
    buffer_clear(&items);
}

void flush_absorb(const struct flush *f, struct tree *t)
{
    struct buffer items = merge_tree(f, t, true);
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
