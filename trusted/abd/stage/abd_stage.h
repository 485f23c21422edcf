// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_STAGE_ABD_STAGE_H
#define TRUSTED_ABD_STAGE_ABD_STAGE_H

/*
 * The staged commit writes many keys in one round trip. Clauses STG-n:
 * docs/internals/protocol/stage.md.
 *
 *   home                                 partner
 *   checks, holds the keys   STAGE  ->   checks, holds the keys, accepts "done"
 *   accepts "done", applies  <-  TAG
 *   answers the client       SPREAD ->   applies; so do the other members
 *
 * Where a majority is more than two, the STAGE passes through replicas in the middle. Each is a
 * partner to the one before it, and a home to the one behind it (STG-50).
 *
 * Each stage has an operation, whose `value` is the commit's name and its results. The operation is
 * in the phase STAGED until it knows the verdict, and then in SPREAD until a majority has applied.
 */

#include "trusted/abd/abd_stages.h"
#include "trusted/abd/once/abd_once.h"
#include "trusted/store/store_holds.h"

/* ---- abd_stage_items.c: what a commit makes of the keys that stand here ---- */

enum stage_role : uint8_t {
    STAGE_HOME,
    STAGE_MIDDLE,
    STAGE_PARTNER, /* the last replica of the path */
    STAGE_OTHER,   /* It applies a decided commit, and has no stage. */
    STAGE_HELPER,  /* It keeps a decided commit until a majority has it on disk (STG-55). */
};

/* Whether it asks a further replica to check the commit. */
static inline bool stage_role_asks(enum stage_role role)
{
    return role == STAGE_HOME || role == STAGE_MIDDLE;
}

struct stage_size {
    uint32_t keys_n, writes_n, deletes_n;
    size_t result_bytes; /* at most; of a whole commit, with its name */
    size_t item_bytes;   /* of a branch */
    /* Only the home finds these out. */
    bool has_foreign_key, has_several_tags;
};

/* Counts the reason where it is known, because the partner's answer does not carry it. */
static inline enum err abd_stage_decline(uint64_t *reason)
{
    (*reason)++;
    return COMMIT_DECLINED;
}

/* Measures the items, which no longer begin with ancestors. MALFORMED, or TOO_BIG. */
enum err abd_stage_measure(const struct abd *a, struct bytes items, enum stage_role role,
                           struct stage_size *ret);
/* Its parts, for a commit that is measured shard by shard. The first is only for the home. */
void abd_stage_note_key(struct bytes key, struct bytes *first_tag, struct stage_size *whole);
enum err abd_stage_measure_item(const struct commit_item *m, enum stage_role role,
                                struct stage_size *size);
enum err abd_stage_check_size(const struct abd *a, const struct stage_size *whole);
/* HOST_MEMORY: the store may lack room for these results of a commit with so many writes. */
enum err abd_stage_check_headroom(const struct abd *a, const struct stage_size *size,
                                  uint32_t writes_n);
/* Whether the commit belongs to this part, and the store has room for all its results. */
enum err abd_stage_admit(struct abd *a, const struct stage_size *size);
/* STG-2: checks the items, and appends the result of each one that writes. If there is a
 * `request`, it gets the items as the other replicas are to get them. MISMATCH: a key has a later
 * version. HELD: another commit holds a key. BUSY: ask again soon. `chain` is 0 unless the commit
 * is a link. */
enum err abd_stage_evaluate(struct abd *a, struct bytes items, enum stage_role role, uint64_t chain,
                            struct writer *results, struct writer *request);
/* What a client is told when the home or the partner has not staged its commit. */
enum err abd_stage_refusal(struct abd *a, enum err why);
/* STG-3: stores results, under the commit's tag or the successors of their bases. New times to live
 * have run for `age_ms`. Returns the length of those that were stored before memory ran out. */
size_t abd_stage_apply(struct abd *a, struct bytes results, struct tag tag, uint64_t age_ms,
                       struct abd_out *out);

