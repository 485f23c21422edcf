// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_INTERNAL_H
#define GATEWAY_ENGINE_INTERNAL_H

/*
 * The members of a batch (batch.h), and the calls between the files that move it along.
 *
 *   pipeline.c   which steps of a connection start together (GW-4, GW-17)
 *   pieces.c     when they wait for the rest of their pipeline (GW-61)
 *   merge.c      which writes of different connections share a batch (GW-74)
 *   batch.c      which batch they join, and when it has its keys (GW-18)
 *   attempts.c   the course of a batch, and what follows a failure (GW-5, GW-19)
 *   leftovers.c  what becomes of steps whose client has gone (GW-58)
 *   plan.c       how an attempt reads, what it holds and how it commits
 *   failure.c    why an attempt has failed
 *   contention/  which keys others write too (GW-38, FWD-1), and chains at busy keys (GW-39)
 *   reader.c     batches that only read: without locks, and by one request (GW-67)
 *   reads.c      how it reads its keys, and confirms near reads (GW-5, LUA-7)
 *   commit.c     how it evaluates its steps and writes the result
 *   evaluate.c   the fibers on which steps run, and their time slices (GW-21, GW-36)
 *   open_keys.c  keys that a step does not name, and read_ahead.c for those of scripts (LUA-8)
 *   ranges.c     scans (GW-34)
 */

#include "gateway/engine/batch.h"
#include "gateway/engine/plan.h"

struct cached_page;
struct fiber;

enum { SHARED_BYTES_MAX = 32 << 20 };

/* Why a batch has a copy of a key. */
enum copy_origin {
    COPY_NAMED,      /* A step names the key. */
    COPY_OPENED,     /* A step has added it while it ran. */
    COPY_LISTED,     /* A scan of an earlier attempt has passed it. */
    COPY_READ_AHEAD, /* A script may ask for it. It is dropped after this attempt. */
    COPY_SCRATCH,    /* It is a page or a lease, and dropped after this attempt. */
};

enum copy_state {
    COPY_LOADED,
    COPY_READING,
    COPY_GUESSED, /* Its cell is absent until its read returns (LUA-7). */
    COPY_READING_TTL,
};

/* OBJ-19: what a batch has learnt about a key into which it copies or stores a result. */
struct copy_role {
    bool is_destination : 1; /* A step has given it the value of another key, or a result. */
    bool is_source : 1;      /* A step has used its old elements, or it has caused a conflict. */
    /* These two hold for one attempt. */
    bool is_unheld : 1;      /* It was read beside the transaction, which holds the other keys. */
    bool ignores_change : 1; /* The batch's only command replaces it, whatever it holds. */
};

/* A batch's copy of one key, and its place at the lock of that key. */
struct copy {
    struct ask ask; /* first, so that the ask leads back to the copy */
    struct batch *batch;
    struct copy *next;
    struct lock *lock;
    TAILQ_ENTRY(copy) lock_link;
    unsigned need;
    enum copy_origin origin;
    enum copy_state state;
    bool is_near;      /* One replica has answered its read, and no majority since (GW-5). */
    bool is_rewritten; /* Its object is written whole, under a new id (OBJ-14). */
    struct copy_role role;
    uint8_t old_kind;     /* of a destination */
    uint64_t ttl_ends_ms; /* by its read, on the engine's clock; 0: it has no time to live */
    uint64_t ttl_read_took_ms;
    int64_t read_date_ms, told_date_ms; /* that end, and now plus PTTL, once `is_time_used` */
    /* BLK-4: in the list of the keys that a step has opened to write, and that list's number. */
    struct copy *next_opened;
    uint64_t opened_in;
    struct cached_page *page; /* its value, once a link has read it as a page */
    struct cell cell;
};

static inline struct copy *copy_of(struct cell *cell)
{
    return (struct copy *)(void *)((uint8_t *)cell - offsetof(struct copy, cell));
}

/* Consecutive steps of one connection, which start together. */
struct sequence {
    size_t n, keys_n, bytes; /* A key counts as often as it is named. */
    bool writes, spans_parts;
};

/* What the steps of a batch would do without it. That decides when it is split (GW-19). */
enum batch_purpose {
    PURPOSE_SAVES_REQUESTS, /* Each step could have gone to the store by itself. */
    PURPOSE_KEEPS_ORDER,    /* Some steps are consecutive ones of one connection. */
    PURPOSE_ATOMIC,         /* A step could meet a conflict even by itself. */
};

