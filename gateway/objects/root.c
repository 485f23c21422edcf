// SPDX-License-Identifier: Apache-2.0
/* Encodes and decodes a root (root_format.h), and chooses what stays in it. */
#include "common/check.h"
#include "gateway/objects/internal.h"
#include "trusted/wire/root_format.h"

enum {
    ROOT_HEAD_MAX = 1 + ROOT_ID_AND_SERIAL_LEN + 1,
    TREE_HEAD_MAX = 5 + ROOT_BASE_LEN, /* with the longest varint */
    ROOM_FOR_CHANGES = 512,            /* or for the fingers of a read */
    LARGE_TREE_BYTES = 3 + ROOT_LARGE_VALUE_LEN,
    UNPAGED_ROOT = 2, /* An object without pages may grow to this many pages. */
    PAGE_PASSES = 8,  /* Writing a page costs about as much as this many passes over its bytes. */
    FIRST_FLUSH_PASSES = 32, /* Pages also have to be fetched, and freed in the end. */
};
_Static_assert(ROOT_HAS_PAGES == 1 << OBJECT_TREES, "a flag for each tree");
_Static_assert(OBJECT_META_MAX + ROOT_TRAILER_LEN == 64, "the limit of release 0.3");

/* Over one base the runs only ever shrink, so their total length identifies them. */
static uint32_t fingerprint_of(const struct tree *t, uint64_t in_runs)
{
    const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);

    return (uint32_t)((t->base.serial * odd + in_runs) * odd >> 32);
}

/* ---- decoding ---- */

/* Runs must lie in the base, in order. Keys are not compared: a wrong order gives wrong answers
 * about this object, and nothing worse. */
static bool get_tree(struct object *o, struct reader *r, struct tree *t, struct table_place **marks)
{
    const uint32_t head = get_varint(r), n = head / 2;
    struct table_sums sums;
    struct bytes table;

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
    table = r->rest;
    if (!table_scan(r, n, t->base.count, *marks, &sums) || sums.pieces != n) {
        return false;
    }
    table.n -= r->rest.n;
    tree_set_stored(o, t, table, *marks, sums);
    *marks += table.n / TABLE_MARK_BYTES;
    return !object_has_failed(o);
}

static bool get_large_tree(struct object *o, struct reader *r)
{
    const uint32_t head = get_varint(r);
    struct piece p;

    get_piece(r, &p);
    if (r->failed || head != 2 || p.value_len != ROOT_LARGE_VALUE_LEN) {
        return false;
    }
    o->large_leaves_n = get_u32(&(struct reader){.rest = piece_value(&p)});
    return true;
}

/* Its two numbers; nothing if the meta data have no trailer. */
static struct reader trailer_of(struct bytes meta)
{
    if (meta.n < ROOT_TRAILER_LEN || meta.p[meta.n - 1] != ROOT_TRAILER_MARK) {
        return (struct reader){};
    }
    return (struct reader){.rest = {meta.p + meta.n - ROOT_TRAILER_LEN + 1, ROOT_TRAILER_LEN - 1}};
}

static void take_trailer(struct object *o, uint32_t fingerprint)
{
    struct reader r = trailer_of(o->meta);

    o->needs_recount = true;
    if (r.rest.n > 0) {
        o->meta.n -= ROOT_TRAILER_LEN;
        o->hidden_bytes = get_u32(&r);
        o->needs_recount = get_u32(&r) != fingerprint;
    }
}

bool object_root_hides(struct bytes root)
{
    struct reader r = {.rest = root};
    struct bytes meta;

    (void)get_bytes(&r, ROOT_ID_AT + ROOT_ID_AND_SERIAL_LEN);
    meta = get_bytes(&r, get_u8(&r));
    r = trailer_of(meta);
    return object_root_id(root) != 0 && get_u32(&r) > 0;
}

static size_t marks_bytes(struct bytes root)
{
    return root.n / TABLE_MARK_BYTES * sizeof(struct table_place);
}

