// SPDX-License-Identifier: Apache-2.0
/*
 * Builds a new B-tree (OBJ-3). merge.c turns the table into a sequence of entries and of the old
 * children that stay. Each pass then packs the lowest items into pages of the next level, until one
 * item is left.
 */
#include "common/check.h"
#include "gateway/objects/internal.h"

enum { SPARSE = 4 }; /* Less than this part of a page is merged with its right neighbour. */
enum { INNER_PAGES_MAX = 4 }; /* An inner page may be as large as this many leaves. */
/* A table with this many runs shows scattered changes, for which such pages get fewer children. */
enum { SCATTERED_RUNS = 8, SCATTERED_CHILDREN_MAX = 8 };

static void pass(const struct flush *f, struct buffer *items, uint8_t height, bool ends_tree);

struct flush flush_begin(struct object *o, const struct object_sink *sink, uint64_t id)
{
    size_t page_bytes = sink->page_bytes == 0 ? OBJECT_PAGE_BYTES : sink->page_bytes;

    CHECK(page_bytes >= OBJECT_PAGE_BYTES_MIN && page_bytes <= UINT16_MAX);
    if (page_bytes > sink->value_max / 4 && sink->value_max / 4 >= OBJECT_PAGE_BYTES_MIN) {
        page_bytes = sink->value_max / 4;
    }
    return (struct flush){.object = o,
                          .sink = sink,
                          .page_bytes = page_bytes,
                          .inner_bytes = page_bytes,
                          .children_max = PAGE_CHILDREN_MAX,
                          .id = id};
}

size_t item_size(const struct item *item)
{
    return item->height == 0 ? page_entry_size(item->entry.key, item->entry.value)
                             : PAGE_OFFSET + PAGE_CHILD_HEAD + item->child->base.separator.n +
                                   item->child->table.n;
}

size_t item_claim(const struct flush *f, const struct item *item)
{
    const size_t least = (f->page_bytes - PAGE_HEAD) / f->children_max;
    size_t claim;

    if (item->height == 0) {
        return item_size(item);
    }
    CHECK(item->child != NULL);
    claim = INNER_PARTS * (item_size(item) - item->child->table.n);
    return claim > least ? claim : least;
}

static void put_slot(struct writer *w, const struct item *item, struct subtree *parent)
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
}

static bool hides_bytes(const struct item *items, size_t n)
{
    for (size_t i = 0; i < n && items->height > 0; i++) {
        if (items[i].child->hidden_bytes > 0) {
            return true;
        }
    }
    return false;
}

bool flush_put_items(const struct flush *f, const struct item *items, size_t n, uint64_t serial,
                     struct subtree *ret)
{
    const struct page_name name = page_name_of(f->id, serial);
    struct object *o = f->object;
    const size_t counts_n = hides_bytes(items, n) ? n : 0;
    struct writer w = {.to.n = PAGE_HEAD + counts_n * sizeof(uint32_t)};
    size_t offset = w.to.n + n * PAGE_OFFSET;

    for (size_t i = 0; i < n; i++) {
        w.to.n += item_size(&items[i]);
    }
    if (w.to.n > f->sink->value_max || items->height >= PAGE_LEVELS_MAX ||
        w.to.n - item_size(&items[n - 1]) + PAGE_OFFSET > UINT16_MAX) {
        return object_fail(o, OBJECT_TOO_BIG);
    }
    if (object_has_failed(o) || (w.to.p = memory_take(o->memory, w.to.n)) == NULL) {
        return object_fail(o, OBJECT_NO_MEMORY);
    }
    *ret = (struct subtree){.serial = serial,
                            .bytes = w.to.n,
                            .level = items->height,
                            .separator = items->height == 0 ? page_separator(items->entry.key)
                                                            : child_separator(items->child)};
    put_u8(&w, items->height);
    put_u16(&w, (uint16_t)n);
    for (size_t i = 0; i < n; i++) {
        put_u16(&w, (uint16_t)offset);
        offset += item_size(&items[i]) - PAGE_OFFSET;
    }
    for (size_t i = 0; i < counts_n; i++) {
        put_u32(&w, items[i].child->hidden_bytes);
    }
    for (size_t i = 0; i < n; i++) {
        put_slot(&w, &items[i], ret);
    }
    f->sink->put(f->sink->context, &name, (struct bytes){w.to.p, w.to.n});
    memory_give(o->memory, w.to.p, w.to.n);
    return true;
}

bool flush_put_new(const struct flush *f, const struct item *items, size_t n, struct subtree *ret)
{
    if (n == 1 && items->height == 0 && PAGE_HEAD + item_size(items) > f->sink->value_max) {
        return large_leaf_put(f, items->entry, ret);
    }
    return flush_put_items(f, items, n, (*f->sink->next_serial)++, ret);
}

