// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_TXN_TXN_INTERNAL_H
#define CLIENT_TXN_TXN_INTERNAL_H

/* The state of the machine of txn.h. */

#include "client/core/core_intent.h"
#include "client/txn/txn.h"
#include "common/hash_table.h"
#include "common/plant.h"

struct job;

struct job_kind {
    enum err (*submit)(struct txns *x, struct job *j);
    void (*ended)(struct txns *x, struct job *j, const struct core_completion *done);
};

/* One operation of the core, which waits until there is room for it. It is the first member of
 * what it works for. */
struct job {
    struct core_inner inner;
    struct job *next;
    const struct job_kind *kind; /* NULL: it is not under way */
    struct txn *txn;
    size_t bytes; /* of the value that it sends or stores */
};

struct event {
    struct event *next;
    struct txn *txn;
    struct txn_event m;
    bool wants_ttl, wants_value, wants_string, has_value; /* of a get that waits */
};

struct txn_key {
    struct job job;
    struct txn_key *next;
    struct hash_node node;
    struct txn_write write; /* Its key is always set. */
    struct event *gets;     /* that wait for the job */
    struct bytes value;
    struct tag seen; /* the version, or the proof of absence */
    uint64_t ttl_ms, ttl_read_at_ns;
    bool is_read, is_absent, knows_ttl, asks_ttl, knows_value, asks_value, is_written;
    bool is_near, has_near_ttl; /* No majority has confirmed the version, or the time (TXN-27). */
    bool is_write_lent;
    uint8_t value_kind;
    bool has_intent; /* or may have one */
    bool is_unholdable;
    bool is_placing; /* by a side job */
};

/* TXN-24: a read or a PLACE that runs beside the job of its key. */
struct side_job {
    struct job job;
    struct txn_key *key;
};

struct record {
    struct job job;
    struct record *next;
    uint64_t name;
    uint32_t number;
    uint8_t secret[SIPHASH_KEY_LEN];
    bool awaits_intent; /* One may come at any time, so it is left to a sweep (TXN-11). */
};

/*
 *   RUNNING --> OPENING --> PLACING --> VALIDATING --> DECIDING --> SETTLING --> OVER
 *                  ^                     ^      |                      |
 *                  |                     +------+ TXN-8                |
 *                  +------------------- another attempt ---------------+
 *
 * A staged commit has STAGING in place of the four states before SETTLING, and goes on with OPENING
 * if it is declined.
 * Each state lasts until all its jobs have ended, but PLACING may leave side jobs to VALIDATING.
 * A failure leads to SETTLING at once.
 */
enum txn_state {
    TXN_RUNNING,
    TXN_STAGING,
    TXN_OPENING,
    TXN_PLACING,
    TXN_VALIDATING,
    TXN_DECIDING,
    TXN_SETTLING,
    TXN_OVER,
};

struct txn {
    struct job job;
    struct txns *txns;
    struct txn *next, **at;
    struct core_rank rank;
    struct record *record;
    struct txn_notice notice;
    uint64_t abort_proof, commit_proof;
    struct txn_key *keys, **keys_end;
    struct txn_range *ranges;
    struct hash_table index;            /* once it has many keys */
    struct job *backlog, **backlog_end; /* jobs that wait for room in its window (TXN-21) */
    struct job *heartbeat;
    struct own_fence *fence; /* or NULL (TXN-32) */
    struct chunk *chunks;
    struct mbytes room;
    struct event end;
    struct txn *parent, *child; /* while the commit of the former is under way (STG-60) */
    struct core_link link;
    uint64_t deadline_at_ns, heartbeat_at_ns, staged_ns;
    size_t written_bytes, flying_bytes, memory_bytes;
    uint32_t flying_n, attempts_n, stages_n;
    uint32_t commit_slot; /* of the part that stages it (STG-32) */
    uint32_t timeout_ms, keys_n, writes_n, jobs_n, gets_n, events_n, validations_n, side_jobs_n;
    enum txn_state state;
    enum err failure;
    uint8_t lacks;
    enum txn_fallback fallback;
    bool is_read_only, holds, is_muted, is_freed;
    bool is_large;
    bool only_removes;
    bool avoids_intents; /* If its staged commit is declined, it ends with a conflict. */
    bool is_link;        /* Its commit has begun behind a parent, so it is staged or fails. */
    bool is_orphan;      /* An ancestor has failed, or has an unknown outcome. */
    bool has_met_writer; /* It is a link, and a replica has refused it for another writer. */
    bool may_get_child;  /* It is staged even if one request of another kind would do. */
    bool reads_near;     /* TXN-27 */
    bool was_checked;    /* A check has left a key open, so its gets go to coordinators. */
    bool has_written;    /* in a former life */
    bool lacks_proofs;   /* A life has run out of validations. Only holds help then (TXN-8). */
    bool holds_values;   /* A former life has needed a value that it had held without. */
    bool is_for_update, reads_early; /* TXN-24 */
    bool validates_early;            /* All written keys are held, or their HOLD is under way. */
    bool owes_end;                   /* ENDED is promised */
    bool is_committed; /* SETTLING without this and without a failure leads to another attempt. */
    bool is_unproven;  /* TXN-8 */
    bool is_in_doubt;  /* The record is gone, and an earlier DECIDE may have succeeded. */
    bool is_withdrawn; /* CLI-51: it sends no further step that could commit it. */
    bool abandons_record;
    bool lost_record; /* A sweep has cleared it, and probably the other idle ones too. */
};

