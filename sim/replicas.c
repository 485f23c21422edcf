// SPDX-License-Identifier: Apache-2.0
#include "sim/replicas.h"

#include "common/check.h"
#include "sim/batches.h"
#include "sim/check/once.h"
#include "sim/check/undone.h"
#include "sim/faults/plants.h"
#include "sim/faults/splits.h"
#include "sim/gateway/proxy.h"
#include "sim/reach/points.h"

#include <stdlib.h>

static const uint64_t ms = UINT64_C(1000000);

enum { EXCHANGES_MAX = 100000 };

/* ---- endpoints ---- */

uint64_t replicas_clock(const struct run *r, uint8_t end)
{
    return is_process(end) ? run_clock(r, replicas_of(r)->ends[end].host) : r->world.now_ns;
}

static bool transmit(struct run *r, struct end *e, uint64_t now_ns, struct abi_addr *ret_addr,
                     size_t *ret_len)
{
    struct replicas *c = replicas_of(r);
    struct mbytes to = {.p = c->buffer, .n = sizeof(c->buffer)};

    return e->replica != NULL ? shards_transmit(r, e, now_ns, to, ret_addr, ret_len)
                              : core_transmit(e->core, now_ns, to, ret_addr, ret_len);
}

static void reconnect_lost(struct run *r, struct replicas *c, uint8_t end)
{
    uint32_t lost = core_take_lost(c->ends[end].core);

    for (uint8_t host = 0; host < c->hosts_n; host++) {
        if ((lost & 1U << host) != 0 && c->runs[host] != NOBODY) {
            world_push(&r->world, r->world.now_ns + 10 * ms, EVENT_OPEN, c->runs[host], end, NULL);
        }
    }
}

static bool had_session(const struct replicas *c, uint8_t a, uint8_t b)
{
    return c->bonds[a < b ? a : b][a < b ? b : a].opened_n != 0;
}

static void send_all(struct run *r, struct replicas *c, uint8_t end)
{
    struct end *e = &c->ends[end];
    struct abi_addr addr;
    size_t n;

    if (e->replica != NULL) {
        power_poll(r, end);
    }
    for (uint32_t rounds = 0; e->replica != NULL && shards_exchange(r, e, replicas_clock(r, end));
         rounds++) {
        if (rounds == EXCHANGES_MAX) { /* No virtual time passes here, so no timeout can end it. */
            run_fault(r, VERDICT_NOT_LIVE, "the workers of host %u exchange tasks without end",
                      e->host);
            break;
        }
        ambush_watch(r, end, e->shards.last_sender);
        power_poll(r, end);
    }
    while (transmit(r, e, replicas_clock(r, end), &addr, &n)) {
        uint8_t to = (uint8_t)addr.port;

        if (c->wiretap.sent != NULL && e->core != NULL) {
            wiretap_report(r, end, (struct bytes){c->buffer, n});
        }
        if (e->proxy != NULL ? proxy_is_cut(e->proxy, c->host_of[to])
                             : txn_load_is_cut(r, end, c->host_of[to])) {
            continue;
        }
        (had_session(c, end, to) ? datagrams_send : datagrams_send_astray)(
            r, &c->datagrams, end, to, (struct bytes){.p = c->buffer, .n = n});
    }
}

static void set_timer(struct run *r, uint8_t end)
{
    struct end *e = &replicas_of(r)->ends[end];
    uint64_t deadline = e->replica != NULL
                            ? run_due(r, e->host, shards_deadline(e, replicas_clock(r, end)))
                            : core_deadline(e->core);

    if (e->replica != NULL) {
        deadline = lesser(deadline, power_deadline(r, end));
    }
    if (deadline < e->timer_at_ns) {
        e->timer_at_ns = deadline;
        world_push(&r->world, deadline, EVENT_TICK, end, 0, NULL);
    }
}

void replicas_flush(struct run *r, uint8_t end)
{
    send_all(r, replicas_of(r), end);
    reconnect_lost(r, replicas_of(r), end);
    set_timer(r, end);
}