static void put_page(const struct flush *f, const struct item *items, size_t n, struct buffer *to)
{
    struct subtree page;

    if (flush_put_new(f, items, n, &page)) {
        const bool hides = /* OBJ-20 */
            hides_bytes(items, n) && !planted(f->sink->plants, OBJECT_PLANT_COMPACTS_TOP);

        items_add_child(f, to,
                        &(struct child){.base = page, .count = page.count, .hidden_bytes = hides});
    }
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
        const size_t bytes_max = first->height == 0 ? capacity : f->inner_bytes - PAGE_HEAD;
        size_t taken = 0, claimed = 0, bytes = 0;

        for (; i + taken < n &&
               (taken < least || (claimed < share && claimed + item_claim(f, next) <= capacity &&
                                  bytes + item_size(next) <= bytes_max));
             taken++, next++) {
            claimed += item_claim(f, next);
            bytes += item_size(next);
        }
        put_page(f, first, taken, to);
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

/* Whether a group of n items is so small that the old child behind it has to join it. */
static bool takes_neighbour(const struct flush *f, uint8_t height, size_t n, size_t claims,
                            const struct item *next)
{
    return n > 0 && (claims < f->page_bytes / SPARSE || (height > 0 && n == 1)) &&
           (next->height > 1 || next->child->base.bytes <= f->page_bytes);
}

static void prefetch_neighbours(const struct flush *f, const struct buffer *items, uint8_t height)
{
    struct page_names names = {0};

    for (size_t i = 0, n = 0, claims = 0; i < items_n(items); i++) {
        const struct item *next = item_at(items, i);

        if (next->height == height) {
            claims += item_claim(f, next);
            n++;
            continue;
        }
        if (takes_neighbour(f, height, n, claims, next)) {
            base_announce(f->object, &names, &next->child->base);
        }
        n = claims = 0;
    }
    base_prefetch(f->object, &names);
}

/* Packs the items of this height. All higher ones are old. */
static void pass(const struct flush *f, struct buffer *items, uint8_t height, bool ends_tree)
{
    struct buffer stack = *items, group = {.memory = stack.memory};
    size_t claims = 0;

    prefetch_neighbours(f, items, height);
    *items = group;
    reverse(&stack);
    while (items_n(&stack) > 0 && !object_has_failed(f->object)) {
        const struct item *next = item_at(&stack, items_n(&stack) - 1);

        if (next->height == height) {
            claims += item_claim(f, next);
            items_add(f, &group, next);
        } else if (takes_neighbour(f, height, items_n(&group), claims, next)) {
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
    struct large_leaf large;
    struct entry first;

    if (t->base.count == 0 || t->base.level > 0) {
        return;
    }
    if (is_large_leaf(&t->base) && large_leaf_open(f->object, &t->base, &large)) {
        t->base.separator = large.separator;
    } else if (base_first(f->object, t, &first)) {
        t->base.separator = page_separator(first.key);
    }
}

/* NULL: there are none, or several, or it is an entry. */
static const struct child *only_child(const struct buffer *items)
{
    return items_n(items) == 1 && item_at(items, 0)->height > 0 ? item_at(items, 0)->child : NULL;
}

void tree_set_base(struct object *o, struct tree *t, const struct subtree *base)
{
    struct piece *run = object_take(o, sizeof(*run));

    if (run != NULL) {
        t->base = *base;
        *run = (struct piece){.is_run = true, .n = base->count};
        t->pieces = pieces_link(run, 1);
    }
}

/* With longer tables, more changes share each page that is written. */
static size_t inner_bytes_for(const struct flush *f)
{
    const size_t large = INNER_PAGES_MAX * f->page_bytes;

    return large <= f->sink->value_max / 4 && large <= INT16_MAX ? large : f->page_bytes;
}

static bool has_scattered_changes(const struct tree *t)
{
    struct pieces_walk walk;
    const struct piece *p;
    size_t runs = 0;

    pieces_walk_begin(&walk, t->pieces);
    while (runs < SCATTERED_RUNS && (p = pieces_walk_next(&walk)) != NULL) {
        runs += p->is_run;
    }
    return runs == SCATTERED_RUNS;
}

static bool rebuild_base(const struct flush *f, struct tree *t)
{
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
    if (top != NULL && !object_has_failed(f->object)) {
        tree_set_base(f->object, t, &top->base);
    }
    buffer_clear(&items);
    return top != NULL && top->hidden_bytes > 0;
}

bool flush_tree(const struct flush *f, struct tree *t)
{
    struct flush sized = *f;

    tree_unpack(f->object, t);
    sized.inner_bytes = inner_bytes_for(f);
    if (sized.inner_bytes > f->page_bytes && has_scattered_changes(t)) {
        sized.children_max = SCATTERED_CHILDREN_MAX;
    }
    return rebuild_base(&sized, t);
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
