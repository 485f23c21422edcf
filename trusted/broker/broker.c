// SPDX-License-Identifier: Apache-2.0
#include "trusted/broker/broker_internal.h"

static const uint64_t MS = UINT64_C(1000000);
/* Rounds cannot be used up, whatever a client asks for. */
static const uint64_t ROUND_JUMP_MAX = UINT64_C(1) << 20;

enum {
    SILENCE_MS = 5000,
    SWEEP_MS = 100,
    REQUEST_STEPS_MAX = 1 << 20, /* of matching; the items behind that come again */
};

struct broker *broker_new(const struct broker_config *config)
{
    struct broker *b = heap_zalloc(config->heap, sizeof(*b));

    if (b != NULL) {
        b->config = *config;
        b->log_end = &b->log;
    }
    return b;
}

#ifdef AVOCADO_PLANTS
void broker_plant(struct broker *b, unsigned plants)
{
    b->plants = plants;
}
#endif

/* ---- listeners ---- */

static const struct access *rules_of(const struct broker *b, uint32_t session)
{
    return b->config.port.rules(b->config.port.arg, session);
}

bool broker_is_connected(const struct broker *b, const struct listener *l)
{
    return rules_of(b, l->session) != NULL;
}

void broker_drop(struct broker *b, struct listener *l)
{
    log_drop(b, l);
    names_drop(b, l);
    b->listeners[l->slot] = NULL;
    heap_free(b->config.heap, l, sizeof(*l));
}

static void drop_all(struct broker *b)
{
    names_fini(b);
    for (uint32_t i = 0; i < b->slots_n; i++) {
        if (b->listeners[i] != NULL) {
            broker_drop(b, b->listeners[i]);
        }
    }
    b->slots_n = 0;
}

void broker_free(struct broker *b)
{
    if (b == NULL) {
        return;
    }
    for (uint32_t i = 0; i < b->slots_n; i++) {
        if (b->listeners[i] != NULL) {
            b->listeners[i]->is_pushing = false;
        }
    }
    drop_all(b);
    heap_free(b->config.heap, b, sizeof(*b));
}

void broker_tick(struct broker *b, uint64_t now_ns)
{
    b->now_ns = now_ns;
    if (now_ns - b->swept_ns < SWEEP_MS * MS) {
        return;
    }
    b->swept_ns = now_ns;
    for (uint32_t i = 0; i < b->slots_n; i++) {
        if (b->listeners[i] != NULL && now_ns - b->listeners[i]->heard_ns > SILENCE_MS * MS) {
            broker_drop(b, b->listeners[i]);
        }
    }
}

static struct listener *add_listener(struct broker *b, const struct channel_request *m)
{
    struct listener *l;
    uint32_t slot = 0;

    while (slot < BROKER_LISTENERS_MAX && b->listeners[slot] != NULL) {
        slot++;
    }
    l = slot == BROKER_LISTENERS_MAX ? NULL : heap_zalloc(b->config.heap, sizeof(*l));
    if (l != NULL) {
        l->id = m->listener;
        l->gateway = m->gateway;
        l->generation = m->generation;
        l->slot = slot;
        b->listeners[slot] = l;
        b->slots_n = slot < b->slots_n ? b->slots_n : slot + 1;
    }
    return l;
}

/* PUB-3: a listener outlives its session. One that was dropped does not return unnoticed, because
 * only a new generation begins. */
static struct listener *find_listener(struct broker *b, uint32_t session,
                                      const struct channel_request *m)
{
    struct listener *l = NULL;

    for (uint32_t i = 0; i < b->slots_n && l == NULL; i++) {
        l = b->listeners[i] != NULL && b->listeners[i]->id == m->listener ? b->listeners[i] : NULL;
    }
    if (l != NULL && l->generation < m->generation) {
        broker_drop(b, l);
        l = NULL;
    }
    if (l == NULL && m->listener != 0 && (m->flags & CHANNEL_BEGINS) != 0) {
        l = add_listener(b, m);
    }
    if (l == NULL || l->generation != m->generation) {
        return NULL;
    }
    if (l->session != session) {
        log_recall(b, l);
        l->session = session;
    }
    l->rules = *rules_of(b, session);
    l->heard_ns = b->now_ns;
    return l;
}

/* ---- items ---- */

/* PUB-7. False: it has to wait. */
static bool publish(struct broker *b, uint64_t gateway, const struct channel_item *item,
                    size_t *steps, uint32_t *ret_receivers)
{
    const struct bytes subject = channel_subject(item->name, item->message);
    struct listener_set readers = {0}, to = {0};
    bool has_readers = false;

    for (uint32_t i = 0; i < b->slots_n; i++) {
        const struct listener *l = b->listeners[i];
        const struct access *rules;

        if (l == NULL || l->gateway == gateway) {
            continue;
        }
        rules = rules_of(b, l->session);
        if (access_lacks_key(rules != NULL ? rules : &l->rules, ACCESS_READ, subject) == 0) {
            has_readers = true;
            listener_set_add(&readers, i);
            if (l->takes_all) {
                listener_set_add(&to, i);
            }
        }
    }
    *ret_receivers = has_readers ? names_match(b, item, &readers, &to, steps) : 0;
    return !has_readers || log_append(b, item, to);
}

