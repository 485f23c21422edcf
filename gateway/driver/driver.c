// SPDX-License-Identifier: Apache-2.0
/* Carries the engine's requests to libavocado, and the results back. */
#include "client/channels/client_channels.h"
#include "client/forwarding/client_tunnels.h"
#include "client/forwarding/ledgers.h"
#include "client/forwarding/rivals.h"
#include "client/overwrites.h"
#include "common/level.h"
#include "gateway/driver/internal.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/leftovers.h"

enum { RESULTS_MAX = 256 };

static bool is_connected(const struct driver_user *d)
{
    return d->user.replicas != 0;
}

enum avo_status driver_judge_wait(const struct driver_user *d, uint64_t since_ms)
{
    const uint64_t waited_ms = d->engine->now_ms - since_ms;

    if (d->user.quorum == QUORUM_LOST) {
        return AVO_UNAVAILABLE;
    }
    if (waited_ms <= d->user.habits.timeout_ms) {
        return AVO_OK;
    }
    if (d->readiness != AVO_OK || !is_connected(d) || d->user.is_store_silent ||
        planted(d->engine->plants, GATEWAY_PLANT_NO_WINDOW)) {
        return AVO_UNAVAILABLE;
    }
    return waited_ms > d->engine->options->queue_timeout_ms ? AVO_BUSY : AVO_OK;
}

static bool is_tidying(const struct ask *ask)
{
    return ask->kind == ASK_ABORT || ask->kind == ASK_RESTART || ask->kind == ASK_END;
}

/* A transaction keeps its writes in this process until the commit. */
static bool ends_at_once(const struct ask *ask)
{
    return ask->txn != NULL &&
           (is_tidying(ask) || ask->kind == ASK_HEARTBEAT || ask->kind == ASK_EXPECT ||
            (ask->kind == ASK_REQUEST && ask->request.op != AVO_GET));
}

static void tidy(const struct ask *ask)
{
    if (ask->kind == ASK_RESTART && ask->txn->is_long) {
        client_txn_declare_long(ask->txn->handle);
    }
    ask->txn->keys_n = 0;
    if (ask->kind == ASK_ABORT) {
        (void)avo_txn_abort(ask->txn->handle);
    } else if (ask->kind == ASK_END || avo_txn_restart(ask->txn->handle) != AVO_OK) {
        avo_txn_free(ask->txn->handle);
        ask->txn->handle = NULL;
    }
}

enum avo_status driver_open_txn(const struct driver_user *d, struct store_txn *txn)
{
    struct avo_txn *handle = txn->handle;
    const enum avo_status status = handle == NULL ? avo_txn_begin(d->client, 0, &handle) : AVO_OK;

    if (status == AVO_OK) {
        if (txn->handle == NULL && txn->parent != NULL) {
            client_txn_follow(handle, txn->parent->handle);
        }
        txn->handle = handle;
        client_txn_serve_proxy(handle);
        client_txn_give_way(handle, txn->gives_way);
        client_txn_set_plain(handle, txn->is_plain);
        client_txn_read_near(handle, txn->reads_near);
        if (txn->is_long) {
            client_txn_declare_long(handle);
        }
    }
    return status;
}

static enum avo_status start_request(const struct driver_user *d, struct ask *ask,
                                     const struct avo_request *request)
{
    enum avo_status status;
    struct avo_txn *txn;

    if (ask->kind == ASK_MULTI_PUT) {
        struct multi_put *put = (struct multi_put *)ask;

        return avo_mput(d->client, put->items, put->n, &put->handle);
    }
    if (ask->kind == ASK_ATOMIC_READ) {
        return driver_start_atomic_read(d, (struct atomic_read *)ask) ? AVO_OK : AVO_CONFLICT;
    }
    if (ask->txn == NULL) {
        if (d->returned_n != 0) {
            return client_start_after_check(d->client, request, ask->late_places, (uintptr_t)ask);
        }
        return request->op == AVO_GET && driver_start_get(d, ask, request)
                   ? AVO_OK
                   : client_start(d->client, request, (uintptr_t)ask);
    }
    status = driver_open_txn(d, ask->txn);
    if (status != AVO_OK) {
        return status;
    }
    txn = ask->txn->handle;
    if (ask->kind == ASK_HEARTBEAT) {
        return client_txn_keep_alive(txn);
    }
    if (ask->kind == ASK_COMMIT) {
        if (ask->txn->only_removes) {
            client_txn_only_remove(txn);
        }
        if (ask->txn->expects_child) {
            client_txn_expect_child(txn);
        }
        if (ask->txn->avoids_intents) {
            client_txn_avoid_intents(txn);
        }
        return avo_txn_start_commit(txn, (uintptr_t)ask);
    }
    ask->txn->keys_n += d->returned_n == 0;
    if (ask->kind == ASK_EXPECT) {
        return client_txn_expect_version(txn, (struct bytes){request->key, request->key_len},
                                         request->version);
    }
    if (ends_at_once(ask)) {
        return client_txn_write(txn, request);
    }
    return d->returned_n == 0 && driver_start_get(d, ask, request)
               ? AVO_OK
               : avo_txn_start_get(txn, request, (uintptr_t)ask);
}

