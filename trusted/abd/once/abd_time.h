// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ONCE_ABD_TIME_H
#define TRUSTED_ABD_ONCE_ABD_TIME_H

/* The group's time as this replica knows it. Named writes end by it (ONCE-9 to ONCE-11). */

#include "trusted/abd/core/abd_core.h"
#include "trusted/wire/note_wire.h"

enum { ABD_READING_AHEAD_MS = 5000 }; /* A host cannot tell clients a time that is further ahead. */

static inline void raise_to(uint64_t *mark, uint64_t to)
{
    *mark = to > *mark ? to : *mark;
}

/* A time after the end of every write of an earlier epoch. */
uint64_t abd_clock_founding_ms(const struct abd *a);
void abd_clock_init(struct abd *a);
/* Places have other members now. */
void abd_clock_forget(struct abd *a);
/* A peer has come up. */
void abd_clock_wake(struct abd *a);
/* Call after a change of the time of the next round or sweep. */
void abd_clock_schedule(struct abd *a);
uint64_t abd_clock_own_ms(const struct abd *a);
/* A majority has reached this time; a host that is behind catches up. */
void abd_clock_agree(struct abd *a, uint64_t ms);

/* The group's time as this replica estimates it. */
static inline uint64_t abd_clock_now(const struct abd *a)
{
    return a->once.clock.offset + a->now_ns / UINT64_C(1000000);
}

/* Whether a majority has lately confirmed that estimate. */
static inline bool abd_clock_is_current(const struct abd *a)
{
    return a->once.clock.runs && (abd_clock_now(a) <= a->once.clock.agreed + ABD_READING_AHEAD_MS ||
                                  abd_has_plant(a, ABD_PLANT_NO_END));
}

/* ONCE-16: voters without notes have come since a write with this end began. */
bool abd_clock_is_of_former_founding(const struct abd *a, uint64_t end_ms);
struct clock_marks abd_clock_marks(const struct abd *a);
/* ONCE-12: takes over the marks of a voter that is being copied. */
void abd_clock_import(struct abd *a, const struct clock_marks *m);
/* A write with this end is not settled here any more. */
void abd_clock_hold(struct abd *a, uint64_t end_ms);
void abd_clock_sweep_within(struct abd *a, uint64_t ns);

#endif
