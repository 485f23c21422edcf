// SPDX-License-Identifier: Apache-2.0
#include "sim/txn/txn_load.h"

#include "sim/check/once.h"
#include "sim/gateway/objects.h"
#include "sim/gateway/pipelines.h"
#include "sim/gateway/proxy.h"
#include "sim/grow.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"
#include "sim/txn/txn_channels.h"
#include "sim/txn/txn_rights.h"
#include "sim/txn/txn_snapshots.h"
#include "sim/txn/txn_watches.h"

static const uint64_t ms = UINT64_C(1000000);

enum {
    SWEEP_TIMEOUT_MS = 20000,
    FINAL_TRIES = 3,
    CHEATS_PER_JOB = 4,
    /* Under contention each other worker may finish so many later jobs while one job waits. */
    OVERTAKINGS_MAX = 3,
};

/* The field `a` of EVENT_TXN; `b` is a worker, a client or a key. */
enum { NEXT_JOB, VANISH, WAKE, BLACKOUT, CHEAT, TICK, WATCH };

/* The liveness phase, all through the first worker but for the read without the right to write. */
enum stage {
    STAGE_JOBS,
    STAGE_WATCHES, /* before any read has repaired something */
    STAGE_CHANNELS,
    STAGE_READ_ONLY,
    STAGE_READ,
    STAGE_EXPIRE,
    STAGE_WRITE,
    STAGE_LISTS,
    STAGE_SWEEP,
    STAGE_REREAD,
    STAGE_SNAPSHOT,
    STAGE_DONE
};

struct txn_load {
    struct prng prng;
    struct txn_log log;
    struct txn_rights rights;
    struct txn_snapshots snapshots;
    struct txn_watches watches[TXN_CLIENTS_MAX];
    struct txn_client clients[TXN_CLIENTS_MAX];
    struct worker workers[TXN_WORKERS_MAX];
    uint32_t turn[TXN_WORKERS_MAX], overtaken_n[TXN_WORKERS_MAX]; /* Of each worker's job. */
    uint32_t started_n, tries_n;
    struct objects_end lists;
    enum stage stage;
};

static void schedule(struct run *r, uint64_t within_ns, uint32_t what, uint64_t whom)
{
    world_push(&r->world, r->world.now_ns + 1 + prng_below(&r->txn->prng, within_ns), EVENT_TXN,
               what, (uint32_t)whom, NULL);
}

/* ---- clients ---- */

static void take_replies(struct run *r, struct proxy *gateway);

static void open_engine(struct run *r, struct txn_client *client)
{
    const struct end *e = &replicas_of(r)->ends[client->end];
    struct txns_config config = {.core = e->core, .heap = e->heap};

    for (size_t i = 0; i < sizeof(config.secret); i++) {
        config.secret[i] = (uint8_t)prng_u64(&r->txn->prng);
    }
    client->core = e->core;
    CHECK(txns_init(&config, &client->engine) == OK);
    if (r->swarm.txn.window != 0) {
        txns_scale(client->engine, r->swarm.txn.window, r->swarm.txn.heartbeat_ns);
    }
    if (r->swarm.txn.clears_records) {
        txns_retire(client->engine);
    }
    if (r->swarm.txn.publishes) {
        txn_channels_open(r, client, prng_u64(&r->txn->prng));
    }
    if (r->swarm.txn.gateway_chance != 0) {
        client->proxy = pipelines_open_gateway(r, (uint32_t)(client - r->txn->clients),
                                               prng_u64(&r->txn->prng), take_replies);
    }
}

static void close_engine(const struct txn_client *client)
{
    if (client->proxy != NULL) {
        proxy_close(client->proxy);
    }
    txn_channels_close(client);
    txns_fini(client->engine);
}

