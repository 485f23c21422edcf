// SPDX-License-Identifier: Apache-2.0
#ifndef OS_COURTESY_H
#define OS_COURTESY_H

/*
 * Looking for work and giving the core away at each turn: the cheapest way to hand it over, as long
 * as those who get it give it back soon. Somebody who computes takes it for milliseconds, and
 * sleeping is better then: who wakes from a sleep is let in. So it is tried, and given up for a
 * while, longer each time, when turns took long.
 *
 * Polling is free on a core of its own. On a shared one each turn is a context switch that delays
 * the very processes whose answer is awaited, so there a server polls only for short waits.
 *
 * Under a CPU limit polling is never free: it uses up the limit, and the kernel then stops every
 * process of the container for the rest of the period. So nothing polls there.
 */

#include "os/clock.h"

#include <sched.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/epoll.h>

enum {
    /* Giving the core away at each turn costs others nothing, and who sends next is not slowed down
     * by waking us; an answer comes tens of microseconds earlier. */
    COURTESY_POLL_NS = 400000,
    COURTESY_GAP_MAX_NS = 1000000,
    /* After a wait this long it takes some twenty short ones until we look again. The few datagrams
     * with which an idle group keeps its time are not worth it. */
    COURTESY_REST_NS = 500000000,
    COURTESY_GAP_RESTED_NS = 6 * COURTESY_GAP_MAX_NS,
    COURTESY_LONG_NS = 700000, /* the shortest slice that Linux gives to who computes */
    /* Every machine has a long turn now and then. So many short ones make up for it. */
    COURTESY_LONG_COSTS = 16,
    COURTESY_DEBT_MAX = 4 * COURTESY_LONG_COSTS,
    COURTESY_PAUSE_NS = 10000000,
    COURTESY_PAUSE_MAX_NS = 640000000,
    COURTESY_SWITCH_NS = 10000,     /* Another thread has run during a yield that took longer. */
    COURTESY_SWITCHES_MIN = 8,      /* more waits with such a yield than without */
    COURTESY_SHARED_NS = 200000000, /* The core then counts as shared for so long. */
    COURTESY_LIMIT_NS = 250000000,  /* A CPU limit can change, so it is read again this often. */
};

struct courtesy {
    uint64_t resume_ns; /* It does not yield before this time. */
    uint64_t pause_ns;  /* The length of the last pause, or 0. */
    uint32_t debt;      /* short turns */
    uint64_t gap_ns;    /* smoothed time between having nothing to do and the next thing to do */
    uint64_t shared_until_ns;
    uint8_t switches;               /* at most COURTESY_SWITCHES_MIN */
    bool has_yielded, has_switched; /* during this wait */
    bool ignores_cpu_limit;         /* A thread behind rings must not open files to read it. */
};

extern atomic_bool courtesy_is_turned_off;

/* From now on, no thread of this process polls. */
static inline void courtesy_turn_off(void)
{
    atomic_store_explicit(&courtesy_is_turned_off, true, memory_order_relaxed);
}

/* Turns polling off if the environment has AVOCADO_POLL=never. */
void courtesy_follow_environment(void);

static inline bool courtesy_is_on(void)
{
    return !atomic_load_explicit(&courtesy_is_turned_off, memory_order_relaxed);
}

static inline bool courtesy_pays(const struct courtesy *c, uint64_t now_ns)
{
    return now_ns >= c->resume_ns && courtesy_is_on();
}

/* A wait has ended; say COURTESY_GAP_MAX_NS at the start. */
static inline void courtesy_waited(struct courtesy *c, uint64_t ns)
{
    uint64_t counted = ns < COURTESY_GAP_MAX_NS ? ns : COURTESY_GAP_MAX_NS;

    c->gap_ns = ns < COURTESY_REST_NS ? (7 * c->gap_ns + counted) / 8 : COURTESY_GAP_RESTED_NS;
    if (c->has_yielded && !c->has_switched && c->switches > 0) {
        c->switches--;
    }
    c->has_yielded = c->has_switched = false;
}

/* How long to look before a sleep: not at all where nothing has come that soon of late, and where
 * turns are long. */
static inline uint64_t courtesy_patience(const struct courtesy *c, uint64_t now_ns)
{
    return courtesy_pays(c, now_ns) && c->gap_ns < COURTESY_POLL_NS ? COURTESY_POLL_NS : 0;
}

/* The same for a server, which polls for at most `shared_ns` while other threads use its core. */
static inline uint64_t courtesy_server_patience(const struct courtesy *c, uint64_t now_ns,
                                                uint64_t shared_ns)
{
    if (now_ns >= c->shared_until_ns) {
        return courtesy_patience(c, now_ns);
    }
    return courtesy_pays(c, now_ns) && c->gap_ns < shared_ns ? shared_ns : 0;
}

/* A yield of this duration has just ended. */
static inline void courtesy_note_sharing(struct courtesy *c, uint64_t now_ns, uint64_t took_ns)
{
    c->has_yielded = true;
    if (took_ns <= COURTESY_SWITCH_NS || c->has_switched) {
        return;
    }
    c->has_switched = true;
    if (c->switches < COURTESY_SWITCHES_MIN) {
        c->switches++;
    }
    if (c->switches == COURTESY_SWITCHES_MIN) {
        c->shared_until_ns = now_ns + COURTESY_SHARED_NS;
    }
}

/* Whether the process has a CPU limit. All its threads share the answer. */
bool courtesy_has_cpu_limit(uint64_t now_ns);

/* Gives the core away once. */
static inline void courtesy_yield(struct courtesy *c)
{
    uint64_t began = clock_now_ns(), now;

    (void)sched_yield();
    now = clock_now_ns();
    courtesy_note_sharing(c, now, now - began);
    if (!c->ignores_cpu_limit && courtesy_has_cpu_limit(now)) {
        c->resume_ns = now + COURTESY_LIMIT_NS;
    } else if (now - began <= COURTESY_LONG_NS) {
        c->debt -= c->debt > 0;
        if (now > c->resume_ns + c->pause_ns) {
            c->pause_ns = 0;
        }
    } else if (c->debt + COURTESY_LONG_COSTS <= COURTESY_DEBT_MAX) {
        c->debt += COURTESY_LONG_COSTS;
    } else {
        c->pause_ns = c->pause_ns == 0 ? COURTESY_PAUSE_NS : 2 * c->pause_ns;
        if (c->pause_ns > COURTESY_PAUSE_MAX_NS) {
            c->pause_ns = COURTESY_PAUSE_MAX_NS;
        }
        c->resume_ns = now + c->pause_ns;
    }
}

/* Looks for events, giving the core away at each turn, for as long as that pays and at most for
 * `left_ns`. As epoll_wait. */
int courtesy_poll(struct courtesy *c, int epoll, struct epoll_event *events, int most,
                  uint64_t left_ns);

#endif
