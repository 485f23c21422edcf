// SPDX-License-Identifier: Apache-2.0
/*
 * The stored root (OBJ-1), and the choice of what stays in it.
 *
 *   root    u8 flags, [u64 id, u64 next serial], u8 length of the meta data, meta data, trees
 *   flags   one bit for each tree that follows, and HAS_PAGES for the part in brackets
 *   tree    varint 2 * pieces + 1 if it has a base, [u64 serial, u64 bytes, u32 count, u8 level],
 *           pieces
 */
#include "common/check.h"
#include "gateway/objects/internal.h"

enum {
    HAS_PAGES = ROOT_HAS_PAGES,
    ROOT_HEAD_MAX = 18,
    TREE_HEAD_MAX = 26,
    ROOM_FOR_CHANGES = 320,
    /* Sizes in pages. */
    UNPAGED_ROOT = 2, /* An object without pages may grow to this, */
    DEAD_MAX = 4,     /* and so much of a base may be out of use before a flush frees it. */
};
_Static_assert(HAS_PAGES == 1 << OBJECT_TREES, "a flag for each tree");

/* ---- decoding ---- */

/* Runs must lie in the base, in order. Keys are not compared: a wrong order gives wrong answers
 * about this object, and nothing worse. */
static bool get_tree(struct object *o, struct reader *r, struct tree *t)
{
    const uint32_t head = get_varint(r), n = head / 2;
    uint64_t done = 0, weight = 0;
    struct piece *pieces;

    if (head % 2 != 0) {
        t->base.serial = get_u64(r);
        t->base.bytes = get_u64(r);
        t->base.count = get_u32(r);
        t->base.level = get_u8(r);
        if (o->id == 0 || t->base.count == 0 || t->base.level >= PAGE_LEVELS_MAX) {
            return false;
        }
    }
    if (n == 0) {
        return true;
    }
    if (!reader_has(r, (size_t)n * PIECE_BYTES_MIN) ||
        (pieces = object_take(o, n * sizeof(*pieces))) == NULL) {
        return false;
    }
    for (struct piece *p = pieces; p < pieces + n; p++) {
        get_piece(r, p);
        if (p->is_run) {
            if (p->n == 0 || p->from < done) {
                return false;
            }
            done = (uint64_t)p->from + p->n;
        }
        weight += p->n;
    }
    if (r->failed || done > t->base.count || weight > UINT32_MAX) {
        return false;
    }
    t->pieces = pieces_link(pieces, n);
    return true;
}

static bool get_root(struct object *o, struct bytes root)
{
    struct reader r = {.rest = root};
    const unsigned flags = get_u8(&r);

    if ((flags & HAS_PAGES) != 0) {
        o->id = get_u64(&r);
        o->next_serial = get_u64(&r);
    }
    o->meta = get_bytes(&r, get_u8(&r));
    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        if ((flags >> tree & 1) != 0 && !get_tree(o, &r, &o->trees[tree])) {
            return false;
        }
    }
    return reader_done(&r) && flags < 2 * HAS_PAGES && o->meta.n <= OBJECT_META_MAX;
}

struct object *object_open(struct memory *m, const struct page_source *source, struct bytes root)
{
    struct object *o = object_new(m, root.n + ROOM_FOR_CHANGES);

    if (o != NULL && source != NULL) {
        o->source = *source;
    }
    if (o != NULL && root.n > 0) {
        uint8_t *copy = object_take(o, root.n);

        memcpy(copy, root.p, root.n);
        if (!get_root(o, (struct bytes){copy, root.n})) {
            (void)object_fail(o, OBJECT_DAMAGED);
        }
    }
    return o;
}

/* ---- sizes ---- */

struct sizes {
    size_t table;        /* the stored pieces */
    uint64_t live, dead; /* Of the base, as if its entries were of one size. */
    uint32_t pieces;
};

static struct sizes sizes_of(const struct tree *t)
{
    struct sizes s = {0};
    struct pieces_walk walk;
    const struct piece *p;
    uint32_t in_runs = 0;

    pieces_walk_begin(&walk, t->pieces);
    for (; (p = pieces_walk_next(&walk)) != NULL; s.pieces++) {
        in_runs += p->is_run ? p->n : 0;
        s.table += piece_size(p);
    }
    if (t->base.count > 0) {
        const uint64_t mean = t->base.bytes / t->base.count;

        /* Each is rounded down by itself: the remainder of a large base equals many pages. */
        s.live = mean * in_runs;
        s.dead = mean * (t->base.count - in_runs);
    }
    return s;
}

static struct sizes measure(const struct object *o, struct sizes each[static OBJECT_TREES])
{
    struct sizes sum = {0};

    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        each[tree] = sizes_of(&o->trees[tree]);
        sum.table += each[tree].table;
        sum.live += each[tree].live;
        sum.dead += each[tree].dead;
    }
    return sum;
}

uint64_t object_bytes(const struct object *o)
{
    struct sizes each[OBJECT_TREES];
    const struct sizes sum = measure(o, each);

    return o->meta.n + sum.table + sum.live + sum.dead;
}