/* The client's process dies without a word, and another one starts. */
static void vanish(struct run *r, struct txn_client *client)
{
    struct txn_load *l = r->txn;

    trace_event(&r->trace, r->world.now_ns, "vanish", client->end, 0, 0);
    reach_mark("dead client");
    for (struct worker *w = l->workers; w < l->workers + r->swarm.txn.workers_n; w++) {
        if (w->client == client && w->is_busy) {
            if (w->pipeline == NULL && w->object_replies_n == 0) {
                txn_log_abandon(r, w->log, w->entry);
            }
            pipelines_drop(w);
            w->object_replies_n = 0;
            w->is_busy = false;
            schedule(r, 2 * r->swarm.txn.think_ns, NEXT_JOB, w->user);
        }
    }
    txn_snapshots_drop(&l->snapshots, (uint32_t)(client - l->clients));
    l->watches[client - l->clients] = (struct txn_watches){0};
    close_engine(client);
    replicas_replace_client(r, client->end);
    if (client->proxy != NULL) {
        replicas_replace_client(r, (uint8_t)(replicas_gateways_first(r) + (client - l->clients)));
    }
    open_engine(r, client);
}

static void sweep(const struct txn_client *client, uint32_t timeout_ms)
{
    enum err err = txns_sweep(client->engine, true, timeout_ms, 0);

    CHECK(err == OK || err == ERR_BUSY);
}

static void begin_snapshot(struct run *r, struct txn_client *client)
{
    txn_snapshots_begin(r, &r->txn->snapshots, (uint32_t)(client - r->txn->clients), client);
}

static bool serve_snapshot(struct run *r, const struct txn_client *client)
{
    const uint32_t taker = (uint32_t)(client - r->txn->clients);
    uint64_t wake_ns;
    bool has_sent = txn_snapshots_serve(&r->txn->snapshots, taker, &wake_ns);

    if (wake_ns != 0) {
        world_push(&r->world, wake_ns, EVENT_TXN, WAKE, taker, NULL);
    }
    return has_sent;
}

/* ---- workers ---- */

/* TXN-13, TXN-14: every transaction commits, and roughly in the order of age. */
static void judge_progress(struct run *r, const struct worker *w)
{
    struct txn_load *l = r->txn;
    uint32_t n = r->swarm.txn.workers_n;

    if (w->status != OK) {
        run_fault(r, VERDICT_NOT_LIVE, "T%zu ended %s in a sound network", w->entry,
                  err_name(w->status));
    }
    for (uint32_t i = 0; i < n; i++) {
        if (l->workers[i].is_busy && l->turn[i] < l->turn[w->user] &&
            ++l->overtaken_n[i] > OVERTAKINGS_MAX * n) {
            run_fault(r, VERDICT_NOT_LIVE,
                      "T%zu starves: %u younger transactions committed during its %u restarts",
                      l->workers[i].entry, l->overtaken_n[i], l->workers[i].restarts_n);
        }
    }
}

static void after_step(struct run *r, const struct worker *w)
{
    if (w->is_busy) {
        return;
    }
    /* These belong to single steps, and an application could make nothing of them. */
    if (w->status == ERR_INTENT || w->status == ERR_MISMATCH || w->status == ERR_NOT_FOUND ||
        w->status == ERR_MALFORMED) {
        run_fault(r, VERDICT_WRONG, "T%zu ended %s", w->entry, err_name(w->status));
    }
    if (r->swarm.txn.contends) {
        judge_progress(r, w);
    }
    if (r->swarm.txn.blackout_chance != 0 && w->status == OK && !w->job.is_plain &&
        prng_chance(&r->txn->prng, r->swarm.txn.blackout_chance, 1000)) {
        schedule(r, r->swarm.txn.think_ns, BLACKOUT, prng_below(&r->txn->prng, r->swarm.hosts_n));
    }
    schedule(r, 2 * r->swarm.txn.think_ns, NEXT_JOB, w->user);
}

