// SPDX-License-Identifier: Apache-2.0
#include "client/core/core_internal.h"
#include "client/core/core_progress.h"
#include "common/arithmetic.h"
#include "common/check.h"
#include "common/reached.h"

enum {
    LOOK_OVERHEAD = 176,    /* of a datagram: headers of all layers, with some to spare */
    LOOK_TIMEOUT_MS = 1000, /* what the request says; a look keeps nobody waiting */
    LOOK_KEYS_PER_DELAY = 16,
};

_Static_assert((int)CORE_CALLS_MAX <= (int)LOOK_COOKIE, "kept apart");
_Static_assert((int)MESSAGE_HEAD_MAX >= (int)CLIENT_REQUEST_HEAD_LEN + (int)LOOK_ASK_HEAD_LEN,
               "fits a head");

/* ---- the pool ---- */

static bool is_under_way(const struct look *l)
{
    return (l->generation & 1) != 0;
}

static void drop_call(struct core *c, struct look_call *call)
{
    struct session *s = &c->sessions[call->call.session & INDEX_SLOT_MASK];

    call->live = false;
    if (s->index == call->call.session && s->in_rpc > 0) {
        s->in_rpc--;
        s->limit -= call->has_extra_slot;
    }
}

struct look *core_look_take(struct core *c, const struct look_route *route, const uint8_t *places,
                            uint32_t calls_n)
{
    struct looks *k = &c->looks;
    struct look *l = k->free;

    k->free = l->next;
    k->busy_n++;
    l->generation++;
    l->shard = route->shard;
    l->group = route->group;
    l->calls_n = calls_n;
    l->keys_n = l->left_n = l->answered_n = 0;
    l->torn = l->wants_values = l->wants_times = l->needs_flush = false;
    l->check = NULL;
    l->body = l->body_inline;
    l->due_at_ns = l->ends_at_ns = UINT64_MAX;
    for (uint32_t i = 0; i < calls_n; i++) {
        l->calls[i] = (struct look_call){.place = places[i]};
    }
    looks_enter(k, l);
    return l;
}

/* The slots of its calls go to the operations that wait. */
void core_look_end(struct core *c, struct look *l)
{
    struct looks *k = &c->looks;

    CHECK(is_under_way(l) && l->left_n == 0);
    for (uint32_t i = 0; i < l->calls_n; i++) {
        if (l->calls[i].live) {
            rpc_cancel(c->rpc, &l->calls[i].call);
            drop_call(c, &l->calls[i]);
            core_pump(c, &c->sessions[l->calls[i].call.session & INDEX_SLOT_MASK]);
        }
    }
    look_free_body(c->config.heap, l);
    looks_remove(k, l);
    l->generation++;
    l->next = k->free;
    k->free = l;
    k->busy_n--;
}

static void detach(struct look *l, struct op *o)
{
    l->ops[o->look_at] = NULL;
    l->left_n--;
    o->look = NULL;
}

void core_look_leave(struct core *c, struct op *o)
{
    struct look *l = o->look;

    detach(l, o);
    if (l->left_n == 0) {
        core_look_end(c, l);
    }
}

/* ---- asking ---- */

/* How many of these one quorum read takes, and at least one. The request fits a datagram. The
 * answer is expected to fill half of what a replica can send, and its fragments leave together. */
static uint32_t count(const struct core *c, const struct op_list *from, size_t *ret_bytes,
                      bool *ret_has_proofs)
{
    size_t room = c->config.datagram_bytes - LOOK_OVERHEAD;
    size_t most = LOOK_BODY_MAX / 2 / (c->looks.value_bytes + LOOK_ITEM_LEN);
    size_t bytes = 0;
    const struct op *o = from->head;
    uint32_t n = 0;

    most = most < LOOK_KEYS_MAX ? most : LOOK_KEYS_MAX;
    do {
        bytes += 2 + o->key_len;
        *ret_has_proofs |= o->has_proof;
        n++;
        o = o->next;
    } while (o != NULL && n < most && bytes + 2 + o->key_len <= room);
    *ret_bytes = bytes + (*ret_has_proofs ? n * LOOK_PROOF_LEN : 0);
    *ret_bytes += c->cache.bytes != 0 ? n * TAG_WIRE_LEN : 0;
    return n;
}

