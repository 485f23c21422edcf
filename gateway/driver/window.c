// SPDX-License-Identifier: Apache-2.0
/*
 * GW-54: the window limits the requests that a user has at the replicas. A request that is under
 * way uses up its timeout, and a command in the gateway's queue does not. So the window grows while
 * requests end in time, and shrinks when they become slow, whoever is the cause.
 */
#include "gateway/driver/internal.h"
#include "gateway/engine/leftovers.h"

enum {
    /* In slots. A request takes one, and further ones for its keys and bytes. */
    WINDOW_MIN = 8,
    WINDOW_INITIAL = 128,
    WINDOW_MAX = 16384,
    REQUEST_SLOTS_MAX = WINDOW_INITIAL / 2,
    /* It takes more requests to fill a long round trip, so the window begins larger. */
    TRIP_US_PER_SLOT = 50,
    /* A request is slow after this share of its timeout, unless that is only a few round trips. */
    SLOW_SHARE = 4,
    SLOW_TRIPS_MIN = 8,
    /* Results wait in the client until they are collected, outside of the engine's memory. */
    RESULT_BYTES_MAX = 8 << 20,
    RESULT_SMOOTHING = 8,
    /* If nothing ends for so long, the requests may all be waiting for transactions of others. */
    STUCK_MS = 20,
    PERIOD_MS = 500,
    /* The driver is served at least twice a second, unless this process does not get to run. */
    STALL_MS = 600,
};

void window_init(struct window *w)
{
    *w = (struct window){.size = WINDOW_INITIAL};
}

static size_t slots_of(const struct ask *ask)
{
    size_t n = 1;

    if (ask->kind == ASK_MULTI_PUT) {
        n = slots_for_keys(((const struct multi_put *)ask)->n);
    } else if (ask->kind == ASK_ATOMIC_READ) {
        n = slots_for_keys(((const struct atomic_read *)ask)->n);
    } else if (ask->kind == ASK_COMMIT) {
        n = slots_for_keys(ask->txn->keys_n);
    } else if (ask->kind == ASK_REQUEST && ask->txn != NULL) {
        n = slots_for_keys(ask->txn->keys_n) - slots_for_keys(ask->txn->keys_n - 1);
    } else if (ask->kind == ASK_REQUEST) {
        n += ask->request.value_len / SLOT_BYTES;
        n += request_returns_old_value(&ask->request) ? OLD_VALUE_SLOTS : 0U;
    }
    return n < REQUEST_SLOTS_MAX ? n : REQUEST_SLOTS_MAX;
}

void window_note_start(struct driver_user *d, struct ask *ask)
{
    struct window *w = &d->window;

    ask->slots = (uint32_t)slots_of(ask);
    ask->started_us = d->engine->now_us;
    w->moved_ms = d->engine->now_ms;
    w->used += ask->slots;
    w->peak = w->used > w->peak ? w->used : w->peak;
}

static uint64_t slow_after_ms(const struct user *u)
{
    const uint64_t trips_ms = SLOW_TRIPS_MIN * u->round_trip_us / 1000;
    const uint64_t share_ms = u->habits.timeout_ms / SLOW_SHARE;

    return share_ms > trips_ms ? share_ms : trips_ms;
}

void window_note_answer(struct driver_user *d, enum avo_status status)
{
    struct window *w = &d->window;

    if (status == AVO_BUSY) {
        return;
    }
    w->has_failed = status == AVO_UNAVAILABLE || status == AVO_INDETERMINATE;
    w->answered_ms = w->has_failed ? w->answered_ms : d->engine->now_ms;
    d->user.is_store_silent &= w->has_failed;
}

void window_note_duration(struct driver_user *d, uint64_t took_us)
{
    enum { STALLED_US = 200000 };

    if (took_us > STALLED_US + SLOW_TRIPS_MIN * d->user.round_trip_us) {
        d->window.stalled_ms = d->engine->now_ms;
    }
}