static void next_job(struct run *r, struct worker *w)
{
    const struct txn_swarm *t = &r->swarm.txn;
    struct txn_load *l = r->txn;
    bool covers = t->covers_intents && w->user == t->workers_n - 1;

    if (covers && !job_draw_cover(r, &l->prng, &w->job)) {
        schedule(r, 3 * r->swarm.delay_max_ns, NEXT_JOB, w->user);
        return;
    }
    l->turn[w->user] = l->started_n++;
    l->overtaken_n[w->user] = 0;
    if (prng_chance(&l->prng, t->vanish_chance, 1000)) {
        schedule(r, 20 * r->swarm.delay_max_ns, VANISH, w->user % t->clients_n);
    }
    if (prng_chance(&l->prng, t->sweep_chance, 1000)) {
        sweep(w->client, r->swarm.timeout_ms_max);
    }
    if (t->view_chance != 0 && prng_chance(&l->prng, t->view_chance, 1000)) {
        begin_snapshot(r, w->client);
    }
    if (t->watch_chance != 0 && prng_chance(&l->prng, t->watch_chance, 1000)) {
        txn_watches_change(r, &l->watches[w->client - l->clients], w->client->core, &l->prng);
    }
    for (int i = 0; t->has_rights && i < CHEATS_PER_JOB; i++) {
        schedule(r, 20 * r->swarm.delay_max_ns, CHEAT, prng_below(&l->prng, t->keys_n));
    }
    txn_channels_publish(w->client);
    once_interrupt(r, w->client->end);
    if (objects_are_drawn(r)) {
        objects_send(w, &l->prng);
    } else if (t->gateway_chance != 0 && prng_chance(&l->prng, t->gateway_chance, 1000)) {
        pipelines_send(w, &l->prng);
    } else {
        if (!covers) {
            job_draw(&r->swarm, &l->prng, w->user, &w->job);
            if (r->swarm.txn.stays_in_group && !w->job.is_read_only &&
                prng_chance(&l->prng, 3, 4)) {
                job_keep_in_group(r, &w->job);
            }
        }
        job_start(w);
    }
    after_step(r, w);
    replicas_pump(r, w->client->end);
}

bool txn_load_has_jobs(const struct run *r)
{
    return r->txn != NULL && r->txn->started_n < r->swarm.txn.jobs_n;
}

void txn_load_event(struct run *r, const struct event *e)
{
    if (e->a == NEXT_JOB && txn_load_has_jobs(r)) {
        next_job(r, &r->txn->workers[e->b]);
    } else if (e->a == VANISH && !r->healed) {
        vanish(r, &r->txn->clients[e->b]);
    } else if (e->a == BLACKOUT && !r->healed) {
        r->ops->restart(r, (uint8_t)e->b);
    } else if (e->a == WAKE) {
        replicas_pump(r, r->txn->clients[e->b].end);
    } else if (e->a == CHEAT) {
        const struct txn_client *cheat = &r->txn->clients[TXN_CHEAT];

        txn_cheat(r, &r->txn->rights, cheat, e->b, prng_u64(&r->txn->prng));
        replicas_pump(r, cheat->end);
    } else if (e->a == TICK && r->txn->stage <= STAGE_LISTS) {
        replicas_pump(r, r->txn->clients[e->b].end);
        schedule(r, 2 * ms * OBJECTS_SWEEP_MS, TICK, e->b);
    } else if (e->a == WATCH) {
        txn_watch_stores(r, &r->txn->rights);
        schedule(r, 500 * ms, WATCH, 0);
    }
}

/* Stretches the moment between two steps of a commit, often beyond the patience of others. */
static bool is_stalled(struct run *r, struct txn_client *client)
{
    const struct txn_swarm *t = &r->swarm.txn;
    struct txn_load *l = r->txn;
    uint64_t now_ns = r->world.now_ns;

    if (now_ns <= client->stalled_until_ns || r->healed ||
        (t->moves_token && client == l->clients)) {
        return now_ns < client->stalled_until_ns;
    }
    if (client->cut_until_ns < now_ns && prng_chance(&l->prng, t->cut_chance, 1000)) {
        client->cut_hosts = 1U << prng_below(&l->prng, r->swarm.hosts_n);
        client->cut_until_ns = now_ns + prng_below(&l->prng, 200 * ms);
    }
    if (prng_chance(&l->prng, t->stall_chance, 1000)) {
        client->stalled_until_ns = now_ns + prng_below(&l->prng, t->stall_ns);
        world_push(&r->world, client->stalled_until_ns, EVENT_TXN, WAKE,
                   (uint32_t)(client - l->clients), NULL);
    }
    return now_ns < client->stalled_until_ns;
}

