// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_STATE_ABD_EXPIRY_STATE_H
#define TRUSTED_ABD_STATE_ABD_EXPIRY_STATE_H

/* The state of expiry and eviction. The timer of each key is stored with its value. */

#include "trusted/abd/abd.h"

enum { ABD_WHEEL_SLOTS = 128, ABD_TTL_CLASSES = 32 };

/* EXP-7: the keys with a short time to live, by the time at which this replica deletes them. */
struct abd_wheel {
    struct abd_wheel_chunk *slots[ABD_WHEEL_SLOTS];
    uint32_t counts[ABD_WHEEL_SLOTS];
    uint64_t tick;        /* of the first slot that may have keys */
    uint64_t complete_ms; /* Every short timer that ends later is in the wheel. */
    size_t bytes;         /* of the chunks */
    uint32_t n;
    uint32_t key_size; /* The last key took so many bytes with its value. */
};

/* Timers of about one duration that are left to the walk. Their ends are taken to be spread evenly,
 * which is exact both for a burst and for a steady stream. */
struct abd_ttl_class {
    uint64_t n, bytes, first_ms, last_ms;
};

struct abd_reaper {
    uint64_t step_ns;    /* the next step of the walk */
    uint64_t pause_ns;   /* no step before this */
    uint64_t soonest_ms; /* No key that this pass has left behind needs a look before then. */
    uint64_t found_n, found_bytes;        /* The pass under way has met so many overdue keys. */
    uint32_t checks_n, batches_n, keys_n; /* under way; keys_n are in those batches */
    bool walking, hurries;
    /* All timers outside the wheel, and the same as counted since the pass under way began. */
    struct abd_ttl_class classes[ABD_TTL_CLASSES], recount[ABD_TTL_CLASSES];
    uint16_t low_n;
    uint8_t low[BOUND_MAX];
};

/* EXP-14: the walk that compares timers with those of the other voters. */
struct abd_late_timers {
    uint64_t from_ms, until_ms; /* The pass compares the timers that have started in this range. */
    uint64_t newest_ms;         /* No timer has started later. */
    uint32_t comparisons_n;     /* under way */
    bool is_walking;
    bool is_incomplete; /* A comparison has failed, so the next pass covers this range again. */
    uint16_t low_n;
    uint8_t low[BOUND_MAX];
};

/* EXP-9 */
struct abd_throttle {
    uint64_t until_ns;            /* Until then a write with a time to live needs credit. */
    uint64_t short_until_ns;      /* A write has found no memory lately. */
    uint64_t collected;           /* the counter of tombstones at the last step, */
    uint64_t collecting_until_ns; /* which has risen lately */
    uint32_t credit;
};

struct abd_expiry_state {
    uint64_t at_ns;              /* the next step of the reaper or of eviction */
    struct abd_evictor *evictor; /* NULL while eviction is off, or has no memory */
    uint64_t ahead_ms;           /* Timers are so far ahead of the replica's clock (DUR-21). */
    uint64_t skipped_ms;         /* the part of that which abd_set_skipped has added (EXP-12) */
    uint64_t intents_end_ms;     /* Until then the age of an intent may matter (TXN-30). */
    uint64_t commit_age_ms; /* While a stage is applied, new timers have run so long (STG-9). */
    int64_t date_offset_ms; /* The host's date less the replica's clock; 0: unknown (EXP-15). */
    bool has_unlogged_wait; /* EXP-15 has shortened a timer of the commit that was just applied. */
    uint16_t copies;        /* that were begun (EXP-6) */
    struct abd_throttle throttle;
    struct abd_wheel wheel;
    struct abd_reaper reaper;
    struct eviction policy;
    struct abd_late_timers late;
};

#endif