void window_note_result(struct driver_user *d, const struct ask *ask,
                        const struct avo_result *result)
{
    struct window *w = &d->window;
    const uint64_t now_ms = d->engine->now_ms, took_us = d->engine->now_us - ask->started_us;
    const size_t bytes_per_slot =
        ask->kind == ASK_ATOMIC_READ ? result->value_len / ask->slots : result->value_len;

    if (result->status == AVO_OK || !ask_is_withdrawn(ask)) { /* That is no failure of the store. */
        window_note_answer(d, result->status);
    }
    window_note_duration(d, took_us);
    w->result_bytes += bytes_per_slot - w->result_bytes / RESULT_SMOOTHING;
    if (ask->kind == ASK_COMMIT || ask->request.op != AVO_GET ||
        took_us > d->user.write_us) { /* Reads also wait for writes. */
        d->user.write_us = (3 * d->user.write_us + took_us) / 4;
    }
    if (took_us / 1000 > slow_after_ms(&d->user)) {
        w->size = w->size > WINDOW_MIN + ask->slots ? w->size - ask->slots : WINDOW_MIN;
        w->slow_until_ms = now_ms + user_short_timeout_ms(&d->user);
        if (!w->has_failed && result->status != AVO_BUSY && w->busy_ms < now_ms) {
            w->busy_ms = now_ms;
        }
    } else if (w->size < 2 * w->peak && w->size < WINDOW_MAX) {
        w->size += ask->slots;
    }
    w->used -= ask->slots;
    w->moved_ms = now_ms;
}

void window_note_return(struct driver_user *d, const struct ask *ask)
{
    d->window.used -= ask->slots;
}

/* A stall leaves transactions unfinished, which hold up further requests for a while. */
void window_note_turn(struct driver_user *d)
{
    struct window *w = &d->window;
    const uint64_t now_ms = d->engine->now_ms;

    if (w->turn_ms != 0 && now_ms - w->turn_ms > STALL_MS) {
        w->busy_ms = now_ms + user_short_timeout_ms(&d->user);
    }
    w->turn_ms = now_ms;
}

enum avo_status window_judge_failure(const struct driver_user *d, uint64_t started_ms,
                                     enum avo_status status)
{
    const bool was_busy =
        d->window.busy_ms > started_ms && !planted(d->engine->plants, GATEWAY_PLANT_NO_WINDOW);

    return status == AVO_UNAVAILABLE && was_busy ? AVO_BUSY : status;
}

static size_t limit_of(const struct window *w)
{
    const size_t by_bytes = RESULT_BYTES_MAX / (w->result_bytes / RESULT_SMOOTHING + 1) + 1;

    return w->size < by_bytes ? w->size : by_bytes;
}

/* The next burst may be of another kind than the last one. */
static void forget_old_load(struct driver_user *d)
{
    struct window *w = &d->window;
    const uint64_t now_ms = d->engine->now_ms;
    const size_t initial = WINDOW_INITIAL + d->user.round_trip_us / TRIP_US_PER_SLOT;

    if (now_ms - w->period_ms > PERIOD_MS) {
        const size_t most = 2 * w->peak > initial ? 2 * w->peak : initial;

        w->size = w->size < most ? w->size : most;
        w->peak = w->used;
        w->period_ms = now_ms;
    }
    if (w->size < initial && now_ms >= w->slow_until_ms) {
        w->size = initial;
    }
}

bool window_has_room(const struct driver_user *d)
{
    /* Requests that wait at the user's own barrier would take the room that its flush needs. */
    return !d->is_blocked && d->user.quorum == QUORUM_PRESENT && d->user.barrier == nullptr &&
           d->window.used < limit_of(&d->window);
}

void window_update(struct driver_user *d)
{
    struct window *w = &d->window;
    struct user *u = &d->user;
    const uint64_t now_ms = d->engine->now_ms;

    forget_old_load(d);
    if (w->used >= limit_of(w) && u->quorum == QUORUM_PRESENT &&
        now_ms - w->moved_ms > STUCK_MS + 2 * u->round_trip_us / 1000 &&
        now_ms >= w->slow_until_ms) {
        w->size = w->used + 1;
        w->result_bytes /= 2;
    }
    u->is_store_silent =
        w->has_failed && now_ms > w->busy_ms && now_ms - w->answered_ms > u->habits.timeout_ms / 2;
    if (now_ms >= d->quorum.check_ms || d->quorum.silent != 0) {
        quorum_check(d);
    }
    if (u->replicas == 0 || planted(d->engine->plants, GATEWAY_PLANT_NO_WINDOW)) {
        u->slots_free = SIZE_MAX; /* The requests wait in the driver until it is connected. */
    } else {
        u->slots_free = window_has_room(d) ? limit_of(w) - w->used : 0;
    }
}