static struct txn_client *client_at(const struct run *r, uint8_t end)
{
    uint32_t place = (uint32_t)end - FIRST_CLIENT - r->swarm.clients_n;

    return r->txn != NULL && place < r->swarm.txn.clients_n ? &r->txn->clients[place] : NULL;
}

struct access txn_load_rights(const struct run *r, uint8_t end)
{
    uint32_t place = (uint32_t)end - FIRST_CLIENT - r->swarm.clients_n;

    return txn_rights_of(r->swarm.txn.has_rights && place < r->swarm.txn.clients_n ? place : 0);
}

bool txn_load_is_cut(const struct run *r, uint8_t end, uint8_t host)
{
    const struct txn_client *client = client_at(r, end);

    return client != NULL && host < NODES_MAX && (client->cut_hosts >> host & 1) != 0 &&
           r->world.now_ns < client->cut_until_ns;
}

static struct worker *worker_of(struct run *r, uint64_t user)
{
    CHECK(user < TXN_WORKERS_MAX && r->txn->workers[user].is_busy);
    return &r->txn->workers[user];
}

static void take_replies(struct run *r, struct proxy *gateway)
{
    for (struct worker *w = r->txn->workers; w < r->txn->workers + r->swarm.txn.workers_n; w++) {
        if (w->client->proxy == gateway &&
            (w->pipeline != NULL ? pipelines_receive(w)
                                 : w->object_replies_n != 0 && objects_receive(w))) {
            after_step(r, w);
        }
    }
}

bool txn_load_serve(struct run *r, uint8_t end)
{
    struct txn_client *client = client_at(r, end);
    struct core_completion done;
    struct txn_watches *watches;
    struct txn_event event;

    if (client == NULL) {
        return false;
    }
    watches = &r->txn->watches[client - r->txn->clients];
    for (bool served = false;; served = true) {
        if (core_take(client->core, &done) || core_take_batch(client->core, &done)) {
            if (done.op == CLIENT_VIEW) {
                txn_snapshots_complete(&r->txn->snapshots, (uint32_t)(client - r->txn->clients),
                                       &done);
                continue;
            }
            if (txn_watches_take(watches, &done) ||
                txn_cheat_takes(r, &r->txn->rights, client, &done)) {
                continue;
            }
            if (r->swarm.txn.moves_token) { /* Time passes between the pages of a scan, too. */
                client->cut_hosts = UINT32_MAX;
                client->cut_until_ns =
                    r->world.now_ns + prng_below(&r->txn->prng, r->swarm.txn.stall_ns);
            }
            job_on_completion(worker_of(r, done.user), &done);
            after_step(r, &r->txn->workers[done.user]);
        } else if (txns_take(client->engine, &event)) {
            if (event.kind != TXN_SWEPT) {
                job_on_event(worker_of(r, event.user), &event);
                after_step(r, &r->txn->workers[event.user]);
            }
        } else if (txns_step_is_due(client->engine) && !is_stalled(r, client)) {
            txns_step(client->engine, r->world.now_ns);
            if (r->swarm.txn.steps_end) { /* Each client has one worker then. */
                txn_watch_worker(r, &r->txn->rights, &r->txn->workers[client - r->txn->clients]);
            }
        } else if (!txn_channels_serve(r, client) &&
                   (r->swarm.txn.watch_chance == 0 ||
                    !txn_watches_serve(r, watches, client->core, &r->txn->log))) {
            return serve_snapshot(r, client) || served;
        }
    }
}

/* ---- the liveness phase ---- */

