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

static struct replica_group *group_of_key(struct replica_group *named, uint32_t i)
{
    return named->replica->look_ask.spans_groups ? named->replica->look_groups[i] : named;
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

/* Puts the items one behind the other, room kept for what must be said of those to
 * come. Without a request `e`, `allowed` is the set of the keys that may be read. */
static ALWAYS_INLINE size_t put_items(struct replica_group *g, const struct rpc_event *e,
                                      uint64_t allowed, struct mbytes to, enum look_state *ret_last)
{
    struct replica *r = g->replica;
    const struct look_ask *ask = &r->look_ask;
    size_t head = ask->values ? LOOK_VALUE_ITEM_LEN : LOOK_ITEM_LEN;
    const size_t times_len = ask->times ? ask->n * LOOK_TIME_LEN : 0;
    const bool asks_more = times_len + ask->proofs.n + ask->known.n != 0;
    uint8_t *times = to.p + to.n - times_len;
    size_t at = 0;

    if (times_len != 0) {
        memset(times, 0, times_len); /* for the keys that the client may not read */
    }
    for (uint32_t i = 0; i < ask->n; i++) {
        size_t later = (ask->n - i) * head + times_len; /* this one's head included */
        struct look_item item = {.state = LOOK_ASK};
        uint32_t value_len = 0;

        if (e != NULL ? replica_access_may_read(r, e->user, e->session, ask->keys[i])
                      : (allowed >> i & 1) != 0) {
            struct mbytes room = {.p = to.p + at + head, .n = to.n - at - later};

            if (asks_more) {
                show_more(group_of_key(g, i), i, room, &item, &value_len, times);
            } else {
                abd_show(group_of_key(g, i)->abd, &r->look_burst, i, room, &item, &value_len);
            }
        }
        at += look_item_encode_head(&item, ask->values, value_len, to.p + at) + value_len;
        *ret_last = item.state;
    }
    if (times_len != 0) {
        memmove(to.p + at, times, times_len);
    }
    return at + times_len;
}

static ALWAYS_INLINE size_t fill(struct replica_group *g, const struct rpc_event *e,
                                 struct mbytes to, enum look_state *ret_last)
{
    struct replica *r = g->replica;
    const struct look_ask *ask = &r->look_ask;
    size_t at = r->relayed.n == 0 ? 0 : look_relayed_encode(r->relayed, to.p);

    at += replica_introduce(g, to.p + at);
    store_burst_begin(g->store, &r->look_burst, ask->keys, ask->n, ask->values);
    if (ask->spans_groups) {
        r->look_burst.stores = r->look_stores;
        for (uint32_t i = 0; i < ask->n; i++, at += LOOK_GC_LEN) {
            put_u32(&(struct writer){.to = {to.p + at, LOOK_GC_LEN}},
                    abd_gc_epoch(r->look_groups[i]->abd));
        }
    }
    return at + put_items(g, e, 0, (struct mbytes){to.p + at, to.n - at}, ret_last);
}

/* ABD-27: answers a look whose one value did not fit. False: that is not why it is missing, or
 * there is no room for it now, which a coordinator will say. */
static NOINLINE bool answer_long(struct replica_group *g, const struct rpc_event *e,
                                 struct client_response answer)
{
    enum { BESIDE_VALUE = 2 + LOOK_RELAYED_MAX + LOOK_WITNESS_MAX + LOOK_VALUE_ITEM_LEN };
    struct replica *r = g->replica;
    struct store_entry held;
    enum look_state state;
    struct mbytes to;

    if (!replica_access_may_read(r, e->user, e->session, r->look_ask.keys[0]) ||
        store_find(g->store, r->look_ask.keys[0], &held) != OK) {
        return false;
    }
    to.n = BESIDE_VALUE + (r->look_ask.times ? LOOK_TIME_LEN : 0U) + (size_t)held.value_len;
    if (to.n <= sizeof(r->look) || to.n > rpc_reply_share(r->rpc, e->session)) {
        return false;
    }
    to.p = heap_alloc_brief(r->heap, to.n);
    if (to.p == NULL) {
        return false;
    }
    answer.value = (struct bytes){to.p, fill(g, e, to, &state)};
    replica_respond(r, e->request, &answer);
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
            replica_flush_require(group_of_key(g, i), r->look_ask.keys[i]);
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

size_t replica_look_show(struct replica_group *g, const struct client_request *m, uint64_t allowed)
{
    struct replica *r = g->replica;
    enum look_state last;

    prepare(g, m);
    store_burst_begin(g->store, &r->look_burst, r->look_ask.keys, r->look_ask.n,
                      r->look_ask.values);
    return put_items(g, NULL, allowed, (struct mbytes){r->look, sizeof(r->look)}, &last);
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
    struct client_response answer = {.status = OK};
    enum look_state last = LOOK_ABSENT;

    if (look_ask_decode(m->value, &r->look_ask) != OK) {
        replica_refuse_client(r, e->request, ERR_MALFORMED);
        return;
    }
    if ((r->members.groups_n > 1 || r->look_ask.spans_groups) &&
        (answer.status = find_groups(g)) != OK) {
        span_or_refuse(g, e, m, answer.status);
        return;
    }
    if (replica_is_member(e->user)) {
        r->look_ask.values = false;
    } else if (r->look_ask.is_fence) {
        fence(g, e, m->timeout_ms);
        return;
    } else if (r->look_ask.relay && r->relayed.n == 0) {
        replica_hold_for_nothing(r);
        replica_relay(g, e);
        replica_hold_for_all(r);
        return;
    } else if (r->relayed.n > LOOK_RELAYED_MAX) {
        replica_respond(r, e->request, &(struct client_response){.status = ERR_UNAVAILABLE});
        return;
    }
    prepare(g, m);
    if (r->crowd.mean > LOOK_CROWD_ONE + LOOK_CROWD_ONE / 8) {
        answer.tag.rmwc = replica_relay_crowd(g);
    }
    answer.value =
        (struct bytes){r->look, fill(g, e, (struct mbytes){r->look, sizeof(r->look)}, &last)};
    if (last != LOOK_ASK || !r->look_ask.may_be_long || !r->look_ask.values ||
        !answer_long(g, e, answer)) {
        replica_respond(r, e->request, &answer);
    }
    if (r->disk != NULL) {
        replica_hold_for_all(r);
    }
}
