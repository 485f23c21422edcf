// SPDX-License-Identifier: Apache-2.0
#include "admin/objects/stored_object.h"

#include "gateway/objects/copy.h"
#include "trusted/wire/page_keys.h"

#include <errno.h>
#include <stdlib.h>

/* ---- the source of pages ---- */

struct pinned_page {
    struct pinned_page *next;
    struct page_name name;
    size_t n;
    uint8_t bytes[] __attribute__((counted_by(n)));
};

/* A reader asks again and again for the pages on its path, which are among the latest. */
enum { PINNED_SEARCH_MAX = 16 };

static bool lack_memory(const struct stored_object *o)
{
    o->spool->error = o->spool->error != 0 ? o->spool->error : ENOMEM;
    return false;
}

struct bytes stored_object_page_key(const struct stored_object *o, const struct page_name *name,
                                    uint8_t to[static KEY_MAX])
{
    const uint64_t serial = owned_key_number((struct bytes){name->bytes, sizeof(name->bytes)});

    return owned_key(KEY_SPACE_PAGES, o->root.key, o->id, serial, to);
}

static bool find_page(const struct stored_object *o, const struct page_name *name, uint32_t *ret)
{
    uint8_t key[KEY_MAX];

    return record_spool_find(o->spool, stored_object_page_key(o, name, key), ret);
}

static void prefetch_pages(void *context, const struct page_name *names, size_t n)
{
    const struct stored_object *o = context;

    if (o->load != NULL) {
        o->load(o->context, names, n);
    }
}

static bool read_page(void *context, const struct page_name *name, struct bytes *ret)
{
    struct stored_object *o = context;
    struct pinned_page *p = o->pinned;
    struct stored_record page;
    uint32_t index;

    for (int i = 0; p != NULL && i < PINNED_SEARCH_MAX; p = p->next, i++) {
        if (memcmp(&p->name, name, sizeof(*name)) == 0) {
            *ret = (struct bytes){p->bytes, p->n};
            return true;
        }
    }
    prefetch_pages(o, name, 1);
    if (!find_page(o, name, &index) || !record_spool_get(o->spool, index, &page)) {
        o->missing = *name;
        return false;
    }
    p = malloc(sizeof(*p) + page.value.n);
    if (p == NULL) {
        return lack_memory(o);
    }
    *p = (struct pinned_page){o->pinned, *name, page.value.n};
    bytes_copy(p->bytes, page.value);
    o->pinned = p;
    *ret = (struct bytes){p->bytes, p->n};
    return true;
}

static void release_pages(void *context)
{
    struct stored_object *o = context;

    while (o->pinned != NULL) {
        struct pinned_page *p = o->pinned;

        o->pinned = p->next;
        free(p);
    }
}

/* ---- life ---- */

bool stored_object_open_root(struct stored_object *o, struct record_spool *spool,
                             const struct stored_record *root)
{
    *o = (struct stored_object){.spool = spool,
                                .allocator = {.take = malloc, .give = free, .limit = SIZE_MAX},
                                .memory = {.allocator = &o->allocator, .limit = SIZE_MAX},
                                .copy = malloc(root->key.n + root->value.n)};
    if (o->copy == NULL) {
        return lack_memory(o);
    }
    bytes_copy(o->copy, root->key);
    bytes_copy(o->copy + root->key.n, root->value);
    o->root = *root;
    o->root.key.p = o->copy;
    o->root.value.p = o->copy + root->key.n;
    o->id = stored_id(root);
    return true;
}

bool stored_object_open(struct stored_object *o, struct record_spool *spool, uint32_t index)
{
    struct stored_record root;

    *o = (struct stored_object){.spool = spool};
    return record_spool_get(spool, index, &root) ? stored_object_open_root(o, spool, &root)
                                                 : lack_memory(o);
}

/* Returns whether the reading has succeeded. */
static bool end_reading(struct stored_object *o)
{
    const enum object_failure failure = o->object == NULL ? OBJECT_OK : object_failure(o->object);

    object_free(o->object);
    o->object = NULL;
    release_pages(o);
    return failure == OBJECT_NO_MEMORY ? lack_memory(o)
                                       : failure == OBJECT_OK && o->spool->error == 0;
}

void stored_object_close(struct stored_object *o)
{
    if (o->copy != NULL) {
        (void)end_reading(o);
    }
    free(o->pages);
    free(o->copy);
    *o = (struct stored_object){0};
}

struct object *stored_object_read(struct stored_object *o)
{
    const struct page_source source = {
        .read = read_page, .prefetch = prefetch_pages, .context = o, .release = release_pages};

