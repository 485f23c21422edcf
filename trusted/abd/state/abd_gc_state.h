// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_STATE_ABD_GC_STATE_H
#define TRUSTED_ABD_STATE_ABD_GC_STATE_H

/* The state of tombstone collection. */

#include "trusted/abd/abd.h"
#include "trusted/wire/collect_wire.h"

enum { ABD_DROPPED_N = 128 };

/* A key that is being collected, and the tombstone that goes. */
struct abd_listed {
    struct tag tag;
    uint32_t key_at; /* bytes behind `listed` */
    uint16_t key_len;
    bool has_open_plan; /* ONCE-13 */
};

/* abd_collect.c */
struct abd_collect {
    uint64_t at_ns; /* the next round */
    uint64_t round; /* under way */
    uint32_t gc;    /* its barrier */
    uint32_t serial;
    enum collect_step step;
    bool active;
    bool is_resolving; /* Its batch is no round, but a ballot on the outcome of one (COL-14). */
    bool second;       /* the barrier behind the drop */
    bool adopted;      /* the list is not of this round */
    bool forgotten;    /* it is of a former configuration */
    bool resolve;      /* something may still be listed somewhere */
    bool rests;        /* there was nothing to do last time */
    uint8_t barren;    /* rounds in a row that dropped nothing (COL-4) */
    uint16_t keys;     /* of the next round, at most */
    uint16_t low_n;
    uint8_t low[BOUND_MAX]; /* where the next walk begins */
    /* COL-17: keys that rounds have taken lately, by their hashes. */
    struct collected_key {
        uint32_t hash, at_ms;
    } collected[64];
};

/* COL-14: this member's part in the instance of Paxos that decides the outcome of its list. */
struct abd_outcome {
    bool has_instance; /* Otherwise only a round of all members can end a sealed list (COL-8). */
    uint64_t promised;
    struct collect_vote accepted;
    struct collect_vote best; /* The greatest among the promises for its own ballot. */
    uint8_t attempts;
};

struct abd_gc_state {
    uint32_t dropped[ABD_DROPPED_N]; /* abd_dropped.c */
    uint32_t gc;                     /* what is stamped below is refused */
    uint64_t floor;                  /* timestamps of new writes are above it */
    uint64_t round;                  /* that raised the stamp last; 0: none of this configuration */
    uint64_t left_round;             /* that was gone back from last (COL-8); 0: none, as above */
    uint64_t listed_round;           /* that listed; 0: one of a former configuration */
    struct abd_listed *listed;       /* in the order of keys, and behind them the keys' bytes */
    size_t listed_bytes;
    uint16_t listed_n;
    bool sealed;     /* somebody may have finished (COL-8) */
    bool is_awaited; /* A write waits for a listed key (COL-13). */
    struct abd_outcome outcome;
    uint64_t overdue_ns; /* From then on such a write ends the round. */
    /* COL-12: barriers that this replica has passed, and that count when the two newest sessions
     * with each member began. */
    uint64_t barriers, session_began[NODES_MAX], former_began[NODES_MAX];
    uint8_t worn; /* Members whose sessions are too old for their stamps to be compared. */
    struct abd_collect collect;
};

#endif
