// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/dates.h"

#include "client/near.h"
#include "common/arithmetic.h"
#include "common/level.h"
#include "gateway/engine/evaluate.h"
#include "gateway/objects/key_cache.h"

#include <stdckdint.h>

enum {
    DATES = 1 << 16,
    /* Timers and dates are rounded to milliseconds. */
    ROUNDING_MS = 3,
    /* A replica outside the write's majority may start its timer so much later (EXP-2). */
    LAG_MS = 50,
    /* An end that is later than a date by more is another end, even after a stall (EXP-15). */
    LATE_MS_MAX = 500,
    /* A replica follows its host's date in steps of 50 ms (EXP-12), and clocks drift. */
    DATE_ERROR_MS = 75,
    /* A request is slow if it takes longer than this and so many round trips. */
    SLOW_MS = 200,
    SLOW_TRIPS = 4,
};

/* ---- the cluster's date (GW-48) ---- */

int64_t dates_cluster_ms(const struct engine *e, const struct user *u)
{
    const int64_t offset_ms = dates_now_ms(e) - (int64_t)e->now_ms;

    if (!u->has_cluster_clock || planted(e->plants, GATEWAY_PLANT_OWN_CLOCK)) {
        return dates_now_ms(e);
    }
    if (offset_ms < u->cluster_clock.least_ms) {
        return (int64_t)e->now_ms + u->cluster_clock.least_ms;
    }
    if (offset_ms > u->cluster_clock.most_ms) {
        return (int64_t)e->now_ms + u->cluster_clock.most_ms;
    }
    return dates_now_ms(e);
}

static bool is_slow(const struct user *u, uint64_t took_ms)
{
    return took_ms > SLOW_MS + SLOW_TRIPS * u->round_trip_us / 1000;
}

/* A slow answer leaves a wide range. It replaces what was known only if it contradicts that. */
static int64_t find_latest_clock(const struct user *u, const struct clock_range *nodes, size_t n)
{
    int64_t latest_ms = INT64_MIN;

    for (size_t i = 0; i < n; i++) {
        int64_t ms = nodes[i].most_ms;

        if (u->has_cluster_clock && u->latest_clock_ms < ms &&
            is_slow(u, (uint64_t)(ms - nodes[i].least_ms))) {
            ms = nodes[i].least_ms > u->latest_clock_ms ? nodes[i].least_ms : u->latest_clock_ms;
        }
        latest_ms = ms > latest_ms ? ms : latest_ms;
    }
    return latest_ms;
}

/* The range runs from the latest time that a majority has surely reached to the earliest that a
 * majority has surely not passed. Each of these majorities includes a correct node, so a minority
 * can widen the range, but cannot exclude the true time from it. */
void dates_follow_nodes(struct user *u, const struct clock_range *nodes, size_t n, size_t nodes_n,
                        size_t replicas)
{
    const size_t majority = nodes_n / 2 + 1 < n ? nodes_n / 2 + 1 : n;
    struct clock_range range = {INT64_MIN, INT64_MAX};

    if (n <= replicas / 2) {
        return;
    }
    for (size_t i = 0; i < n; i++) {
        size_t later_n = 0, earlier_n = 0;

        for (size_t k = 0; k < n; k++) {
            later_n += nodes[k].least_ms >= nodes[i].least_ms;
            earlier_n += nodes[k].most_ms <= nodes[i].most_ms;
        }
        if (later_n >= majority && nodes[i].least_ms > range.least_ms) {
            range.least_ms = nodes[i].least_ms;
        }
        if (earlier_n >= majority && nodes[i].most_ms < range.most_ms) {
            range.most_ms = nodes[i].most_ms;
        }
    }
    u->cluster_clock = range;
    u->latest_clock_ms = find_latest_clock(u, nodes, n);
    u->has_cluster_clock = true;
}

/* ---- the time of a command (GW-47) ---- */

static bool has_frozen_time(const struct call *c)
{
    return c->is_on_copies && !batch_has_plant(c->batch, GATEWAY_PLANT_TIME_RUNS);
}

