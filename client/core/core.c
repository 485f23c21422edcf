// SPDX-License-Identifier: Apache-2.0
#include "client/core/core.h"

#include "client/core/core_channels.h"
#include "client/core/core_internal.h"
#include "client/core/core_progress.h"
#include "client/core/core_tunnels.h"
#include "client/watch/watch.h"
#include "common/arithmetic.h"
#include "common/check.h"
#include "common/slots.h"
#include "trusted/wire/tunnel_wire.h"
#include "trusted/wire/watch_wire.h"

_Static_assert(RPC_SESSIONS_MAX >= CLUSTER_MAX * SHARDS_MAX, "a session per node and shard");

/* ---- life ---- */

static uint32_t places_below(uint32_t n)
{
    return n == 32 ? UINT32_MAX : (UINT32_C(1) << n) - 1;
}

static size_t chunks_max(const struct core *c)
{
    return core_ops_max(c) / CORE_CHUNK_OPS + 1;
}

static void free_chunks(struct core *c, size_t first)
{
    for (size_t i = first; c->chunks != NULL && i < chunks_max(c); i++) {
        heap_free(c->config.heap, c->chunks[i], CORE_CHUNK_BYTES);
        c->chunks[i] = NULL;
    }
}

static bool allocate(struct core *c)
{
    const struct core_config *k = &c->config;
    size_t n = core_ops_max(c);

    c->chunks = heap_zalloc(k->heap, chunks_max(c) * sizeof(struct op *));
    if (c->chunks == NULL) {
        return false;
    }
    c->chunks[0] = heap_alloc(k->heap, CORE_CHUNK_BYTES);
    c->alarms.at = heap_alloc(k->heap, n * sizeof(struct alarm));
    c->lent = heap_alloc(k->heap, k->in_flight_max * sizeof(*c->lent));
    c->sessions = heap_zalloc(k->heap, (size_t)k->nodes_n * SHARDS_MAX * sizeof(*c->sessions));
    return core_look_init(c) == OK && c->chunks[0] != NULL && c->alarms.at != NULL &&
           c->lent != NULL && c->sessions != NULL;
}

enum err core_init(const struct core_config *k, struct core **ret)
{
    struct core *c = heap_zalloc(k->heap, sizeof(*c));
    struct rpc_config rpc = {
        .heap = k->heap,
        .aead = k->aead,
        .sessions_max = k->nodes_n * SHARDS_MAX,
        .datagram_bytes = k->datagram_bytes,
        /* A read view shows both values of an intent. */
        .message_max = message_max_for(k->value_max + value_intent_extra(k->value_max)),
        .message_usual = message_max_for(k->value_max),
        .seed = k->seed,
    };

    uint32_t first_n;

