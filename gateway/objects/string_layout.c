// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/string_layout.h"

#include "common/check.h"
#include "common/varint_put.h"
#include "gateway/objects/internal.h"

enum { CHUNKS };
/* A small change rewrites one chunk, and a whole string costs a key for each. The size leaves room
 * for the heads of the page and of the stored value within 16 KiB. */
enum { CHUNK_BYTES_MAX = 16000, CHUNK_BYTES_MIN = 32, CHUNK_PAGE_HEAD = 10 };
/* Changed chunks as short as these wait in the root and in inner pages, like the fields of a hash.
 * So scattered changes do not rewrite a leaf each. */
enum { BITMAP_CHUNK_BYTES = 192 };

struct shape {
    uint32_t length, chunk_bytes;
};

static void set_shape(struct object *o, struct shape shape)
{
    uint8_t meta[] = {[sizeof(shape)] = STRING_MARK};

    memcpy(meta, &shape, sizeof(shape));
    object_set_meta(o, (struct bytes){meta, sizeof(meta)});
}

static struct shape shape_of(struct object *o)
{
    struct reader r = {.rest = object_meta(o)};
    struct shape shape;

    shape.length = get_u32(&r);
    shape.chunk_bytes = get_u32(&r);
    if (get_u8(&r) != STRING_MARK || !reader_done(&r) || shape.length > LARGE_VALUE_MAX ||
        shape.chunk_bytes < CHUNK_BYTES_MIN || shape.chunk_bytes > LARGE_VALUE_MAX) {
        (void)object_fail(o, OBJECT_DAMAGED);
        return (struct shape){0, CHUNK_BYTES_MAX};
    }
    return shape;
}

static struct bytes chunk_key(size_t index, uint32_t *to)
{
    *to = __builtin_bswap32((uint32_t)index);
    return (struct bytes){(const uint8_t *)to, sizeof(*to)};
}

void large_string_init(struct object *o, size_t value_max, bool is_bitmap)
{
    const size_t fits = value_max < CHUNK_BYTES_MIN + CHUNK_PAGE_HEAD ? CHUNK_BYTES_MIN
                                                                      : value_max - CHUNK_PAGE_HEAD;
    const size_t wanted = is_bitmap ? BITMAP_CHUNK_BYTES : CHUNK_BYTES_MAX;

    set_shape(o, (struct shape){0, (uint32_t)lesser(fits, wanted)});
}

size_t large_string_length(struct object *o)
{
    return shape_of(o).length;
}

/* Announces the chunks from `first` to `last`, and returns their ranks. */
static struct range find_chunks(struct object *o, size_t first, size_t last)
{
    uint32_t key;
    const uint64_t from = tree_rank(o, CHUNKS, chunk_key(first, &key));
    const uint64_t to = (first == last ? from : tree_rank(o, CHUNKS, chunk_key(last, &key))) +
                        tree_find(o, CHUNKS, chunk_key(last, &key), NULL);

    if (to < from || to - from > last - first + 1) {
        (void)object_fail(o, OBJECT_DAMAGED);
    }
    tree_prefetch(o, CHUNKS, from, to - from);
    return (struct range){(uint32_t)from, (uint32_t)to};
}

/* Copies what the chunk has of the bytes from `offset` to `end`. */
static void read_chunk(const struct entry *e, size_t chunk_bytes, size_t offset, size_t end,
                       uint8_t *to)
{
    const size_t at =
        (size_t)__builtin_bswap32(get_u32(&(struct reader){.rest = e->key})) * chunk_bytes;
    const size_t first = at > offset ? at : offset;
    const size_t behind = at + e->value.n < end ? at + e->value.n : end;

    if (first < behind) {
        memcpy(to + (first - offset), e->value.p + (first - at), behind - first);
    }
}

