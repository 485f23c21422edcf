// SPDX-License-Identifier: Apache-2.0
/* The subscriptions of all listeners, in a hash table by name. */
#include "common/glob.h"
#include "trusted/broker/broker_internal.h"

#include <stdckdint.h>

enum {
    PATTERN_CHAIN = BROKER_BUCKETS,
    CHAINS = BROKER_BUCKETS + 1,
    CHAIN_MAX = 4096,
    MATCH_STEPS_MAX = 1 << 20, /* for one message */
};

struct subscription {
    struct subscription *next;
    uint32_t connections;
    uint16_t slot, n;
    uint8_t kind;
    uint8_t name[] __attribute__((counted_by(n)));
};

static struct bytes name_of(const struct subscription *s)
{
    return (struct bytes){s->name, s->n};
}

static bool is_named(const struct subscription *s, const struct channel_item *item)
{
    return s->kind == item->kind && bytes_equal(name_of(s), item->name);
}

/* Announcements share one chain, so that listing them looks at no other. */
static size_t chain_of(const struct broker *b, const struct channel_item *item)
{
    if (item->kind == CHANNEL_PATTERN || item->kind == CHANNEL_GATEWAY) {
        return item->kind == CHANNEL_PATTERN ? PATTERN_CHAIN : 0;
    }
    return siphash(b->config.hash_key, item->name) % BROKER_BUCKETS;
}

static const struct subscription *first_of(const struct broker *b, size_t chain)
{
    return b->chains == NULL ? NULL : b->chains[chain];
}

static void remove_at(struct broker *b, struct subscription **at)
{
    struct subscription *s = *at;

    *at = s->next;
    b->subscription_bytes -= sizeof(*s) + s->n;
    heap_free(b->config.heap, s, sizeof(*s) + s->n);
}

/* False: there is no room. */
static bool set(struct broker *b, const struct listener *l, const struct channel_item *item)
{
    const size_t size = sizeof(struct subscription) + item->name.n;
    struct subscription **at = &b->chains[chain_of(b, item)];
    size_t length = 0;

    for (; *at != NULL && ((*at)->slot != l->slot || !is_named(*at, item)); length++) {
        at = &(*at)->next;
    }
    if (item->number == 0) {
        if (*at != NULL) {
            remove_at(b, at);
        }
        return true;
    }
    if (*at == NULL) {
        if (length == CHAIN_MAX || b->subscription_bytes + size > b->config.budget ||
            (*at = heap_alloc(b->config.heap, size)) == NULL) {
            return false;
        }
        **at = (struct subscription){
            .slot = (uint16_t)l->slot, .n = (uint16_t)item->name.n, .kind = (uint8_t)item->kind};
        bytes_copy((*at)->name, item->name);
        b->subscription_bytes += size;
    }
    (*at)->connections = item->number;
    return true;
}

void names_set(struct broker *b, struct listener *l, const struct channel_item *item)
{
    if (b->chains == NULL) {
        b->chains = heap_zalloc(b->config.heap, CHAINS * sizeof(struct subscription *));
    }
    l->takes_all |= b->chains == NULL || !set(b, l, item);
}

/* NULL stands for all listeners. */
static void remove_all_of(struct broker *b, const struct listener *l)
{
    for (size_t i = 0; b->chains != NULL && i < CHAINS; i++) {
        for (struct subscription **at = &b->chains[i]; *at != NULL;) {
            if (l == NULL || (*at)->slot == l->slot) {
                remove_at(b, at);
            } else {
                at = &(*at)->next;
            }
        }
    }
    if (b->subscription_bytes == 0) {
        heap_free(b->config.heap, b->chains, CHAINS * sizeof(struct subscription *));
        b->chains = NULL;
    }
}

void names_drop(struct broker *b, const struct listener *l)
{
    remove_all_of(b, l);
}

void names_fini(struct broker *b)
{
    remove_all_of(b, NULL);
}

/* A listener without a session may be a gateway that has died, and is not counted. */
static uint32_t add_connections(const struct broker *b, uint32_t sum, const struct subscription *s)
{
    if (!broker_is_connected(b, b->listeners[s->slot])) {
        return sum;
    }
    return ckd_add(&sum, sum, s->connections) ? UINT32_MAX : sum;
}

uint32_t names_match(const struct broker *b, const struct channel_item *message,
                     const struct listener_set *among, struct listener_set *ret, size_t *steps)
{
    const size_t steps_end = *steps + MATCH_STEPS_MAX;
    const struct subscription *s;
    uint32_t sum = 0;

    for (s = first_of(b, chain_of(b, message)); s != NULL; s = s->next) {
        if (listener_set_has(among, s->slot) && is_named(s, message)) {
            listener_set_add(ret, s->slot);
            sum = add_connections(b, sum, s);
        }
    }
    s = message->kind == CHANNEL_PLAIN ? first_of(b, PATTERN_CHAIN) : NULL;
    for (; s != NULL; s = s->next) {
        if (!listener_set_has(among, s->slot)) {
            continue;
        }
        if (*steps > steps_end) { /* PUB-6: the gateway matches again in any case. */
            listener_set_add(ret, s->slot);
        } else if (glob_matches(name_of(s), message->name, steps)) {
            listener_set_add(ret, s->slot);
            sum = add_connections(b, sum, s);
        }
    }
    return sum;
}

uint32_t names_count(const struct broker *b, uint64_t gateway, const struct channel_item *item)
{
    uint32_t sum = 0;

    for (const struct subscription *s = first_of(b, chain_of(b, item)); s != NULL; s = s->next) {
        if (b->listeners[s->slot]->gateway != gateway && is_named(s, item)) {
            sum = add_connections(b, sum, s);
        }
    }
    return sum;
}

static bool is_listed(const struct broker *b, uint64_t gateway, const struct access *rules,
                      const struct subscription *s)
{
    const struct listener *l = b->listeners[s->slot];

    return l->gateway != gateway && broker_is_connected(b, l) &&
           (s->kind == CHANNEL_GATEWAY ||
            access_lacks_key(rules, ACCESS_READ, channel_subject(name_of(s), (struct bytes){0})) ==
                0);
}

/* A cursor is a chain and a position in it. */
void names_list(const struct broker *b, uint64_t gateway, const struct access *rules,
                const struct channel_item *item, struct writer *to)
{
    const bool has_one_chain = item->kind == CHANNEL_PATTERN || item->kind == CHANNEL_GATEWAY;
    size_t chain = has_one_chain ? chain_of(b, item) : item->number / CHAIN_MAX;
    const size_t end = has_one_chain ? chain + 1 : BROKER_BUCKETS;
    struct writer cursor = *to;

    put_u32(to, 0);
    for (size_t skip = item->number % CHAIN_MAX; chain < end; chain++, skip = 0) {
        size_t i = 0;

        for (const struct subscription *s = first_of(b, chain); s != NULL; s = s->next, i++) {
            const struct channel_item found = {CHANNEL_LISTEN, item->kind, s->connections,
                                               .name = name_of(s)};

            if (i < skip || s->kind != item->kind || !is_listed(b, gateway, rules, s)) {
                continue;
            }
            if (channel_item_len(&found) > to->to.n - to->len) {
                put_u32(&cursor, (uint32_t)(chain * CHAIN_MAX + i));
                return;
            }
            channel_item_encode(to, &found);
        }
    }
}