static bool get_root(struct object *o, struct bytes root)
{
    struct table_place *marks = object_take(o, marks_bytes(root));
    struct reader r = {.rest = root};
    const unsigned flags = get_u8(&r);
    uint32_t fingerprint = 0;

    if ((flags & ROOT_HAS_PAGES) != 0) {
        o->id = get_u64(&r);
        o->legacy_serial = get_u64(&r);
    }
    o->meta = get_bytes(&r, get_u8(&r));
    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        if ((flags >> tree & 1) != 0 && !get_tree(o, &r, &o->trees[tree], &marks)) {
            return false;
        }
        fingerprint += fingerprint_of(&o->trees[tree], o->trees[tree].packed.in_runs);
    }
    if (((flags & ROOT_HAS_LARGE_TREE) != 0 && !get_large_tree(o, &r)) || !reader_done(&r)) {
        return false;
    }
    if ((flags & ROOT_HAS_PAGES) != 0) {
        take_trailer(o, fingerprint);
    }
    return o->meta.n <= OBJECT_META_MAX;
}

static struct object *open_root(struct memory *m, const struct page_source *source,
                                struct bytes root, bool is_borrowed)
{
    struct object *o =
        object_new(m, (is_borrowed ? 0 : root.n) + marks_bytes(root) + ROOM_FOR_CHANGES);

    if (o != NULL && source != NULL) {
        o->source = *source;
    }
    if (o == NULL || root.n == 0) {
        return o;
    }
    if (is_borrowed) {
        o->borrowed = root;
    } else {
        root.p = memcpy(object_take(o, root.n), root.p, root.n);
    }
    if (!get_root(o, root)) {
        (void)object_fail(o, OBJECT_DAMAGED);
    }
    return o;
}

struct object *object_open(struct memory *m, const struct page_source *source, struct bytes root)
{
    return open_root(m, source, root, false);
}

struct object *object_open_borrowed(struct memory *m, const struct page_source *source,
                                    struct bytes root)
{
    return open_root(m, source, root, true);
}

/* ---- sizes ---- */

struct sizes {
    size_t table;     /* the stored pieces */
    uint64_t base;    /* the pages */
    uint64_t in_runs; /* entries */
    uint32_t pieces, runs;
};

static void add_sizes(struct sizes *s, const struct piece *p)
{
    for (; p != NULL; p = p->child[1]) {
        if (p->child[0] != NULL) {
            add_sizes(s, p->child[0]);
        }
        if (piece_is_packed(p)) {
            s->table += p->key_len;
        } else {
            s->table += piece_size(p);
            s->in_runs += p->is_run ? p->n : 0;
            s->runs += p->is_run;
            s->pieces++;
        }
    }
}

static struct sizes sizes_of(const struct tree *t)
{
    struct sizes s = {.base = t->base.bytes,
                      .in_runs = t->packed.in_runs,
                      .pieces = t->packed.pieces,
                      .runs = t->packed.runs};

    add_sizes(&s, t->pieces);
    return s;
}

static struct sizes measure(const struct object *o, struct sizes each[static OBJECT_TREES])
{
    struct sizes sum = {0};

    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        each[tree] = sizes_of(&o->trees[tree]);
        sum.table += each[tree].table;
        sum.base += each[tree].base;
        sum.pieces += each[tree].pieces;
        sum.runs += each[tree].runs;
        sum.in_runs += each[tree].in_runs;
    }
    return sum;
}

uint64_t object_pages_id(const struct object *o)
{
    return o->id;
}

uint64_t object_bytes(const struct object *o)
{
    struct sizes each[OBJECT_TREES];
    const struct sizes sum = measure(o, each);

    return o->meta.n + sum.table + sum.base;
}

uint64_t object_live_bytes(const struct object *o)
{
    const uint64_t all = object_bytes(o);

    return o->needs_recount || o->hidden_bytes > all ? all : all - o->hidden_bytes;
}