void replicas_pump(struct run *r, uint8_t end)
{
    struct replicas *c = replicas_of(r);
    struct end *e = &c->ends[end];
    struct core_completion done;

    if (e->proxy != NULL) {
        proxy_notice(e->proxy, end);
        return;
    }
    if (e->is_lent) {
        replicas_flush(r, end);
        return;
    }
    do {
        send_all(r, c, end);
    } while (txn_load_serve(r, end));
    greed_serve(r, end);
    if (e->core != NULL) {
        while (core_take(e->core, &done)) {
            disks_check_outcome(r, (size_t)done.user, done.status);
            history_note_tag(&r->history, done.user, done.tag);
            run_answer(r, (size_t)done.user, done.status, done.value);
        }
        core_release(e->core);
        while (core_take_batch(e->core, &done)) {
            run_answer(r, (size_t)done.user, done.status, done.value);
        }
        reconnect_lost(r, c, end);
    } else {
        disks_watch(r, end);
    }
    set_timer(r, end);
}

static uint64_t opened_n(const struct end *e)
{
    return e->core != NULL ? core_rpc_counters(e->core)->opened : shards_opened(e);
}

static void receive(struct run *r, struct replicas *c, uint8_t end, const struct datagram *d)
{
    struct end *e = &c->ends[end];
    struct bytes view = {.p = d->bytes, .n = d->n};
    const struct abi_addr from = {.family = 4, .port = d->from};
    uint64_t before = opened_n(e);

    trace_event(&r->trace, r->world.now_ns, "datagram", d->id, end, d->n);
    trace_bytes(&r->trace, view);
    if (e->replica != NULL) {
        shards_receive(r, e, replicas_clock(r, end), view, from);
        ambush_watch(r, end, d->from);
    } else {
        core_receive(e->core, r->world.now_ns, view, from);
    }
    if (opened_n(e) != before) {
        datagrams_accepted(r, &c->datagrams, d, end);
    }
    replicas_pump(r, end);
}

bool replicas_awake(struct run *r, uint8_t end, struct event *e)
{
    const struct end *at = &replicas_of(r)->ends[end];
    uint64_t until;

    if (!is_alive(replicas_of(r), end)) {
        return false;
    }
    if (is_process(end)) {
        until = at->is_ghost ? 0 : r->paused_until_ns[at->host];
        until = at->asleep_until_ns > until ? at->asleep_until_ns : until;
    } else {
        until = at->proxy == NULL ? 0 : proxy_client_runs_at(at->proxy);
    }
    if (until > r->world.now_ns) {
        world_push(&r->world, until, e->kind, e->a, e->b, e->p);
        e->p = NULL;
        return false;
    }
    return true;
}

/* ---- operations ---- */

static void on_submit(struct run *r, struct replicas *c, size_t op)
{
    const struct history_op *o = &r->history.ops[op];
    uint32_t client = r->swarm.one_client ? 0 : o->client;
    uint8_t end =
        (uint8_t)(o->after_heal ? replicas_own_first(c) + o->node : FIRST_CLIENT + client);
    uint32_t group = o->batch != 0 ? run_key_group(r, o->key) : 0;
    struct client_request m;
    struct core_request q;
    struct sim_key key;
    uint8_t *value;
    enum err err;

    run_request(r, op, &key, &m, &value);
    q = (struct core_request){.op = m.op,
                              .timeout_ms = m.timeout_ms,
                              .user = op,
                              .key = m.key,
                              .value = m.value,
                              .rmw = m.rmw,
                              .expect_len = m.expect_len,
                              .delta = m.delta,
                              .terms = m.terms,
                              .shard = run_shard_of_group(r, group),
                              .group = group};
    if (m.op != CLIENT_GET) {
        once_interrupt(r, end);
    }
    err = splits_address(r, c->ends[end].core, &q)
              ? core_submit(c->ends[end].core, r->world.now_ns, &q)
              : ERR_UNAVAILABLE;
    free(value);
    if (err != OK) {
        run_answer(r, op, err, (struct bytes){0});
    }
    replicas_pump(r, end);
}

static void submit(struct run *r, size_t op)
{
    world_push(&r->world, r->world.now_ns, EVENT_SUBMIT, (uint32_t)op, 0, NULL);
}

/* CLI-1: an operation ends at its deadline at the latest. */
static void give_up(struct run *r, size_t op)
{
    run_fault(r, VERDICT_NOT_LIVE, "operation #%zu outlived its deadline", op + 1);
}

/* ---- events ---- */

