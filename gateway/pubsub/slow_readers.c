// SPDX-License-Identifier: Apache-2.0
/* Messages wait while a subscriber is full, so that a burst closes nobody. This file measures those
 * waits, and closes the subscribers that cause too much of them (PUB-17). */
#include "gateway/pubsub/state.h"

enum {
    WAIT_MAX_MS = 2000,
    /* Each closing halves that limit for a while. Otherwise every further slow subscriber, and one
     * that reconnects, would get the whole time again. */
    HALVINGS_MAX = 4,
    HALVED_FOR_MS = 60000,
    OWN_WAIT_MIN_MS = 100, /* A subscriber that has caused less is never closed. */
    DECAY = 20,            /* One millisecond of waiting is forgotten in so many. */
    TURN_MAX_MS = 50,      /* The rest of a longer turn is the gateway's own delay. */
    BUSY_BYTES = 64 << 10, /* If two turns write so much, the gateway sets the pace. */
    FAST_BYTES_PER_MS = 16 << 10,
    SEARCH_AFTER_MS = 100,
};

static uint64_t subtract_to_zero(uint64_t from, uint64_t n)
{
    return from > n ? from - n : 0;
}

static uint64_t decay_between(uint64_t from_ms, uint64_t to_ms)
{
    return subtract_to_zero(to_ms / DECAY, from_ms / DECAY);
}

void slow_readers_add(struct session *s)
{
    CHECK(!s->lag.is_full);
    if (s->lag.checked_ms == 0 || s->engine->now_ms - s->lag.checked_ms > WAIT_MAX_MS) {
        s->lag.unsent_bytes = session_unsent(s); /* What it read long ago earns it nothing. */
    }
    s->lag.is_full = true;
    LIST_INSERT_HEAD(&s->engine->pubsub->full, s, lag.link);
}

void slow_readers_forget(struct session *s)
{
    if (s->lag.is_full) {
        s->lag.is_full = false;
        LIST_REMOVE(s, lag.link);
    }
}

/* Returns the bytes that the full subscribers have read since they were last checked. They count
 * together, because thousands of them share the gateway's bandwidth, and so each is slow. */
static size_t count_read_bytes(struct engine_pubsub *p)
{
    struct session *s;
    size_t bytes = 0;

    LIST_FOREACH (s, &p->full, lag.link) {
        bytes += subtract_to_zero(s->lag.unsent_bytes, session_unsent(s));
        s->lag.unsent_bytes = session_unsent(s);
    }
    return bytes;
}

static bool do_all_wait_for_gateway(const struct engine_pubsub *p)
{
    const struct session *s;

    LIST_FOREACH (s, &p->full, lag.link) {
        if (!s->is_woken) {
            return false;
        }
    }
    return true;
}

/* Returns how much of the turn before the last the subscribers are to blame for. That is known only
 * now, because a gateway that has stalled needs a turn to find their sockets empty. */
static uint64_t judge_turn(struct engine *e, size_t read_bytes)
{
    struct reader_waits *w = &e->pubsub->waits;
    const uint64_t elapsed_ms = w->is_waiting ? e->now_ms - w->checked_ms : 0;
    const bool is_busy =
        w->turn_bytes + read_bytes >= BUSY_BYTES || do_all_wait_for_gateway(e->pubsub);
    const uint64_t blamed_ms = is_busy ? 0 : w->turn_ms;

    w->turn_ms = elapsed_ms < TURN_MAX_MS ? elapsed_ms : TURN_MAX_MS;
    w->turn_bytes = read_bytes;
    e->counters.subscriber_wait_ms += w->turn_ms;
    return blamed_ms;
}

/* Fast readers may set the pace of their own channels, but not of others. */
static uint64_t credit_for(const struct engine *e, size_t read_bytes)
{
    if (read_bytes > 0 && planted(e->plants, GATEWAY_PLANT_KEEPS_SLOW_READERS)) {
        return WAIT_MAX_MS;
    }
    return e->now_ms < e->pubsub->waits.no_credit_until_ms ? 0 : read_bytes / FAST_BYTES_PER_MS;
}

/* A long wait takes in the full subscribers of all channels, so that they are closed together. */
static void search_all_channels(struct engine *e)
{
    struct session *s;

    LIST_FOREACH (s, &e->sessions, link) {
        if (!s->lag.is_full && !LIST_EMPTY(&s->subscriptions) && push_must_wait(s)) {
            slow_readers_add(s);
        }
    }
}

/* Closes those that have caused at least half as much waiting as the worst. */
static void close_slowest(struct engine *e, uint64_t worst_ms)
{
    struct reader_waits *w = &e->pubsub->waits;

    for (struct session *s = LIST_FIRST(&e->pubsub->full), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, lag.link);
        if (s->lag.waited_ms >= OWN_WAIT_MIN_MS && s->lag.waited_ms >= worst_ms / 2) {
            push_close_slow(s, "it has kept other messages waiting");
            slow_readers_forget(s);
        }
    }
    w->waited_ms = 0;
    w->closed_ms = e->now_ms;
    if (w->halvings < HALVINGS_MAX) {
        w->halvings++;
    }
}

void slow_readers_check(struct engine *e, bool do_others_wait)
{
    struct engine_pubsub *p = e->pubsub;
    struct reader_waits *w = &p->waits;
    const size_t read_bytes = count_read_bytes(p);
    const uint64_t blamed_ms = judge_turn(e, read_bytes), credit_ms = credit_for(e, read_bytes);
    const uint64_t before_ms = w->waited_ms;
    /* Nothing is forgotten during a wait that they cause. */
    const uint64_t calm_until_ms = blamed_ms > 0 && w->is_waiting ? w->checked_ms : e->now_ms;
    uint64_t worst_ms = 0;

    w->waited_ms = subtract_to_zero(w->waited_ms + blamed_ms,
                                    credit_ms + decay_between(w->checked_ms, calm_until_ms));
    w->checked_ms = e->now_ms;
    for (struct session *s = LIST_FIRST(&p->full), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, lag.link);
        s->lag.waited_ms =
            subtract_to_zero(s->lag.waited_ms + blamed_ms,
                             credit_ms + decay_between(s->lag.checked_ms, calm_until_ms));
        s->lag.checked_ms = e->now_ms;
        if (!push_must_wait(s)) {
            slow_readers_forget(s);
        } else if (s->lag.waited_ms > worst_ms) {
            worst_ms = s->lag.waited_ms;
        }
    }
    if (do_others_wait) {
        w->no_credit_until_ms = e->now_ms + WAIT_MAX_MS;
    }
    if (e->now_ms - w->closed_ms > HALVED_FOR_MS) {
        w->halvings = 0;
    }
    if (w->waited_ms / SEARCH_AFTER_MS > before_ms / SEARCH_AFTER_MS) {
        search_all_channels(e);
    }
    if (w->waited_ms >= (uint64_t)WAIT_MAX_MS >> w->halvings && worst_ms >= OWN_WAIT_MIN_MS &&
        !planted(e->plants, GATEWAY_PLANT_WAITS_FOR_EVER)) {
        close_slowest(e, worst_ms);
    }
}
