// SPDX-License-Identifier: Apache-2.0
/* This replica's marks of the group's time (ONCE-9 to ONCE-11); abd_clock.c advances them. */
#include "trusted/abd/once/abd_time.h"

enum { FOUNDING_SHIFT = 39 }; /* 17 years for each epoch */

bool abd_has_notes(const struct abd *a)
{
    return a->config.clock_ns != 0;
}

void abd_clock_schedule(struct abd *a)
{
    a->once.clock.due_ns =
        abd_has_notes(a) ? lesser(a->once.clock.round_at_ns, a->once.clock.sweep_at_ns) : ABD_NEVER;
}

uint64_t abd_clock_founding_ms(const struct abd *a)
{
    return lesser(a->config.epoch, INT64_MAX >> FOUNDING_SHIFT) << FOUNDING_SHIFT;
}

void abd_clock_init(struct abd *a)
{
    struct abd_clock *c = &a->once.clock;

    /* Founders have no notes of former writes, so they begin after the end of all of them. */
    if ((a->quorum.voters & a->self_bit) != 0) {
        c->agreed = abd_clock_founding_ms(a);
    }
    c->op = ABD_NONE;
    c->sweep_at_ns = ABD_NEVER;
    a->once.notes.heap = a->heap;
    a->once.notes.multiplier = prng_u64(&(struct prng){.state = ~a->config.seed}) | 1;
    abd_clock_schedule(a);
}

bool abd_clock_is_of_former_founding(const struct abd *a, uint64_t end_ms)
{
    return end_ms >> FOUNDING_SHIFT < a->once.clock.agreed >> FOUNDING_SHIFT;
}

void abd_clock_forget(struct abd *a)
{
    memset(a->once.clock.heard, 0, sizeof(a->once.clock.heard));
    abd_clock_wake(a);
}

void abd_clock_wake(struct abd *a)
{
    a->once.clock.round_at_ns = a->now_ns;
    a->once.clock.calm_rounds = 0;
    abd_clock_schedule(a);
}

uint64_t abd_clock_own_ms(const struct abd *a)
{
    return a->once.clock.runs ? a->once.clock.own_offset + a->now_ns / ABD_MS
                              : a->once.clock.agreed;
}

void abd_clock_agree(struct abd *a, uint64_t ms)
{
    struct abd_clock *c = &a->once.clock;

    raise_to(&c->agreed, ms);
    if (!c->runs || abd_clock_own_ms(a) < c->agreed) {
        c->own_offset = c->agreed - a->now_ns / ABD_MS;
    }
    if (!c->runs || abd_clock_now(a) < c->agreed) {
        c->offset = c->agreed - a->now_ns / ABD_MS;
    }
}

struct clock_marks abd_clock_marks(const struct abd *a)
{
    const struct abd_clock *c = &a->once.clock;

    return (struct clock_marks){abd_clock_own_ms(a), c->agreed, c->ready, c->barred, c->ended,
                                a->greatest_ts,      UINT64_MAX};
}

void abd_clock_import(struct abd *a, const struct clock_marks *m)
{
    abd_clock_agree(a, m->agreed);
    raise_to(&a->once.clock.barred, m->barred);
    raise_to(&a->once.clock.ended, m->ended);
    abd_note_ts(a, m->ts);
}

void abd_clock_hold(struct abd *a, uint64_t end_ms)
{
    struct abd_clock *c = &a->once.clock;

    if (end_ms > c->ended && !abd_has_plant(a, ABD_PLANT_ENDS_UNSETTLED)) {
        c->ready = lesser(c->ready, end_ms - 1);
        c->swept_ready = lesser(c->swept_ready, end_ms - 1);
    }
}

void abd_clock_sweep_within(struct abd *a, uint64_t ns)
{
    a->once.clock.sweep_at_ns = lesser(a->once.clock.sweep_at_ns, a->now_ns + ns);
    abd_clock_schedule(a);
}