uint64_t object_pending_bytes(const struct object *o)
{
    struct sizes each[OBJECT_TREES];

    return measure(o, each).table;
}

/* ---- encoding ---- */

static void put_pieces(struct writer *w, const struct piece *p)
{
    for (; p != NULL; p = p->child[1]) {
        if (p->child[0] != NULL) {
            put_pieces(w, p->child[0]);
        }
        if (piece_is_packed(p)) {
            put_bytes(w, piece_key(p));
        } else {
            put_piece(w, p);
        }
    }
}

static void put_tree(struct writer *w, const struct tree *t, uint32_t pieces)
{
    put_varint(w, 2 * pieces + (t->base.count > 0));
    if (t->base.count > 0) {
        put_u64(w, t->base.serial);
        put_u64(w, t->base.bytes);
        put_u32(w, t->base.count);
        put_u8(w, t->base.level);
    }
    put_pieces(w, t->pieces);
}

static void put_large_tree(struct writer *w, const struct object *o)
{
    put_varint(w, 2);
    put_piece(w, &(struct piece){.value = (const uint8_t *)&o->large_leaves_n,
                                 .value_len = ROOT_LARGE_VALUE_LEN});
}

static void put_trailer(struct writer *w, const struct object *o,
                        const struct sizes each[static OBJECT_TREES])
{
    uint32_t fingerprint = o->needs_recount; /* An unknown count gets a wrong fingerprint. */

    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        fingerprint += fingerprint_of(&o->trees[tree], each[tree].in_runs);
    }
    put_u8(w, 0);
    put_u32(w, o->hidden_bytes < UINT32_MAX ? (uint32_t)o->hidden_bytes : UINT32_MAX);
    put_u32(w, fingerprint);
    put_u8(w, ROOT_TRAILER_MARK);
}

static bool put_root(struct object *o, uint64_t id, const struct sizes each[static OBJECT_TREES],
                     struct bytes *ret)
{
    struct writer w = {.to.n = ROOT_HEAD_MAX + o->meta.n + ROOT_TRAILER_LEN + LARGE_TREE_BYTES};
    unsigned flags = o->large_leaves_n > 0 || object_is_string(o) ? ROOT_HAS_LARGE_TREE : 0;

    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        const bool has_base = o->trees[tree].base.count > 0;

