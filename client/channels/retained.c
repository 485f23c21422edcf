// SPDX-License-Identifier: Apache-2.0
#include "client/channels/retained.h"

/* Beyond this the oldest lists are forgotten. The last one is held whatever its size. */
enum { RETAINED_BYTES_MAX = 1 << 20 };

/* PUBLISH items with the serials from `first` to `last`. */
struct retained_list {
    struct retained_list *next;
    uint64_t first, last;
    size_t n;
    uint8_t items[];
};

static uint64_t higher(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Copies the PUBLISH items among the first `n` if `to` has room. Counts them and their bytes. */
static size_t select_messages(struct bytes items, size_t n, struct mbytes to, size_t *ret_bytes)
{
    struct reader r = {.rest = items};
    struct writer w = {.to = to};
    struct channel_item item;
    size_t messages = 0;

    *ret_bytes = 0;
    for (; n > 0 && channel_item_next(&r, &item); n--) {
        if (item.op == CHANNEL_PUBLISH) {
            messages++;
            *ret_bytes += channel_item_len(&item);
            channel_item_encode(&w, &item);
        }
    }
    return messages;
}

static void free_first(struct retained *r)
{
    struct retained_list *l = r->first;

    r->first = l->next;
    r->bytes -= sizeof(*l) + l->n;
    heap_free(r->heap, l, sizeof(*l) + l->n);
}

static void forget_first(struct retained *r)
{
    r->forgotten = higher(r->forgotten, r->first->last);
    free_first(r);
}

uint64_t retained_issue(struct retained *r, struct bytes items)
{
    const uint64_t first = r->issued + 1;
    size_t bytes;

    r->issued += select_messages(items, SIZE_MAX, (struct mbytes){0}, &bytes);
    return first;
}

uint64_t retained_hold(struct retained *r, uint64_t serial, struct bytes items, size_t n)
{
    size_t bytes;
    const size_t messages = select_messages(items, n, (struct mbytes){0}, &bytes);
    const uint64_t last = serial + messages - 1;
    struct retained_list *l;

    if (messages == 0) {
        return 0;
    }
    r->held = higher(r->held, last);
    while (r->first != NULL && r->bytes + bytes > RETAINED_BYTES_MAX) {
        forget_first(r);
    }
    l = heap_alloc(r->heap, sizeof(*l) + bytes);
    if (l == NULL) {
        r->forgotten = higher(r->forgotten, last);
        return last;
    }
    *l = (struct retained_list){.first = serial, .last = last};
    (void)select_messages(items, n, (struct mbytes){l->items, bytes}, &l->n);
    *(r->first == NULL ? &r->first : &r->last->next) = l;
    r->last = l;
    r->bytes += sizeof(*l) + bytes;
    return last;
}

struct bytes retained_next(const struct retained *r, uint64_t *ret_serial)
{
    const struct retained_list *l = r->first;
    struct channel_item item;
    struct reader items;

    while (l != NULL && l->last <= r->accepted) {
        l = l->next;
    }
    if (l == NULL || r->forgotten > r->accepted) {
        return (struct bytes){0};
    }
    items = (struct reader){.rest = {l->items, l->n}};
    for (*ret_serial = l->first; *ret_serial <= r->accepted; ++*ret_serial) {
        (void)channel_item_next(&items, &item);
    }
    return items.rest;
}

static bool is_settled(const struct retained *r, uint64_t serial, uint64_t unsettled)
{
    return serial <= r->accepted && serial < unsettled;
}

void retained_settle(struct retained *r, uint64_t unsettled, struct channel_epoch epoch)
{
    if (r->forgotten != 0) {
        if (!is_settled(r, r->forgotten, unsettled)) {
            return;
        }
        r->forgotten = 0;
        r->latest = epoch;
    }
    while (r->first != NULL && is_settled(r, r->first->last, unsettled)) {
        free_first(r);
        r->latest = epoch;
    }
    r->settled = r->first == NULL ? r->issued : r->first->first - 1;
}

void retained_begin_term(struct retained *r)
{
    r->accepted = r->settled;
    r->past = r->latest;
}

void retained_give_up_doubts(struct retained *r)
{
    struct retained_list **at = &r->first, *l;

    for (; *at != NULL && (*at)->first <= r->promised; at = &(*at)->next) {
        r->last = *at;
    }
    while ((l = *at) != NULL) {
        *at = l->next;
        r->bytes -= sizeof(*l) + l->n;
        heap_free(r->heap, l, sizeof(*l) + l->n);
    }
    r->held = higher(r->promised, r->forgotten);
}

void retained_forget(struct retained *r)
{
    while (r->first != NULL) {
        forget_first(r);
    }
}