static void on_tick(struct run *r, struct replicas *c, struct event *e)
{
    uint8_t number = (uint8_t)e->a;
    struct end *end = &c->ends[number];

    if (e->at_ns < end->timer_at_ns) {
        return;
    }
    if (!replicas_awake(r, number, e)) {
        /* The tick comes again when the pause is over. If that ends early, so may the timer. */
        if (is_alive(c, number) && is_process(number)) {
            const uint64_t until_ns = r->paused_until_ns[end->host];

            if (!end->is_ghost && until_ns > r->world.now_ns) {
                end->timer_at_ns = until_ns;
            }
        }
        return;
    }
    end->timer_at_ns = UINT64_MAX;
    if (end->replica != NULL) {
        dates_disturb(r, number);
        shards_tick(end, replicas_clock(r, number));
    } else {
        core_tick(end->core, r->world.now_ns);
    }
    replicas_pump(r, number);
}

static void event(struct run *r, struct event *e)
{
    struct replicas *c = r->cluster;

    switch (e->kind) {
    case EVENT_DATAGRAM:
        if (replicas_awake(r, (uint8_t)e->a, e)) {
            receive(r, c, (uint8_t)e->a, e->p);
        }
        break;
    case EVENT_TICK:
        on_tick(r, c, e);
        break;
    case EVENT_SUBMIT:
        on_submit(r, c, e->a);
        break;
    case EVENT_OPEN:
        sessions_open(r, (uint8_t)e->a, (uint8_t)e->b);
        break;
    case EVENT_HANG_UP:
        sessions_hang_up(r, e);
        break;
    case EVENT_DIAL:
        sessions_dial(r, e);
        break;
    case EVENT_CONFIG:
        if (replicas_awake(r, (uint8_t)e->a, e)) {
            process_configure(r, (uint8_t)e->a, e->b);
        }
        break;
    case EVENT_KEEPER:
        registrar_turn(r);
        break;
    case EVENT_REPORT:
        registrar_hear(r, e);
        break;
    case EVENT_REBORN:
        process_reborn(r, e);
        break;
    case EVENT_WAKE:
        members_wake(r, (uint8_t)e->a);
        break;
    case EVENT_LEFT:
        members_left(r, e);
        break;
    case EVENT_GREED:
        greed_event(r, e);
        break;
    case EVENT_TXN:
        txn_load_event(r, e);
        break;
    case EVENT_GATEWAY:
        proxy_event(c->ends[e->a].proxy, e);
        break;
    case EVENT_REDIS:
        redis_load_event(r, e);
        break;
    case EVENT_AMBUSH:
        ambush_end_phase(r);
        break;
    case EVENT_FLUSH:
        power_on_interval(r, e);
        break;
    case EVENT_MAP:
        replicas_take_map(r, (uint8_t)e->a, e->b);
        break;
    default:
        CHECK(false);
    }
}

/* ---- what happens to the cluster ---- */

/* The machines find out by themselves. */
static void link_changed(struct run *r, uint8_t from, uint8_t to)
{
    (void)r;
    (void)from;
    (void)to;
}

/* For good: the keeper waits for a person. */
static void host_crashed(struct run *r, uint8_t host)
{
    struct replicas *c = r->cluster;

    if (c->runs[host] != NOBODY) {
        process_end(r, c->runs[host], false);
    }
}

static void reset(struct run *r, uint8_t a, uint8_t b)
{
    const struct replicas *c = r->cluster;

    if (c->runs[a] != NOBODY && c->runs[b] != NOBODY) {
        sessions_reset(r, c->runs[a], c->runs[b]);
    }
}

static void keeper_away(struct run *r)
{
    registrar_leave(r, 1 + prng_below(&r->faults, 3000 * ms));
}

static void tamper(struct run *r, uint8_t host)
{
    struct replicas *c = r->cluster;

    if (c->runs[host] != NOBODY && r->swarm.erases) {
        tamper_arena_erase(&c->ends[c->runs[host]].arena);
    } else if (c->runs[host] != NOBODY) {
        tamper_arena(&r->faults, &c->ends[c->runs[host]].arena);
    }
}

static struct replica *member_at(const struct replicas *c, uint8_t host)
{
    uint8_t p = c->runs[host];
    bool is_member =
        p != NOBODY && keeping_place(register_latest(&c->keeper.reg), c->ends[p].incarnation) >= 0;

    return is_member ? c->ends[p].replica : NULL;
}

static struct store *store_of(struct run *r, uint8_t host, uint32_t group)
{
    const struct replicas *c = r->cluster;
    const struct end *e = member_at(c, host) == NULL ? NULL : &c->ends[c->runs[host]];

