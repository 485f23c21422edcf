// SPDX-License-Identifier: Apache-2.0
/*
 * A leaf whose one entry is longer than a value is stored as several pages with consecutive serial
 * numbers (OBJ-12): a head, the parts of the key, and the parts of the value.
 *
 *   head   0x80, u32 length of the key, u32 length of the value, u32 length of a part, separator
 *   part   plain bytes; the last one of the key and of the value may be shorter
 *
 * A key that is no longer than its separator has no parts.
 */
#include "gateway/objects/internal.h"

enum { HEAD_MARK = 0x80, HEAD_FIXED = 13, PART_BYTES_MAX = 60 << 10 };

/* A key or value in one piece. It is kept, so that reading it again takes no more memory. */
struct assembled {
    struct assembled *next;
    uint64_t serial; /* of its first part */
    size_t n;
    uint8_t bytes[] __attribute__((counted_by(n)));
};

static void count_parts(struct large_leaf *l)
{
    const uint32_t rest = l->part_bytes - 1;

    l->key_parts_n = l->key_len <= PAGE_SEPARATOR_MAX ? 0 : (l->key_len + rest) / l->part_bytes;
    l->parts_n = l->key_parts_n + (l->value_len + rest) / l->part_bytes;
}

/* Where a part lies in the key or in the value. */
static struct range range_of_part(const struct large_leaf *l, uint32_t i)
{
    const bool is_key = i < l->key_parts_n;
    const uint32_t from = (is_key ? i : i - l->key_parts_n) * l->part_bytes;
    const uint32_t length = is_key ? l->key_len : l->value_len;

    return (struct range){from, length - from < l->part_bytes ? length : from + l->part_bytes};
}

static uint64_t stored_bytes(const struct large_leaf *l)
{
    return l->head.n + (l->key_parts_n == 0 ? 0 : l->key_len) + l->value_len;
}

/* ---- reading ---- */

bool large_leaf_open(struct object *o, const struct subtree *s, struct large_leaf *ret)
{
    struct reader r = {0};
    uint8_t mark;

    if (!base_read_bytes(o, s->serial, &r.rest)) {
        return false;
    }
    *ret = (struct large_leaf){.head = r.rest, .serial = s->serial};
    mark = get_u8(&r);
    ret->key_len = get_u32(&r);
    ret->value_len = get_u32(&r);
    ret->part_bytes = get_u32(&r);
    ret->separator =
        get_bytes(&r, ret->key_len < PAGE_SEPARATOR_MAX ? ret->key_len : PAGE_SEPARATOR_MAX);
    if (!reader_done(&r) || mark != HEAD_MARK || s->level != 0 || s->count != 1 ||
        ret->key_len > INT32_MAX || ret->value_len > INT32_MAX || ret->part_bytes < HEAD_FIXED ||
        ret->part_bytes > PART_BYTES_MAX) {
        return object_fail(o, OBJECT_DAMAGED);
    }
    count_parts(ret);
    return (stored_bytes(ret) == s->bytes && ret->parts_n < UINT64_MAX - s->serial) ||
           object_fail(o, OBJECT_DAMAGED);
}

/* Fetches the parts from i to the end of their group, or of the key. */
static void prefetch_parts(struct object *o, const struct large_leaf *l, uint32_t i)
{
    struct page_names names = {0};

    do {
        base_announce(o, &names, &(struct subtree){.serial = l->serial + 1 + i++});
    } while (i % LARGE_PARTS_TOGETHER != 0 && i != l->key_parts_n && i < l->parts_n);
    base_prefetch(o, &names);
}

bool large_leaf_part(struct object *o, const struct large_leaf *l, uint32_t i, struct bytes *ret)
{
    const struct range range = range_of_part(l, i);

    if (i % LARGE_PARTS_TOGETHER == 0 || i == l->key_parts_n) {
        prefetch_parts(o, l, i);
    }
    object_poll(o);
    return base_read_bytes(o, l->serial + 1 + i, ret) &&
           (ret->n == range.to - range.from || object_fail(o, OBJECT_DAMAGED));
}