int64_t call_date_ms(const struct call *c)
{
    return has_frozen_time(c) ? c->batch->evaluation->date_ms : dates_now_ms(c->session->engine);
}

int64_t call_cluster_date_ms(const struct call *c)
{
    if (has_frozen_time(c)) {
        return c->batch->evaluation->cluster_date_ms;
    }
    return dates_cluster_ms(c->session->engine, c->session->user);
}

/* ---- the ends of keys ---- */

/* No node's date is later than this one, so no replica takes more from the time to live than the
 * write has waited. After a sleep of this machine, only its own date shows that time has passed. */
void dates_mark_write(const struct engine *e, const struct user *u, struct avo_request *q)
{
    const int64_t latest_ms = (int64_t)e->now_ms + u->latest_clock_ms;
    int64_t date_ms = latest_ms > dates_now_ms(e) ? latest_ms : dates_now_ms(e);

    if (planted(e->plants, GATEWAY_PLANT_SENDS_OWN_DATE)) {
        date_ms = dates_now_ms(e);
    }
    if (u->has_cluster_clock && q->ttl_ms != 0 && date_ms > 0) {
        q->reserved[CLIENT_SENT_DATE_WORD] = (uint64_t)date_ms + DATE_ERROR_MS;
    }
}

bool dates_provide(struct engine *e)
{
    if (e->shared->dates == nullptr) {
        e->shared->dates = key_cache_new(&e->memory, DATES / KEY_CACHE_WAYS);
    }
    return e->shared->dates != nullptr;
}

/* The lock is held for a few instructions. */
static struct key_fact *lock_slot(struct engine_shared *shared, uint64_t hash)
{
    while (atomic_flag_test_and_set_explicit(&shared->dates_lock, memory_order_acquire)) {
    }
    return key_cache_slot(shared->dates, hash, hash);
}

static void unlock_slot(struct engine_shared *shared)
{
    atomic_flag_clear_explicit(&shared->dates_lock, memory_order_release);
}

void dates_keep(struct engine *e, struct bytes key, int64_t date_ms, uint64_t asked_ms)
{
    const uint64_t hash = siphash(e->shared->secret, key);

    if (!dates_provide(e)) {
        return;
    }
    /* The timers have started by now, but a replica may have got the write later than the rest. */
    *lock_slot(e->shared, hash) =
        (struct key_fact){.id = hash,
                          .stamp = e->now_ms + 1,
                          .date_ms = date_ms,
                          .late_ms = lesser(2 * (e->now_ms - asked_ms), LATE_MS_MAX) + LAG_MS};
    unlock_slot(e->shared);
}

/* Returns false if the gateway remembers no date of the key. */
static bool recall_date(const struct engine *e, struct bytes key, struct key_fact *ret)
{
    uint64_t hash;

    if (e->shared->dates == nullptr) {
        return false;
    }
    hash = siphash(e->shared->secret, key);
    *ret = *lock_slot(e->shared, hash);
    unlock_slot(e->shared);
    return ret->id == hash;
}

static int64_t date_after(int64_t date_ms, int64_t ms)
{
    int64_t sum;

    return ckd_add(&sum, date_ms, ms) ? INT64_MAX : sum;
}

/* The engine's time is that of the turn's beginning. If the thread has stalled since, a replica may
 * have told the time left at a later moment, and the key's end then seems early by so much. */
static int64_t turn_took_ms(const struct engine *e)
{
    const uint64_t now_us = e->clock_us == nullptr ? 0 : e->clock_us();

    return now_us > e->now_us ? (int64_t)((now_us - e->now_us + 999) / 1000) : 0;
}