/* What holds for one attempt. It is zeroed when the next one begins. */
struct attempt {
    uint64_t began_us;
    uint64_t asked_ms; /* when its reads or its writes left */
    uint64_t read_at;  /* the engine's read_clock when its reads left */
    size_t locked_n;   /* the keys of all batches at that time (GW-17) */
    size_t bytes_read;
    size_t bytes_pinned; /* of pages */
    bool is_postponed;   /* GW-53: its steps are to wait for so much of this resource. */
    enum resource lacked;
    size_t bytes_wanted;
    bool rests_on_watch;     /* A watch has confirmed its reads, so it needs no commit (BLK-9). */
    bool has_news;           /* It has read something else than the attempt before. */
    bool has_local_rival;    /* It and another batch of this gateway have used a key together. */
    bool is_validated;       /* Its reads stand, so it must neither read more nor write. */
    bool has_run_all;        /* Its last step has ended without a failure. */
    bool has_writes;         /* It has something to write. */
    bool has_awaited_room;   /* A full store has refused it, and it has waited for the sweep. */
    bool is_withdrawn;       /* It has run a step whose client has gone since (GW-58). */
    bool is_judged;          /* The replicas have said that its leftovers may write (GW-77). */
    bool has_found_executor; /* The replicas have said that one of its keys is shared (CHK-11). */
    struct avo_tag written;  /* the version that it has given to its only key; zero: unknown */
    struct ledger_commit *ledgers; /* NULL unless it stores replies for other gateways (FWD-16) */

    struct keyspace_counts {
        uint64_t hits, misses, fields_expired;
    } counts; /* They are added to the engine's if it commits. */
};

/* GW-39: the place of an attempt among those whose commits follow each other. */
struct chain_place {
    struct batch *parent, *child; /* until the former has concluded */
    uint64_t began_ms;            /* when the first commit of the chain was sent */
    uint64_t sent_us;             /* when its own was */
    unsigned reading_links_n;     /* the links in a row, up to this one, whose steps only read */
    bool is_link;
    bool has_sent_writes;
    bool is_open;       /* It is the last of its chain, and a child may join it now. */
    bool awaits_parent; /* It has committed, and will conclude behind that. */
};

struct batch {
    struct ask ask; /* about the whole transaction; first, so that it leads back to the batch */
    TAILQ_ENTRY(batch) link;
    struct engine *engine;
    struct user *user;
    struct memory memory;
    uint64_t number; /* The lower goes first. */
    enum batch_state state;
    size_t awaited; /* The asks of one state are under way together. */

    struct steps steps;
    struct copy *copies;
    size_t steps_n, copies_n, bytes;
    size_t value_bytes; /* the expected length of the values that its steps read */
    enum batch_purpose purpose;
    bool writes;
    bool spans_parts; /* The keys that its steps name lie in several parts. */
    bool opens;       /* A step may use keys that it does not name. */
    bool is_closed;   /* No other connection may join. */
    bool is_admitted; /* It is not postponed for memory any more (GW-53). */
    bool has_effects; /* It has sent a part of a reply or deleted keys, and cannot begin again. */
    bool shares_keys; /* Its locks hold up no other batch. */
    bool takes_other_keys; /* Writes of other keys may join it until this turn ends (GW-74). */
    bool is_merged;        /* Some have, and they have nothing to do with each other. */

    uint64_t made_us;
    uint64_t resume_us;          /* It does not start before this (GW-38). */
    uint64_t began_ms, since_ms; /* The timeout counts from the latter. */
    bool has_restarted_timeout;  /* Its attempts are limited by their number instead. */
    bool has_reread_ends;        /* It has repeated an attempt for a slow read (GW-66). */

    struct plan_history history;
    struct plan plan;
    struct attempt attempt;
    struct chain_place chain;
    struct failure failure;
    struct store_txn txn;

    TAILQ_ENTRY(batch) evaluation_link;
    struct evaluation *evaluation; /* NULL unless its steps are running */
    unsigned evaluations_n;
    uint64_t opened_lists_n;
    unsigned yielding_evaluation; /* the first that has called batch_await_write, or 0 */
    struct buffer effects;

    struct reader_state *reader; /* NULL unless it only reads, and has no locks (GW-67) */
    struct loan loan;            /* of such a batch */

    /* Each is NULL until the batch needs it. */
    struct batch_ranges *ranges;
    struct batch_objects *objects;
    struct reply_stream *stream;
};

/* GW-17: a batch has at most so many steps and keys. A connection has one batch under way, so that
 * must be worth a long round trip. With intents it would hold its keys for too long. */
