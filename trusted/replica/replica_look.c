// SPDX-License-Identifier: Apache-2.0
/* What a client asks this replica of what it holds, to judge itself whether a majority agrees. */
#include "trusted/crypto/kdf.h"
#include "trusted/replica/replica_disk_internal.h"
#include "trusted/replica/replica_internal.h"

_Static_assert((int)LOOK_KEYS_MAX <= (int)STORE_BURST_MAX, "a look is one burst");

uint64_t replica_bond(const struct secret *send, const struct secret *recv)
{
    uint64_t a, b;

    kdf_expand(send, "avocado bond", (struct mbytes){.p = (uint8_t *)&a, .n = sizeof(a)});
    kdf_expand(recv, "avocado bond", (struct mbytes){.p = (uint8_t *)&b, .n = sizeof(b)});
    return a ^ b; /* the same at both ends */
}

/* Finds the group of each key. USAGE: a key is of another shard or group (MEM-16). UNAVAILABLE: the
 * witness of `named` does not hold for the group of a key (ABD-28). */
static NOINLINE enum err find_groups(const struct replica_group *named)
{
    struct replica *r = named->replica;

    for (uint32_t i = 0; i < r->look_ask.n; i++) {
        const struct key_place place = replica_place_of(r, r->look_ask.keys[i]);
        struct replica_group *g = r->groups[place.group];

        if (place.shard != r->shard || (g != named && !r->look_ask.spans_groups)) {
            return ERR_USAGE;
        }
        if (g == NULL || replica_holds_back(g) ||
            r->members.groups[g->number].voters != r->members.groups[named->number].voters) {
            return ERR_UNAVAILABLE;
        }
        if (planted(r->plants, REPLICA_PLANT_LOOK_ONE_GROUP)) {
            g = r->groups[named->number];
        }
        abd_set_time(g->abd, r->now_ns);
        r->look_groups[i] = g;
        r->look_stores[i] = g->store;
    }
    return OK;
}

size_t replica_introduce(const struct replica_group *g, uint8_t to[static LOOK_WITNESS_MAX])
{
    struct look_witness m = {.epoch = g->replica->members.epoch,
                             .gc = abd_gc_epoch(g->abd),
                             .majority = abd_majority(g->abd),
                             .place = g->self,
                             .members_n = g->members_n};

    for (uint8_t i = 0; i < g->members_n; i++) {
        m.bonds[i] = g->peers->member_bond[g->member_at[i]];
    }
    return look_witness_encode(&m, to);
}

/* EXP-10, TXN-28, PCH-4: shows a key with what only some looks ask for. Until all items stand,
 * their times are kept at the end of the answer's room. */
static NOINLINE void show_more(struct replica_group *g, uint32_t i, struct mbytes room,
                               struct look_item *item, uint32_t *value_len, uint8_t *times)
{
    const struct look_ask *ask = &g->replica->look_ask;
    struct tag known = {0};
    uint64_t left_ms;

    if (ask->known.n != 0) {
        known = get_tag(
            &(struct reader){.rest = {ask->known.p + (size_t)i * TAG_WIRE_LEN, TAG_WIRE_LEN}});
    }
    if (!abd_show_cached(g->abd, &g->replica->look_burst, i, known, item)) {
        abd_show(g->abd, &g->replica->look_burst, i, room, item, value_len);
    }
    left_ms = ask->times ? abd_show_time_left(g->abd, ask->keys[i]) : 0;
    if (item->state == LOOK_INTENT && ask->proofs.n != 0) {
        const uint64_t proof = get_u64(
            &(struct reader){.rest = {ask->proofs.p + (size_t)i * LOOK_PROOF_LEN, LOOK_PROOF_LEN}});
        const uint32_t n = abd_show_intent(g->abd, ask->keys[i], proof, room, item, &left_ms);

        *value_len = ask->values ? n : 0;
    }
    if (ask->known.n != 0 && tag_compare(item->tag, known) == 0) {
        *value_len = 0;
    }
    if (ask->times) {
        put_u64(&(struct writer){.to = {times + (size_t)i * LOOK_TIME_LEN, LOOK_TIME_LEN}},
                left_ms);
    }
}

