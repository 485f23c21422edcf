// SPDX-License-Identifier: Apache-2.0
/* An object's memory, and what it knows of itself. */
#include "common/check.h"
#include "gateway/objects/internal.h"

enum { ALIGNMENT = 8, CHUNK_BYTES_MIN = 2048, CHUNK_BYTES_MAX = 256 << 10 };

struct chunk {
    struct chunk *next;
    size_t size;
};

/* ---- memory ---- */

static size_t aligned(size_t n)
{
    return (n + ALIGNMENT - 1) & ~(size_t)(ALIGNMENT - 1);
}

struct object *object_new(struct memory *m, size_t bytes)
{
    const size_t size = sizeof(struct chunk) + sizeof(struct object) + aligned(bytes);
    struct chunk *chunk = memory_take(m, size);
    struct object *o;

    if (chunk == NULL) {
        return NULL;
    }
    *chunk = (struct chunk){.size = size};
    o = (struct object *)(chunk + 1);
    memset(o, 0, sizeof(*o));
    o->memory = m;
    o->chunks = chunk;
    o->spare = (struct mbytes){(uint8_t *)(o + 1), aligned(bytes)};
    o->chunk_bytes = CHUNK_BYTES_MIN;
    return o;
}

void object_forget_pages(struct object *o)
{
    for (struct tree *t = o->trees; t < o->trees + OBJECT_TREES; t++) {
        for (unsigned level = 0; t->fingers != NULL && level <= t->base.level; level++) {
            t->fingers[level].page.n = 0;
        }
    }
    o->searched.key_len = 0;
}

void object_release(struct object *o)
{
    large_leaves_release(o);
    object_forget_pages(o);
}

void object_free(struct object *o)
{
    struct memory *m = o == NULL ? NULL : o->memory;

    if (o != NULL) {
        large_leaves_release(o);
    }
    /* The last chunk holds the object itself. */
    for (struct chunk *chunk = o == NULL ? NULL : o->chunks, *next; chunk != NULL; chunk = next) {
        next = chunk->next;
        memory_give(m, chunk, chunk->size);
    }
}

void *object_take(struct object *o, size_t n)
{
    n = aligned(n);
    if (n > o->spare.n) {
        const bool is_alone = n > o->chunk_bytes / 4;
        const size_t size = sizeof(struct chunk) + (is_alone ? n : o->chunk_bytes);
        struct chunk *chunk = memory_take(o->memory, size);

        if (chunk == NULL) {
            (void)object_fail(o, OBJECT_NO_MEMORY);
            return NULL;
        }
        *chunk = (struct chunk){.next = o->chunks, .size = size};
        o->chunks = chunk;
        if (is_alone) {
            return chunk + 1;
        }
        o->spare = (struct mbytes){(uint8_t *)(chunk + 1), o->chunk_bytes};
        o->chunk_bytes *= o->chunk_bytes < CHUNK_BYTES_MAX ? 2 : 1;
    }
    o->spare.p += n;
    o->spare.n -= n;
    return o->spare.p - n;
}

bool object_append(struct object *o, struct buffer *to, const void *element, size_t size)
{
    uint8_t *p = object_has_failed(o) ? NULL : buffer_extend(to, size);

    if (p == NULL) {
        return object_fail(o, OBJECT_NO_MEMORY);
    }
    memcpy(p, element, size);
    return true;
}

const uint8_t *object_keep(struct object *o, struct bytes b)
{
    uint8_t *p = NULL;

    if (b.n > INT32_MAX) {
        (void)object_fail(o, OBJECT_TOO_BIG);
    } else if (b.n > 0 && (p = object_take(o, b.n)) != NULL) {
        bytes_copy(p, b);
    }
    return p;
}

/* ---- the object ---- */

enum object_failure object_failure(const struct object *o)
{
    return o->failure;
}

bool object_has_failed(const struct object *o)
{
    return o->failure != OBJECT_OK;
}

bool object_is_changed(const struct object *o)
{
    return o->is_changed;
}

bool object_has_grown(const struct object *o)
{
    return o->has_grown;
}

void object_ignore_growth(struct object *o)
{
    o->has_grown = false;
}

bool object_is_empty(const struct object *o)
{
    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        if (tree_count(o, tree) > 0) {
            return false;
        }
    }
    return true;
}

struct bytes object_meta(const struct object *o)
{
    return object_has_failed(o) ? (struct bytes){0} : o->meta;
}

void object_set_meta(struct object *o, struct bytes meta)
{
    CHECK(meta.n <= OBJECT_META_MAX);
    if (!object_has_failed(o) && !bytes_equal(o->meta, meta)) {
        o->meta = (struct bytes){object_keep(o, meta), meta.n};
        o->is_changed = true;
    }
}

uint64_t tree_count(const struct object *o, unsigned tree)
{
    CHECK(tree < OBJECT_TREES);
    return object_has_failed(o) ? 0 : pieces_weight(o->trees[tree].pieces);
}
