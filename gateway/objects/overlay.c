// SPDX-License-Identifier: Apache-2.0
/* Lets a copy read an object as if its pending changes had been flushed, without storing that
 * intermediate state. */
#include "gateway/objects/internal.h"

struct overlay_page {
    uint64_t serial;
    struct bytes bytes;
};

static uint64_t serial_of(const struct page_name *name)
{
    uint64_t word;

    memcpy(&word, name->bytes + OBJECT_ID_LEN, sizeof(word));
    return __builtin_bswap64(word);
}

static void overlay_put(void *context, const struct page_name *name, struct bytes bytes)
{
    struct overlay *v = context;
    uint8_t *kept = object_take(v->object, bytes.n);
    const struct overlay_page page = {serial_of(name), {kept, bytes.n}};

    if (kept != NULL) {
        bytes_copy(kept, bytes);
        (void)object_append(v->object, &v->pages, &page, sizeof(page));
    }
}

static bool overlay_find(const struct overlay *v, const struct page_name *name, struct bytes *ret)
{
    const struct overlay_page *pages = (const void *)v->pages.p;
    const uint64_t serial = serial_of(name);

    for (size_t low = 0, high = buffer_length(&v->pages) / sizeof(*pages); low < high;) {
        const size_t middle = low + (high - low) / 2;

        if (pages[middle].serial == serial) {
            *ret = pages[middle].bytes;
            return true;
        }
        if ((pages[middle].serial | LARGE_SERIAL) < (serial | LARGE_SERIAL)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return false;
}

static bool overlay_read(void *context, const struct page_name *name, struct bytes *ret)
{
    const struct overlay *v = context;

    return overlay_find(v, name, ret) ||
           (v->below.read != NULL && v->below.read(v->below.context, name, ret));
}

static void overlay_prefetch(void *context, const struct page_name *names, size_t n)
{
    const struct overlay *v = context;
    struct page_names stored = {0};
    struct bytes unused;

    for (size_t i = 0; i < n; i++) {
        if (!overlay_find(v, &names[i], &unused)) {
            stored.names[stored.n++] = names[i];
        }
    }
    if (stored.n > 0 && v->below.prefetch != NULL) {
        v->below.prefetch(v->below.context, stored.names, stored.n);
    }
}

static void overlay_poll(void *context)
{
    const struct overlay *v = context;

    if (v->below.poll != NULL) {
        v->below.poll(v->below.context);
    }
}

static void overlay_release(void *context)
{
    const struct overlay *v = context;

    if (v->below.release != NULL) {
        v->below.release(v->below.context);
    }
}

void overlay_flush(struct overlay *v, struct flush f)
{
    struct object_sink sink = *f.sink;

    sink.put = overlay_put;
    sink.drop = NULL;
    sink.context = v;
    f.sink = &sink;
    root_rearrange(&f);
    v->object->source = (struct page_source){
        overlay_read, overlay_prefetch, overlay_poll, v, overlay_release, NULL};
}