/* ---- abd_stage_states.c ---- */

/*
 *   CHECKING --> UNDECIDED --> DECIDED --> APPLYING --> APPLIED
 *      |             |            ^
 *      v             v            |
 *   READ_ONLY     FETCHING -------+
 *
 * A stage can end in any state before DECIDED. From then on it ends only when a majority has
 * applied the commit, when its replica loses its vote (STG-10), or in a return from disks (STG-14).
 */
enum stage_state : uint8_t {
    STAGE_CHECKING,  /* Its items are being evaluated. Only with a span does this outlast a step. */
    STAGE_READ_ONLY, /* It holds nothing, and needs only the partner's check (STG-11). */
    STAGE_UNDECIDED, /* It holds its keys, and waits for the decision (STG-7). */
    STAGE_FETCHING,  /* The decision is forgotten, so it fetches the keys from peers (STG-8). */
    STAGE_DECIDED,   /* It is committed, but another voter must have it on disk first (STG-13). */
    STAGE_APPLYING,  /* It stores its results. This lasts while memory is short, or a span works. */
    STAGE_APPLIED,   /* The keys are released, and it sends the commit to the other members. */
};

/* What the journal has of a stage. Without a disk, it goes from NONE to FINISHED. */
enum stage_log : uint8_t {
    STAGE_LOG_NONE,
    STAGE_LOG_ACCEPTED,  /* It has the commit, and a later record must end it (STG-12). */
    STAGE_LOG_CONFIRMED, /* The same, but that record needs no flush (STG-18). */
    STAGE_LOG_HINTED,    /* It has the commit as decided, after a hint (STG-17). */
    STAGE_LOG_FINISHED,
};

/* Whoever has asked for the commit: a client at the home, the replica before it in the middle. */
enum stage_client : uint8_t {
    STAGE_CLIENT_NONE,
    STAGE_CLIENT_WAITING,
    STAGE_CLIENT_ANSWERED,
};

/* STG-62: what this replica knows of the commits before a link. */
enum stage_ancestry : uint8_t {
    ANCESTRY_COMMITTED, /* That is also the value for a commit without a parent. */
    ANCESTRY_UNDECIDED,
    ANCESTRY_ABORTED,
    ANCESTRY_FORGOTTEN, /* The verdict of one is forgotten (STG-63). */
};

/* The requests that wait for the keys of a stage or a branch (STG-5). */
struct stage_waiters {
    bool has_any, has_writer;
};

/* How a commit has come to this replica. The places are those of the stage's first epoch. */
struct stage_route {
    uint8_t home, sender;
    uint8_t path;      /* the set of those that have checked it before */
    uint8_t hops_left; /* So many have to check it afterwards. */
};

struct abd_stage {
    struct abd_stage_link link; /* first, so that it leads back to the stage */
    struct hash_node by_name;
    struct abd_op *op;
    struct abd_span *span; /* If its keys lie in several shards, this holds and records them. */
    uint64_t number;       /* the owner of its holds */
    uint64_t chain;        /* Links share it with their parents. 0: it can have no child. */
    struct abd_stage *parent, *child; /* while the former has no outcome */
    uint64_t staged_ns, epoch;
    uint64_t timed_out_ns;   /* when it stopped waiting for the other replica, or 0 */
    uint64_t skipped_ms;     /* of the timers when it was staged (EXP-12) */
    struct tag tag;          /* Zero until the partner is known to have accepted the commit. */
    struct tag answered_tag; /* as the next replica has named it */
    struct bytes request;    /* Only a role that asks has it. It lies behind the holds. */
    size_t bytes;            /* of this block */
    size_t applied_len;      /* of the results */
    uint32_t holds_n;
    struct abd_question_id asker; /* in the middle: of the replica before it */
    struct stage_route route;
    uint8_t checkers;      /* This replica and the rest of the path, once that has answered. */
    uint8_t partners;      /* At the home: these have the results, and need only the name. */
    uint8_t other;         /* the place that it waits for: the next one if it asks, or its sender */
    uint8_t recorders;     /* These have said that they have the decided commit on disk (STG-13). */
    uint8_t needs_results; /* These members lack a base. */
    uint8_t voters_n;      /* when it began; 0: that number has changed since (STG-20) */
    enum stage_role role;
    enum stage_state state;
    enum stage_log log;
    enum stage_client client;
    enum stage_ancestry ancestry;
    struct stage_waiters waiters;
    bool has_several_tags;
    bool is_link, has_had_child;
    bool awaits_parent; /* At the home: the whole path has accepted it (STG-62). */
    bool is_passive;    /* Until its alarm rings, it leaves the spreading to another (STG-54). */
    bool is_unflushed;  /* It has applied the commit without a flush (STG-18). */
    struct store_hold holds[];
};

