// SPDX-License-Identifier: Apache-2.0
/* The engine's scans and barriers, which the driver moves on in each turn. */
#include "client/barrier.h"
#include "client/count.h"
#include "client/prefix_check.h"
#include "client/snapshot/snapshot_scan.h"
#include "client/withdraw.h"
#include "gateway/driver/internal.h"

enum { SCANS_MAX = 16 }; /* of a user at a time; each holds pages of every shard */

static enum avo_status open_scan(const struct driver_user *d, struct scan *s)
{
    enum avo_status status;

    if (s->counts != NULL) {
        return client_count_open(d->client, s->counts, &s->count);
    }
    if (s->check != nullptr) {
        return prefix_pass_open(d->client, s->check, &s->pass);
    }
    s->options.flags |= AVO_SCAN_ANY_KIND;
    if (s->is_snapshot) {
        return snapshot_scan_start(d->client, &s->options, d->user.habits.timeout_ms, &s->snapshot);
    }
    if (s->txn == NULL) {
        status = avo_scan_open(d->client, &s->options, &s->handle);
        if (status == AVO_OK && s->needs_flush) {
            client_scan_read_flushed(s->handle);
        }
        if (status == AVO_OK && !s->is_of_command) {
            client_scan_yield(s->handle);
        }
        return status;
    }
    status = driver_open_txn(d, s->txn);
    return status == AVO_OK ? avo_txn_scan(s->txn->handle, &s->options, &s->handle) : status;
}

static enum avo_status step_snapshot(struct scan *s)
{
    struct snapshot_scan_entry entry;
    enum avo_status status;

    while ((status = snapshot_scan_poll(s->snapshot, &entry)) == AVO_OK) {
        scan_found(
            s, &(struct scan_entry){.key = entry.key, .value = entry.value, .kind = entry.kind});
    }
    return status;
}

void driver_close_scan(struct scan *s)
{
    avo_scan_close(s->handle);
    client_count_close(s->count);
    prefix_pass_close(s->pass);
    snapshot_scan_drop(s->snapshot);
    s->snapshot = nullptr;
}

/* AVO_BUSY: it goes on later. */
static enum avo_status step_scan(struct driver_user *d, struct scan *s)
{
    enum avo_status status = AVO_OK;
    struct avo_entry entry;

    if (s->handle == NULL && s->count == NULL && s->snapshot == nullptr && s->pass == nullptr) {
        if (driver_judge_wait(d, s->since_ms) == AVO_UNAVAILABLE) {
            return AVO_UNAVAILABLE;
        }
        status = d->user.replicas != 0 ? open_scan(d, s) : AVO_BUSY;
        if (status == AVO_OK && s->is_random) {
            status = client_scan_start_at_random(s->handle);
        }
    }
    if (s->snapshot != nullptr) {
        return step_snapshot(s);
    }
    if (s->count != NULL) {
        return client_count_step(s->count);
    }
    if (s->pass != nullptr) {
        return prefix_pass_step(s->pass);
    }
    while (status == AVO_OK && (status = client_scan_take(s->handle, &entry)) == AVO_OK) {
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

/* Returns whether a scan has ended while there are others, which it may have queued. */
static bool step_queue(struct driver_user *d)
{
    struct scan *s = TAILQ_FIRST(&d->user.scans), *next;
    bool has_finished = false;

    for (size_t busy = 0; s != NULL && busy < SCANS_MAX; s = next) {
        enum avo_status status = step_scan(d, s);

        next = TAILQ_NEXT(s, link);
        if (status == AVO_BUSY) {
            busy++;
        } else {
            driver_close_scan(s);
            if (status == AVO_UNAVAILABLE) {
                d->user.wait_text = client_wait_text(d->client);
            }
            status = window_judge_failure(d, s->since_ms, status);
            window_note_answer(d, status);
            scan_finish(s, status);
            has_finished = true;
        }
    }
    return has_finished && !TAILQ_EMPTY(&d->user.scans);
}

void driver_step_scans(struct driver_user *d)
{
    bool has_more = step_queue(d);

    if (has_more) {
        has_more = step_queue(d);
    }
    client_send_requests(d->client);
    d->is_due = has_more || avo_next_ms(d->client) == 0;
}

/* ---- barriers (TXN-34) ---- */

void driver_lift_barrier(struct driver_user *d)
{
    client_barrier_close(d->barrier);
    d->barrier = nullptr;
    d->is_due = true;
}

enum avo_status driver_raise_barrier(struct driver_user *d, struct barrier *b)
{
    driver_lift_barrier(d);
    b->is_sent = true;
    d->barrier = client_barrier_open(d->client, b->databases, b->prefixes, b->prefixes_n);
    d->is_barrier_awaited = d->barrier != nullptr;
    return d->barrier != nullptr ? AVO_OK : AVO_NO_MEMORY;
}

void driver_step_barrier(struct driver_user *d)
{
    struct barrier *b = d->user.barrier;
    enum avo_status status;
    struct ask *put;

    if (b == nullptr || !b->is_sent) {
        driver_lift_barrier(d);
        return;
    }
    status = client_barrier_step(d->barrier);
    if (status == AVO_UNAVAILABLE && !b->has_lapsed) {
        b->has_lapsed = true;
        STAILQ_FOREACH (put, &d->multi_puts, link) { /* They must not be sent again. */
            client_withdraw_batch(((struct multi_put *)put)->handle);
        }
    }
    if (d->is_barrier_awaited && status != AVO_BUSY) {
        d->is_barrier_awaited = false;
        ask_finish(&b->ask, &(struct avo_result){.status = status});
    }
    d->is_due |= avo_next_ms(d->client) == 0;
}