/* ---- encoding ---- */

static void put_tree(struct writer *w, const struct tree *t, uint32_t pieces)
{
    struct pieces_walk walk;
    const struct piece *p;

    put_varint(w, 2 * pieces + (t->base.count > 0));
    if (t->base.count > 0) {
        put_u64(w, t->base.serial);
        put_u64(w, t->base.bytes);
        put_u32(w, t->base.count);
        put_u8(w, t->base.level);
    }
    pieces_walk_begin(&walk, t->pieces);
    while ((p = pieces_walk_next(&walk)) != NULL) {
        put_piece(w, p);
    }
}

static bool put_root(struct object *o, uint64_t id, const struct sizes each[static OBJECT_TREES],
                     struct bytes *ret)
{
    struct writer w = {.to.n = ROOT_HEAD_MAX + o->meta.n};
    unsigned flags = 0;

    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        const bool has_base = o->trees[tree].base.count > 0;

        if (has_base || each[tree].pieces > 0) {
            flags |= 1U << tree | (has_base ? HAS_PAGES : 0U);
            w.to.n += TREE_HEAD_MAX + each[tree].table;
        }
    }
    if (object_has_failed(o) || (w.to.p = object_take(o, w.to.n)) == NULL) {
        return false;
    }
    put_u8(&w, (uint8_t)flags);
    if ((flags & HAS_PAGES) != 0) {
        put_u64(&w, id);
        put_u64(&w, o->next_serial);
    }
    put_u8(&w, (uint8_t)o->meta.n);
    put_bytes(&w, o->meta);
    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        if ((flags >> tree & 1) != 0) {
            put_tree(&w, &o->trees[tree], each[tree].pieces);
        }
    }
    CHECK(!w.failed);
    *ret = (struct bytes){w.to.p, w.len};
    return true;
}

struct object *object_clone(struct object *o, const struct page_source *source)
{
    struct sizes each[OBJECT_TREES];
    struct bytes root = {0};
    struct object *clone;

    (void)measure(o, each);
    (void)put_root(o, o->id, each, &root);
    clone = object_open(o->memory, source, root);
    if (clone != NULL) {
        (void)object_fail(clone, o->failure);
    }
    return clone;
}

/* Moves entries between the tables and the pages. False: nothing has changed. */
static bool rearrange(const struct flush *f, const struct sizes each[static OBJECT_TREES],
                      const struct sizes *sum)
{
    struct object *o = f->object;
    const size_t table_max = f->page_bytes * (o->id == 0 ? UNPAGED_ROOT : 1);
    const bool is_small = o->id != 0 && sum->table + sum->live <= f->page_bytes / 2;
    const bool is_due = sum->table > table_max || sum->dead > DEAD_MAX * f->page_bytes;

    if (!is_small && !is_due && !f->sink->is_moved) {
        return false;
    }
    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        struct tree *t = &o->trees[tree];

        if (is_small) {
            flush_absorb(f, t);
        } else if (is_due && (each[tree].table > table_max / ((size_t)2 * OBJECT_TREES) ||
                              each[tree].dead > 0)) {
            flush_tree(f, t);
        } else if (f->sink->is_moved && t->base.count > 0) {
            merge_copy(f, &t->base);
        }
    }
    return true;
}

bool object_encode(struct object *o, const struct object_sink *sink, struct bytes *ret_root)
{
    struct flush f = {.object = o,
                      .sink = sink,
                      .page_bytes = sink->page_bytes == 0 ? OBJECT_PAGE_BYTES : sink->page_bytes,
                      .id = o->id == 0 || sink->is_moved ? sink->fresh_id : o->id};
    struct sizes each[OBJECT_TREES], sum;

    CHECK(f.page_bytes >= OBJECT_PAGE_BYTES_MIN && f.page_bytes <= UINT16_MAX);
    if (object_has_failed(o)) {
        return false;
    }
    if (f.page_bytes > sink->value_max / 4 && sink->value_max / 4 >= OBJECT_PAGE_BYTES_MIN) {
        f.page_bytes = sink->value_max / 4;
    }
    sum = measure(o, each);
    o->next_serial = o->next_serial > sink->serial_floor ? o->next_serial : sink->serial_floor;
    if (sink->put != NULL) {
        if (rearrange(&f, each, &sum)) {
            /* Sizes were estimated, so absorbing may have brought long entries into the root. */
            if (measure(o, each).table > UNPAGED_ROOT * f.page_bytes) {
                for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
                    if (o->trees[tree].base.count == 0) {
                        flush_tree(&f, &o->trees[tree]);
                    }
                }
                (void)measure(o, each);
            }
        }
    } else if (sink->is_moved && o->id != 0) {
        for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
            flush_absorb(&f, &o->trees[tree]);
        }
        (void)measure(o, each);
    }
    return put_root(o, f.id, each, ret_root) &&
           (ret_root->n <= sink->value_max || object_fail(o, OBJECT_TOO_BIG));
}