static bool is_quiet(const struct run *r)
{
    bool quiet = txn_snapshots_are_idle(&r->txn->snapshots);

    for (uint32_t i = 0; i < r->swarm.txn.workers_n; i++) {
        const struct txn_client *client = r->txn->workers[i].client;

        quiet = quiet && !r->txn->workers[i].is_busy && txns_are_idle(client->engine) &&
                (client->proxy == NULL || proxy_is_idle(client->proxy));
    }
    return quiet;
}

/* Each of these returns whether its stage is over, and otherwise makes another try. */
static bool try_all_keys(struct run *r, uint32_t worker, enum action_kind kind)
{
    struct txn_load *l = r->txn;
    struct worker *w = &l->workers[worker];
    const bool lacks_span = r->swarm.lacks_spare_spans && w->status == ERR_HOST_MEMORY;
    const bool may_fail =
        run_may_stay_broken(r) || (r->swarm.tight && (kind != ACTION_GET || lacks_span));

    if (l->tries_n != 0 && (w->status == OK || may_fail)) {
        return true;
    }
    /* At each key, placing may finish a plain write whose outcome was unknown (RMW-8). */
    if (l->tries_n >= FINAL_TRIES + (w->status == ERR_CONFLICT ? r->swarm.txn.keys_n : 0)) {
        run_fault(r, VERDICT_NOT_LIVE, "T%zu ended %s after the network healed", w->entry,
                  err_name(w->status));
    }
    job_for_all_keys(&r->swarm, kind, &w->job);
    w->job.is_eager = true;
    w->job.is_repeated = l->tries_n != 0 && w->status == ERR_CONFLICT;
    job_start(w);
    replicas_pump(r, w->client->end);
    return false;
}

/* TXN-12: one sweep notes the records, and the next removes them. */
static bool try_to_clear(struct run *r)
{
    struct txn_load *l = r->txn;

    if (run_may_stay_broken(r) ||
        (l->tries_n != 0 && txns_records_left(l->clients[0].engine) == 0)) {
        return true;
    }
    /* A scan asks only a majority. So each voter can show records that no earlier sweep has seen,
     * if their creation has reached only a minority. */
    if (l->tries_n > (uint32_t)FINAL_TRIES + r->swarm.nodes_n) {
        run_fault(r, VERDICT_NOT_LIVE, "records stay after %u sweeps", l->tries_n);
    }
    for (uint32_t i = 0; r->swarm.txn.gateway_chance != 0 && i < r->swarm.txn.clients_n; i++) {
        proxy_retire_records(l->clients[i].proxy);
    }
    txns_retire(l->clients[1].engine);
    replicas_pump(r, l->clients[1].end);
    sweep(&l->clients[0], SWEEP_TIMEOUT_MS);
    return false;
}

static bool try_snapshot(struct run *r)
{
    struct txn_load *l = r->txn;

    /* A split, which may come late, ends the views. */
    if (l->tries_n != 0 && l->snapshots.failure != OK && !run_may_stay_broken(r) &&
        !r->swarm.tight && r->swarm.groups_first == 0) {
        run_fault(r, VERDICT_NOT_LIVE, "a snapshot ended %s after the network healed",
                  err_name(l->snapshots.failure));
    }
    if (l->tries_n != 0 || r->swarm.txn.view_chance == 0) {
        return true;
    }
    begin_snapshot(r, &l->clients[0]);
    return false;
}

static bool are_watches_current(struct run *r)
{
    for (uint32_t i = 0; i < r->swarm.txn.clients_n && !run_may_stay_broken(r); i++) {
        if (!txn_watches_are_current(r, &r->txn->watches[i])) {
            return r->swarm.tight; /* A full replica may have no room for a feed. */
        }
    }
    return true;
}