        if (has_base || each[tree].pieces > 0) {
            flags |= 1U << tree | (has_base ? ROOT_HAS_PAGES : 0U);
            flags |= tree == ROOT_DEADLINE_TREE ? ROOT_HAS_LARGE_TREE : 0U;
            w.to.n += TREE_HEAD_MAX + each[tree].table;
        }
    }
    if (object_has_failed(o) || (w.to.p = object_take(o, w.to.n)) == NULL) {
        return false;
    }
    put_u8(&w, (uint8_t)flags);
    if ((flags & ROOT_HAS_PAGES) != 0) {
        put_u64(&w, id);
        put_u64(&w, o->legacy_serial);
        put_u8(&w, (uint8_t)(o->meta.n + ROOT_TRAILER_LEN));
        put_bytes(&w, o->meta);
        put_trailer(&w, o, each);
    } else {
        put_u8(&w, (uint8_t)o->meta.n);
        put_bytes(&w, o->meta);
    }
    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        if ((flags >> tree & 1) != 0) {
            put_tree(&w, &o->trees[tree], each[tree].pieces);
        }
    }
    if ((flags & ROOT_HAS_LARGE_TREE) != 0) {
        put_large_tree(&w, o);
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

/* OBJ-10: the root may hide a quarter of the bytes in pages, but between one page and four. */
static bool hides_too_much(const struct flush *f, const struct sizes *sum)
{
    const uint64_t hidden = f->object->hidden_bytes;

    if (planted(f->sink->plants, OBJECT_PLANT_HIDES_ALL)) {
        return false;
    }
    return hidden > HIDDEN_PAGES_MAX * f->page_bytes ||
           (hidden > f->page_bytes && hidden > sum->base / 4);
}

/* Whether all entries fit into a quarter page. Pages are read for that only if a flush is due. */
static bool fits_root(const struct flush *f, const struct sizes *sum, bool is_flush_due)
{
    struct object *o = f->object;
    const size_t most = f->page_bytes / 4;

    if (o->id == 0 || sum->table + sum->in_runs * PIECE_BYTES_MIN > most) {
        return false;
    }
    if (is_flush_due || sum->in_runs == 0) {
        return measure_bases(o, false, most) <= most - sum->table;
    }
    return sum->base - o->hidden_bytes <= most - sum->table;
}

/* Each write passes over the whole table. A flush pays once those passes add up to more than it
 * would cost, and it may write a page for each run. Their number is estimated as if all writes had
 * been like this one, so an object that is written at once stays in its root. */
static bool does_flush_pay(const struct flush *f, const struct sizes *sum)
{
    const struct object *o = f->object;
    const uint64_t passes = o->entries_written == 0 ? 0 : sum->pieces / o->entries_written;

    return (o->id != 0 || (sum->table > f->page_bytes / 2 && passes >= FIRST_FLUSH_PASSES)) &&
           passes * sum->table > (sum->runs + UINT64_C(1)) * PAGE_PASSES * f->page_bytes;
}

/* Moves entries between the tables and the pages, and leaves the resulting sizes in `each`. */
static void rearrange(const struct flush *f, struct sizes each[static OBJECT_TREES])
{
    struct object *o = f->object;
    const struct sizes sum = measure(o, each);
    const size_t table_max = f->page_bytes * (o->id == 0 ? UNPAGED_ROOT : 1);
    bool is_due, is_small, hides = false;

    if (f->sink->put == NULL || object_has_failed(o)) {
        return;
    }
    if (o->needs_recount) {
        o->hidden_bytes = measure_bases(o, true, HIDDEN_PAGES_MAX * f->page_bytes);
        o->needs_recount = false;
    }
    is_due = o->is_compacting || sum.table > table_max || does_flush_pay(f, &sum) ||
             hides_too_much(f, &sum);
    is_small = fits_root(f, &sum, is_due);
    if (!is_small && !is_due) {
        return;
    }
    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        struct tree *t = &o->trees[tree];

        if (is_small) {
            flush_absorb(f, t);
        } else if (each[tree].table > table_max / ((size_t)2 * OBJECT_TREES) ||
                   each[tree].in_runs < t->base.count || (o->is_compacting && t->base.level > 0)) {
            hides |= flush_tree(f, t);
        } else { /* The root does not say which of its trees hides something further down. */
            hides |= o->hidden_bytes > 0 && t->base.level > 0;
        }
    }
    o->hidden_bytes = hides; /* OBJ-20 */
    (void)measure(o, each);
}

bool object_compact(struct object *o)
{
    if (o->id != 0 && o->hidden_bytes > 0) {
        o->is_changed = o->is_compacting = true;
    }
    return o->is_compacting;
}

bool object_is_compacting(const struct object *o)
{
    return o->is_compacting;
}

void root_rearrange(const struct flush *f)
{
    struct sizes each[OBJECT_TREES];

    rearrange(f, each);
}

static bool put_final_root(const struct flush *f, const struct sizes each[static OBJECT_TREES],
                           struct bytes *ret)
{
    return put_root(f->object, f->id, each, ret) &&
           (ret->n <= f->sink->value_max || object_fail(f->object, OBJECT_TOO_BIG));
}

bool root_encode(const struct flush *f, struct bytes *ret)
{
    struct sizes each[OBJECT_TREES];

    (void)measure(f->object, each);
    return put_final_root(f, each, ret);
}

bool object_encode(struct object *o, const struct object_sink *sink, struct bytes *ret_root)
{
    const struct flush f = flush_begin(o, sink, o->id == 0 ? sink->fresh_id : o->id);
    struct sizes each[OBJECT_TREES];

    rearrange(&f, each);
    return put_final_root(&f, each, ret_root);
}