    o->object = object_open(&o->memory, &source, stored_user_view(&o->root).value);
    if (o->object == NULL) {
        (void)lack_memory(o);
    }
    return o->object;
}

void stored_object_release(struct stored_object *o)
{
    object_release(o->object);
    release_pages(o);
}

/* ---- walks ---- */

static void note_page(void *context, const struct page_name *name, struct bytes page)
{
    struct stored_object *o = context;

    if (o->pages_n == o->pages_capacity) {
        const size_t capacity = 2 * o->pages_capacity + 16;
        uint32_t *grown = reallocarray(o->pages, capacity, sizeof(*grown));

        if (grown == NULL) {
            (void)lack_memory(o);
            return;
        }
        o->pages = grown;
        o->pages_capacity = capacity;
    }
    o->pages_n += find_page(o, name, &o->pages[o->pages_n]);
    o->page_bytes += page.n;
}

bool stored_object_verify(struct stored_object *o)
{
    o->pages_n = o->page_bytes = 0;
    if (o->id == 0) {
        return !stored_is_malformed(&o->root);
    }
    if (stored_object_read(o) != NULL) {
        (void)object_verify(o->object, note_page, o);
    }
    return end_reading(o);
}

void stored_object_mark(const struct stored_object *o)
{
    for (size_t i = 0; i < o->pages_n; i++) {
        o->spool->entries[o->pages[i]].is_marked = true;
    }
}

/* Appends the value of the copy's record to `to`: its root, and whatever followed the old root. */
static bool copy_object(struct stored_object *o, const struct object_sink *sink, struct buffer *to)
{
    struct bytes root, rest = o->root.value;

    if (o->id != 0 && stored_object_read(o) != NULL && object_copy(o->object, sink, &root)) {
        const size_t old_n = stored_user_view(&o->root).value.n;

        buffer_append(to, root);
        rest = (struct bytes){rest.p + old_n, rest.n - old_n};
    }
    buffer_append(to, rest);
    return end_reading(o) && (!o->memory.failed || lack_memory(o)) &&
           (o->id != 0 || !stored_is_malformed(&o->root));
}

/* A page is put only after its last read, so it can be replaced in the middle of the copy. */
static void replace_page(void *context, const struct page_name *name, struct bytes page)
{
    struct stored_object *o = context;
    uint8_t buffer[KEY_MAX];
    const struct bytes key = stored_object_page_key(o, name, buffer);
    struct stored_record old;
    uint32_t index;

    if (!record_spool_find(o->spool, key, &index) || !record_spool_get(o->spool, index, &old) ||
        !bytes_equal(old.value, page)) {
        record_spool_add(o->spool, &(struct stored_record){.key = key, .value = page});
    }
    note_page(o, name, page);
}

bool stored_object_compact(struct stored_object *o)
{
    const struct object_sink sink = {.value_max = VALUE_MAX,
                                     .fresh_id = o->id,

                                     .put = replace_page,
                                     .context = o};
    struct buffer value = {.memory = &o->memory};
    struct stored_record root = o->root;
    bool is_whole;

    o->pages_n = o->page_bytes = 0;
    is_whole = copy_object(o, &sink, &value);
    root.value = buffer_bytes(&value);
    if (is_whole && !bytes_equal(root.value, o->root.value)) {
        record_spool_add(o->spool, &root);
    }
    buffer_clear(&value);
    return is_whole;
}

struct digest {
    const uint8_t *secret;
    uint64_t words[2]; /* The hash so far, and that of the next piece. */
};

static void digest_bytes(void *context, const struct page_name *name, struct bytes piece)
{
    struct digest *d = context;

    (void)name; /* Its parent names it. */
    d->words[1] = siphash(d->secret, piece);
    d->words[0] = siphash(d->secret, (struct bytes){(const uint8_t *)d->words, sizeof(d->words)});
}

bool stored_object_digest(struct stored_object *o, const uint8_t secret[static SIPHASH_KEY_LEN],
                          uint64_t *ret)
{
    struct digest d = {secret, {o->root.kind}};
    const struct object_sink sink = {.value_max = VALUE_MAX,
                                     .fresh_id = 1,

                                     .put = digest_bytes,
                                     .context = &d};
    struct buffer value = {.memory = &o->memory};
    const bool is_whole = copy_object(o, &sink, &value);

    digest_bytes(&d, NULL, buffer_bytes(&value));
    buffer_clear(&value);
    *ret = d.words[0];
    return is_whole;
}