struct txns {
    struct txns_config config;
    struct txn *all;
    struct record *idle, *clearing;
    struct sweep *sweep;
    struct fence *fences;
    struct own_fence *own_fences;
    struct job *queue, **queue_end;
    struct event *events, **events_end;
    void *(*map)(size_t n);
    void (*unmap)(void *p, size_t n);
    uint64_t now_ns, draws, heartbeat_ns, own_fences_made;
    uint32_t steps_max, jobs_n, promised_n;
    bool retires, owes_sweep;
    bool has_waiting_stages; /* They wait for a SETTLE of this client. */
    bool has_fallbacks;
    struct txn_fallbacks fallbacks;
    uint8_t digest_key[SIPHASH_KEY_LEN];
};

static inline bool txns_have_plant(const struct txns *x, enum core_plant plant)
{
    return PLANTS_BUILT && plant_is(core_plants(x->config.core), plant);
}

static inline bool txn_has_plant(const struct txn *t, enum core_plant plant)
{
    return txns_have_plant(t->txns, plant);
}

/* The version that was read, which is zero for an absent key. */
static inline struct tag txn_version_of(const struct txn_key *k)
{
    return k->is_absent ? (struct tag){0} : k->seen;
}

/* ---- txn_jobs.c ---- */

/* `t` may be NULL. */
void txn_job_start(struct txns *x, struct txn *t, struct job *j, const struct job_kind *kind);
/* The same without a transaction, ahead of the jobs that wait. */
void txn_job_start_first(struct txns *x, struct job *j, const struct job_kind *kind);
/* For a job that sends or stores the new value of its key. */
void txn_job_start_write(struct txn *t, struct txn_key *k, const struct job_kind *kind);
void txn_side_job_start(struct txn *t, struct side_job *j, struct txn_key *k,
                        const struct job_kind *kind);
enum err txn_job_submit(struct txns *x, struct job *j, struct core_request *q);
/* Submits `q`, which has its key and timeout, as this step. */
enum err txn_job_submit_step(struct txns *x, struct job *j, struct core_request *q,
                             const struct txn_step *step);
enum err txn_record_submit(struct txns *x, struct job *j, const struct record *r,
                           enum txn_kind kind, uint32_t timeout_ms);
/* One that is not open yet; NULL without memory. */
struct record *txn_record_new(struct txns *x);
void txn_record_give(struct txns *x, struct record *r);
/* Leaves it to a sweep. NULL is allowed. */
void txn_record_abandon(struct txns *x, struct record *r);
void txn_tell(struct txns *x, struct event *e);

/* ---- txn_memory.c ---- */

/* Memory that lasts as long as the transaction, or NULL. */
void *txn_alloc(struct txn *t, size_t n);
void txn_free_chunks(struct txn *t);
/* NULL: it has not named this key. */
struct txn_key *txn_find_key(const struct txn *t, struct bytes key);
void txn_add_key(struct txn *t, struct txn_key *k);

/* ---- txn_progress.c ---- */

/* More settlements than this do not leave at once, and the application may stop calling when it
 * has its answer. So a larger transaction is answered when it is settled. */
enum { TXN_SETTLE_LATER_MAX = 32, TXN_WINDOW_BYTES = 2 << 20 };

/* TXN-21: whether its timeout counts from its last progress. */
static inline bool txn_follows_progress(const struct txn *t)
{
    return t->is_large ||
           (t->keys_n > TXN_SETTLE_LATER_MAX && core_extends_timeouts(t->txns->config.core));
}