void large_string_read(struct object *o, size_t offset, struct mbytes to)
{
    const struct shape shape = shape_of(o);
    const size_t end = offset + to.n < shape.length ? offset + to.n : shape.length;
    struct tree_walk walk;
    struct range ranks;

    if (to.n > 0) {
        memset(to.p, 0, to.n);
    }
    if (offset >= end) {
        return;
    }
    ranks = find_chunks(o, offset / shape.chunk_bytes, (end - 1) / shape.chunk_bytes);
    tree_walk_begin(&walk, o, CHUNKS, ranks.from, ranks.to - ranks.from, 0);
    while (tree_walk_next(&walk)) {
        for (size_t i = 0; i < walk.n; i++) {
            read_chunk(&walk.entries[i], shape.chunk_bytes, offset, end, to.p);
        }
    }
}

static void write_chunk(struct object *o, size_t index, size_t offset, struct bytes part)
{
    uint32_t number;
    const struct bytes key = chunk_key(index, &number);
    uint8_t *chunk;

    if (!tree_find(o, CHUNKS, key, NULL)) {
        (void)tree_put(o, CHUNKS, key, offset == 0 ? part : (struct bytes){0});
        if (offset == 0) {
            return;
        }
    }
    chunk = tree_edit_at(o, CHUNKS, tree_rank(o, CHUNKS, key), offset + part.n);
    if (chunk != NULL) {
        bytes_copy(chunk + offset, part);
    }
}

void large_string_write(struct object *o, size_t offset, struct bytes part)
{
    const struct shape shape = shape_of(o);

    CHECK(offset + part.n <= LARGE_VALUE_MAX);
    if (offset + part.n > shape.length) {
        set_shape(o, (struct shape){(uint32_t)(offset + part.n), shape.chunk_bytes});
        o->has_grown = true;
    }
    if (part.n > shape.chunk_bytes) {
        (void)find_chunks(o, offset / shape.chunk_bytes, (offset + part.n - 1) / shape.chunk_bytes);
    }
    for (size_t done = 0; done < part.n && !object_has_failed(o);) {
        const size_t at = offset + done, left = shape.chunk_bytes - at % shape.chunk_bytes;
        const size_t n = part.n - done < left ? part.n - done : left;

        write_chunk(o, at / shape.chunk_bytes, at % shape.chunk_bytes,
                    (struct bytes){part.p + done, n});
        done += n;
    }
}

/* ---- flat roots ---- */

enum { FLAT_LENGTH_AT = 2, FLAT_HEAD_MAX = 32 };

/* All of the root that comes before the text (root_format.h). */
static struct bytes flat_head(uint32_t length, uint8_t to[static FLAT_HEAD_MAX])
{
    struct writer w = {.to.n = FLAT_HEAD_MAX};

    w.to.p = to;
    put_u8(&w, 1 << CHUNKS);
    put_u8(&w, sizeof(struct shape) + 1);
    put_u32(&w, length);
    put_u32(&w, LARGE_VALUE_MAX); /* the size of a chunk */
    put_u8(&w, STRING_MARK);
    put_varint(&w, 2); /* one piece, and no base */
    put_varint(&w, 1 + sizeof(uint32_t));
    put_varint(&w, length);
    put_u32(&w, 0); /* the key of the chunk */
    return (struct bytes){to, w.len};
}

size_t flat_root_length(size_t text_length)
{
    uint8_t room[FLAT_HEAD_MAX];

    return flat_head((uint32_t)text_length, room).n + text_length;
}

void flat_root_put(struct buffer *to, struct bytes text)
{
    uint8_t room[FLAT_HEAD_MAX];
    const struct bytes head = flat_head((uint32_t)text.n, room);
    uint8_t *root = buffer_extend(to, head.n + text.n);

    if (root != nullptr) {
        bytes_copy(root, head);
        bytes_copy(root + head.n, text);
    }
}

bool flat_root_text(struct bytes root, struct bytes *ret)
{
    struct reader r = {.rest = root};
    uint8_t room[FLAT_HEAD_MAX];

    (void)get_bytes(&r, FLAT_LENGTH_AT);
    const uint32_t length = get_u32(&r);
    const struct bytes head = flat_head(length, room);

    return length > 0 && root.n == head.n + length && memcmp(root.p, head.p, head.n) == 0 &&
           bytes_slice(root, head.n, length, ret);
}
