// SPDX-License-Identifier: Apache-2.0
#include "fuzz/fakes/object_store.h"

#include "common/check.h"
#include "gateway/objects/builder.h"
#include "gateway/objects/copy.h"
#include "gateway/objects/page.h"

#include <stdlib.h>

enum { PAGES_MAX = 1 << 16, READS_OF_DAMAGED = 2000 };

struct saving {
    struct object_store *store;
    struct stored_page *pages;
    size_t n;
    struct object_builder *builder;
};

static size_t value_max_of(const struct object_store *s)
{
    return s->value_max == 0 ? OBJECT_STORE_VALUE_MAX : s->value_max;
}

static int compare(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct page_name));
}

static struct stored_page *find(const struct object_store *s, const struct page_name *name)
{
    struct stored_page *p =
        s->pages_n == 0 ? NULL : bsearch(name, s->pages, s->pages_n, sizeof(*p), compare);

    CHECK(p != NULL || s->is_damaged);
    return p;
}

static struct mbytes copy_of(struct bytes b)
{
    uint8_t *p = malloc(b.n);

    CHECK(p != NULL);
    memcpy(p, b.p, b.n);
    return (struct mbytes){p, b.n};
}

static bool read_page(void *context, const struct page_name *name, struct bytes *ret)
{
    struct object_store *s = context;
    struct stored_page *p = find(s, name);

    /* Damaged pages can name one another very often. In the gateway, memory sets the limit. */
    if (p == NULL || (s->is_damaged && ++s->waits > READS_OF_DAMAGED)) {
        return false;
    }
    s->waits += !p->is_fetched;
    p->is_fetched = true;
    s->reads++;
    s->last_read = p;
    *ret = (struct bytes){p->bytes.p, p->bytes.n};
    return true;
}

/* It scans each time, because the fuzzer changes pages. */
static const struct table_place *marks_of(void *context, const struct page *inner)
{
    struct stored_page *p = ((struct object_store *)context)->last_read;

    CHECK(p->bytes.p == inner->bytes.p);
    if (p->marks == NULL) {
        p->marks = calloc(p->bytes.n / TABLE_MARK_BYTES + 1, sizeof(*p->marks));
        CHECK(p->marks != NULL);
    }
    return page_mark_tables(inner, p->marks) ? p->marks : NULL;
}

static void prefetch(void *context, const struct page_name *names, size_t n)
{
    struct object_store *s = context;

    s->waits++;
    for (size_t i = 0; i < n; i++) {
        struct stored_page *p = find(s, &names[i]);

        if (p != NULL) {
            p->is_fetched = true;
        }
    }
}

static void put(void *context, const struct page_name *name, struct bytes page)
{
    struct saving *v = context;

    CHECK(v->n < PAGES_MAX && page.n <= value_max_of(v->store));
    v->pages[v->n++] = (struct stored_page){.name = *name, .bytes = copy_of(page)};
}

static void drop(void *context, const struct page_name *name)
{
    const struct saving *v = context;
    struct stored_page *p = find(v->store, name);

    if (p != NULL) {
        CHECK(!p->is_dropped || v->store->is_damaged);
        p->is_dropped = true;
    }
}

struct object *object_store_open(struct object_store *s)
{
    s->next_serial |= page_serial_start(0);
    s->allocator.take = malloc;
    s->allocator.give = free;
    s->allocator.limit = SIZE_MAX;
    s->memory.allocator = &s->allocator;
    s->memory.limit = s->memory_max == 0 ? SIZE_MAX : s->memory_max;
    s->source = (struct page_source){.read = read_page, .prefetch = prefetch, .context = s};
    s->source.marks_of = s->has_marks ? marks_of : NULL;
    return object_open(&s->memory, &s->source, (struct bytes){s->root.p, s->root.n});
}

typedef bool encoder(struct object *o, const struct object_sink *sink, struct bytes *ret_root);

static bool save(struct object_store *s, struct object *o, encoder *encode)
{
    const bool is_moved = encode != object_encode;
    static struct stored_page pages[2 * PAGES_MAX];
    struct saving v = {.store = s, .pages = pages};
    const struct object_sink sink = {.value_max = value_max_of(s),
                                     .page_bytes = s->page_bytes,
                                     .fresh_id = ++s->ids,
                                     .next_serial = &s->next_serial,
                                     .put = put,
                                     .drop = drop,
                                     .context = &v};
    struct bytes root;
    const bool is_saved = encode(o, &sink, &root);

    s->failure = object_failure(o);
    if (is_saved) {
        free(s->root.p);
        s->root = copy_of(root);
        s->puts += v.n;
    }
    object_free(o);
    object_builder_free(v.builder);
    while (!is_saved && v.n > 0) {
        free(pages[--v.n].bytes.p);
    }
    for (size_t i = 0; i < s->pages_n; i++) {
        if (is_saved && (s->pages[i].is_dropped || is_moved)) {
            free(s->pages[i].bytes.p);
            free(s->pages[i].marks);
        } else {
            s->pages[i].is_dropped = false;
            pages[v.n++] = s->pages[i];
        }
    }
    s->pages = realloc(s->pages, (v.n + 1) * sizeof(*pages));
    CHECK(s->pages != NULL);
    memcpy(s->pages, pages, v.n * sizeof(*pages));
    s->pages_n = v.n;
    if (v.n > 0 && s->puts != s->puts_sorted) {
        qsort(s->pages, v.n, sizeof(*pages), compare);
        s->puts_sorted = s->puts;
    }
    return is_saved;
}

bool object_store_save(struct object_store *s, struct object *o, bool is_moved)
{
    return save(s, o, is_moved ? object_copy : object_encode);
}

static bool build(struct object *o, const struct object_sink *sink, struct bytes *ret_root)
{
    struct saving *v = sink->context;
    struct entry e;

    v->builder = object_builder_new(&v->store->memory, sink);
    CHECK(v->builder != NULL);
    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        for (uint64_t i = 0; tree_at(o, tree, i, &e); i++) {
            (void)object_builder_add(v->builder, tree, e);
        }
    }
    return object_builder_finish(v->builder, object_meta(o), ret_root) == OBJECT_OK;
}

bool object_store_rebuild(struct object_store *s, struct object *o)
{
    return save(s, o, build);
}

void object_store_clear(struct object_store *s)
{
    for (size_t i = 0; i < s->pages_n; i++) {
        free(s->pages[i].bytes.p);
        free(s->pages[i].marks);
    }
    free(s->pages);
    free(s->root.p);
    CHECK(s->allocator.used == 0);
    memset(s, 0, sizeof(*s));
}