/* Only these two change `state` and `log`. They assert that the transition is allowed. */
void abd_stage_enter(struct abd_stage *s, enum stage_state next);
void abd_stage_enter_log(struct abd_stage *s, enum stage_log next);
/* Asserts the invariants of its state. */
void abd_stage_check(const struct abd_stage *s);

static inline bool abd_stage_is_decided(const struct abd_stage *s)
{
    return s->state >= STAGE_DECIDED;
}

static inline bool abd_stage_is_logged_as_accepted(const struct abd_stage *s)
{
    return s->log == STAGE_LOG_ACCEPTED || s->log == STAGE_LOG_CONFIRMED;
}

/* Whether the journal has the commit as a note, which a later record must end. */
static inline bool abd_stage_has_note(const struct abd_stage *s)
{
    return abd_stage_is_logged_as_accepted(s) || s->log == STAGE_LOG_HINTED;
}

static inline struct bytes abd_stage_results(const struct abd_op *op)
{
    return (struct bytes){op->value + COMMIT_NAME_LEN, op->vote.value_len - COMMIT_NAME_LEN};
}

static inline struct bytes abd_stage_unapplied(const struct abd_op *op)
{
    const struct bytes all = abd_stage_results(op);

    return (struct bytes){all.p + op->stage->applied_len, all.n - op->stage->applied_len};
}

/* ---- abd_stage_check.c: from the request until the whole path has checked it ---- */

bool abd_may_stage(const struct abd *a, bool writes);
/* USAGE, COMMIT_DECLINED: the operation cannot stage a commit with so many writes. */
enum err abd_stage_check_name(struct abd *a, const struct abd_op *op, uint32_t writes_n);
/* Accepts "done" under the claim 0, unless a claim or the end of the name has come first. */
enum err abd_stage_accept(struct abd *a, const struct write_name *name, struct tag tag);
/* The partner, or a replica in the middle, has accepted the commit. It records that, and sends the
 * hint of STG-17 to the replica before it. */