/* A client may lead others to an address only if it could change all their data anyway (PUB-9). */
static bool may_listen(const struct access *rules, const struct channel_item *item)
{
    return item->kind != CHANNEL_GATEWAY ||
           access_lacks_range(rules, ACCESS_READ | ACCESS_WRITE, (struct bytes){0},
                              (struct bytes){0}) == 0;
}

static void do_items(struct broker *b, const struct access *rules, const struct channel_request *m,
                     uint32_t slot, struct writer *results)
{
    struct reader items = {.rest = m->items};
    struct channel_item item;
    size_t steps = 0;

    while (steps < REQUEST_STEPS_MAX && channel_item_next(&items, &item)) {
        const struct bytes subject = channel_subject(item.name, item.message);
        /* A full log may have dropped the listener meanwhile. */
        struct listener *l = slot < BROKER_LISTENERS_MAX ? b->listeners[slot] : NULL;
        uint32_t result = 0;

        switch (item.op) {
        case CHANNEL_LISTEN:
            if (l != NULL && may_listen(rules, &item)) {
                names_set(b, l, &item);
            }
            break;
        case CHANNEL_PUBLISH:
            if (access_lacks_key(rules, ACCESS_WRITE, subject) == 0 &&
                !publish(b, m->gateway, &item, &steps, &result)) {
                return;
            }
            break;
        case CHANNEL_COUNT:
            if (access_lacks_key(rules, ACCESS_READ, subject) == 0) {
                result = names_count(b, m->gateway, &item);
            }
            break;
        case CHANNEL_LIST:
            names_list(b, m->gateway, rules, &item, results);
            return;
        }
        put_u32(results, result);
    }
}

/* ---- requests ---- */

/* PUB-2: a newer term ends all subscriptions. Returns whether the request is of the present one. */
static bool take_term(struct broker *b, struct channel_term term)
{
    if (channel_term_compare(term, b->term) > 0) {
        drop_all(b);
        b->term = term.round - b->term.round <= ROUND_JUMP_MAX
                      ? term
                      : (struct channel_term){.round = b->term.round + ROUND_JUMP_MAX};
    }
    return channel_term_compare(term, b->term) == 0;
}

static void note_publisher(struct broker *b, uint64_t gateway)
{
    if (b->publishers[0].gateway != gateway) {
        b->publishers[1] = b->publishers[0];
    }
    b->publishers[0] = (struct publisher){gateway, b->now_ns, true};
}

static uint32_t quiet_ms_for(const struct broker *b, uint64_t gateway)
{
    const struct publisher *p = &b->publishers[b->publishers[0].gateway == gateway];
    const uint64_t ms = (b->now_ns - p->at_ns) / MS;

    return p->is_known && ms < UINT32_MAX ? (uint32_t)ms : UINT32_MAX;
}

size_t broker_answer_max(const struct channel_request *m)
{
    const bool lists = m->items_n > 0 && m->items.p[0] == CHANNEL_LIST;

    return CHANNEL_ANSWER_HEAD_LEN + (size_t)m->items_n * CHANNEL_RESULT_LEN +
           (lists ? CHANNEL_ITEMS_BYTES : 0);
}

size_t broker_serve(struct broker *b, uint64_t now_ns, uint32_t session,
                    const struct channel_request *m, struct mbytes to)
{
    struct writer results = {.to = to, .len = CHANNEL_ANSWER_HEAD_LEN};
    struct channel_answer answer = {0};

    broker_tick(b, now_ns);
    if ((m->flags & CHANNEL_PUBLISHES) != 0) {
        note_publisher(b, m->gateway);
    }
    if (take_term(b, m->term) || planted(b->plants, BROKER_PLANT_ANY_TERM)) {
        const struct listener *l = find_listener(b, session, m);
        const uint32_t slot = l == NULL ? BROKER_LISTENERS_MAX : l->slot;

        do_items(b, rules_of(b, session), m, slot, &results);
        l = l == NULL ? NULL : b->listeners[slot];
        if (l != NULL) {
            answer.flags = CHANNEL_LISTENS | (l->backlog > 0 ? CHANNEL_HAS_BACKLOG : 0);
        }
    }
    answer.term = planted(b->plants, BROKER_PLANT_ANY_TERM) ? m->term : b->term;
    answer.quiet_ms = quiet_ms_for(b, m->gateway);
    channel_answer_encode_head(&(struct writer){.to = to}, &answer);
    return results.len;
}
