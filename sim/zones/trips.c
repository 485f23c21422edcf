// SPDX-License-Identifier: Apache-2.0
#include "sim/zones/trips.h"

#include "client/txn/txn.h"
#include "common/check.h"
#include "sim/replicas.h"

#include <stdlib.h>

static const uint64_t us = UINT64_C(1000), ms = UINT64_C(1000000);

/* Has one operation in flight at a time. */
struct worker {
    struct txn *txn;
    uint64_t began_ns, due_ns;
    uint32_t number, gets_n;
    bool is_busy;
};

struct trips {
    struct run *r;
    struct txns *txns[TRIPS_CLIENTS_MAX];
    struct proxy *proxies[TRIPS_CLIENTS_MAX];
    struct worker workers[TRIPS_CLIENTS_MAX * TRIPS_DEPTH_MAX];
    struct trips_listener listener;
    struct trips_load load;
    struct trips_result result;
    uint32_t begun_n, ended_n;
    uint64_t *took_ns;
    uint8_t *value;
};

struct swarm trips_swarm(uint8_t nodes_n, uint64_t rtt_ns)
{
    struct swarm s = {.limits = ABD_LIMITS,
                      .value_limit = VALUE_MAX_DEFAULT,
                      .hedge_ns = 2 * ms,
                      .lazy_ns = REPLICA_LAZY_NS,
                      .delay_min_ns = 2 * us,
                      .delay_max_ns = 2 * us,
                      .heap_bytes = (size_t)128 << 20,
                      .arena_bytes = (size_t)128 << 20,
                      .client_heap_bytes = (size_t)128 << 20,
                      .in_flight_max = TRIPS_DEPTH_MAX,
                      .clients_n = 1,
                      .keys_n = 1,
                      .ops_max = OPS_MAX,
                      .datagram_bytes = DATAGRAM_DEFAULT,
                      .nodes_n = nodes_n,
                      .hosts_n = nodes_n,
                      .looks = true,
                      .all_named = true,
                      .txn.inner_max = 4 * TRIPS_DEPTH_MAX};

    zones_init(&s.zones, nodes_n, rtt_ns);
    return s;
}

static struct end *client_at(const struct trips *t, uint32_t client)
{
    return &replicas_of(t->r)->ends[FIRST_CLIENT + client];
}

/* The world moves only from event to event. A tick that is not due does nothing. */
void trips_wake_at(struct trips *t, uint64_t at_ns)
{
    world_push(&t->r->world, at_ns, EVENT_TICK, FIRST_CLIENT, 0, NULL);
}

static void end(struct trips *t, struct worker *w, bool has_failed)
{
    t->took_ns[t->ended_n++] = t->r->world.now_ns - w->began_ns;
    t->result.failed_n += has_failed;
    w->is_busy = false;
    w->due_ns = t->r->world.now_ns + t->load.pause_ns;
    trips_wake_at(t, w->due_ns);
}

static void on_answer(struct run *r, size_t user, enum err status, struct bytes value)
{
    struct trips *t = (struct trips *)r->story;

    if (t->listener.answer != NULL) {
        t->listener.answer(t->listener.context, user, status, value);
    } else {
        end(t, &t->workers[user], status != OK && status != ERR_NOT_FOUND);
    }
}

void trips_submit(struct trips *t, uint32_t client, const struct core_request *request,
                  struct trips_listener listener)
{
    t->listener = listener;
    CHECK(core_submit(client_at(t, client)->core, t->r->world.now_ns, request) == OK);
    replicas_pump(t->r, (uint8_t)(FIRST_CLIENT + client));
}

static struct bytes key_of(const struct trips *t, uint32_t number, uint8_t to[static 4])
{
    number %= t->load.keys_n;
    to[0] = (uint8_t)"kkct"[t->load.op];
    to[1] = (uint8_t)(number >> 16);
    to[2] = (uint8_t)(number >> 8);
    to[3] = (uint8_t)number;
    return (struct bytes){to, 4};
}

/* ---- transfers ---- */