static enum avo_status start_ask(struct driver_user *d, struct ask *ask)
{
    enum avo_status status;

    if (ask->kind == ASK_BARRIER) {
        return driver_raise_barrier(d, (struct barrier *)ask);
    }
    if (ask->kind == ASK_INQUIRY) {
        return driver_start_inquiry(d, (struct inquiry *)ask);
    }
    if (!ask_has_long_key(ask)) {
        return start_request(d, ask, &ask->request);
    }
    status = driver_translate_request(d, &ask->request);
    status = status == AVO_OK ? start_request(d, ask, &d->translated) : status;
    buffer_clear(&d->translated_value);
    return status;
}

static void start_asks(struct driver_user *d)
{
    struct ask *ask;

    d->is_blocked = false;
    while ((ask = STAILQ_FIRST(&d->user.asks)) != NULL) {
        enum avo_status status = driver_judge_wait(d, ask->since_ms);

        if (is_tidying(ask)) {
            tidy(ask);
            status = AVO_OK;
        } else if (ask_is_withdrawn(ask)) {
            status = AVO_UNAVAILABLE;
        } else if (status == AVO_OK) {
            status = is_connected(d) ? start_ask(d, ask) : AVO_BUSY;
            d->is_blocked = status == AVO_BUSY || (status == AVO_NO_MEMORY && ask->txn == NULL &&
                                                   avo_in_flight(d->client) > 0);
        }
        if (d->is_blocked) {
            return;
        }
        STAILQ_REMOVE_HEAD(&d->user.asks, link);
        d->returned_n -= d->returned_n != 0;
        if (status != AVO_OK || ends_at_once(ask)) {
            ask_finish(ask, &(struct avo_result){.status = status});
            continue;
        }
        if (ask->kind != ASK_BARRIER && ask->kind != ASK_INQUIRY) {
            window_note_start(d, ask);
        }
        if (ask->kind == ASK_MULTI_PUT) {
            STAILQ_INSERT_TAIL(&d->multi_puts, ask, link);
        }
    }
}

static void count_fallbacks(const struct driver_user *d)
{
    struct engine_counters *n = &d->engine->counters;
    struct txn_fallbacks taken;

    _Static_assert(FALLBACK_N == 8, "each reason has a counter below");
    if (!client_take_fallbacks(d->client, &taken)) {
        return;
    }
    n->fallbacks_cluster += taken.by_reason[FALLBACK_CLUSTER];
    n->fallbacks_size += taken.by_reason[FALLBACK_SIZE];
    n->fallbacks_scan += taken.by_reason[FALLBACK_SCAN];
    n->fallbacks_long += taken.by_reason[FALLBACK_LONG];
    n->fallbacks_locked += taken.by_reason[FALLBACK_LOCKED];
    n->fallbacks_declined += taken.by_reason[FALLBACK_DECLINED];
    n->fallbacks_aborted += taken.by_reason[FALLBACK_ABORTED];
}

static void note_result(struct driver_user *d, struct ask *ask, const struct avo_result *result)
{
    window_note_result(d, ask, result);
    if (ask->kind == ASK_COMMIT) {
        ask->txn->has_met_writer = client_txn_has_met_writer(ask->txn->handle);
        ask->txn->lacks_proofs = client_txn_lacks_proofs(ask->txn->handle);
    }
}

