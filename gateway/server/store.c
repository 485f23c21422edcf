// SPDX-License-Identifier: Apache-2.0
/* Carries the engine's requests to libavocado, and the results back. */
#include "client/profile.h"
#include "gateway/server/account.h"
#include "gateway/server/channels.h"

enum {
    RESULTS_MAX = 256,
    /* The first writes of a turn leave early, so that the replicas begin while the rest is made. */
    EARLY_WRITES = 24,
    SCANS_MAX = 16, /* of a user at a time; each holds pages of every shard */
};

static bool is_connected(const struct account *a)
{
    return a->user.replicas != 0;
}

static bool is_overdue(const struct account *a, uint64_t since_ms)
{
    return a->gateway->engine.now_ms - since_ms > a->user.habits.timeout_ms;
}

static bool is_tidying(const struct ask *ask)
{
    return ask->kind == ASK_ABORT || ask->kind == ASK_RESTART || ask->kind == ASK_END;
}

/* A transaction keeps its writes in this process until the commit. */
static bool ends_at_once(const struct ask *ask)
{
    return ask->txn != NULL &&
           (is_tidying(ask) || (ask->kind == ASK_REQUEST && ask->request.op != AVO_GET));
}

static void tidy(const struct ask *ask)
{
    if (ask->kind == ASK_ABORT) {
        (void)avo_txn_abort(ask->txn->handle);
    } else if (ask->kind == ASK_END || avo_txn_restart(ask->txn->handle) != AVO_OK) {
        avo_txn_free(ask->txn->handle);
        ask->txn->handle = NULL;
    }
}

static enum avo_status start_ask(const struct account *a, struct ask *ask)
{
    enum avo_status status;
    struct avo_txn *txn;

    if (ask->txn == NULL) {
        return avo_start(a->client, &ask->request, (uintptr_t)ask);
    }
    txn = ask->txn->handle;
    status = txn == NULL ? avo_txn_begin(a->client, 0, &txn) : AVO_OK;
    if (status != AVO_OK) {
        return status;
    }
    ask->txn->handle = txn;
    client_txn_serve_proxy(txn);
    if (ask->kind == ASK_SETTLED) {
        client_txn_await_settling(txn, (uintptr_t)ask);
        return AVO_OK;
    }
    if (ask->kind == ASK_COMMIT) {
        if (ask->txn->only_removes) {
            client_txn_only_remove(txn);
        }
        return avo_txn_start_commit(txn, (uintptr_t)ask);
    }
    return ends_at_once(ask) ? avo_txn_request(txn, &ask->request, NULL)
                             : avo_txn_start_get(txn, &ask->request, (uintptr_t)ask);
}

static void start_asks(struct account *a)
{
    unsigned writes = 0;
    struct ask *ask;

    a->is_blocked = false;
    while ((ask = STAILQ_FIRST(&a->user.asks)) != NULL) {
        enum avo_status status = a->readiness == AVO_OK ? AVO_BUSY : AVO_UNAVAILABLE;

        if (is_tidying(ask)) {
            tidy(ask);
            status = AVO_OK;
        } else if (!is_overdue(a, ask->since_ms)) {
            status = is_connected(a) ? start_ask(a, ask) : AVO_BUSY;
            a->is_blocked = status == AVO_BUSY || (status == AVO_NO_MEMORY && ask->txn == NULL &&
                                                   avo_in_flight(a->client) > 0);
        }
        if (a->is_blocked) {
            return;
        }
        STAILQ_REMOVE_HEAD(&a->user.asks, link);
        if (status != AVO_OK || ends_at_once(ask)) {
            ask_finish(ask, &(struct avo_result){.status = status});
        } else if (ask->txn == NULL && ask->request.op == AVO_PUT && ++writes == EARLY_WRITES) {
            (void)avo_collect(a->client, NULL, 0, 0);
        }
    }
}