/* Joins the n bytes that begin with this part. */
static bool assemble(struct object *o, const struct large_leaf *l, uint32_t first, size_t n,
                     struct bytes *ret)
{
    const uint64_t serial = l->serial + 1 + first;
    struct assembled *a = o->assembled;
    struct bytes part;

    while (a != NULL && (a->serial != serial || a->n != n)) {
        a = a->next;
    }
    if (a == NULL) {
        if ((a = memory_take(o->memory, sizeof(*a) + n)) == NULL) {
            return object_fail(o, OBJECT_NO_MEMORY);
        }
        *a = (struct assembled){.next = o->assembled, .serial = serial, .n = n};
        o->assembled = a;
        for (size_t done = 0; done < n; done += part.n) {
            if (!large_leaf_part(o, l, first++, &part)) {
                return false;
            }
            bytes_copy(a->bytes + done, part);
        }
    }
    *ret = (struct bytes){a->bytes, n};
    return true;
}

void large_leaves_release(struct object *o)
{
    while (o->assembled != NULL) {
        struct assembled *a = o->assembled;

        o->assembled = a->next;
        memory_give(o->memory, a, sizeof(*a) + a->n);
    }
}

bool large_leaf_entry(struct object *o, const struct subtree *s, bool needs_value,
                      struct entry *ret)
{
    struct large_leaf l;

    if (!large_leaf_open(o, s, &l)) {
        return false;
    }
    *ret = (struct entry){.key = l.separator};
    return (l.key_parts_n == 0 || assemble(o, &l, 0, l.key_len, &ret->key)) &&
           (!needs_value || assemble(o, &l, l.key_parts_n, l.value_len, &ret->value));
}

bool large_leaf_compare(struct object *o, const struct subtree *s, struct bytes key, int *ret_order)
{
    struct large_leaf l;
    struct bytes own;

    if (!large_leaf_open(o, s, &l)) {
        return false;
    }
    own = l.separator;
    if (l.key_parts_n > 0 && bytes_equal(own, page_separator(key)) &&
        !assemble(o, &l, 0, l.key_len, &own)) {
        return false;
    }
    *ret_order = bytes_compare(own, key);
    return true;
}

/* ---- writing ---- */

static void put(const struct flush *f, uint64_t serial, struct bytes page)
{
    const struct page_name name = page_name_of(f->id, serial);

    f->sink->put(f->sink->context, &name, page);
    object_poll(f->object);
}

bool large_leaf_put(const struct flush *f, struct entry entry, struct subtree *ret)
{
    const size_t value_max = f->sink->value_max;
    uint8_t head[HEAD_FIXED + PAGE_SEPARATOR_MAX];
    struct writer w = {.to = {head, sizeof(head)}};
    struct large_leaf l = {.separator = page_separator(entry.key),
                           .key_len = (uint32_t)entry.key.n,
                           .value_len = (uint32_t)entry.value.n,
                           .part_bytes =
                               (uint32_t)(value_max < PART_BYTES_MAX ? value_max : PART_BYTES_MAX),
                           .serial = *f->sink->next_serial | LARGE_SERIAL};

    put_u8(&w, HEAD_MARK);
    put_u32(&w, l.key_len);
    put_u32(&w, l.value_len);
    put_u32(&w, l.part_bytes);
    put_bytes(&w, l.separator);
    l.head = (struct bytes){head, w.len};
    if (l.head.n > value_max || entry.key.n + entry.value.n > INT32_MAX) {
        return object_fail(f->object, OBJECT_TOO_BIG);
    }
    count_parts(&l);
    *f->sink->next_serial += 1 + l.parts_n;
    put(f, l.serial, l.head);
    for (uint32_t i = 0; i < l.parts_n; i++) {
        const struct bytes whole = i < l.key_parts_n ? entry.key : entry.value;
        const struct range range = range_of_part(&l, i);

        put(f, l.serial + 1 + i, (struct bytes){whole.p + range.from, range.to - range.from});
    }
    f->object->large_leaves_n++;
    *ret = (struct subtree){
        .serial = l.serial, .bytes = stored_bytes(&l), .count = 1, .separator = l.separator};
    return true;
}