/* Load lengthens round trips, and must not make the replicas seem far. */
static void note_nearest(struct driver_user *d, uint64_t us)
{
    d->user.nearest_us = us;
    if (us != 0 && (d->user.least_nearest_us == 0 || us < d->user.least_nearest_us)) {
        d->user.least_nearest_us = us;
    }
}

static void collect(struct driver_user *d)
{
    /* On the stack it would be zeroed at each call. */
    static _Thread_local struct avo_result results[RESULTS_MAX]
        __attribute__((tls_model("initial-exec")));
    size_t n = avo_collect(d->client, results, RESULTS_MAX, 0);
    bool was_connected = is_connected(d);

    count_fallbacks(d);
    engine_set_epoch(d->engine, &d->user, client_config_epoch(d->client));
    d->user.are_disks_full = client_are_disks_full(d->client);
    if (d->heartbeats_heard != client_heartbeats_heard(d->client)) {
        d->heartbeats_heard = client_heartbeats_heard(d->client);
        d->user.heartbeat_ms = d->engine->now_ms;
    }
    if (client_replication_factor(d->client) > 0) { /* The first results already depend on these. */
        d->user.level = client_format_level(d->client);
        d->user.value_max = avo_value_max(d->client);
        d->user.notes.are_wanted = d->user.level >= LEVEL_0_9 && !d->leaves_no_notes;
    }
    for (size_t i = 0; i < n; i++) {
        struct ask *ask = (struct ask *)(uintptr_t)results[i].user;

        if (ask->kind == ASK_REQUEST || ask->kind == ASK_COMMIT) {
            results[i].status = window_judge_failure(d, ask->started_us / 1000, results[i].status);
        }
        note_result(d, ask, &results[i]);
        if (results[i].status == AVO_UNAVAILABLE) {
            d->user.wait_text = client_wait_text(d->client);
        }
        if (ask_has_long_key(ask)) {
            driver_translate_result(&ask->request, &results[i]);
        }
        ask_finish(ask, &results[i]);
    }
    driver_finish_reads(d);
    driver_follow_forwarding(d);
    if (was_connected || d->hooks->is_clock_checked(d)) {
        d->user.replicas = client_replication_factor(d->client);
    }
    if (is_connected(d)) {
        const uint64_t round_trip_us = client_round_trip_ns(d->client) / 1000;

        if (d->user.round_trip_us != round_trip_us) { /* This avoids a search in every turn. */
            d->user.round_trip_us = round_trip_us;
            note_nearest(d, client_nearest_ns(d->client) / 1000);
        }
        d->user.parts = client_partitioning(d->client);
        d->user.stages_commits = client_stages_commits(d->client);
        d->user.reads_atomically = client_has_checks(d->client);
        d->user.has_near_majorities = client_majorities_are_near(d->client);
        d->user.has_slow_commits = client_stages_single_keys(d->client);
        d->user.stages_puts = client_stages_puts(d->client);
        d->user.eviction = client_eviction(d->client, &d->user.host_memory);
    } else {
        d->user.wait_text = client_wait_text(d->client);
    }
    if (!was_connected && is_connected(d)) { /* before the first write, which may have events */
        d->hooks->connected(d);
        engine_wake_at(d->engine, d->engine->now_ms); /* The sweep can begin. */
    }
    d->is_due = n == RESULTS_MAX;
    d->is_blocked = d->is_blocked && n == 0 && was_connected == is_connected(d);
}

static void step_multi_puts(struct driver_user *d)
{
    struct multi_put *put;

    while ((put = (struct multi_put *)STAILQ_FIRST(&d->multi_puts)) != NULL &&
           avo_batch_wait(put->handle, 0) == AVO_OK) {
        STAILQ_REMOVE_HEAD(&d->multi_puts, link);
        avo_batch_free(put->handle);
        note_result(d, &put->ask, &(struct avo_result){.status = AVO_OK});
        ask_finish(&put->ask, &(struct avo_result){.status = AVO_OK});
    }
    d->is_due |= avo_next_ms(d->client) == 0;
}