uint64_t replica_look_allowed(const struct replica *r, const struct rpc_event *e,
                              const struct look_ask *ask)
{
    uint64_t allowed = 0;

    for (uint32_t i = 0; i < ask->n; i++) {
        allowed |= (uint64_t)replica_access_may_read(r, e->user, e->session, ask->keys[i]) << i;
    }
    return allowed;
}

/* Puts the items one behind the other, room kept for what must be said of those to come. The
 * arguments and the result are those of replica_check_put_run. */
static ALWAYS_INLINE size_t put_items(struct replica_group *g, uint64_t allowed, struct mbytes to,
                                      uint64_t *unshown)
{
    struct replica *r = g->replica;
    const struct look_ask *ask = &r->look_ask;
    size_t head = ask->values ? LOOK_VALUE_ITEM_LEN : LOOK_ITEM_LEN;
    const size_t times_len = ask->times ? ask->n * LOOK_TIME_LEN : 0;
    const bool asks_more = times_len + ask->proofs.n + ask->known.n != 0;
    uint8_t *times = to.p + to.n - times_len;
    size_t at = 0;

    store_burst_begin(g->store, &r->look_burst, ask->keys, ask->n, ask->values);
    r->look_burst.stores = ask->spans_groups ? r->look_stores : NULL;
    if (times_len != 0) {
        memset(times, 0, times_len); /* for the keys that the client may not read */
    }
    for (uint32_t i = 0; i < ask->n; i++) {
        size_t later = (ask->n - i) * head + times_len; /* this one's head included */
        struct look_item item = {.state = LOOK_ASK};
        uint32_t value_len = 0;

        if ((allowed >> i & 1) != 0) {
            struct mbytes room = {.p = to.p + at + head, .n = to.n - at - later};

            if (asks_more) {
                show_more(replica_look_group(g, i), i, room, &item, &value_len, times);
            } else {
                abd_show(replica_look_group(g, i)->abd, &r->look_burst, i, room, &item, &value_len);
            }
            *unshown |= (uint64_t)(item.state == LOOK_ASK && ask->values) << i;
        }
        at += look_item_encode_head(&item, ask->values, value_len, to.p + at) + value_len;
    }
    if (times_len != 0) {
        memmove(to.p + at, times, times_len);
    }
    return at + times_len;
}

/* The room that the values of these keys would take. A value needs more while it is opened. */
static NOINLINE size_t measure_values(struct replica_group *g, uint64_t keys)
{
    const struct look_ask *ask = &g->replica->look_ask;
    size_t n = VALUE_HEAD_LEN + ask->n * (LOOK_VALUE_ITEM_LEN + LOOK_TIME_LEN);

    for (; keys != 0; keys &= keys - 1) {
        const uint32_t i = (uint32_t)__builtin_ctzll(keys);
        struct store_entry stored;

        if (store_find(replica_look_group(g, i)->store, ask->keys[i], &stored) == OK) {
            n += stored.value_len;
        }
    }
    return n;
}

static ALWAYS_INLINE struct look_size put_keys(struct replica_group *g, uint64_t allowed,
                                               struct mbytes to)
{
    uint64_t unshown = 0;
    const size_t len = g->replica->look_ask.copies.n != 0
                           ? replica_check_put_run(g, allowed, to, &unshown)
                           : put_items(g, allowed, to, &unshown);

    return (struct look_size){len, len + (unshown == 0 ? 0 : measure_values(g, unshown))};
}

static ALWAYS_INLINE struct look_size fill(struct replica_group *g, uint64_t allowed,
                                           struct mbytes to)
{
    struct replica *r = g->replica;
    size_t at = replica_introduce(g, to.p);

    for (uint32_t i = 0; r->look_ask.spans_groups && i < r->look_ask.n; i++, at += LOOK_GC_LEN) {
        put_u32(&(struct writer){.to = {to.p + at, LOOK_GC_LEN}},
                abd_gc_epoch(r->look_groups[i]->abd));
    }
    const struct look_size keys = put_keys(g, allowed, (struct mbytes){to.p + at, to.n - at});

    return (struct look_size){at + keys.len, at + keys.wanted};
}

size_t replica_look_limit(const struct replica *r, uint32_t session, const struct look_ask *ask)
{
    const size_t share = rpc_reply_share(r->rpc, session);
    const size_t message = message_max_for(r->value_max) - MESSAGE_HEAD_MAX;

    if (ask->n == 1 && (ask->may_be_long || ask->copies.n != 0)) { /* ABD-27 */
        return share;
    }
    return ask->copies.n == 0
               ? LOOK_BODY_MAX
               : lesser(CHECK_BODY_MAX, lesser(share - lesser(share, MESSAGE_HEAD_MAX), message));
}

