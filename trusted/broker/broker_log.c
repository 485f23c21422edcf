// SPDX-License-Identifier: Apache-2.0
/* PUB-5: one log holds each message once, until all of its listeners have acknowledged it. */
#include "common/check.h"
#include "trusted/broker/broker_internal.h"

enum { LOG_MAX = 4096, RECONNECT_NS = 1000000000 };

struct message {
    struct message *next;
    uint64_t number, origin, serial;
    struct listener_set to;
    size_t n;
    uint8_t item[] __attribute__((counted_by(n))); /* as in a push */
};

static bool is_empty(const struct listener_set *s)
{
    return memcmp(s, &(struct listener_set){0}, sizeof(*s)) == 0;
}

static void remove_from(struct listener_set *s, uint32_t slot)
{
    s->words[slot / 64] &= ~(UINT64_C(1) << slot % 64);
}

/* The listener needs no message up to `number` any more. */
static void release(struct broker *b, struct listener *l, uint64_t number)
{
    struct message **at = &b->log, *m;

    heap_free(b->config.heap, l->push_block, l->push_items.n);
    l->push_block = NULL;
    l->push_number = 0;
    while (l->backlog > 0 && (m = *at) != NULL && m->number <= number) {
        l->backlog -= listener_set_has(&m->to, l->slot);
        remove_from(&m->to, l->slot);
        if (!is_empty(&m->to)) {
            at = &m->next;
            continue;
        }
        *at = m->next;
        b->log_end = m->next == NULL ? at : b->log_end;
        b->log_n--;
        b->log_bytes -= m->n;
        heap_free(b->config.heap, m, sizeof(*m) + m->n);
    }
}

void log_recall(struct broker *b, struct listener *l)
{
    if (l->is_pushing) {
        b->config.port.cancel(b->config.port.arg, l->slot);
        l->is_pushing = false;
    }
}

void log_drop(struct broker *b, struct listener *l)
{
    log_recall(b, l);
    release(b, l, UINT64_MAX);
}

/* An empty log takes a message of any size that the heap has room for. */
static struct message *new_message(struct broker *b, size_t n)
{
    const bool fits = b->log_n == 0 || (b->log_n < LOG_MAX && b->log_bytes + n <= b->config.budget);

    return fits ? heap_alloc(b->config.heap, sizeof(struct message) + n) : NULL;
}

/* Publishers wait for every listener that has a session, or may be renewing it. One that is silent
 * is dropped by broker_tick. */
static void drop_disconnected(struct broker *b, struct listener_set *to)
{
    for (uint32_t i = 0; i < b->slots_n; i++) {
        struct listener *l = b->listeners[i];

        if (l != NULL && l->backlog > 0 &&
            (b->now_ns - l->connected_ns > RECONNECT_NS ||
             planted(b->plants, BROKER_PLANT_DROPS_SLOW))) {
            remove_from(to, i);
            if (planted(b->plants, BROKER_PLANT_DROPS_QUIETLY)) {
                log_drop(b, l);
            } else {
                broker_drop(b, l);
            }
        }
    }
}

bool log_append(struct broker *b, const struct channel_message *message, struct listener_set to)
{
    const size_t n = CHANNEL_MESSAGE_HEAD_LEN + channel_item_len(&message->item);
    struct message *m = is_empty(&to) ? NULL : new_message(b, n);

    if (m == NULL && !is_empty(&to)) {
        drop_disconnected(b, &to);
        m = is_empty(&to) ? NULL : new_message(b, n);
    }
    if (m == NULL) {
        return is_empty(&to);
    }
    *m = (struct message){.number = ++b->messages_n,
                          .origin = message->origin,
                          .serial = message->serial,
                          .to = to,
                          .n = n};
    channel_message_encode(&(struct writer){.to = {m->item, n}}, message);
    *b->log_end = m;
    b->log_end = &m->next;
    b->log_n++;
    b->log_bytes += n;
    for (uint32_t i = 0; i < b->slots_n; i++) {
        if (listener_set_has(&to, i)) {
            b->listeners[i]->backlog++;
        }
    }
    return true;
}

uint64_t log_first_serial(const struct broker *b, uint64_t origin)
{
    const struct message *m = b->log;

    while (m != NULL && m->origin != origin) {
        m = m->next;
    }
    return m == NULL || planted(b->plants, BROKER_PLANT_SETTLES_EARLY) ? UINT64_MAX : m->serial;
}

static const struct message *next_for(const struct message *m, const struct listener *l)
{
    while (m != NULL && !listener_set_has(&m->to, l->slot)) {
        m = m->next;
    }
    return m;
}

/* Short messages are copied together. Without memory for that, they go one by one. */
static void prepare_push(struct broker *b, struct listener *l)
{
    const struct message *first = next_for(b->log, l), *m;
    const size_t share = b->config.budget / b->slots_n;
    const size_t most = share < CHANNEL_ITEMS_BYTES ? share : CHANNEL_ITEMS_BYTES;
    struct writer w = {0};

    CHECK(first != NULL); /* The listener has a backlog. */
    l->push_number = first->number;
    l->push_items = (struct bytes){first->item, first->n};
    for (m = first; m != NULL && w.to.n + m->n <= most; m = next_for(m->next, l)) {
        w.to.n += m->n;
    }
    if (w.to.n <= first->n || (w.to.p = heap_alloc(b->config.heap, w.to.n)) == NULL) {
        return;
    }
    for (m = first; m != NULL && w.len < w.to.n; m = next_for(m->next, l)) {
        put_bytes(&w, (struct bytes){m->item, m->n});
        l->push_number = m->number;
    }
    l->push_block = w.to.p;
    l->push_items = (struct bytes){w.to.p, w.len};
}

static void announce_term(struct broker *b)
{
    b->owes_pushes = false;
    for (uint32_t i = 0; i < b->slots_n; i++) {
        struct listener *l = b->listeners[i];

        if (l != NULL && l->is_expected && !l->is_pushing) {
            l->is_pushing =
                b->config.port.push(b->config.port.arg, i, l->session, (struct bytes){0});
        }
    }
}

void broker_send(struct broker *b)
{
    if (b->owes_pushes) {
        announce_term(b);
    }
    for (uint32_t i = 0; b->log_n > 0 && i < b->slots_n; i++) {
        struct listener *l = b->listeners[i];

        if (l == NULL || l->backlog == 0 || l->is_pushing) {
            continue;
        }
        if (l->push_number == 0) {
            prepare_push(b, l);
        }
        l->is_pushing = b->config.port.push(b->config.port.arg, i, l->session, l->push_items);
    }
}

void broker_pushed(struct broker *b, uint64_t now_ns, uint32_t listener, bool has_arrived)
{
    struct listener *l = b->listeners[listener];

    b->now_ns = now_ns;
    if (l != NULL && l->is_pushing) {
        l->is_pushing = false;
        if (has_arrived) {
            release(b, l, l->push_number);
        }
    }
}