void driver_serve(struct engine *e)
{
    struct user *u;

    if (!driver_begin_turn(e)) {
        return;
    }
    engine_start_batches(e);
    LIST_FOREACH (u, &e->users, link) {
        struct driver_user *d = (struct driver_user *)u;

        window_note_turn(d);
        if (d->barrier != nullptr) {
            driver_step_barrier(d);
        }
        if (u->has_withdrawn_asks) {
            driver_cancel_withdrawn(d);
        }
        if (driver_channels_backlog(d) != BACKLOG_NONE) {
            driver_serve_channels(d);
        }
        if (d->is_due || !STAILQ_EMPTY(&d->user.asks)) {
            start_asks(d);
            collect(d);
            driver_take_events(d);
            driver_serve_channels(d);
        }
        if (!TAILQ_EMPTY(&d->user.scans)) {
            driver_step_scans(d);
        }
        if (!STAILQ_EMPTY(&d->multi_puts)) {
            step_multi_puts(d);
        }
        driver_serve_overwrites(d);
        if (d->user.wants_usage) {
            d->hooks->fetch_usage(d);
        }
        window_update(d);
    }
    engine_start_batches(e); /* Those that have their keys now are evaluated. */
    /* Their writes start before the clock is read again, or a long evaluation would use their time
     * up. */
    LIST_FOREACH (u, &e->users, link) {
        struct driver_user *d = (struct driver_user *)u;

        if (!d->is_blocked && !STAILQ_EMPTY(&d->user.asks)) {
            start_asks(d);
            driver_serve_overwrites(d);
            d->is_due = true;
        }
    }
}

/* One scan may receive the page of another, which no event then announces. */
enum backlog driver_backlog(const struct engine *e)
{
    enum backlog backlog = admission_has_waiters(e) ? BACKLOG_SOON : BACKLOG_NONE;
    const struct user *u;

    if (e->resume_left_ms != 0) {
        return BACKLOG_SOON;
    }
    if (e->are_batches_due) {
        return BACKLOG_NOW;
    }
    LIST_FOREACH (u, &e->users, link) {
        const struct driver_user *d = (const struct driver_user *)u;
        const enum backlog channels = driver_channels_backlog(d);

        if (d->is_due || u->has_withdrawn_asks ||
            (d->barrier != nullptr && u->barrier == nullptr) || channels == BACKLOG_NOW ||
            (!d->is_blocked && !STAILQ_EMPTY(&d->user.asks)) ||
            (!TAILQ_EMPTY(&u->queues[RESOURCE_SLOT].waits) && window_has_room(d))) {
            return BACKLOG_NOW;
        }
        if (channels == BACKLOG_SOON || !STAILQ_EMPTY(&d->user.asks) ||
            !TAILQ_EMPTY(&d->user.scans) || d->user.wants_usage || !STAILQ_EMPTY(&d->multi_puts) ||
            d->barrier != nullptr || d->exchanges_n > 0 || buffer_length(&u->notes.buffer) > 0) {
            backlog = BACKLOG_SOON;
        }
    }
    return backlog;
}

void driver_add_user(struct engine *e, struct driver_user *d, const struct driver_hooks *hooks)
{
    d->engine = e;
    d->hooks = hooks;
    d->translated_value.memory = &e->memory;
    e->relay_driver = &driver_relays;
    window_init(&d->window);
    STAILQ_INIT(&d->multi_puts);
    d->is_due = true;
    d->readiness = AVO_BUSY;
    d->user.value_max = VALUE_MAX;
    d->user.shares_channels = true;
    engine_add_user(e, &d->user);
}

void driver_set_client(struct driver_user *d, struct avo_client *client)
{
    d->client = client;
    driver_set_timeout(d, d->user.habits.timeout_ms);
    client_extend_timeouts(client);
    client_show_tombstones(client);
}

void driver_remove_user(struct driver_user *d)
{
    for (struct scan *s = TAILQ_FIRST(&d->user.scans); s != NULL; s = TAILQ_NEXT(s, link)) {
        driver_close_scan(s); /* Only scans of the background are left. */
    }
    driver_lift_barrier(d);
    client_overwrites_close(d->overwrites);
    d->overwrites = nullptr;
    engine_remove_user(d->engine, &d->user);
    client_channels_close(d->channels);
    d->channels = NULL;
    client_tunnels_close(d->tunnels);
    d->tunnels = NULL;
}