enum err core_look_call(struct core *c, struct look *l, uint32_t i, unsigned flags, uint32_t count,
                        struct bytes body)
{
    struct look_call *call = &l->calls[i];
    struct session *s = core_session(c, call->place, l->shard);
    const struct client_request m = {.op = CLIENT_LOOK,
                                     .timeout_ms = LOOK_TIMEOUT_MS,
                                     .group = (uint8_t)l->group,
                                     .needs_flush = l->needs_flush,
                                     .value = body};
    struct rpc_question q = {.value = body};

    call->has_extra_slot = !core_has_room(s);
    if (!s->up || (call->has_extra_slot && s->limit >= s->slots)) {
        return ERR_BUSY;
    }
    q.head_len = (uint8_t)client_request_encode_head(&m, q.head);
    look_ask_encode_head(flags | (l->spans_groups ? LOOK_FLAG_GROUPS : 0U), count,
                         q.head + q.head_len);
    q.head_len += LOOK_ASK_HEAD_LEN;
    q.cookie = (uint64_t)l->generation << 32 | (uint64_t)(LOOK_COOKIE | i) << 24 |
               (uint64_t)(l - c->looks.pool);
    TRY(rpc_call(c->rpc, c->now_ns, s->index, &q, &call->call));
    call->live = true;
    s->in_rpc++;
    s->limit += call->has_extra_slot;
    return OK;
}

static enum err ask(struct core *c, struct look *l, uint32_t i)
{
    const bool sends_versions = i == 0 && l->has_cached;
    const unsigned flags =
        (i == 0 && l->wants_values ? LOOK_FLAG_VALUES : 0U) |
        (l->wants_times ? LOOK_FLAG_TIMES : 0U) | (l->has_proofs ? LOOK_FLAG_PROOFS : 0U) |
        (sends_versions ? LOOK_FLAG_KNOWN : 0U) | (l->keys_n == 1 ? LOOK_FLAG_LONG : 0U);

    return core_look_call(c, l, i, flags, l->keys_n,
                          (struct bytes){l->body, sends_versions ? l->body_n : l->versions_at});
}

/* PCH-4: each get holds its cached value until the answer says whether that is current. */
static NOINLINE void put_versions(struct core *c, struct look *l, struct writer *w)
{
    for (uint32_t i = 0; i < l->keys_n; i++) {
        struct op *o = l->ops[i];

        core_cache_lend(c, o);
        put_tag(w, o->values != NULL ? o->values->version : (struct tag){0});
        l->has_cached |= o->values != NULL;
    }
}

static void take_keys(struct core *c, struct look *l, struct op_list *from)
{
    struct writer w = {.to = {.p = l->body, .n = l->body_n}};

    for (uint32_t i = 0; i < l->keys_n; i++) {
        struct op *o = op_list_pop(from);

        put_u16(&w, (uint16_t)o->key_len);
        put_bytes(&w, (struct bytes){.p = o->block, .n = o->key_len});
        c->looks.gathered_n--;
        o->state = OP_LOOKED;
        o->look = l;
        o->look_at = (uint8_t)i;
        l->ops[i] = o;
        l->wants_values |= !op_omits_value(o); /* CLI-41 */
        l->wants_times |= (o->terms.flags & CLIENT_RETURN_TTL) != 0;
        if (o->needs_flush && !core_is_plain_read(c, o)) {
            l->needs_flush = true;
        }
    }
    for (uint32_t i = 0; l->has_proofs && i < l->keys_n; i++) {
        put_u64(&w, l->ops[i]->has_proof ? (uint64_t)l->ops[i]->delta : 0);
    }
    CHECK(!w.failed);
    l->versions_at = w.len;
    l->has_cached = false;
    if (c->cache.bytes != 0) {
        put_versions(c, l, &(struct writer){.to = {l->body + w.len, l->body_n - w.len}});
    }
}

/* What the look was for goes to coordinators. A missing answer counts as one failure, for it says
 * nothing about the keys. */
static void give_up(struct core *c, struct look *l)
{
    bool is_answered = l->answered_n == l->calls_n;

    if (l->check != NULL) {
        core_check_give_up(c, l);
        return;
    }
    for (uint32_t n = is_answered ? l->left_n : 1; n > 0; n--) {
        core_look_note_outcome(&c->looks, true);
    }
    for (uint32_t i = 0; i < l->keys_n && l->left_n > 0; i++) {
        struct op *o = l->ops[i];

        if (o != NULL) {
            detach(l, o);
            core_look_values_give(c, o->values);
            o->values = NULL;
            o->value = (struct bytes){0};
            o->tag = (struct tag){0};
            o->kind = 0;
            o->ttl_ms = 0;
            o->is_near = false;
            o->tried |= look_awaited(l);
            core_dispatch(c, o);
        }
    }
    core_look_end(c, l);
}