void abd_stage_record_acceptance(struct abd *a, struct abd_stage *s, struct tag tag);
/* Whether the partner may have chosen this tag for the commit of this home. */
bool abd_stage_tag_is_valid(struct abd *a, const struct abd_op *op, struct tag tag);
void abd_on_stage(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* The branches of a span have been checked. Behind the home, the answer is written to `out`, unless
 * the commit is passed on. */
void abd_stage_checked_at_home(struct abd *a, struct abd_op *op, enum err status,
                               struct abd_out *out);
void abd_stage_checked_on_path(struct abd *a, struct abd_op *op, enum err status,
                               struct abd_out *out);
/* Evaluates items of this shard into a new stage of the operation, and holds their keys. */
enum err abd_stage_here(struct abd *a, struct abd_op *op, struct bytes items, enum stage_role role,
                        struct abd_out *out);
/* The route of a STAGE that `peer` has sent. */
struct stage_route abd_stage_route_of(const struct abd *a, uint8_t peer,
                                      const struct peer_ask *ask);

/* ---- abd_stage.c: from then on ---- */

void abd_stage_answer_client(struct abd *a, struct abd_op *op, enum err status,
                             struct abd_out *out);
/* Ends a stage without applying it. */
void abd_stage_drop(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out);
/* STG-7: acts on the verdict if there is one, and otherwise has the commit settled. */
void abd_stage_seek_verdict(struct abd *a, struct abd_op *op, struct abd_out *out);
/* STG-13: an inquiry may be told "done" from now on. */
void abd_stage_note_durable(struct abd *a, const struct write_name *name);
/* These two go on after a step of the stage's span, and may end the stage. */
void abd_stage_on_branches(struct abd *a, struct abd_op *op, bool are_applied, struct abd_out *out);
void abd_stage_on_handed_over(struct abd *a, struct abd_op *op, enum err status,
                              struct abd_out *out);
/* STG-44: makes a stage of a branch's results. It holds their keys once it begins to fetch them.
 * BUSY, ENCLAVE_MEMORY. */
enum err abd_stage_open_for_fetch(struct abd *a, struct bytes results, uint32_t writes_n,
                                  struct abd_out *out, struct abd_op **ret);
void abd_stage_begin_fetch(struct abd *a, struct abd_op *op, struct abd_out *out);

/* This replica has learnt that the commit has happened, under this tag. */
void abd_stage_decide(struct abd *a, struct abd_op *op, struct tag tag, struct abd_out *out);
/* The same, if it is not known to be on the disks of a majority. The stage records it. */
void abd_stage_record_decision(struct abd *a, struct abd_op *op, struct tag tag,
                               struct abd_out *out);
void abd_stage_apply_decided(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Takes a decided stage as far as it can go now. This may free the stage. */
void abd_stage_spread(struct abd *a, struct abd_op *op, struct abd_out *out);

void abd_on_fetch(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* A call has ended; `m` is NULL if it has failed. */
void abd_stage_on_answer(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                         struct abd_out *out);
void abd_stage_pursue(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Its alarm has rung. */
void abd_stage_nudge(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Another configuration is in force. */
void abd_stage_restart(struct abd *a, struct abd_op *op, struct abd_out *out);

/* ---- abd_stage_answer.c: the answer of the next replica on the path ---- */

/* `m` is NULL if the call has failed. */
void abd_stage_on_path_answer(struct abd *a, struct abd_op *op, const struct peer_answer *m,
                              struct abd_out *out);
/* The whole path has accepted the commit. A link may have to wait here. */
void abd_stage_on_path_accepted(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Answers a commit that only reads, and ends its stage. */
void abd_stage_end_read_only(struct abd *a, struct abd_op *op, enum err status,
                             struct abd_out *out);

/* ---- abd_stage_follow.c ---- */

void abd_on_spread(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* STG-55: the stage of a helper has its results, or has failed to get them. Its answer is
 * written to `out`. */
void abd_stage_checked_at_helper(struct abd *a, struct abd_op *op, enum err status,
                                 struct abd_out *out);

/* ---- abd_stage_holds.c: the keys of a stage, and who waits for them ---- */

void abd_stages_init(struct abd *a);
/* Gives the operation a stage that holds nothing yet, and room for its results. ENCLAVE_MEMORY. */
enum err abd_stage_open(struct abd *a, struct abd_op *op, const struct stage_size *size,
                        size_t request_len, struct abd_out *out);
/* ENCLAVE_MEMORY: this new stage is not linked yet, and would leave too little of the heap. */
enum err abd_stage_check_heap(const struct abd *a, const struct abd_stage *s);
/* A link that waits for its parent is to look again (STG-60). */
static inline void abd_stages_wake_links(struct abd *a)
{
    struct store_holders *holders = a->once.stages.holders;

    holders->wakeups += holders->awaits_parent;
    holders->awaits_parent = false;
}

/* Puts the stage on the list of open ones. */
void abd_stage_link(struct abd *a, struct abd_stage *s);

/* A stage or a branch. */
struct stage_holder {
    uint64_t number;
    size_t result_bytes;
    struct bytes results; /* of the items */
    enum stage_role role;
    bool is_link;
};

/* The same, as a request that meets one of its keys sees it. */
struct holding {
    struct stage_waiters *waiters; /* NULL: it holds nothing any more. */
    const struct abd_stage *stage; /* One of these two is set. */
    const struct abd_branch *branch;
    uint64_t chain, staged_ns;
    enum stage_role role;
    uint8_t home;
};

struct holding abd_holding_of(const struct abd *a, uint64_t number);

/* Fills `holds` from *n on with the keys of the items, which must outlast the holds. Only a role
 * that asks holds keys that are not written. USAGE: a key is named twice. */
enum err abd_holds_take(struct abd *a, struct store_hold *holds, uint32_t *n, struct bytes items,
                        struct stage_holder holder);
void abd_holds_release(struct abd *a, struct store_hold *holds, uint32_t n, size_t result_bytes,
                       bool has_waiters);
/* As abd_stage_ask_blocker. */
uint64_t abd_stage_items_blocker(const struct abd *a, uint8_t home, bool writes,
                                 struct bytes items);
/* STG-20 */
bool abd_has_two_voters(const struct abd *a);
/* Holds the keys of these items, which must outlast the holds. USAGE: a key is named twice. */
enum err abd_stage_hold(struct abd *a, struct abd_stage *s, struct bytes items);
void abd_stage_release(struct abd *a, struct abd_stage *s);
/* Releases the keys, and takes the stage off the list of open ones. */
void abd_stage_close(struct abd *a, struct abd_stage *s);
/* STG-13, STG-20: whether every majority has this decided commit on a disk. */
bool abd_stage_is_durable(const struct abd *a, const struct abd_stage *s);
/* The open stage with this name, or NULL. */
struct abd_stage *abd_stage_find(const struct abd *a, const struct write_name *name);

/* ---- abd_stage_patience.c ---- */

/* The stage has been applied. Later ones with the same replica wait longer if it took long. */
void abd_stage_note_duration(struct abd *a, const struct abd_stage *s);
void abd_stage_await_other_replica(struct abd *a, struct abd_op *op);
/* Whether disks as slow as this replica's explain why the stage is still undecided. */
bool abd_stage_is_late_for_disks(const struct abd *a, const struct abd_op *op);

/* ---- abd_stage_disk.c: durable mode ---- */

/* HOST_MEMORY: the journal has no space for so many bytes of results. */
enum err abd_stage_check_space(const struct abd *a, size_t bytes, bool only_deletes);
/* STG-30: whether a commit of these items or results may be answered before it is flushed. */
bool abd_stage_is_plain(const struct abd *a, struct bytes items);
/* The note under which a journal has a whole commit. `data` is its name and its results. */
struct write_note abd_commit_note(const struct abd *a, const struct write_name *name,
                                  struct tag tag, struct bytes data, bool is_decided);
/* Records that such a note has ended. An abort is flushed at once. */
void abd_stage_log_end(struct abd *a, const struct write_name *name, bool may_wait);
/* Records the results that a branch has applied. Nothing waits for this record. */
void abd_stage_log_branch(struct abd *a, struct tag tag, struct bytes results);
/* STG-12: records that this replica has accepted the commit. */
void abd_stage_log_accepted(struct abd *a, struct abd_stage *s);
/* Records that these results were applied. With a name, that also ends its stage. */
void abd_stage_log_applied(struct abd *a, const struct write_name *name, struct tag tag,
                           struct bytes results);
/* The same for the last results of a stage, which may need no further record or flush. */
void abd_stage_log_finished(struct abd *a, struct abd_stage *s, struct bytes results);
/* STG-14: a return pauses this replica, which keeps an accepted commit as a note. */
void abd_stage_keep_for_return(struct abd *a, struct abd_stage *s);

#endif
