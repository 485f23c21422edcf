// SPDX-License-Identifier: Apache-2.0
/*
 * Stored objects are untrusted (OBJ-2). The input changes an object, saves it, overwrites bytes of
 * its root and pages, and goes on using it. At its end it is also tried as a root.
 */
#include "common/check.h"
#include "common/codec.h"
#include "fuzz/fakes/object_store.h"
#include "gateway/objects/copy.h"
#include "gateway/objects/long_key.h"
#include "gateway/objects/string_layout.h"
#include "trusted/wire/paged_value.h"

#include <stdlib.h>

enum { STEPS_MAX = 400, MEMORY_MAX = 4 << 20, SMALL_VALUE_MAX = 700, LONG_TEXT = 2048 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void damage(struct object_store *s, struct reader *r)
{
    const size_t which = get_u8(r) % (s->pages_n + 1), at = get_u8(r);
    struct mbytes *b = which == 0 ? &s->root : &s->pages[which - 1].bytes;
    const uint8_t byte = get_u8(r);

    s->is_damaged = true;
    if (b->n > 0 && at == UINT8_MAX) {
        b->n = 1 + byte % b->n;
    } else if (b->n > 0) {
        b->p[at % b->n] = byte;
    }
}

static void read_some(struct object *o, unsigned tree, uint64_t rank)
{
    struct tree_walk w;
    struct entry e;

    for (tree_walk_begin(&w, o, tree, rank / 4, 100, rank % 4); tree_walk_next(&w);) {
        (void)tree_rank(o, tree, w.entries[w.n - 1].value);
    }
    tree_prefetch(o, tree, rank, 20);
    for (unsigned i = 0; i < 40 && tree_at(o, tree, rank + i, &e); i++) {
        (void)tree_find(o, tree, e.key, &e.value);
        (void)tree_rank(o, tree, e.value);
    }
}

/* Texts of over 240 bytes stand for ones that need a large leaf. */
static struct bytes get_text(struct reader *r)
{
    static const uint8_t zeros[LONG_TEXT];
    const uint8_t n = get_u8(r);

    return n > 240 ? (struct bytes){zeros, (size_t)(n - 240) * 128} : get_bytes(r, n % 128);
}

static void change_string(struct object *o, unsigned op, struct reader *r)
{
    const size_t offset = get_u16(r);
    const struct bytes text = get_text(r);
    uint8_t read[LONG_TEXT];

    if (object_meta(o).n == 0) {
        large_string_init(o, 100, false);
    }
    if (op < 4) {
        large_string_write(o, offset, text);
    }
    large_string_read(o, offset, (struct mbytes){read, sizeof(read)});
}

static void count_page(void *context, const struct page_name *name, struct bytes page)
{
    (void)name;
    (void)page;
    ++*(size_t *)context;
}

static void verify(struct object_store *s)
{
    struct object *o = object_store_open(s);
    size_t reached = 0;
    const bool is_intact = object_verify(o, count_page, &reached);

    CHECK(s->is_damaged || (is_intact && reached == s->pages_n));
    object_free(o);
}

static void change(struct object *o, unsigned op, unsigned tree, struct reader *r)
{
    const uint8_t rank = get_u8(r);
    const struct bytes text = get_text(r);

    switch (op) {
    case 0:
        (void)tree_put(o, tree, text, (struct bytes){&rank, 1});
        break;
    case 1:
        (void)tree_remove(o, tree, text);
        break;
    case 2:
        for (size_t i = 0; i <= text.n % 128; i++) {
            tree_insert_at(o, tree, rank % (tree_count(o, tree) + 1), text);
        }
        break;
    case 3:
        tree_remove_range(o, tree, rank, text.n);
        break;
    case 4:
        tree_replace_at(o, tree, rank, text);
        break;
    default:
        read_some(o, tree, rank);
    }
}

/* What replicas read of a root (OBJ-8), and the value of a long key (KND-11). */
static void parse_stored(struct bytes stored)
{
    struct paged_roots roots;
    struct named_value named;

    (void)paged_root_bytes(stored);
    if (value_head_is_legal(stored) && paged_roots_find(stored, &roots)) {
        (void)paged_root_bytes(roots.roots[1]);
    }
    if (named_value_decode(stored, &named)) {
        uint8_t *copy = malloc(named_value_len(&named));

        CHECK(copy != NULL && bytes_equal(named_value_encode(&named, copy), stored));
        free(copy);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct object_store s = {.page_bytes = OBJECT_PAGE_BYTES_MIN,
                             .memory_max = MEMORY_MAX,
                             .value_max = SMALL_VALUE_MAX,
                             .has_marks = size % 3 != 0};
    const bool is_string = size % 4 == 0;
    struct reader r = {.rest = {data, size}};
    struct object *o = object_store_open(&s);

    for (unsigned step = 0; step < STEPS_MAX && r.rest.n > 0 && !r.failed; step++) {
        const uint8_t op = get_u8(&r);

        if (op % 8 < 6 && is_string) {
            change_string(o, op % 8, &r);
            continue;
        }
        if (op % 8 < 6) {
            change(o, op % 8, op / 8 % 2, &r);
            continue;
        }
        (void)object_store_save(&s, o, op >= 0xf0);
        CHECK(s.is_damaged || s.failure == OBJECT_OK || s.failure == OBJECT_NO_MEMORY);
        if (op % 8 == 7) {
            damage(&s, &r);
        }
        o = object_store_open(&s);
    }
    object_free(o);
    verify(&s);
    o = object_open_borrowed(&s.memory, NULL, (struct bytes){data, size});
    for (unsigned tree = 0; o != NULL && tree < OBJECT_TREES; tree++) {
        read_some(o, tree, 0);
    }
    object_free(o);
    parse_stored((struct bytes){data, size});
    parse_stored((struct bytes){s.root.p, s.root.n});
    object_store_clear(&s);
    return 0;
}
