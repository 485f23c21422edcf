// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_EXPIRY_ABD_TIMERS_H
#define TRUSTED_ABD_EXPIRY_ABD_TIMERS_H

/*
 * How a replica learns that keys are due (EXP-7). Keys with a short time to live stand in a timing
 * wheel of bounded size. All others are only counted, and found by a walk over the index.
 */

#include "trusted/abd/core/abd_core.h"

enum {
    ABD_TURN_MS = 1000,    /* Each voter leaves a key for so long to the one before it. */
    ABD_KEY_OVERHEAD = 32, /* bytes of an entry of the index, about */
};

/* The time by which timers run, in milliseconds. */
static inline uint64_t abd_timer_now(const struct abd *a)
{
    return a->now_ns / ABD_MS + a->expiry.ahead_ms;
}

/* How long timers have run since `at_ns`, when they had skipped `skipped_ms`. */
static inline uint64_t abd_timer_since(const struct abd *a, uint64_t at_ns, uint64_t skipped_ms)
{
    return (a->now_ns - at_ns) / ABD_MS + greater(a->expiry.skipped_ms, skipped_ms) - skipped_ms;
}

/* The next step of the reaper or of eviction comes no later than this. */
static inline void abd_expiry_wake(struct abd *a, uint64_t at_ns)
{
    a->expiry.at_ns = lesser(at_ns, a->expiry.at_ns);
}

static inline uint32_t abd_groups_n(const struct abd *a)
{
    return a->config.groups_n == 0 ? 1 : a->config.groups_n;
}

static inline size_t abd_heap_share(const struct abd *a)
{
    return heap_limit(a->heap) / abd_groups_n(a);
}

/* Whether a table that is only an optimization may grow: leaves can be paged out for it. */
static inline bool abd_heap_has_spare(const struct abd *a)
{
    return heap_held(a->heap) - heap_held_movable(a->heap) < heap_limit(a->heap) / 4 * 3;
}

/* What a key takes with its value, about. */
static inline uint32_t abd_key_size(struct bytes key, size_t value_len)
{
    return (uint32_t)(key.n + value_len + ABD_KEY_OVERHEAD);
}

/* When this replica deletes the key, unless another one has. */
uint64_t abd_turn_ms(const struct abd *a, struct tag tag, const struct value_head *h);
/* A timer has started, or its end has moved. `size` is that of abd_key_size. */
void abd_timer_add(struct abd *a, struct bytes key, struct tag tag, const struct value_head *h,
                   uint32_t size);
/* Leaves an overdue key to the walk, which is to look at it at `at_ms`. */
void abd_timer_retry(struct abd *a, uint64_t at_ms, uint32_t size);
/* The pass under way has met a timer whose turn comes at `at_ms`. */
void abd_timer_recount(struct abd *a, const struct value_head *h, uint64_t at_ms, uint32_t size);
/* When the next pass of the walk begins. */
uint64_t abd_walk_next_ns(const struct abd *a);

struct abd_overdue {
    uint64_t n, bytes;
};

/* An estimate of what the walk has yet to find. It includes keys that were overwritten since. */
struct abd_overdue abd_walk_overdue(const struct abd *a);

/* The first key whose time has come, and the low bits of the timestamp that it was written with.
 * The key is valid until abd_wheel_pop. False: there is none. */
bool abd_wheel_peek(struct abd *a, struct bytes *ret_key, uint32_t *ret_ts);
void abd_wheel_pop(struct abd *a);
/* When the first key's time comes, or came. */
uint64_t abd_wheel_next_ns(const struct abd *a);
uint64_t abd_wheel_overdue(const struct abd *a);
void abd_wheel_clear(struct abd *a);

#endif