static void begin_transfer(struct trips *t, size_t user)
{
    struct worker *w = &t->workers[user];
    struct txn *before = w->txn;
    const struct txn_options o = {
        .timeout_ms = t->load.timeout_ms, .after = before, .is_for_update = t->load.is_for_update};
    uint8_t key[4];

    CHECK(txn_begin(t->txns[user / TRIPS_DEPTH_MAX], t->r->world.now_ns, &o, &w->txn) == OK);
    txn_read_near(w->txn, t->load.reads_near && before == NULL);
    if (before != NULL) {
        txn_free(before);
    }
    for (w->gets_n = 0; w->gets_n < 2; w->gets_n++) {
        CHECK(txn_get(w->txn, key_of(t, 2 * w->number + w->gets_n, key), false, user) == OK);
    }
}

static enum err commit_transfer(struct trips *t, size_t user)
{
    struct worker *w = &t->workers[user];
    uint8_t key[4];

    for (uint32_t i = 0; i < 2; i++) {
        const struct bytes k = key_of(t, 2 * w->number + i, key);

        TRY(txn_write(w->txn, &(struct txn_write){.key = k, .value = k}));
    }
    return txn_commit(w->txn, t->r->world.now_ns, user);
}

static void on_event(struct trips *t, const struct txn_event *e)
{
    struct worker *w = &t->workers[e->user];
    enum err err = e->status;

    if (e->kind == TXN_GOT && (--w->gets_n != 0 || (err = commit_transfer(t, e->user)) == OK)) {
        return;
    }
    if (err == ERR_CONFLICT) {
        t->result.conflicts_n++;
        begin_transfer(t, e->user);
        return;
    }
    txn_free(w->txn);
    w->txn = NULL;
    end(t, w, err != OK);
}

/* ---- the load ---- */

static void begin(struct trips *t, size_t user)
{
    struct worker *w = &t->workers[user];
    struct core_request q = {.op = CLIENT_GET, .timeout_ms = t->load.timeout_ms, .user = user};
    uint8_t key[4];

    *w = (struct worker){.began_ns = t->r->world.now_ns, .number = t->begun_n++, .is_busy = true};
    if (t->load.draws_keys) {
        w->number = (uint32_t)prng_below(&t->r->work, t->load.keys_n);
    }
    if (t->load.op == TRIPS_TRANSFER) {
        begin_transfer(t, user);
        return;
    }
    q.key = key_of(t, w->number, key);
    if (t->load.op == TRIPS_PUT && (!t->load.is_half_gets || t->begun_n % 2 == 0)) {
        q.op = CLIENT_PUT;
        q.value = (struct bytes){t->value, t->load.value_bytes};
    } else if (t->load.op == TRIPS_INCR) {
        q.op = CLIENT_RMW;
        q.rmw = CLIENT_RMW_INCR;
        q.delta = 1;
    }
    CHECK(core_submit(client_at(t, (uint32_t)user / TRIPS_DEPTH_MAX)->core, w->began_ns, &q) == OK);
}

/* Returns whether the client has something new to send. */
static bool serve(struct trips *t, uint32_t client)
{
    struct txns *x = t->txns[client];
    struct txn_event e;
    bool has_acted = false;

    for (size_t i = 0; i < t->load.depth && t->begun_n < t->load.ops_n; i++) {
        const size_t user = (size_t)client * TRIPS_DEPTH_MAX + i;

        if (!t->workers[user].is_busy && t->workers[user].due_ns <= t->r->world.now_ns) {
            begin(t, user);
            has_acted = true;
        }
    }
    for (; txns_step_is_due(x) || txns_have_event(x); has_acted = true) {
        txns_step(x, t->r->world.now_ns);
        while (txns_take(x, &e)) {
            on_event(t, &e);
        }
    }
    return has_acted;
}

static void serve_all(struct trips *t)
{
    for (uint32_t client = 0; client < t->r->swarm.clients_n; client++) {
        while (t->txns[client] != NULL && serve(t, client)) {
            replicas_pump(t->r, (uint8_t)(FIRST_CLIENT + client));
        }
    }
}

/* All that arrives at one moment is taken before the clients act, as a poll would take it. */
static void step(struct trips *t)
{
    const struct world *w = &t->r->world;

    do {
        run_step(t->r);
    } while (w->n > 0 && w->heap[0].at_ns == w->now_ns);
    serve_all(t);
    CHECK(t->r->verdict == VERDICT_HELD);
}