    return e == NULL
               ? NULL
               : replica_group_store(shards_of_group(r, e, group), shards_local_group(r, e, group));
}

static struct heap *heap_of(struct run *r, uint8_t host)
{
    const struct replicas *c = r->cluster;

    return c->runs[host] == NOBODY ? NULL : c->ends[c->runs[host]].heap;
}

static uint64_t divergences(struct run *r, uint8_t host)
{
    const struct replicas *c = r->cluster;
    struct replica_report report;

    if (member_at(c, host) == NULL) {
        return 0;
    }
    shards_report(r, &c->ends[c->runs[host]], &report);
    return report.abd.divergences;
}

static uint64_t listed(struct run *r, uint8_t host)
{
    const struct replica *at = member_at(r->cluster, host);
    struct replica_report report;

    if (at == NULL) {
        return 0;
    }
    replica_report(at, &report);
    return report.abd.listed;
}

/* ---- life ---- */

void replicas_open_heap(struct end *e, size_t n)
{
    e->region_bytes = n;
    e->region = heap_pages_take(n);
    e->timer_at_ns = UINT64_MAX;
    CHECK(heap_init(e->region, n, &e->heap) == OK);
    e->heap_used = heap_used(e->heap);
}

void replicas_close_heap(struct end *e)
{
    CHECK(heap_used(e->heap) == e->heap_used);
    heap_fini(e->heap);
    heap_pages_give(e->region, e->region_bytes);
    e->region = NULL;
}

static void open_cluster(struct run *r)
{
    struct replicas *c = calloc(1, sizeof(*c));
    uint8_t own;

    CHECK(c != NULL);
    r->cluster = c;
    c->aead = aead_open_impl(aead_best());
    CHECK(c->aead != NULL);
    c->hosts_n = r->swarm.hosts_n;
    c->clients_n =
        (uint8_t)(r->swarm.clients_n + r->swarm.txn.clients_n + replicas_gateway_ends(&r->swarm) +
                  (r->swarm.greed != GREED_NONE ? GREED_CLIENTS : 0));
    own = replicas_own_first(c);
    c->ends_n = (uint8_t)(own + c->hosts_n);
    memset(c->runs, NOBODY, sizeof(c->runs));
    datagrams_open(&c->datagrams, EVENT_DATAGRAM, c->ends_n, c->host_of);
    for (uint8_t i = FIRST_CLIENT; i < c->ends_n; i++) {
        replicas_open_client(r, c, i);
    }
    registrar_open(r, r->swarm.nodes_n);
    for (uint8_t i = FIRST_CLIENT; i < c->ends_n; i++) {
        replicas_take_map(r, i, register_latest(&c->keeper.reg)->epoch);
    }
    c->keeper.restarts = r->swarm.dynamic;
    registrar_found(r);
    if (r->swarm.dynamic) {
        world_push(&r->world, 0, EVENT_KEEPER, 0, 0, NULL);
    }
    txn_load_open(r);
    redis_load_open(r);
    greed_open(r);
}

static void close_cluster(struct run *r)
{
    struct replicas *c = r->cluster;

    undone_excuse(r);
    txn_load_close(r);
    redis_load_close(r);
    for (uint8_t i = 0; i < c->ends_n; i++) {
        if (is_process(i) && is_alive(c, i)) {
            process_end(r, i, false);
        } else if (!is_process(i)) {
            reach_add_client(core_counters(c->ends[i].core));
            core_fini(c->ends[i].core);
            replicas_close_heap(&c->ends[i]);
        }
    }
    registrar_close(r);
    power_close(r);
    datagrams_close(&c->datagrams);
    aead_close_impl(c->aead);
    free(c);
}

const struct level_ops replica_level = {
    .open = open_cluster,
    .close = close_cluster,
    .submit = submit,
    .give_up = give_up,
    .event = event,
    .link = link_changed,
    .crash = host_crashed,
    .reset = reset,
    .tamper = tamper,
    .heal = members_heal,
    .store = store_of,
    .heap = heap_of,
    .divergences = divergences,
    .listed = listed,
    .restart = members_restart,
    .leave = members_leave,
    .sleep = members_sleep,
    .clone = members_clone,
    .change = members_change,
    .keeper_away = keeper_away,
    .wants = once_wants,
    .serves = members_serve,
};