/* Each key of a look that is given up becomes a request, so a large one is waited for longer. */
static uint64_t patience_of(const struct looks *k, uint32_t keys_n)
{
    uint64_t ns = k->hedge.delay_ns * (1 + keys_n / LOOK_KEYS_PER_DELAY);

    return ns < HEDGE_MAX_NS ? ns : HEDGE_MAX_NS;
}

/* When its answers can be here at the earliest. */
static uint64_t expected_at(const struct core *c, const struct look *l)
{
    uint64_t ns = 0;

    for (uint32_t i = 0; i < l->calls_n; i++) {
        uint64_t trip_ns = c->speed.peers[l->calls[i].place].round_trip.ns;

        if (trip_ns > HEDGE_MAX_NS) {
            trip_ns = lesser(trip_ns, core_round_trip_limit_ns(c, l->shard, l->group));
        }
        ns = l->calls[i].live ? greater(ns, trip_ns) : ns;
    }
    /* Giving a near look up costs a round trip between zones, so it gets half of one. */
    return c->now_ns + hedge_floor_ns(ns) +
           (l->is_near ? c->speed.near[l->group].majority_ns / 2 : 0);
}

void core_look_await(struct core *c, struct look *l, uint64_t patience_ns)
{
    const uint64_t expected_ns = expected_at(c, l);

    looks_remove(&c->looks, l);
    l->began_ns = core_speed_clock(c);
    l->ends_at_ns = expected_ns + patience_ns;
    l->due_at_ns = lesser(expected_ns + c->looks.hedge.delay_ns, l->ends_at_ns);
    looks_enter(&c->looks, l);
}

static bool are_of_one_shard(const struct op *first, uint32_t n)
{
    const struct op *o = first;

    for (uint32_t i = 1; i < n && o->shard == first->shard; i++) {
        o = o->next;
    }
    return o->shard == first->shard;
}

bool core_look_begin(struct core *c, struct op_list *from, bool spans_groups)
{
    struct looks *k = &c->looks;
    struct look_route route = {.shard = from->head->shard, .group = from->head->group};
    uint8_t places[LOOK_CALLS_MAX] = {from->head->start};
    bool has_proofs = false;
    size_t body_n;
    const uint32_t keys_n = count(c, from, &body_n, &has_proofs);
    uint64_t deadline_ns = UINT64_MAX;
    uint32_t calls_n;
    uint8_t *body = NULL;
    struct look *l;

    if (k->free == NULL) {
        return false;
    }
    if (spans_groups && !are_of_one_shard(from->head, keys_n)) { /* ABD-29 */
        route.shard = core_lead_shard(c, route.group, core_lead_turn(c, keys_n));
    }
    calls_n = from->head->is_near ? core_has_room(core_session(c, places[0], route.shard))
                                  : core_look_choose(c, route.shard, route.group, places);
    if (calls_n == 0 ||
        (body_n > sizeof(l->body_inline) && (body = heap_alloc(c->config.heap, body_n)) == NULL)) {
        return false;
    }
    l = core_look_take(c, &route, places, calls_n);
    l->keys_n = l->left_n = keys_n;
    l->has_proofs = has_proofs;
    l->spans_groups = spans_groups && keys_n > 1;
    l->is_near = from->head->is_near;
    l->body = body != NULL ? body : l->body;
    l->body_n = body_n;
    take_keys(c, l, from);
    c->counters.looked += keys_n;
    REACHED("quorum read");
    for (uint32_t i = 0; i < calls_n; i++) {
        if (ask(c, l, i) != OK) {
            give_up(c, l);
            return true;
        }
    }
    for (uint32_t i = 0; i < keys_n; i++) {
        deadline_ns = lesser(deadline_ns, l->ops[i]->deadline_at_ns);
    }
    core_look_await(c, l, patience_of(k, keys_n));
    if (deadline_ns < l->ends_at_ns) {
        looks_remove(k, l);
        l->ends_at_ns = deadline_ns;
        l->due_at_ns = lesser(l->due_at_ns, deadline_ns);
        looks_enter(k, l);
    }
    return true;
}

/* ---- answers ---- */