    if (c == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    CHECK(k->first_n <= k->nodes_n);
    CHECK(k->nodes_n > 0 && k->nodes_n <= CLUSTER_MAX);
    CHECK(k->shards_n > 0 && k->shards_n <= SHARDS_MAX);
    CHECK(k->in_flight_max > 0 && k->in_flight_max <= CORE_IN_FLIGHT_MAX);
    CHECK(k->prefer <= k->nodes_n && k->value_max <= VALUE_MAX);
    c->config = *k;
    core_reads_init(c);
    TAILQ_INIT(&c->cache.by_age);
    c->watches_due_ns = c->silence.due_ns = c->stall.due_ns = UINT64_MAX;
    c->prng = (struct prng){.state = k->seed};
    c->sessions_made = k->seed >> 1;
    c->lead_turn = (uint32_t)(k->seed >> 8);
    c->spill = k->prefer == 0;
    first_n = k->first_n == 0 ? k->nodes_n : k->first_n;
    c->map = (struct core_map){.groups_n = 1, .at = {places_below(first_n)}};
    c->start = c->spill ? (uint32_t)prng_below(&c->prng, first_n) : k->prefer - 1;
    core_find_near(c);
    if (!allocate(c) || rpc_init(&rpc, &c->rpc) != OK) {
        core_fini(c);
        return ERR_ENCLAVE_MEMORY;
    }
    c->rpc_counters = rpc_counters(c->rpc);
    *ret = c;
    return OK;
}

static void free_op_memory(struct core *c, struct op *o)
{
    core_free_block(c, o);
    heap_free(c->config.heap, o->value_block, o->value_block_n);
    core_look_values_give(c, o->values);
    o->value_block = NULL;
    o->values = NULL;
}

void core_trim(struct core *c)
{
    core_cache_trim(c);
    if (c->ops_n > CORE_CHUNK_OPS && c->free.n == c->ops_n) {
        while (c->ops_n > CORE_CHUNK_OPS) {
            op_list_remove(core_op_at(c, --c->ops_n));
        }
        free_chunks(c, 1);
    }
}

void core_fini(struct core *c)
{
    struct heap *heap;

    if (c == NULL) {
        return;
    }
    heap = c->config.heap;
    rpc_fini(c->rpc); /* first: calls under way borrow from the operations */
    core_release(c);
    heap_free(heap, c->lent_batch.block, c->lent_batch.n);
    for (uint32_t i = 0; i < c->ops_n; i++) {
        free_op_memory(c, core_op_at(c, i));
    }
    core_reads_fini(c);
    core_cache_clear(c);
    core_look_fini(c);
    core_lanes_fini(c);
    core_helps_fini(c);
    watch_fini(c);
    heap_free(heap, c->sessions, (size_t)c->config.nodes_n * SHARDS_MAX * sizeof(*c->sessions));
    heap_free(heap, c->lent, c->config.in_flight_max * sizeof(*c->lent));
    heap_free(heap, c->alarms.at, core_ops_max(c) * sizeof(struct alarm));
    free_chunks(c, 0);
    heap_free(heap, c->chunks, chunks_max(c) * sizeof(struct op *));
    heap_free(heap, c, sizeof(*c));
}

#ifdef AVOCADO_PLANTS
void core_plant(struct core *c, unsigned plants)
{
    c->plants = plants;
}
#endif

unsigned core_plants(const struct core *c)
{
    return c->plants;
}

/* ---- sessions ---- */

/* Everything that waited for the session goes elsewhere: none of it had left. */
static void scatter(struct core *c, struct session *s)
{
    uint32_t n = s->waiting.n;

    for (uint32_t i = 0; i < n; i++) {
        struct op *o = op_list_pop(&s->waiting);

        c->counters.failed_over++;
        core_dispatch(c, o);
    }
}

/* CLI-9: operations that wait for an answer of a silent node ask another one at once. */
void core_move_operations(struct core *c, struct session *s)
{
    const uint32_t index = s->index;

    if (!s->open) {
        return;
    }
    scatter(c, s);
    core_look_down(c, index);
    core_probe_down(c, index);
    for (uint32_t i = 0; i < c->ops_n; i++) {
        struct op *o = core_op_at(c, i);

        for (uint32_t k = 0; o->state == OP_CALLED && k < CORE_CALLS_MAX; k++) {
            if (o->calls[k].live && o->calls[k].call.session == index) {
                /* A node that has refused a write may take it by now. Other operations must keep
                 * `tried`: it alone shows that a hedged DECIDE was repeated (TXN-4). */
                if (!op_is_read(o) && !core_has_other(c, o)) {
                    o->tried = UINT32_C(1) << o->calls[k].place;
                }
                core_hedge(c, o);
                break;
            }
        }
    }
}

static void unpark(struct core *c)
{
    uint32_t n = c->parked.n;

    watch_wake(c);
    for (uint32_t i = 0; i < n; i++) {
        core_dispatch(c, op_list_pop(&c->parked));
    }
}

static void drain(struct core *c);

static void end_session(struct core *c, struct session *s, bool say)
{
    if (!s->open) {
        return;
    }
    s->open = false;
    s->up = false;
    watch_wake(c);
    rpc_session_close(c->rpc, s->index, say);
    drain(c); /* its calls end with FAILED */
    scatter(c, s);
}

/* The session of an event; NULL for one that was replaced meanwhile. */
static struct session *session_of(struct core *c, uint32_t index)
{
    uint32_t slot = index & INDEX_SLOT_MASK;
    struct session *s;