static bool try_stage(struct run *r)
{
    switch (r->txn->stage) {
    case STAGE_WATCHES:
        return are_watches_current(r);
    case STAGE_CHANNELS:
        return txn_channels_are_live(r, r->txn->clients);
    case STAGE_READ_ONLY: /* TXN-19 */
        return !r->swarm.txn.has_rights || try_all_keys(r, TXN_READER, ACTION_GET);
    case STAGE_READ:
    case STAGE_REREAD:
        return try_all_keys(r, 0, ACTION_GET);
    case STAGE_EXPIRE:
        if (run_may_stay_broken(r) || job_keys_have_leases(r)) {
            return run_may_stay_broken(r);
        }
        r->txn->log.all_expired_ns = r->world.now_ns - 1;
        return true;
    case STAGE_WRITE:
        return try_all_keys(r, 0, ACTION_APPEND);
    case STAGE_LISTS:
        return objects_try_to_end(&r->txn->lists, r->txn->workers, !run_may_stay_broken(r));
    case STAGE_SWEEP:
        return try_to_clear(r);
    case STAGE_SNAPSHOT:
        return try_snapshot(r);
    case STAGE_JOBS:
    case STAGE_DONE:
        break;
    }
    return true;
}

const char *txn_load_wants(struct run *r)
{
    struct txn_load *l = r->txn;

    while (l != NULL && l->stage != STAGE_DONE) {
        if (!is_quiet(r)) {
            return "a transaction or a sweep is under way";
        }
        if (!try_stage(r)) {
            l->tries_n++;
            replicas_pump(r, l->clients[0].end);
            return l->stage == STAGE_WATCHES    ? "a watch misses a change"
                   : l->stage == STAGE_CHANNELS ? "messages do not arrive"
                   : l->stage == STAGE_EXPIRE   ? "an expired key stays"
                   : l->stage == STAGE_LISTS    ? "lists or their pages stay"
                                                : "the last transactions wait";
        }
        r->settle_by_ns +=
            l->stage == STAGE_WATCHES || l->stage == STAGE_CHANNELS ? 0 : SWEEP_TIMEOUT_MS * ms;
        l->stage++;
        l->tries_n = 0;
    }
    return NULL;
}

struct worker *txn_load_last_worker(const struct run *r)
{
    return &r->txn->workers[0];
}

/* ---- life ---- */

void txn_load_open(struct run *r)
{
    const struct txn_swarm *t = &r->swarm.txn;
    struct txn_load *l;

    if (t->clients_n == 0) {
        return;
    }
    r->txn = l = zeroed(1, sizeof(*l));
    l->prng.state = r->seed ^ 0x6a6f6273;
    l->snapshots.prng.state = r->seed ^ 0x76696577;
    for (uint32_t i = 0; i < t->clients_n; i++) {
        l->clients[i].end = (uint8_t)(FIRST_CLIENT + r->swarm.clients_n + i);
        open_engine(r, &l->clients[i]);
        if (t->publishes) {
            schedule(r, ms, TICK, i);
        }
    }
    for (uint32_t i = 0; i < t->workers_n; i++) {
        l->workers[i] = (struct worker){
            .run = r, .log = &l->log, .client = &l->clients[i % t->clients_n], .user = i};
        /* By then the sessions stand, so no contender has a head start, and no replica misses a
         * write and starts its timer late. */
        world_push(&r->world, t->contends || t->late_ms != 0 ? 100 * ms + i : 0, EVENT_TXN,
                   NEXT_JOB, i, NULL);
    }
    if (t->steps_end) {
        schedule(r, 500 * ms, WATCH, 0);
    }
}

void txn_load_close(struct run *r)
{
    if (r->txn == NULL) {
        return;
    }
    txn_log_judge(r, &r->txn->log);
    txn_snapshots_close(r, &r->txn->snapshots, &r->txn->log);
    for (uint32_t i = 0; i < r->swarm.txn.clients_n; i++) {
        close_engine(&r->txn->clients[i]);
    }
    for (uint32_t i = 0; i < r->swarm.txn.workers_n; i++) {
        pipelines_drop(&r->txn->workers[i]);
    }
    txn_log_fini(&r->txn->log);
    free(r->txn->rights.attempts);
    free(r->txn);
    r->txn = NULL;
}