/* All have answered. */
static void conclude(struct core *c, struct look *l)
{
    bool torn = l->torn || (l->witnesses[0].majority > l->calls_n && !l->is_near);

    for (uint32_t i = 0; i < l->keys_n; i++) {
        struct op *o = l->ops[i];

        if (o != NULL && !torn && o->look_state != LOOK_ASK) {
            detach(l, o);
            core_look_note_outcome(&c->looks, false);
            if ((o->kind != 0 || o->value.n >= CACHED_STRING_MIN) && o->look_state == LOOK_LIVE &&
                o->values != NULL && tag_is_zero(o->values->version)) {
                core_cache_add(c, o, o->value, l->began_ns);
            }
            core_finish(c, o, o->look_state == LOOK_LIVE ? OK : core_look_status(l, o), OK);
        }
    }
    c->counters.look_differed += l->left_n;
    (l->left_n == 0 ? core_look_end : give_up)(c, l);
}

void core_look_ended(struct core *c, const struct rpc_event *e)
{
    uint32_t i = (uint32_t)e->cookie & 0xffffff;
    uint32_t call = (uint32_t)e->cookie >> 24;
    struct look *l;

    call &= ~(unsigned)LOOK_COOKIE;
    CHECK(i < c->looks.pool_n && call < LOOK_CALLS_MAX);
    l = &c->looks.pool[i];
    if (l->generation != (uint32_t)(e->cookie >> 32) || !l->calls[call].live) {
        c->counters.answers_stale++;
        return;
    }
    drop_call(c, &l->calls[call]);
    if (e->kind == RPC_EVENT_FAILED || !core_look_take_answer(c, l, call, e->body)) {
        if (l->check != NULL) {
            l->check->failed_places |= UINT32_C(1) << l->calls[call].place;
        }
        give_up(c, l);
    } else if (l->check != NULL) {
        core_check_advance(c, l);
    } else if (l->answered_n == l->calls_n) {
        conclude(c, l);
    }
    core_pump(c, &c->sessions[e->session & INDEX_SLOT_MASK]);
}

/* ---- time ---- */

void core_look_down(struct core *c, uint32_t index)
{
    struct look *next;

    for (struct look *l = c->looks.first; l != NULL; l = next) {
        next = l->next;
        for (uint32_t i = 0; i < l->calls_n; i++) {
            if (l->calls[i].live && l->calls[i].call.session == index) {
                give_up(c, l);
                break;
            }
        }
    }
}

static void note_late(struct core *c, const struct look *l)
{
    for (uint32_t i = 0; i < l->calls_n; i++) {
        if (l->calls[i].live) {
            core_speed_note_look(c, l, l->calls[i].place);
        }
    }
    c->looks.hedge.late = true;
    hedge_window(&c->looks.hedge, c->now_ns);
}

/* ABD-27: a long value that is arriving is waited for as a coordinator's answer would be. */
static bool waits_for_transfer(struct core *c, struct look *l)
{
    struct op *o = l->ops[0];
    uint64_t at_ns = (l->keys_n == 1 || l->check != NULL) && l->calls[0].live
                         ? rpc_call_progress_ns(c->rpc, &l->calls[0].call)
                         : 0;

    if (at_ns == 0) {
        return false;
    }
    if (l->check != NULL) {
        at_ns += CORE_PACE_NS / CORE_CALLS_MAX;
    } else {
        (void)core_progress_alarm(c, o);
        at_ns = lesser(at_ns + core_share_ns(c, o), o->deadline_at_ns);
    }
    if (at_ns <= c->now_ns) {
        return false;
    }
    l->ends_at_ns = at_ns;
    return true;
}

void core_look_tick(struct core *c)
{
    struct look *l;

    while ((l = c->looks.first) != NULL && l->due_at_ns <= c->now_ns) {
        /* The transfer may be that of another answer, while this one waits for a disk. */
        core_stall_suspect(c, l->shard, l->group);
        if (!waits_for_transfer(c, l)) {
            note_late(c, l);
        }
        if (l->ends_at_ns <= c->now_ns) {
            c->counters.look_late += l->check != NULL ? l->keys_n : l->left_n;
            give_up(c, l);
        } else {
            looks_remove(&c->looks, l);
            l->due_at_ns = l->ends_at_ns;
            looks_enter(&c->looks, l);
        }
    }
    if (c->looks.gathered_due_ns <= c->now_ns) {
        core_look_scatter(c);
    }
}

uint64_t core_look_deadline(const struct core *c)
{
    const struct look *l = c->looks.first;
    uint64_t at = c->looks.gathered_due_ns;

    return l != NULL && l->due_at_ns < at ? l->due_at_ns : at;
}
