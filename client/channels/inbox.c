// SPDX-License-Identifier: Apache-2.0
#include "client/channels/inbox.h"

enum { ORIGINS_MAX = 1024 };

struct inbox_origin {
    uint64_t origin, serial;
};

/* A publisher repeats messages only for seconds, so the one that is silent longest makes room. */
static bool is_new(struct inbox *box, const struct channel_message *m)
{
    size_t i = 0;

    while (i < box->origins_n && box->origins[i].origin != m->origin) {
        i++;
    }
    if (i < box->origins_n && m->serial <= box->origins[i].serial) {
        return false;
    }
    box->origins_n += i == box->origins_n && i < ORIGINS_MAX;
    memmove(box->origins + 1, box->origins, (i - (i == ORIGINS_MAX)) * sizeof(*box->origins));
    box->origins[0] = (struct inbox_origin){m->origin, m->serial};
    return true;
}

bool inbox_add(struct inbox *box, struct bytes messages)
{
    struct writer w = {.to.n = box->n + messages.n};
    struct reader r = {.rest = messages};
    struct channel_message m;

    if (box->origins == NULL) {
        box->origins = heap_alloc(box->heap, ORIGINS_MAX * sizeof(*box->origins));
    }
    if (box->origins == NULL || (w.to.p = heap_alloc(box->heap, w.to.n)) == NULL) {
        return false;
    }
    put_bytes(&w, (struct bytes){box->room.p, box->n});
    while (channel_message_next(&r, &m)) {
        if (is_new(box, &m)) {
            channel_item_encode(&w, &m.item);
        }
    }
    inbox_empty(box);
    box->room = w.to;
    box->n = w.len;
    if (box->n == 0) {
        inbox_empty(box);
    }
    return true;
}

void inbox_empty(struct inbox *box)
{
    heap_free(box->heap, box->room.p, box->room.n);
    box->room = (struct mbytes){0};
    box->n = 0;
}

void inbox_clear(struct inbox *box)
{
    inbox_empty(box);
    heap_free(box->heap, box->origins, ORIGINS_MAX * sizeof(*box->origins));
    *box = (struct inbox){.heap = box->heap};
}