static inline size_t batch_steps_max(const struct user *u)
{
    enum { STEP_US = 4 };
    const uint64_t n = BATCH_COPIES_MAX + (u->stages_commits ? u->round_trip_us / STEP_US : 0);

    return n < BATCH_STEPS_MAX ? (size_t)n : BATCH_STEPS_MAX;
}

static inline size_t batch_steps_max_if(const struct user *u, bool spans_parts)
{
    return spans_parts ? BATCH_COPIES_MAX : batch_steps_max(u);
}

/* Whether its commit is expected to be staged. Pages and undeclared keys may still prevent that. */
static inline bool batch_may_stage(const struct batch *b)
{
    return b->user->stages_commits && !b->spans_parts;
}

static inline size_t batch_bytes_max(const struct user *u)
{
    return u->value_max < BATCH_BYTES_MAX ? u->value_max : BATCH_BYTES_MAX;
}

/* Of the values that it reads, and of its replies. Several steps can be split, and stop sooner. */
static inline size_t batch_read_bytes_max(const struct batch *b)
{
    return b->steps_n == 1 ? STEP_BYTES_MAX : SHARED_BYTES_MAX;
}

static inline bool batch_has_failed(const struct batch *b)
{
    return b->failure.kind != FAILURE_NONE;
}

/* OBJ-19: whether other batches may use the key, although this copy has its lock. */
static inline bool copy_shares_key(const struct copy *k)
{
    return k->batch->shares_keys ||
           (k->role.is_destination && !k->role.is_source && k->batch->history.is_long);
}

/* NULL: the attempt is no transaction. */
static inline struct store_txn *batch_txn(struct batch *b)
{
    return b->plan.is_transaction ? &b->txn : NULL;
}

static inline bool batch_has_plant(const struct batch *b, enum gateway_plant plant)
{
    return plant_is(b->engine->plants, plant);
}

/* ---- pieces.c ---- */

/* A step has arrived while earlier ones of its connection are running. */
void pieces_note_late_step(struct session *s);
/* True: the steps of the session wait for more of them, and it will be woken. */
bool pieces_are_expected(struct session *s);
/* The session waits no longer. */
void pieces_end_wait(struct session *s);
/* Wakes the sessions that have waited for long enough. */
void pieces_run_timers(struct engine *e);

/* ---- pipeline.c ---- */

/* Puts a step behind those of its connection that have not started. */
void pipeline_add(struct call *c);
/* Starts the next steps if they may. False: nothing has changed. */
bool pipeline_start(struct session *s);
/* pipeline_put_back for all steps of a batch, which then run in smaller ones (GW-19). */
void pipeline_split(struct steps *steps);
/* Measures the cost of keys in transactions by a batch that has committed one (GW-17). */
void pipeline_note_transaction(const struct batch *b);
/* STG-19: whether the step could go to the store as one request, but a commit is better. */
bool step_prefers_commit(const struct call *c);

/* ---- merge.c ---- */

/* Whether the sequence is a few quick writes of one key, which no batch has and for which no
 * other gateway competes. The key's hash is set. */
bool sequence_may_merge(const struct session *s, const struct sequence *q);
/* Returns a batch of such sequences that this one can join, or NULL. */
struct batch *sequence_find_merged(const struct session *s, const struct sequence *q);

/* ---- batch.c ---- */

/* Whether a staged commit is expected to hold the values of the session's next steps too. */
bool batch_has_room_for_values(const struct batch *b, const struct session *s,
                               const struct sequence *q);
/* A waiting batch without steps, for the session's next ones. NULL: out of memory. */
struct batch *batch_new(const struct session *s, const struct sequence *q);
/* Whether these steps of the user fit into the waiting batch. */
bool batch_takes(const struct batch *b, const struct user *user, const struct sequence *q);
/* Makes this the newest copy of the batch. */
void batch_init_copy(struct batch *b, struct copy *k, struct lock *l);
/* Appends a step whose uses have their cells. */
void batch_append_step(struct batch *b, struct call *c, enum batch_purpose purpose);
enum batch_purpose batch_purpose_of(const struct call *c, const struct sequence *q);
/* Moves the session's next steps into a batch. */
void batch_add(struct session *s, const struct sequence *q);
/* The same for one step, if it names a key of the waiting batch that has the step `before`. */
bool batch_add_behind(const struct call *before, const struct sequence *q);
uint32_t batch_count_remote_steps(const struct batch *b);
bool batch_has_writing_step(const struct batch *b);
/* Starts those whose keys are free. */
void batches_start(struct engine *e);
/* The copy of a stored key in a batch that has started, or NULL. */
struct copy *batch_find_copy(const struct batch *b, struct bytes key);
/* Adds one, without waiting for its lock. NULL: the batch has failed. */
struct copy *batch_add_copy(struct batch *b, struct bytes key, enum copy_origin origin,
                            unsigned need);
