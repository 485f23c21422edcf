// SPDX-License-Identifier: Apache-2.0
/* Fetches and opens pages. Levels fall by one with each step, so every descent ends. */
#include "common/check.h"
#include "gateway/objects/internal.h"

enum {
    /* Damaged pages can name one another, and so reach any number of others. */
    LOOKAHEAD_VISITS_MAX = 4 * OBJECT_PREFETCH_MAX,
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

static bool base_read_marked(struct object *o, const struct subtree *s, struct page *ret)
{
    if (!base_read(o, s, ret)) {
        return false;
    }
    if (s->level > 0 && o->source.marks_of != NULL) {
        ret->marks = o->source.marks_of(o->source.context, ret);
    }
    return true;
}

/* ---- fingers ---- */

bool finger_to_page(struct object *o, struct finger *f, const struct subtree *s)
{
    if (f->page.n > 0 && f->serial == s->serial && f->count == s->count &&
        f->page.level == s->level) {
        return true;
    }
    f->serial = s->serial;
    f->count = s->count;
    f->child.count = f->child_from = 0;
    if (!base_read_marked(o, s, &f->page)) {
        f->page.n = 0;
        return false;
    }
    return true;
}

struct finger *finger_on(struct object *o, struct tree *t, const struct subtree *s)
{
    struct finger *f;

    if (t->fingers == NULL) {
        if ((t->fingers = object_take(o, (t->base.level + 1U) * sizeof(*f))) == NULL) {
            return NULL;
        }
        for (unsigned level = 0; level <= t->base.level; level++) {
            t->fingers[level].page.n = 0;
        }
    }
    f = &t->fingers[s->level];
    return finger_to_page(o, f, s) ? f : NULL;
}

bool finger_to_child(struct object *o, struct finger *f, uint32_t i)
{
    if (f->child.count > 0 && f->child_index == i) {
        return true;
    }
    f->child_index = i;
    f->place = (struct table_place){0};
    if (!page_scanned_child(&f->page, i, &f->child, &f->child_from)) {
        f->child.count = 0;
        return object_fail(o, OBJECT_DAMAGED);
    }
    return true;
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
    struct range below = {0};
    struct table_place at, next;
    struct piece p;

    range.to = (uint32_t)lesser(range.to, c->count);
    if (c->table.n == 0 || range.from >= range.to) {
        return range;
    }
    for (at = table_find(c->table, c->marks, (struct table_place){0}, range.from);
         at.rank < range.to; at = next) {
        next = table_piece(c->table, at, &p);
        if (p.is_run) {
            if (below.to == 0) {
                below.from = p.from + (range.from > at.rank ? range.from - at.rank : 0);
            }
            below.to = p.from + (range.to < next.rank ? range.to - at.rank : p.n);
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
    if (!base_read_marked(o, s, &page) || !page_child_at(&page, range.from, &i)) {
        return;
    }
    for (; i < page.n && l->visits_left > 0 && page_scanned_child(&page, i, &c, &from) &&
           from < range.to;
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
