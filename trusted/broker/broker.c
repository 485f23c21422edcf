// SPDX-License-Identifier: Apache-2.0
#include "trusted/broker/broker_internal.h"

static const uint64_t MS = UINT64_C(1000000);
/* Rounds cannot be used up, whatever a client asks for. */
static const uint64_t ROUND_JUMP_MAX = UINT64_C(1) << 20;

enum {
    AWAIT_MS = 2000, /* A listener hears of a new term with its next heartbeat at the latest. */
    COUNT_MS = 30,   /* One that is alive is back by then, so that PUBLISH counts its clients. */
    SWEEP_MS = 100,
    STALL_MS = 40000,            /* Gateways wait for 35 s (GW-57). */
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

/* ---- listeners ---- */

static const struct access *rules_of(const struct broker *b, uint32_t session)
{
    return b->config.port.rules(b->config.port.arg, session);
}

bool broker_is_connected(const struct broker *b, const struct listener *l)
{
    return rules_of(b, l->session) != NULL;
}

static void free_listener(struct broker *b, struct listener *l)
{
    log_drop(b, l);
    names_drop(b, l);
    b->listeners[l->slot] = NULL;
    heap_free(b->config.heap, l, sizeof(*l));
}

/* PUB-11. Its backlog counts as messages of the new epoch, which it has missed. */
void broker_drop(struct broker *b, struct listener *l)
{
    b->epoch.drops += b->epoch.drops < UINT32_MAX;
    b->serves = b->serves && b->epoch.drops < UINT32_MAX;
    if (l->backlog > 0) {
        b->others.latest = b->epoch;
    }
    free_listener(b, l);
}

static void drop_all(struct broker *b)
{
    names_fini(b);
    for (uint32_t i = 0; i < b->slots_n; i++) {
        if (b->listeners[i] != NULL) {
            free_listener(b, b->listeners[i]);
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

/* PUB-3: while nobody at all is heard, the cause may be a stall of this node or of the majority. */
static bool is_silent(const struct broker *b, const struct listener *l, uint64_t now_ns)
{
    const uint64_t since_ns = l->heard_ns > b->resumed_ns ? l->heard_ns : b->resumed_ns;

    if (l->is_expected) {
        return now_ns - l->heard_ns > AWAIT_MS * MS;
    }
    return b->heard_ns > since_ns + BROKER_SILENCE_MS * MS || now_ns - l->heard_ns > STALL_MS * MS;
}

void broker_tick(struct broker *b, uint64_t now_ns)
{
    b->now_ns = now_ns;
    if (now_ns - b->swept_ns < SWEEP_MS * MS) {
        return;
    }
    b->swept_ns = now_ns;
    peers_sweep(b);
    for (uint32_t i = 0; i < b->slots_n; i++) {
        struct listener *l = b->listeners[i];

        if (l != NULL && !l->is_expected && broker_is_connected(b, l)) {
            l->connected_ns = now_ns;
        }
        if (l != NULL && is_silent(b, l, now_ns)) {
            broker_drop(b, l);
        }
    }
}

static struct listener *add_listener(struct broker *b, const struct peer *p)
{
    struct listener *l;
    uint32_t slot = 0;

    while (slot < BROKER_LISTENERS_MAX && b->listeners[slot] != NULL) {
        slot++;
    }
    l = slot == BROKER_LISTENERS_MAX ? NULL : heap_zalloc(b->config.heap, sizeof(*l));
    if (l != NULL) {
        l->id = p->id;
        l->gateway = p->gateway;
        l->is_expected = true;
        l->slot = slot;
        b->listeners[slot] = l;
        b->slots_n = slot < b->slots_n ? b->slots_n : slot + 1;
    }
    return l;
}

/* PUB-12: a new broker gives the listeners of the last term all messages that they may read, until
 * they have sent their subscriptions. So publishers need not wait for a listener that is dead. An
 * empty push tells each of them to ask for the term. */
static void carry_listeners_over(struct broker *b)
{
    for (struct peer *p = b->peers; p < b->peers + b->peers_n; p++) {
        const struct access *rules = peer_is_awaited(b, p) ? rules_of(b, p->session) : NULL;
        struct listener *l = rules == NULL ? NULL : add_listener(b, p);

        if (l != NULL) {
            l->session = p->session;
            l->rules = *rules;
            l->heard_ns = l->connected_ns = b->now_ns;
            l->missed = peers_tell(b, p->gateway, &(struct channel_answer){0});
            l->is_carried = p->is_carried = b->owes_pushes = true;
        }
    }
}

/* PUB-3: a listener outlives its session. One that was dropped does not return unnoticed, because
 * only a new generation begins. */
static struct listener *find_listener(struct broker *b, const struct peer *from,
                                      const struct channel_request *m)
{
    struct listener *l = NULL;

    for (uint32_t i = 0; i < b->slots_n && l == NULL; i++) {
        l = b->listeners[i] != NULL && b->listeners[i]->id == m->client ? b->listeners[i] : NULL;
    }
    if (l != NULL && !l->is_expected && l->generation < m->generation) {
        broker_drop(b, l);
        l = NULL;
    }
    if (l == NULL && (m->flags & CHANNEL_BEGINS) != 0) {
        l = add_listener(b, from);
    }
    if (l != NULL && l->is_expected && (m->flags & CHANNEL_BEGINS) != 0) {
        l->generation = m->generation;
        l->is_expected = false;
    }
    if (l == NULL || l->is_expected || l->generation != m->generation) {
        return NULL;
    }
    if (l->session != from->session) {
        log_recall(b, l);
        l->session = from->session;
    }
    l->rules = *rules_of(b, l->session);
    l->heard_ns = l->connected_ns = b->now_ns;
    if (!l->is_entire && !l->is_carried) {
        l->missed = peers_tell(b, m->gateway, &(struct channel_answer){0});
    }
    l->is_entire |= (m->flags & CHANNEL_IS_ENTIRE) != 0;
    return l;
}

/* ---- items ---- */

/* Listeners see where a message comes from. With the client's own number they could act as it. */
static uint64_t origin_of(uint64_t client)
{
    uint8_t key[SIPHASH_KEY_LEN] = {0};

    put_u64(&(struct writer){.to = {key, sizeof(key)}}, client);
    return siphash(key, (struct bytes){0});
}

/* A replica that has just started may not have had a heartbeat of each listener. Nobody has
 * listened before the first round. */
static bool knows_listeners(const struct broker *b)
{
    return b->epoch.term.round <= 1 || b->now_ns - b->hears_since_ns > AWAIT_MS * MS;
}

/* PUB-12 */
static bool is_open(struct broker *b)
{
    const uint64_t age_ns = b->now_ns - b->term_began_ns;

    b->is_open = b->is_open || age_ns > AWAIT_MS * MS ||
                 (knows_listeners(b) && !peers_are_awaited(b, age_ns <= COUNT_MS * MS)) ||
                 planted(b->plants, BROKER_PLANT_OPENS_AT_ONCE);
    return b->is_open;
}

/* PUB-7. False: it has to wait. */
static bool publish(struct broker *b, struct peer *from, const struct channel_message *message,
                    size_t *steps, uint32_t *ret_receivers)
{
    const struct channel_item *item = &message->item;
    const struct bytes subject = channel_subject(item->name, item->message);
    struct listener_set readers = {0}, to = {0};
    bool has_readers = false;

    if (!is_open(b)) {
        return false;
    }
    for (uint32_t i = 0; i < b->slots_n; i++) {
        const struct listener *l = b->listeners[i];
        const struct access *rules;

        if (l == NULL || l->gateway == from->gateway) {
            continue;
        }
        rules = rules_of(b, l->session);
        if (access_lacks_key(rules != NULL ? rules : &l->rules, ACCESS_READ, subject) == 0) {
            has_readers = true;
            listener_set_add(&readers, i);
            if (l->takes_all || (l->is_carried && !l->is_entire &&
                                 !planted(b->plants, BROKER_PLANT_CARRIES_NOTHING))) {
                listener_set_add(&to, i);
            }
        }
    }
    *ret_receivers = has_readers ? names_match(b, item, &readers, &to, steps) : 0;
    if (has_readers && !log_append(b, message, to)) {
        return false;
    }
    from->latest = b->epoch;
    return true;
}

/* A client may lead others to an address only if it could change all their data anyway (PUB-9). */
static bool may_listen(const struct access *rules, const struct channel_item *item)
{
    return item->kind != CHANNEL_GATEWAY ||
           access_lacks_range(rules, ACCESS_READ | ACCESS_WRITE, (struct bytes){0},
                              (struct bytes){0}) == 0;
}

static void do_items(struct broker *b, const struct access *rules, const struct channel_request *m,
                     struct peer *from, uint32_t slot, struct writer *results)
{
    struct reader items = {.rest = m->items};
    struct channel_message message = {.origin = origin_of(m->client), .serial = m->serial};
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
            message.item = item;
            if (access_lacks_key(rules, ACCESS_WRITE, subject) == 0 &&
                !publish(b, from, &message, &steps, &result)) {
                return;
            }
            message.serial++;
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
static bool take_term(struct broker *b, const struct channel_request *m)
{
    const struct channel_term known = b->epoch.term;

    if (channel_term_compare(m->term, known) > 0) {
        drop_all(b);
        peers_begin_term(b);
        b->epoch = (struct channel_epoch){.term = m->term};
        if (m->term.round - known.round > ROUND_JUMP_MAX) {
            b->epoch.term = (struct channel_term){.round = known.round + ROUND_JUMP_MAX};
        }
        b->serves = b->is_open = false;
        b->term_began_ns = b->now_ns;
    }
    if (channel_term_compare(m->term, b->epoch.term) != 0) {
        return false;
    }
    /* PUB-1: the founding request is sent once, so a replica that has restarted does not get it. */
    if (!b->serves && b->epoch.drops == 0 &&
        ((m->flags & CHANNEL_FOUNDS) != 0 ||
         (m->items_n > 0 && planted(b->plants, BROKER_PLANT_UNFOUNDED)))) {
        b->serves = true;
        if (!planted(b->plants, BROKER_PLANT_OPENS_AT_ONCE)) {
            carry_listeners_over(b);
        }
    }
    return true;
}

/* PUB-11: what a client has given up counts as a message that all listeners have missed. */
static void take_confession(struct broker *b, struct peer *from)
{
    for (uint32_t i = 0; i < b->slots_n; i++) {
        if (b->listeners[i] != NULL && b->listeners[i]->gateway != from->gateway) {
            broker_drop(b, b->listeners[i]);
        }
    }
    from->latest = b->epoch;
}

static void serve_as_broker(struct broker *b, const struct channel_request *m, struct peer *from,
                            struct writer *results, struct channel_answer *answer)
{
    const struct listener *l =
        (m->flags & CHANNEL_IS_LISTENER) != 0 ? find_listener(b, from, m) : NULL;
    const uint32_t slot = l == NULL ? BROKER_LISTENERS_MAX : l->slot;

    if ((m->flags & CHANNEL_CONFESSES) != 0) {
        take_confession(b, from);
    }
    do_items(b, rules_of(b, from->session), m, from, slot, results);
    answer->flags = CHANNEL_SERVES;
    answer->unsettled = log_first_serial(b, origin_of(m->client));
    l = l == NULL ? NULL : b->listeners[slot];
    if (l != NULL) {
        answer->flags |= CHANNEL_LISTENS | (l->backlog > 0 ? CHANNEL_HAS_BACKLOG : 0);
        answer->missed = l->missed;
    }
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
    if (b->heard_ns == 0 || now_ns - b->heard_ns > BROKER_SILENCE_MS * MS) {
        b->hears_since_ns = now_ns;
    }
    if (now_ns - b->heard_ns > AWAIT_MS * MS) {
        b->resumed_ns = now_ns;
    }
    b->heard_ns = now_ns;
    if (take_term(b, m) || planted(b->plants, BROKER_PLANT_ANY_TERM)) {
        struct peer *from = peers_note(b, session, m);

        if (b->serves) {
            serve_as_broker(b, m, from, &results, &answer);
        }
    }
    answer.epoch = b->epoch;
    (void)peers_tell(b, m->gateway, &answer);
    if (planted(b->plants, BROKER_PLANT_ANY_TERM)) {
        answer.epoch.term = m->term;
    }
    if (planted(b->plants, BROKER_PLANT_HIDES_MISSED)) {
        answer.missed = (struct channel_epoch){0};
    }
    channel_answer_encode_head(&(struct writer){.to = to}, &answer);
    return results.len;
}