    CHECK(slot < c->config.nodes_n * SHARDS_MAX);
    s = &c->sessions[slot];
    return s->open && s->index == index ? s : NULL;
}

static NOINLINE void on_session_event(struct core *c, const struct rpc_event *e)
{
    struct session *s = session_of(c, e->session);

    if (s == NULL) {
        return;
    }
    switch (e->kind) {
    case RPC_EVENT_UP:
        s->up = true;
        unpark(c);
        return;
    case RPC_EVENT_DOWN:
        s->up = false;
        watch_wake(c);
        core_move_operations(c, s);
        return;
    case RPC_EVENT_CLOSED:
        c->lost |= UINT32_C(1) << (e->session & INDEX_SLOT_MASK) / SHARDS_MAX;
        end_session(c, s, false);
        return;
    case RPC_EVENT_REQUEST:
        (e->body.n > 0 && e->body.p[0] == WATCH_PUSH_MARK ? watch_on_push
         : e->body.n > 0 && e->body.p[0] == TUNNEL_PUSH   ? core_tunnels_pushed
                                                          : core_channels_pushed)(c, e);
        return;
    case RPC_EVENT_RESPONSE:
    case RPC_EVENT_FAILED:
    case RPC_EVENT_HINT:
    default:
        return;
    }
}

static ALWAYS_INLINE void on_event(struct core *c, const struct rpc_event *e)
{
    if (e->kind == RPC_EVENT_RESPONSE || e->kind == RPC_EVENT_FAILED) {
        const uint32_t call = (uint32_t)e->cookie >> 24;

        (call < PROBE_COOKIE           ? core_ended
         : call == CHANNELS_COOKIE     ? core_channels_ended
         : call == TUNNELS_CALL_COOKIE ? core_tunnels_ended
         : call == WATCH_COOKIE        ? watch_on_answer
         : call < LOOK_COOKIE          ? core_probe_ended
                                       : core_look_ended)(c, e);
    } else {
        on_session_event(c, e);
    }
}

static void drain(struct core *c)
{
    struct rpc_event e;

    while (rpc_next(c->rpc, &e)) {
        on_event(c, &e);
    }
}

enum err core_session_up(struct core *c, uint64_t now_ns, uint32_t place, uint32_t shard,
                         const struct rpc_session_params *p)
{
    struct session *s;

    CHECK(place < c->config.nodes_n && shard < c->config.shards_n);
    CHECK((p->index & INDEX_SLOT_MASK) == place * SHARDS_MAX + shard);
    CHECK(p->slots >= RPC_SLOTS_CLIENT);
    core_hear(c, now_ns);
    s = core_session(c, place, shard);
    end_session(c, s, false);
    TRY(rpc_session_open(c->rpc, c->now_ns, p));
    s->index = p->index;
    s->number = ++c->sessions_made;
    s->slots = p->slots;
    s->limit = RPC_SLOTS_CLIENT;
    s->in_rpc = 0;
    s->open = true;
    s->up = true;
    s->leaving = false;
    s->silence = (struct silence){0};
    c->silence.avoided &= ~(UINT32_C(1) << place);
    core_speed_forget(c, place);
    /* CHK-8: another process has other cursors, and after a loss of data a version may stand for
     * other bytes. */
    if (!planted(c->plants, CORE_PLANT_CHECK_KEEPS_CURSORS)) {
        s->cursor = 0;
        core_cache_clear(c);
    }
    core_forget_clocks(c);
    c->lost &= ~(UINT32_C(1) << place);
    unpark(c);
    return OK;
}

void core_node_leave(struct core *c, uint32_t place)
{
    CHECK(place < c->config.nodes_n);
    for (uint32_t shard = 0; shard < SHARDS_MAX; shard++) {
        core_session(c, place, shard)->leaving = true;
    }
}

bool core_node_idle(const struct core *c, uint32_t place)
{
    CHECK(place < c->config.nodes_n);
    for (uint32_t shard = 0; shard < SHARDS_MAX; shard++) {
        const struct session *s = core_session(c, place, shard);

        if (s->in_rpc > 0 || s->waiting.n > 0) {
            return false;
        }
    }
    return true;
}

void core_node_down(struct core *c, uint64_t now_ns, uint32_t place, bool say)
{
    CHECK(place < c->config.nodes_n);
    core_hear(c, now_ns);
    for (uint32_t shard = 0; shard < SHARDS_MAX; shard++) {
        end_session(c, core_session(c, place, shard), say);
    }
    c->lost &= ~(UINT32_C(1) << place);
}

/* GROW-9. A batch goes to a child of its part; whoever made it notices, and asks anew. */
static void split(struct core *c, uint32_t groups_before)
{
    for (uint32_t i = 0; i < c->ops_n; i++) {
        struct op *o = core_op_at(c, i);

        if (o->block != NULL) {
            const uint32_t of_shard =
                c->map.shards_by_key ? 0 : slot_first(o->shard, c->config.shards_n);
            const uint32_t of_group = slot_first(o->group, groups_before);

            o->group =
                (uint8_t)slot_run(of_shard > of_group ? of_shard : of_group, c->map.groups_n);
            core_route(c, o);
        }
    }
}

void core_set_map(struct core *c, uint64_t now_ns, const struct core_map *m)
{
    const uint32_t groups_before = c->map.groups_n;
    /* Operations that wait for the first map of a cluster were routed without hash tags. */
    const bool has_new_rule =
        m->uses_hash_tags != c->map.uses_hash_tags && (c->config.shards_n > 1 || m->groups_n > 1);

    CHECK(m->groups_n >= 1 && m->groups_n <= GROUPS_MAX);
    CHECK(!c->has_map || m->groups_n == groups_before || core_sessions_up(c) == 0);
    core_hear(c, now_ns);
    c->map = *m;
    c->has_map = true;
    c->majorities = 0;
    for (uint32_t group = 0; group < m->groups_n; group++) {
        c->majorities |= UINT32_C(1) << core_majority(c, group);
    }
    core_find_near(c);
    if (m->groups_n != groups_before || has_new_rule) {
        split(c, groups_before);
    }
    core_look_scatter(c);
    unpark(c);
}

uint32_t core_take_lost(struct core *c)
{
    uint32_t lost = c->lost;

    c->lost = 0;
    return lost;
}

void core_set_shards(struct core *c, uint32_t shards_n)
{
    const uint32_t before = c->config.shards_n;

    CHECK(shards_n > 0 && shards_n <= SHARDS_MAX);
    for (uint32_t i = 0; i < c->config.nodes_n * SHARDS_MAX; i++) {
        CHECK(!c->sessions[i].open);
    }
    c->config.shards_n = shards_n;
    for (uint32_t i = 0; i < c->ops_n; i++) {
        struct op *o = core_op_at(c, i);

        if (o->block != NULL) { /* GROW-22: a batch goes to a child of its part, as in split(). */
            const uint32_t of_group =
                c->map.shards_by_key ? 0 : slot_first(o->group, c->map.groups_n);
            const uint64_t slot = greater(slot_first(o->shard, before), of_group);

            o->shard = slot_run((uint32_t)slot, shards_n);
            core_route(c, o);
        }
    }
    core_look_scatter(c);
}

/* ---- datagrams and time ---- */

void core_receive(struct core *c, uint64_t now_ns, struct bytes datagram, struct abi_addr from)
{
    core_hear(c, now_ns);
    /* What was wrong with it, if anything, is in rpc's counters. */
    enum err err = rpc_receive(c->rpc, c->now_ns, datagram, from);

    (void)err;
    drain(c);
}

bool core_transmit(struct core *c, uint64_t now_ns, struct mbytes to, struct abi_addr *ret_addr,
                   size_t *ret_len)
{
    core_hear(c, now_ns);
    if (c->now_ns >= c->late_writes_at_ns) {
        core_drop_late_writes(c);
    }
    if (c->looks.gathered_n > 0) {
        core_look_flush(c);
    }
    core_reads_flush(c);
    if (!rpc_transmit(c->rpc, c->now_ns, to, ret_addr, ret_len)) {
        /* Rotating only between bursts keeps each burst in as few datagrams as possible. */
        if (c->counters.submitted - c->speed.rotated_at >= ROTATION_REQUESTS) {
            core_rotate(c);
        }
        return false;
    }
    c->sent++;
    return true;
}

void core_tick(struct core *c, uint64_t now_ns)
{
    core_hear(c, now_ns);
    if (c->now_ns >= c->late_writes_at_ns) {
        core_drop_late_writes(c);
    }
    if (c->silence.is_enabled && core_listens_after_stall(c)) {
        core_take_helps(c);
        return;
    }
    if (rpc_deadline(c->rpc) <= c->now_ns) {
        rpc_tick(c->rpc, c->now_ns);
        drain(c);
    }
    if (c->silence.is_enabled) {
        core_silence_check(c);
    }
    if (c->stall.due_ns <= c->now_ns) {
        struct session *stalled = core_stall_check(c);

        if (stalled != NULL) {
            core_move_operations(c, stalled);
        }
    }
    core_look_tick(c);
    core_reads_flush(c); /* They have to end even if nothing can be sent. */
    for (;;) {
        const struct alarm *first;

        core_take_helps(c);
        if (c->watches_due_ns <= c->now_ns) {
            watch_tick(c);
        }
        first = alarms_first(&c->alarms);
        if (first == NULL || first->at_ns > c->now_ns) {
            return;
        }
        core_alarm(c, first->op);
    }
}