static void collect(struct account *a)
{
    static struct avo_result
        results[RESULTS_MAX]; /* on the stack it would be zeroed at each call */
    size_t n = avo_collect(a->client, results, RESULTS_MAX, 0);
    bool was_connected = is_connected(a);

    a->user.are_disks_full = client_are_disks_full(a->client);
    for (size_t i = 0; i < n; i++) {
        if (results[i].status == AVO_UNAVAILABLE) {
            a->user.wait_text = client_wait_text(a->client);
        }
        ask_finish((struct ask *)(uintptr_t)results[i].user, &results[i]);
    }
    a->user.replicas = client_replication_factor(a->client);
    if (is_connected(a)) {
        a->user.value_max = avo_value_max(a->client);
        a->user.round_trip_us = client_round_trip_ns(a->client) / 1000;
        a->user.eviction = client_eviction(a->client, &a->user.host_memory);
    } else {
        a->user.wait_text = NULL;
    }
    if (!was_connected && is_connected(a)) { /* before the first write, which may have events */
        account_tick_channels(a);
    }
    a->is_due = n == RESULTS_MAX;
    a->is_blocked = a->is_blocked && n == 0 && was_connected == is_connected(a);
}

/* AVO_BUSY: it goes on later. */
static enum avo_status step_scan(struct account *a, struct scan *s)
{
    enum avo_status status = AVO_OK;
    struct avo_entry entry;

    if (s->handle == NULL) {
        if (is_overdue(a, s->since_ms)) {
            return AVO_UNAVAILABLE;
        }
        s->options.flags |= AVO_SCAN_ANY_KIND;
        status = is_connected(a) ? avo_scan_open(a->client, &s->options, &s->handle) : AVO_BUSY;
    }
    while (status == AVO_OK && (status = avo_scan_next(s->handle, &entry, 0)) == AVO_OK) {
        scan_found(s, &(struct scan_entry){.key = {entry.key, entry.key_len},
                                           .value = {entry.value, entry.value_len},
                                           .kind = avo_scan_kind(s->handle),
                                           .ttl_ms = avo_scan_ttl_ms(s->handle)});
    }
    if (status == AVO_BUSY && s->handle != NULL &&
        scan_may_end(s, client_scan_position(s->handle))) {
        return AVO_NOT_FOUND;
    }
    return status;
}

static void step_scans(struct account *a)
{
    struct scan *s = TAILQ_FIRST(&a->user.scans), *next;
    bool has_finished = false; /* which may queue another scan */

    for (size_t busy = 0; s != NULL && busy < SCANS_MAX; s = next) {
        enum avo_status status = step_scan(a, s);

        next = TAILQ_NEXT(s, link);
        if (status == AVO_BUSY) {
            busy++;
        } else {
            avo_scan_close(s->handle);
            if (status == AVO_UNAVAILABLE) {
                a->user.wait_text = client_wait_text(a->client);
            }
            scan_finish(s, status);
            has_finished = true;
        }
    }
    a->is_due = (has_finished && !TAILQ_EMPTY(&a->user.scans)) || avo_next_ms(a->client) == 0;
}

void accounts_serve(struct gateway *g)
{
    struct account *a;

    engine_start_batches(&g->engine);
    TAILQ_FOREACH (a, &g->accounts, link) {
        if (account_channels_backlog(a) != BACKLOG_NONE) {
            account_serve_channels(a);
        }
        if (a->is_due || !STAILQ_EMPTY(&a->user.asks)) {
            start_asks(a);
            collect(a);
            account_take_events(a);
            account_serve_channels(a);
        }
        if (!TAILQ_EMPTY(&a->user.scans)) {
            step_scans(a);
        }
        if (a->user.wants_usage) {
            account_fetch_usage(a);
        }
    }
    engine_start_batches(&g->engine); /* Those that have their keys now are evaluated. */
    /* Their writes start before the clock is read again, or a long evaluation would use their time
     * up. */
    TAILQ_FOREACH (a, &g->accounts, link) {
        if (!a->is_blocked && !STAILQ_EMPTY(&a->user.asks)) {
            start_asks(a);
            a->is_due = true;
        }
    }
}

/* One scan may receive the page of another, which no event then announces. */
enum backlog accounts_backlog(const struct gateway *g)
{
    enum backlog backlog = BACKLOG_NONE;
    const struct account *a;

    if (g->engine.are_batches_due) {
        return BACKLOG_NOW;
    }
    TAILQ_FOREACH (a, &g->accounts, link) {
        const enum backlog channels = account_channels_backlog(a);

        if (a->is_due || channels == BACKLOG_NOW ||
            (!a->is_blocked && !STAILQ_EMPTY(&a->user.asks))) {
            return BACKLOG_NOW;
        }
        if (channels == BACKLOG_SOON || !STAILQ_EMPTY(&a->user.asks) ||
            !TAILQ_EMPTY(&a->user.scans) || a->user.wants_usage) {
            backlog = BACKLOG_SOON;
        }
    }
    return backlog;
}
