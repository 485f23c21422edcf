// SPDX-License-Identifier: Apache-2.0
#include "sim/replicas.h"

#include "common/check.h"
#include "sim/batches.h"
#include "sim/check/once.h"
#include "sim/check/undone.h"
#include "sim/faults/allocations.h"
#include "sim/faults/plants.h"
#include "sim/faults/splits.h"
#include "sim/gateway/proxy.h"

#include <stdlib.h>

static const uint64_t ms = UINT64_C(1000000);

uint8_t replicas_own_first(const struct replicas *c)
{
    return (uint8_t)(FIRST_CLIENT + c->clients_n);
}

/* ---- maps of clients ---- */

void replicas_take_map(struct run *r, uint8_t client, uint64_t epoch)
{
    struct end *e = &replicas_of(r)->ends[client];
    struct core_map map = {.groups_n = 0};
    const struct cluster *k;

    if (r->swarm.groups_n == 0 || epoch <= e->epoch) {
        return;
    }
    k = registrar_config(r, epoch);
    map.groups_n = k->groups_n;
    if (e->epoch != 0 && k->groups_n != core_groups(e->core)) {
        splits_end_sessions(r, client);
    }
    for (uint32_t g = 0; g < map.groups_n; g++) {
        for (uint32_t i = 0; i < k->members_n; i++) {
            map.at[g] |= (k->groups[g].voters >> i & 1) << registrar_host(k->members[i].node);
        }
    }
    e->epoch = epoch;
    core_set_map(e->core, r->world.now_ns, &map);
    replicas_pump(r, client);
}

void replicas_spread_map(struct run *r, uint64_t epoch)
{
    const struct replicas *c = replicas_of(r);

    for (uint8_t i = FIRST_CLIENT; r->swarm.groups_n != 0 && i < c->ends_n; i++) {
        uint64_t within = (r->healed ? 5 : 200) * ms;

        if (c->ends[i].epoch < epoch && (r->healed || prng_chance(&r->faults, 1, 8))) {
            world_push(&r->world, r->world.now_ns + prng_below(&r->faults, within), EVENT_MAP, i,
                       (uint32_t)epoch, NULL);
        }
    }
}

/* ---- endpoints ---- */

uint64_t replicas_clock(const struct run *r, uint8_t end)
{
    return is_process(end) ? run_clock(r, replicas_of(r)->ends[end].host) : r->world.now_ns;
}

static bool transmit(const struct run *r, struct end *e, uint64_t now_ns, struct abi_addr *ret_addr,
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

    while (transmit(r, e, replicas_clock(r, end), &addr, &n)) {
        uint8_t to = (uint8_t)addr.port;

        if (txn_load_is_cut(r, end, c->host_of[to])) {
            continue;
        }
        (had_session(c, end, to) ? datagrams_send : datagrams_send_astray)(
            r, &c->datagrams, end, to, (struct bytes){.p = c->buffer, .n = n});
    }
}