/* The end of the time to live that was read, by the date of the evaluation. */
static int64_t find_read_date(const struct copy *k)
{
    const struct engine *e = k->batch->engine;
    const struct evaluation *v = k->batch->evaluation;
    const int64_t read_at_ms = (int64_t)(k->ttl_ends_ms - k->cell.ttl_ms - v->began_ms);
    const int64_t end_ms = date_after(v->date_ms + read_at_ms, (int64_t)k->cell.ttl_ms);
    struct key_fact f;
    int64_t late_ms;

    if (recall_date(e, k->lock->key, &f) && !ckd_sub(&late_ms, end_ms, f.date_ms) &&
        late_ms >= -ROUNDING_MS - turn_took_ms(e) &&
        late_ms <= (int64_t)(f.late_ms + k->ttl_read_took_ms)) {
        return f.date_ms;
    }
    return end_ms;
}

/* The store still has the key, so something is left. A key that was read in the middle of the
 * evaluation does not get more than it had then, which could be more than it was ever given. */
static int64_t left_until(int64_t date_ms, int64_t now_ms, uint64_t ttl_ms)
{
    if (date_ms <= now_ms) {
        return 1;
    }
    return (uint64_t)date_ms - (uint64_t)now_ms < ttl_ms ? date_ms - now_ms : (int64_t)ttl_ms;
}

int64_t call_key_date_ms(const struct call *c, struct cell *cell)
{
    struct copy *k = copy_of(cell);
    const int64_t now_ms = call_date_ms(c);

    if (cell->ttl_ms != 0 && !cell->has_new_ttl && !cell->is_time_used) {
        cell->is_time_used = true;
        cell->date_ms = k->read_date_ms = find_read_date(k);
        k->told_date_ms = date_after(now_ms, left_until(cell->date_ms, now_ms, cell->ttl_ms));
    }
    return cell->date_ms != 0 ? cell->date_ms : date_after(now_ms, (int64_t)cell->ttl_ms);
}

int64_t call_key_left_ms(const struct call *c, struct cell *cell)
{
    return left_until(call_key_date_ms(c, cell), call_date_ms(c), cell->ttl_ms);
}

static bool has_new_date(const struct cell *cell)
{
    return cell->exists && cell->has_new_ttl && cell->ttl_ms != 0 && cell->date_ms != 0;
}

/* Whether the steps have given the key the end that they found. Only a put can keep a timer, so
 * that needs the value. */
static bool has_same_end(const struct copy *k)
{
    const struct cell *cell = &k->cell;

    return cell->is_time_used && (cell->has_new_value || (k->need & NEED_VALUE) != 0) &&
           (cell->date_ms == k->read_date_ms || cell->date_ms == k->told_date_ms);
}

/* With a new timer of a millisecond, a key that is moved all the time would never end. */
void dates_delete_ended_keys(struct batch *b)
{
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        if (has_new_date(&k->cell) && k->cell.date_ms <= b->evaluation->date_ms &&
            !has_same_end(k)) {
            cell_delete(&k->cell);
        }
    }
}

void dates_prepare_writes(struct batch *b)
{
    const uint64_t passed_ms = b->engine->now_ms - b->evaluation->began_ms;
    bool is_time_used = false, has_slow_read = false, writes_dates = false;

    for (const struct copy *k = b->copies; k != NULL; k = k->next) {
        is_time_used |= k->cell.is_time_used;
        has_slow_read |= k->cell.is_time_used && is_slow(b->user, k->ttl_read_took_ms);
    }
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        struct cell *cell = &k->cell;

        if (!has_new_date(cell) || batch_has_plant(b, GATEWAY_PLANT_END_MOVES)) {
            continue;
        }
        if (has_same_end(k)) {
            cell->has_new_ttl = false;
            cell->has_new_value = true;
        } else if (cell->keeps_date || is_time_used) {
            /* The duration may be derived from another key's, so it stands for a date too. */
            cell->keeps_date = true;
            cell->ttl_ms = cell->ttl_ms > passed_ms ? cell->ttl_ms - passed_ms : 1;
            writes_dates = true;
        }
    }
    /* GW-66: a slow read tells the time left at some moment during its wait, but not when. */
    if (has_slow_read && writes_dates && !b->has_reread_ends && !b->has_effects &&
        !batch_has_plant(b, GATEWAY_PLANT_SLOW_READ_DATES)) {
        b->has_reread_ends = true;
        batch_interrupt(b);
    }
}