/* When its time is over if it counts from `now_ns`. */
uint64_t txn_deadline_from(const struct txn *t, uint64_t now_ns);
void txn_extend_deadline(struct txn *t);
/* A step of a transaction that follows its progress has succeeded. */
void txn_note_progress(struct txn *t);

/* ---- txn.c ---- */

void txn_destroy(struct txn *t);
/* Answers the gets of the key, or starts the job that they need. */
void txn_serve_gets(struct txn *t, struct txn_key *k);

/* ---- txn_alone.c ---- */

/* Enters DECIDING, and sends the only key as one conditional write. */
void txn_write_alone(struct txn *t);

/* ---- txn_commit.c ---- */

uint32_t txn_time_left(const struct txn *t);
/* Returns true if the attempt has its ticket. Otherwise a record is being opened. */
bool txn_need_record(struct txn *t);
/* Fills in what PLACE and HOLD have in common. */
void txn_name_intent(const struct txn *t, struct txn_step *step);
void txn_succeed(struct txn *t);
/* Commits by one read-modify-write if that is enough, and otherwise with intents. */
void txn_commit_unstaged(struct txn *t);
void txn_fail(struct txn *t, enum err why, uint8_t lacks);
/* A PLACE or HOLD has ended so. */
void txn_note_intent(struct txn *t, struct txn_key *k, enum err status);
/* Starts the SETTLE of this key if the attempt has ended and the key has no other job. */
void txn_settle_if_due(struct txn *t, struct txn_key *k);
/* Goes on while it awaits no jobs. This frees a transaction that is over and that nobody holds. */
void txn_advance(struct txn *t);

/* ---- txn_stage.c ---- */

/* What the key should have left by now of the time to live that was read; at least 1 ms. */
uint64_t txn_time_left_of(const struct txn *t, const struct txn_key *k);
/* If a transaction that writes may not, this notes the reason in it. */
bool txn_may_stage(struct txn *t);
/* Its commit begins to use intents. */
void txn_count_fallback(const struct txn *t);
/* In STAGING: sends the commit, unless it has to wait. */
void txn_stage(struct txn *t);
void txns_resume_stages(struct txns *x);

/* ---- txn_chain.c ---- */

/* Fills in the answer to a get of the key from an ancestor's write. False: it has to be read. */
bool txn_chain_read(const struct txn *t, const struct txn_key *k, struct core_completion *ret);
/* The length of its list of ancestors, which is 0 without a parent. */
size_t txn_chain_len(const struct txn *t);
/* Writes that list, and sets the home, the end and the deadline of the commit. CONFLICT: it cannot
 * be sent behind its parent. */
enum err txn_chain_prepare(struct txn *t, struct writer *w);
/* Its staged commit has ended with this status, or will never be sent. */
void txn_chain_leave(struct txn *t, enum err status);

/* ---- txn_withdraw.c ---- */

/* Submits ABORT for the record of the job's own transaction. */
enum err txn_submit_abort(struct txns *x, struct job *j);

/* ---- txn_validate.c ---- */

/* TXN-27: starts a quorum read of each key that was read near and is not written. */
void txn_confirm_near_reads(struct txn *t);
/* TXN-3: enters VALIDATING, and reads every key again. */
void txn_validate(struct txn *t);

/* ---- txn_fence.c ---- */

/* Fences the keys that the former life of a reader has named. */
void txn_fence(const struct txn *former, uint64_t now_ns);
/* TXN-32: gives a transaction its own fence, which covers the keys that it names from now on. It
 * takes over that of `former`, which may be NULL, and adds the ranges that this has scanned. */
void txn_fence_begin(struct txn *t, struct txn *former);
void txn_fence_renew(struct txn *t);
void txn_fence_lift(struct txn *t);
/* Sends the keys that such transactions have named since the last call. */
void txns_fences_extend(struct txns *x);
void txns_fences_fini(struct txns *x);

/* ---- txn_range.c ---- */

/* Steps through the scanned ranges, from NULL on, with a prefix of all keys of each. */
bool txn_ranges_next_prefix(const struct txn *t, const struct txn_range **at, struct bytes *ret);
void txn_ranges_validate(struct txn *t);
/* After their jobs have ended: whether they have the same living keys. */
bool txn_ranges_hold(struct txn *t);
void txns_sweep_fini(struct txns *x);

#endif