struct proxy *trips_gateway(struct trips *t, uint32_t client, struct proxy_config config)
{
    txns_fini(t->txns[client]);
    t->txns[client] = NULL;
    config.end = (uint8_t)(FIRST_CLIENT + client);
    config.seed += client;
    t->proxies[client] = proxy_open(t->r, &config);
    return t->proxies[client];
}

void trips_kill_gateway(struct trips *t, uint32_t client)
{
    proxy_close(t->proxies[client]);
    t->proxies[client] = NULL;
    replicas_replace_client(t->r, (uint8_t)(FIRST_CLIENT + client));
}

uint8_t trips_lend(struct trips *t, uint32_t client)
{
    txns_fini(t->txns[client]);
    t->txns[client] = NULL;
    client_at(t, client)->is_lent = true;
    return (uint8_t)(FIRST_CLIENT + client);
}

void trips_step(struct trips *t)
{
    serve_all(t);
    step(t);
}

void trips_pass(struct trips *t, uint64_t ns)
{
    const uint64_t until_ns = t->r->world.now_ns + ns;

    trips_wake_at(t, until_ns);
    while (t->r->world.now_ns < until_ns) {
        step(t);
    }
}

static int compare_times(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

struct trips_result trips_load(struct trips *t, struct trips_load load)
{
    const uint64_t began_ns = t->r->world.now_ns, sent_n = replicas_of(t->r)->datagrams.n;
    struct trips_result *result = &t->result;

    load.keys_n = load.keys_n != 0 ? load.keys_n : 32;
    load.depth = load.depth != 0 ? load.depth : 1;
    load.timeout_ms = load.timeout_ms != 0 ? load.timeout_ms : 5000;
    t->load = load;
    t->begun_n = t->ended_n = 0;
    t->took_ns = calloc(load.ops_n, sizeof(*t->took_ns));
    t->value = calloc(1, load.value_bytes + 1);
    *result = (struct trips_result){0};
    CHECK(load.ops_n > 0 && load.depth <= TRIPS_DEPTH_MAX);
    CHECK(t->took_ns != NULL && t->value != NULL);
    trips_wake_at(t, began_ns);
    while (t->ended_n < load.ops_n) {
        step(t);
    }
    qsort(t->took_ns, load.ops_n, sizeof(*t->took_ns), compare_times);
    result->least_ns = t->took_ns[0];
    result->p50_ns = t->took_ns[(load.ops_n - 1) / 2];
    result->p90_ns = t->took_ns[(load.ops_n * 9 - 1) / 10];
    result->most_ns = t->took_ns[load.ops_n - 1];
    result->total_ns = t->r->world.now_ns - began_ns;
    result->datagrams = replicas_of(t->r)->datagrams.n - sent_n;
    free(t->took_ns);
    free(t->value);
    return *result;
}

/* ---- life ---- */

struct trips *trips_open(const struct swarm *s, uint64_t seed)
{
    return trips_open_planted(s, seed, 0);
}

struct trips *trips_open_planted(const struct swarm *s, uint64_t seed, uint64_t plants)
{
    struct trips *t = calloc(1, sizeof(*t));

    CHECK(t != NULL && s->clients_n <= TRIPS_CLIENTS_MAX);
    t->r = run_begin(&(struct run_spec){.seed = seed, .level = LEVEL_REPLICA, .plants = plants}, s);
    t->r->healed = true;
    t->r->story = (struct story *)t;
    t->r->story_answer = on_answer;
    for (uint32_t i = 0; i < s->clients_n; i++) {
        const struct end *e = client_at(t, i);

        CHECK(txns_init(&(struct txns_config){e->core, e->heap, {(uint8_t)i}}, &t->txns[i]) == OK);
    }
    trips_pass(t, 2000 * ms);
    return t;
}

struct run *trips_run(struct trips *t)
{
    return t->r;
}

void trips_close(struct trips *t)
{
    for (uint32_t i = 0; i < t->r->swarm.clients_n; i++) {
        if (t->proxies[i] != NULL) {
            proxy_close(t->proxies[i]);
        }
        txns_fini(t->txns[i]);
    }
    t->r->ops->close(t->r);
    run_end(t->r);
    free(t);
}