/* Drops the copies that last for one attempt. */
void batch_drop_temporary_copies(struct batch *b);
void batch_share_keys(struct batch *b);
/* Lets it wait for its locks again, at the end of the queue. Further steps can join it. */
void batch_requeue(struct batch *b);
/* Frees the copies, and lets the batches go on that wait for them. */
void batch_unlock(struct batch *b, bool has_store_answered);
void batch_free(struct batch *b);

/* ---- attempts.c ---- */

/* The plan that an attempt would get now. */
struct plan attempt_plan(const struct batch *b);
/* STG-30: whether its commit only bundles plain gets and puts. */
bool batch_is_plain(const struct batch *b);
/* Whether a further conflict would leave the plan as it is. */
bool attempt_may_excuse_conflict(const struct batch *b);
/* For a batch that has just got its locks. */
void attempt_begin(struct batch *b);
/* The same for one that makes no attempt. Its steps return to their connections. */
void attempt_dissolve(struct batch *b);
/* Enters a state that lasts until all asks of the batch are answered. */
void batch_await(struct batch *b, enum batch_state state);
/* Asks for something about the batch's whole transaction. */
void batch_ask_txn(struct batch *b, enum ask_kind kind);
/* Sends the request in the copy's ask for its key. `txn` may be NULL. */
void batch_ask_key(struct copy *k, struct store_txn *txn,
                   void (*done)(struct ask *a, const struct avo_result *result));
/* The time that it has just spent was no waiting, for a minute and a few attempts. */
void batch_note_progress(struct batch *b);
/* The same if it has transferred long values or many keys. */
void batch_note_bytes(struct batch *b, size_t n);
/* Drops the present evaluation, and makes another within the same attempt (LUA-7). */
void attempt_evaluate_again(struct batch *b);

/* ---- reader.c ---- */

/* As batch_add, for steps that only read. False: they need locks, and nothing was done. */
bool reader_add(struct session *s, const struct sequence *q);
/* Keys mostly differ at their ends. */
static inline bool is_same_key(struct bytes a, struct bytes b)
{
    return a.n == b.n && a.n > 0 && a.p[a.n - 1] == b.p[b.n - 1] && bytes_equal(a, b);
}

/* Sends the one request for all keys of a batch with the plan READS_ATOMIC. */
void reader_ask(struct batch *b);
/* Frees its copies too. */
void reader_free(struct batch *b);

/* ---- reads.c ---- */

/* Fills a copy with what its read has returned. Returns the status for the batch. */
enum avo_status reads_accept(struct copy *k, const struct avo_result *result);
/* Begins an attempt. The batch is evaluated when the reads are answered. */
void reads_begin(struct batch *b);
/* Fills the copies anew from what the transaction has read. */
void reads_repeat(struct batch *b);
/* On the fiber: makes the attempt a transaction. `added` is its newest, unread copy, or NULL. */
void reads_need_transaction(struct batch *b, const struct copy *added);
/* Reads a key that was added during the evaluation. It may make the batch a transaction. */
void reads_add_key(struct copy *k);
/* Lets steps use such a key while it is being read. */
void reads_guess_key(struct copy *k);
/* Adds the time to live to a copy that was read without it. */
void reads_add_ttl(struct copy *k);
/* Reads the versions of its keys again. One that has changed is a conflict. */
void reads_check_versions(struct batch *b);
/* The same for the keys that were read near. */
void reads_confirm(struct batch *b);
/* OBJ-19: makes a holding attempt hold its destinations too, directly before it commits. */
void reads_hold_destinations(struct batch *b);
/* BLK-9: whether all steps are waiters whose watch may confirm a near read, and whether it has. */
bool reads_may_rest_on_watch(const struct batch *b);
bool reads_rest_on_watch(const struct batch *b);
/* Whether the attempt has read near in vain: it is a repeated one that has found only what has just
 * failed, or it only reads and no watch confirms that. */
bool reads_are_stuck(const struct batch *b);
/* What the key should have left by now of the time to live that was read; at least 1. */
uint64_t reads_time_left(const struct copy *k);

/* ---- commit.c ---- */

/* Runs on a fiber, when the keys are read. It leaves the batch writing, or reading again.
 * A batch that has failed needs no fiber. */
void commit_evaluate(struct batch *b, struct fiber *fiber);
/* For a batch whose writes are answered. */
void commit_begin(struct batch *b);

#endif
