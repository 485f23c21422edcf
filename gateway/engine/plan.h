// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_PLAN_H
#define GATEWAY_ENGINE_PLAN_H

/*
 * The plan of an attempt says how a batch reads its keys, what it holds, and how it commits
 * (GW-5, GW-36). plan_choose is the only function that decides this. The rest of the engine
 * records facts in the batch's history, and follows the plan. tests/gateway/test_plan.c has a row
 * for each case.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum plan_reads {
    READS_QUORUM,
    READS_NEAR,     /* The nearest replica answers alone, and the commit confirms that. */
    READS_SNAPSHOT, /* Quorum reads that are validated before the steps run. */
    READS_ATOMIC,   /* One request reads all keys at one instant (GW-67). */
    READS_ZONE,     /* Near reads that nothing confirms. zone_reads.c chooses them (GW-60). */
};

/* Holding makes other writers wait, so a batch begins without. */
enum plan_holds {
    HOLDS_NOTHING,
    /* The transaction is restarted and keeps its priority. A writer then holds its keys (TXN-14),
     * and a reader fences them (TXN-25), but competing writers wait only briefly. */
    HOLDS_BY_PRIORITY,
    HOLDS_WITH_HEARTBEATS, /* It holds and fences as long as it runs (TXN-26, TXN-32). */
};

struct plan {
    enum plan_reads reads;
    enum plan_holds holds;
    /* False: it only reads or only overwrites one key. A step that adds a second key changes this
     * to true while it runs (reads_need_transaction). */
    bool is_transaction;
    /* It ends with a conflict at the intent of another gateway, and then forwards (FWD-1). */
    bool gives_way;
    /* It holds even the keys that it only overwrites, from before its inquiry (GW-77). */
    bool guards_verdict;
};

/* What the steps have done in earlier attempts. It tells whether a snapshot can serve them. */
enum footprint {
    FOOTPRINT_UNKNOWN,
    FOOTPRINT_READS,  /* They have run to their end on held keys, and changed nothing. */
    FOOTPRINT_MORE,   /* They have written, or have needed more than a snapshot had. */
    FOOTPRINT_STAGED, /* They are about to stage a large object, which a conflict would waste. */
};

/* What a batch has learnt from its attempts so far. */
struct plan_history {
    unsigned conflicts;
    enum footprint footprint;
    bool is_long;           /* An evaluation or a whole attempt has taken long. */
    bool needs_transaction; /* even for one key: it scans, or rewrites an object in a full store */
    bool avoids_near_reads; /* The nearest replica lags, or its timer disagrees. */
    bool avoids_read_ahead; /* Reading ahead has made an attempt fail (LUA-8). */
    bool lacks_room;        /* A full store has refused an attempt that may have used intents. */
    bool avoids_link;       /* An attempt as a link has failed (GW-39). */
    bool has_queued;        /* It has had to wait for its locks. */
    unsigned excused_conflicts; /* These are not counted in `conflicts` (FWD-16). */
};

struct plan_input {
    struct plan_history history;
    enum plan_holds previous_holds; /* of the attempt before */
    size_t keys_n;
    bool writes;
    bool is_unlocked;     /* It is the first attempt of a reader that has taken no locks. */
    bool reads_first_key; /* Its steps need that key's value or version. */
    bool has_scanned;
    bool watches_absent_key; /* GW-33 */
    bool has_watch; /* Its steps are waiters, whose watch may confirm a near read (BLK-9). */
    bool can_forward;
    bool has_late_leftover; /* GW-77 */
    bool is_in_chain;       /* It is a link, or one is likely to follow it (GW-39). */
    bool stages_commits;    /* STG-1 */
    bool stages_put;        /* Its key is only overwritten, and that is worth staging (STG-19). */
};

struct plan plan_choose(const struct plan_input *in);

/* Whether other writers can commit undisturbed during the attempt, and make it fail. */
static inline bool plan_is_optimistic(const struct plan *p)
{
    return p->holds == HOLDS_NOTHING && p->reads != READS_SNAPSHOT;
}

#endif