void replicas_pump(struct run *r, uint8_t end)
{
    struct replicas *c = replicas_of(r);
    struct end *e = &c->ends[end];
    struct core_completion done;
    uint64_t deadline;

    do {
        send_all(r, c, end);
    } while (txn_load_serve(r, end));
    greed_serve(r, end);
    if (e->core != NULL) {
        while (core_take(e->core, &done)) {
            if (proxy_takes_completion(&done)) {
                continue;
            }
            disks_check_outcome(r, done.op, done.status);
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
    deadline =
        e->replica != NULL ? run_due(r, e->host, shards_deadline(e)) : core_deadline(e->core);
    if (deadline < e->timer_at_ns) {
        e->timer_at_ns = deadline;
        world_push(&r->world, deadline, EVENT_TICK, end, 0, NULL);
    }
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
        shards_receive(e, replicas_clock(r, end), view, from);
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
    if (!is_process(end)) {
        return true;
    }
    until = at->is_ghost ? 0 : r->paused_until_ns[at->host];
    until = at->asleep_until_ns > until ? at->asleep_until_ns : until;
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
    core_set_level(c->ends[end].core, once_client_level(r, end));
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

    return e == NULL ? NULL
                     : replica_group_store(
                           shards_of_group(r, e, group),
                           splits_group(r, group, registrar_config(r, e->epoch)->groups_n));
}

static struct heap *heap_of(struct run *r, uint8_t host)
{
    const struct replicas *c = r->cluster;

    return c->runs[host] == NOBODY ? NULL : c->ends[c->runs[host]].heap;
}

static uint64_t divergences(struct run *r, uint8_t host)
{
    const struct replica *at = member_at(r->cluster, host);
    struct replica_report report;

    if (at == NULL) {
        return 0;
    }
    replica_report(at, &report);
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

static void open_client(struct run *r, struct replicas *c, uint8_t end)
{
    uint8_t own = replicas_own_first(c);
    uint32_t scattered = r->swarm.scattered ? end % (c->hosts_n + 1U) : 0;
    uint32_t prefer = end < own ? scattered : end - own + 1U;
    bool has_txns =
        (end >= FIRST_CLIENT + r->swarm.clients_n || r->swarm.txn.clients_n == 0) && end < own;
    bool do_clocks_agree = r->swarm.txn.clients_n == 0 && r->swarm.true_clocks_n != 0;
    /* A snapshot asks all voters of all parts at once. */
    uint32_t in_flight = r->swarm.txn.view_chance != 0 ? 64 : 16;
    struct end *e = &c->ends[end];
    struct core_config config = {
        .aead = c->aead,
        .nodes_n = c->hosts_n,
        .shards_n = run_shards(r),
        .datagram_bytes = r->swarm.datagram_bytes,
        .value_max = r->swarm.value_limit,
        .extends_timeouts = r->swarm.paths.extends_timeouts,
        .in_flight_max = r->swarm.in_flight_max != 0 ? r->swarm.in_flight_max : in_flight,
        .prefer = prefer,
        .looks = prefer == 0 && r->swarm.looks,
        .probes = prefer == 0 && r->swarm.looks,
        .always_relays = r->swarm.relays,
        .day_offset_ns = do_clocks_agree ? 0 : 1000 * ms * (end % 3U),
        .inner_max = has_txns ? r->swarm.txn.inner_max : 0,
        .seed = r->seed + end + r->world.now_ns};

    if (r->swarm.groups_n != 0) { /* without, as runs were drawn before there were groups */
        memcpy(config.cluster, run_cluster_id, sizeof(config.cluster));
    }
    replicas_open_heap(e,
                       r->swarm.client_heap_bytes != 0 ? r->swarm.client_heap_bytes : CLIENT_HEAP);
    c->host_of[end] = RUN_CLIENT;
    config.heap = e->heap;
    allocations_pause(true);
    CHECK(core_init(&config, &e->core) == OK);
    allocations_pause(false);
    core_set_level(e->core, once_client_level(r, end));
    core_plant(e->core, r->client_plants);
}

void replicas_replace_client(struct run *r, uint8_t end)
{
    struct replicas *c = replicas_of(r);
    struct end *e = &c->ends[end];
    uint64_t epoch = e->epoch;

    core_fini(e->core);
    replicas_close_heap(e);
    sessions_drop(r, end, false);
    *e = (struct end){0};
    open_client(r, c, end);
    world_push(&r->world, r->world.now_ns, EVENT_MAP, end, (uint32_t)epoch, NULL);
    for (uint8_t host = 0; host < c->hosts_n; host++) {
        if (c->runs[host] != NOBODY) {
            world_push(&r->world, r->world.now_ns + prng_below(&r->faults, 20 * ms), EVENT_OPEN,
                       c->runs[host], end, NULL);
        }
    }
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
    c->clients_n = (uint8_t)(r->swarm.clients_n + r->swarm.txn.clients_n +
                             (r->swarm.greed != GREED_NONE ? GREED_CLIENTS : 0));
    own = replicas_own_first(c);
    c->ends_n = (uint8_t)(own + c->hosts_n);
    memset(c->runs, NOBODY, sizeof(c->runs));
    datagrams_open(&c->datagrams, EVENT_DATAGRAM, c->ends_n, c->host_of);
    for (uint8_t i = FIRST_CLIENT; i < c->ends_n; i++) {
        open_client(r, c, i);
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
    greed_open(r);
}

static void close_cluster(struct run *r)
{
    struct replicas *c = r->cluster;

    undone_excuse(r);
    txn_load_close(r);
    for (uint8_t i = 0; i < c->ends_n; i++) {
        if (is_process(i) && is_alive(c, i)) {
            process_end(r, i, false);
        } else if (!is_process(i)) {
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