/* Answers a look whose values need more than the usual room. False: it may not have more, or there
 * is none now. */
static NOINLINE bool answer_long(struct replica_group *g, const struct rpc_event *e,
                                 uint64_t allowed, size_t wanted)
{
    struct replica *r = g->replica;
    struct mbytes to = {.n = lesser(wanted, replica_look_limit(r, e->session, &r->look_ask))};

    if (to.n <= sizeof(r->look) || (to.n < wanted && r->look_ask.n == 1) ||
        (to.p = heap_alloc_brief(r->heap, to.n)) == NULL) {
        return false;
    }
    replica_respond(r, e->request,
                    &(struct client_response){.value = {to.p, fill(g, allowed, to).len}});
    heap_free(r->heap, to.p, to.n);
    return true;
}

/* TXN-23. The answer has a byte, as every answer to a batch must. */
static NOINLINE void fence(struct replica_group *g, const struct rpc_event *e, uint32_t ms)
{
    struct replica *r = g->replica;

    replica_fence_serve(r, e, ms);
    replica_respond(r, e->request, &(struct client_response){.value = {&(uint8_t){0}, 1}});
}

static NOINLINE void hold_answer(struct replica_group *g, const struct client_request *m)
{
    struct replica *r = g->replica;

    if (m->needs_flush && !planted(r->plants, ABD_PLANT_GET_UNFLUSHED)) {
        for (uint32_t i = 0; i < r->look_ask.n; i++) {
            replica_flush_require(replica_look_group(g, i), r->look_ask.keys[i]);
        }
    }
    replica_hold_for_look(r, !m->needs_flush);
}

static ALWAYS_INLINE void prepare(struct replica_group *g, const struct client_request *m)
{
    struct replica *r = g->replica;

    abd_set_time(g->abd, r->now_ns);
    /* A get is counted where its value comes from, as it asks several replicas. */
    for (uint32_t i = 0; r->hot.is_on && r->look_ask.values && i < r->look_ask.n; i++) {
        hot_keys_count(&r->hot, r->look_ask.keys[i]);
    }
    if (r->disk != NULL) {
        hold_answer(g, m);
    }
}

struct look_size replica_look_show(struct replica_group *g, const struct client_request *m,
                                   uint64_t allowed, struct mbytes to)
{
    prepare(g, m);
    return put_keys(g, allowed, to);
}

/* ABD-29: a request that is not for this shard alone may be for all shards of its group. */
static NOINLINE void span_or_refuse(struct replica_group *g, const struct rpc_event *e,
                                    const struct client_request *m, enum err err)
{
    struct replica *r = g->replica;

    if (err == ERR_USAGE) {
        err = replica_span_look_begin(g, e, m);
    }
    if (err != OK) {
        r->requests_refused += err == ERR_USAGE;
        replica_respond(r, e->request, &(struct client_response){.status = err});
    }
}

void replica_on_look(struct replica_group *g, const struct rpc_event *e,
                     const struct client_request *m)
{
    struct replica *r = g->replica;
    const struct look_ask *ask = &r->look_ask;
    enum err err = OK;

    if (look_ask_decode(m->value, &r->look_ask) != OK) {
        replica_refuse_client(r, e->request, ERR_MALFORMED);
        return;
    }
    if (ask->runs.n > CHECK_RUN_LEN) {
        err = ERR_USAGE;
    } else if (replica_checks_slots(r) || ask->spans_groups) {
        err = find_groups(g);
    }
    if (err != OK) {
        span_or_refuse(g, e, m, err);
        return;
    }
    if (ask->is_fence) {
        fence(g, e, m->timeout_ms);
        return;
    }
    prepare(g, m);
    const uint64_t allowed = replica_look_allowed(r, e, ask);
    const struct look_size size = fill(g, allowed, (struct mbytes){r->look, sizeof(r->look)});

    if (size.wanted <= sizeof(r->look) || !answer_long(g, e, allowed, size.wanted)) {
        replica_respond(r, e->request, &(struct client_response){.value = {r->look, size.len}});
    }
    if (r->disk != NULL) {
        replica_hold_for_all(r);
    }
}
