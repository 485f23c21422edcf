// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_RMW_ABD_RMW_H
#define TRUSTED_ABD_RMW_ABD_RMW_H

/* Read-modify-write: what the coordinator's and the acceptor's halves share.
 * docs/internals/protocol/rmw.md
 */

#include "trusted/abd/register/abd_register.h"

enum {
    ABD_RMW_LINES = 1024, /* of operations that wait for each other; a power of 2 */
    ABD_RECORD_HEADS = 1024,
    ABD_PLACE_BITS = 4,
    ABD_RING = 3, /* Only a group of so many voters has direct proposals. */
};

_Static_assert((int)NODES_MAX <= 1 << ABD_PLACE_BITS, "a place fits a ballot");

/* RMW-4: a ballot is epoch u32 | round u28 | place u4. */
static inline bool abd_ballot_is_of(uint64_t ballot, uint64_t epoch)
{
    return ballot >> 32 == epoch && (uint32_t)ballot >> ABD_PLACE_BITS != 0;
}

static inline bool abd_ballot_is_current(uint64_t ballot, uint64_t epoch)
{
    return ballot != 0 && ballot >> 32 == epoch;
}

/* RMW-20: a direct ballot has round 0, and in place of a place its seat in the ring, 1 to 3. */
static inline bool abd_ballot_is_direct(uint64_t ballot)
{
    return (uint32_t)ballot >= 1 && (uint32_t)ballot <= ABD_RING;
}

/* Which of two acceptances counts. RMW-21: of two direct ones, that of the other's partner. */
static inline bool abd_ballot_outranks(const struct abd *a, uint64_t x, uint64_t y)
{
    if (x >> 32 == y >> 32 && abd_ballot_is_direct(x) && abd_ballot_is_direct(y) &&
        !abd_has_plant(a, ABD_PLANT_NO_RING)) {
        return (uint32_t)x == (uint32_t)y % ABD_RING + 1;
    }
    return x > y;
}

static inline uint64_t abd_first_ballot(const struct abd *a)
{
    return a->config.epoch << 32 | 1U << ABD_PLACE_BITS | a->config.self;
}

static const uint64_t ABD_PAUSE_NS = UINT64_C(100000); /* RMW-14; doubled up to 6 times */
static const uint32_t ABD_PAUSE_DOUBLINGS_MAX = 13;

/* RMW-1. The last tag of a base has no successor: abd_has_successors. */
static inline struct tag abd_successor(struct tag base, struct rmw_id op)
{
    if ((op.writer & TAG_CREATED) != 0 && tag_is_zero(base)) { /* RMW-19 */
        return (struct tag){
            .ts = op.number / OPS_MAX, .writer = op.writer, .rmwc = 1U + op.skipped};
    }
    return tag_after(base, 1U + op.skipped);
}

/* Whether at least n tags follow the base (RMW-26). */
static inline bool abd_has_successors(struct tag base, uint32_t n)
{
    return base.rmwc <= UINT32_MAX - n || tag_can_carry(base);
}

/* ---- abd_rmw_eval.c: what an operation makes of a value ---- */

struct abd_eval_in {
    const struct client_request *request;
    bool absent;
    uint8_t kind;         /* 0 if it is absent */
    bool is_guarded_page; /* OBJ-9 */
    struct tag tag;
    struct bytes value;
    uint32_t value_max;
};

/* OK: something is to be written, namely the concatenation of `parts` or a tombstone. Else why not:
 * MISMATCH, NOT_FOUND, NOT_NUMBER, OVERFLOW, TOO_BIG, WRONG_KIND. */
struct abd_eval {
    bool tombstone;
    bool is_admitted; /* even by a full store (TXN-6) */
    enum store_need need;
    struct bytes parts[2];
    uint8_t text_len; /* INCR: the new value; APPEND: its length; in decimal */
    uint8_t text[CLIENT_NUMBER_MAX];
};

/* Returns the length of the decimal text. */
uint8_t abd_format_number(int64_t n, uint8_t to[static CLIENT_NUMBER_MAX]);
enum err abd_evaluate(const struct abd_eval_in *in, struct abd_eval *ret);

/* ---- abd_rmw_result.c: what an operation proposes and answers ---- */

/* The lease of the value that stands in the operation. */
struct tag abd_lease_of(const struct abd_op *op);
/* Whether a read-modify-write must ask about that lease before it is evaluated. */
bool abd_expiry_is_open(const struct abd_op *op);
/* EXP-11: whether it has a condition on that lease, which no majority has judged. */
bool abd_expiry_is_unchecked(const struct abd_op *op);
/* Evaluates the operation on the value that stands in it, which is that of op->vote.tag. OK:
 * op->rmw->own is to be proposed. */
enum err abd_rmw_evaluate(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Nothing was found out about the value: there is no room for what it would become, or for the
 * answer (ABD-10). */
static inline bool abd_wants_room(enum err err)
{
    return err == ERR_ENCLAVE_MEMORY || err == ERR_HOST_MEMORY || err == ERR_BUSY;
}

/* What may be said when an operation ends with `status`: what was proposed is not UNAVAILABLE. */
enum err abd_rmw_outcome(const struct abd_op *op, enum err status);
/* Fills in what the reply has beyond status and tag. */
void abd_rmw_reply(struct abd *a, struct abd_op *op, struct client_response *ret);

/* ---- abd_acceptor.c, abd_record.c ---- */

uint32_t abd_key_hash(const struct abd *a, struct bytes key);
/* ENCLAVE_MEMORY. Nothing to do after the first time. */
enum err abd_acceptor_need(struct abd *a);
void abd_acceptor_fini(struct abd *a);
/* COL-6: the key's tombstone `tag` has gone, and the key begins a new life. */
void abd_acceptor_forget(struct abd *a, struct bytes key, struct tag tag);

/* RMW-17: places mean other members now. */
void abd_acceptor_reconfigure(struct abd *a);
/* Forgets all proposals and promises. */
void abd_acceptor_drop_all(struct abd *a);
/* GROW-7: moves the records of these keys. `to` has an acceptor if `from` has. */
void abd_acceptor_move(struct abd *to, struct abd *from, const struct slot_range *slots);
/* The three questions, from a peer or from our own coordinator (`from` is our place then, and
 * values that we hold anyway are left out of the answer). */
void abd_on_instance(struct abd *a, uint8_t from, const struct peer_ask *ask, struct abd_out *out,
                     struct peer_answer *ret);
/* The least ballot of ours above `outbid` and above all that this replica has promised for `key`
 * and `base`. 0: the rounds of this epoch are used up (RMW-4). */
uint64_t abd_next_ballot(const struct abd *a, struct bytes key, struct tag base, uint64_t outbid);
/* SHOW_ACCEPTED: what the plant shows as committed. False: nothing. */
bool abd_accepted_value(struct abd *a, struct bytes key, struct tag *ret_tag, bool *ret_tombstone,
                        struct bytes *ret_value);

/* ---- abd_memory.c: what became of operations (RMW-13) ---- */

/* ENCLAVE_MEMORY. Nothing to do after the first time. */
enum err abd_memory_init(struct abd *a);
void abd_memory_fini(struct abd *a);
void abd_memory_clear(struct abd *a);
/* RMW-12: the id of the operation's next attempt. */
struct rmw_id abd_new_rmw_id(struct abd *a, const struct abd_op *op);
bool abd_is_rmw_id(const struct abd *a, struct rmw_id op);
/* Room to remember this operation. ENCLAVE_MEMORY. */
enum err abd_memory_need(struct abd *a, struct rmw_id op);
/* It was accepted here, from its owner or a helper, or is known to be committed. Needs
 * abd_memory_need. */
void abd_remember(const struct abd *a, struct rmw_id op, bool helped, bool committed);
/* Another operation was accepted in its place, with a greater ballot. By Paxos no lower ballot
 * decides this one then, so it no longer matters that a helper had proposed it. */
void abd_remember_superseded(const struct abd *a, struct rmw_id op);
/* Fills in `helped` and `committed`. */
void abd_recall(const struct abd *a, struct rmw_id op, struct peer_answer *ret);

/* ---- abd_rmw.c: the coordinator ---- */

/* A value or tombstone under the successor of `base`, by operation `op`. */
struct abd_proposal {
    struct rmw_id op;
    struct write_name name;
    bool tombstone, headed;
    uint8_t *value;
    uint32_t len;
    uint8_t small[CLIENT_NUMBER_MAX]; /* A value that fits lies here. */
};

/* Who waits for a read-modify-write. */
enum abd_asker { ABD_FOR_CLIENT = 0, ABD_FOR_BATCH, ABD_FOR_REAPER };

/* What a read-modify-write knows about the lease of its base. */
struct abd_expiry {
    struct tag judged;           /* the lease that left_ms is of; zero: none yet */
    uint64_t left_ms;            /* by a majority of stopwatches; 0: it has expired */
    uint64_t reply_ms;           /* what the key has left after the operation */
    uint64_t said_ms[NODES_MAX]; /* LEASE: the answers so far, in rising order */
    uint32_t item;               /* FOR_BATCH; the operation's `user` is the cookie of the batch */
    uint8_t said_n;
    uint8_t rereads; /* because the lease had been replaced */
    uint8_t asker;
    bool suspected;  /* Somebody's stopwatch has run out. */
    bool after_read; /* LEASE: a majority is known to hold the base. */
    bool reaping;    /* The proposal is the tombstone of an expired key, and no client's write. */
};

enum abd_ride_state { ABD_RIDE_NONE = 0, ABD_RIDE_ABOARD, ABD_RIDE_ARRIVED, ABD_RIDE_CARRIES };

/* The part that an operation has in a convoy (RMW-23). */
struct abd_ride {
    struct abd_convoy *convoy; /* ABOARD, CARRIES */
    uint8_t state;
    uint8_t status;  /* enum err: what it answers if the convoy succeeds, or has ARRIVED with */
    uint8_t plans_n; /* Rides that were planned for it. After one it cannot go alone (ONCE-3). */
    bool writes;     /* Its latest plan names the convoy as that is named now. */
    bool starved;    /* as in struct abd_out */
};

struct abd_rmw {
    struct client_request request; /* views into `arg`; the key is the operation's */
    struct tag base;               /* the instance; its value is op->value, op->vote.tombstone */
    bool behind;           /* something newer exists that is not here: read before the next try */
    bool has_spread_patch; /* Its tail has sent the patch, and not the value. */
    uint16_t patch_len;    /* 0: it has none */
    uint32_t patch_cap;
    uint64_t ballot;
    uint64_t outbid;           /* greatest ballot that was promised to others for `base` */
    struct abd_proposal own;   /* RMW-12: while in doubt, what was proposed for `base` */
    struct abd_proposal other; /* what is helped, or the best accepted so far */
    uint8_t *patch;            /* the direct proposal as a patch (PCH-2) */
    uint64_t other_ballot;     /* 0: nothing accepted was seen */
    bool helping;              /* ACCEPT, COMMIT: `other` is proposed, not `own` */
    bool in_doubt;
    bool is_late;     /* PREPARE: the instance was closed here before the round began */
    bool finishes;    /* ONCE-7: it sees the instance of `base` through, and proposes nothing new */
    bool decided;     /* own was decided: COMMIT is all that is left */
    bool was_read;    /* RMW-11: it ended without a write, as a read of op->vote.tag */
    bool was_absent;  /* GET_SET */
    uint8_t accepted; /* peers that accepted this proposal with this ballot: they have the value */
    uint8_t applied;  /* of them, who applied it at once (RMW-18) */
    uint8_t deciders; /* while in doubt: who may have done so, whether they have said it or not */
    bool decides;     /* one more voice decides this proposal */
    uint8_t lacking;  /* peers that hold less than the base: they are sent it first */
    uint8_t valueless;          /* PREPARE: closed by a newer value that they could not send */
    uint8_t clean;              /* RMW-13: closed without a helper's proposal */
    uint8_t tries;              /* in a row that ended in a pause */
    uint8_t stalls, stalled_at; /* pauses in one instance, and a digest of its base */
    uint8_t yields;             /* RMW-30: pauses that it has made for a rival */
    uint8_t text_len;
    uint8_t text[CLIENT_NUMBER_MAX];
    struct abd_expiry expiry;
    struct abd_ride ride;
    uint32_t hash;                       /* abd_key_hash */
    uint16_t line, line_prev, line_next; /* RMW-14: places or ABD_NONE */
    uint8_t arg[];
};

/* abd_rmw_open, and it begins if it is the first. */
enum err abd_rmw_start(struct abd *a, struct abd_op *op, const struct client_request *r,
                       struct abd_out *out);
/* ONCE-7: helps the operation's write to become the successor of `base`. Ends with NOT_FOUND if
 * no majority can have accepted it, and with MISMATCH once this replica holds another tag. */
enum err abd_rmw_finish_instance(struct abd *a, struct abd_op *op, struct tag base,
                                 struct abd_out *out);
/* `bit` has refused with REPLAY. */
void abd_rmw_overtaken(struct abd *a, struct abd_op *op, uint8_t bit, struct abd_out *out);
void abd_rmw_answer(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                    struct abd_out *out);
/* The question of phase PREPARE, ACCEPT or COMMIT. */
struct peer_ask abd_rmw_question(const struct abd_op *op, uint8_t peer);
/* It has been asked. */
void abd_rmw_asked(struct abd_op *op, uint8_t bit);
/* PREPARE, ACCEPT: the peer says that it holds less than the base, or that it has it now. */
void abd_rmw_lacks(struct abd *a, struct abd_op *op, uint8_t bit, bool lacks, struct abd_out *out);
/* ABD-30: the read has left out this replica's damaged value, so it cannot hold the base. */
bool abd_rmw_is_above_base(const struct abd_op *op);
/* RMW-7: `bit` holds something newer than the base, but has not sent it. */
void abd_rmw_closed_without_value(struct abd *a, struct abd_op *op, uint8_t bit,
                                  struct abd_out *out);
/* RMW-14: ends the round, and goes on with abd_rmw_go after a while. */
void abd_rmw_pause(struct abd *a, struct abd_op *op, struct abd_out *out);
/* The proposal is decided, and rmw->applied have applied it. */
void abd_rmw_commit(struct abd *a, struct abd_op *op, struct abd_out *out);
/* An alarm of PREPARE has rung. Returns true if that has ended the phase (RMW-27, COL-3). */
bool abd_rmw_nudge(struct abd *a, struct abd_op *op, struct abd_out *out);
/* A majority has applied the commit. */
void abd_rmw_committed(struct abd *a, struct abd_op *op, struct abd_out *out);
/* A majority holds op->vote.tag (RMW-11, or a base that had to be fetched). */
void abd_rmw_read_done(struct abd *a, struct abd_op *op, struct abd_out *out);
/* The turn has come, or the pause is over: from the start, or on with a doubt. */
void abd_rmw_go(struct abd *a, struct abd_op *op, struct abd_out *out);
/* RMW-17: another configuration is in force. */
void abd_rmw_restart(struct abd *a, struct abd_op *op, struct abd_out *out);

/* ---- abd_direct.c: one round trip among three voters (RMW-20) ---- */

void abd_direct_reconfigure(struct abd *a);
/* RMW-22: the classes of keys that this replica reports, and those that a peer has reported. */
uint64_t abd_direct_report(struct abd *a);
void abd_direct_on_report(struct abd *a, uint8_t peer, uint64_t leftovers);
/* Proposes op->rmw->own, which was evaluated in this step on what stands here. Returns false if the
 * operation has to begin with PREPARE. */
bool abd_direct_propose(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Goes on with PREPARE if the partner has refused, is late or is down. */
void abd_direct_pursue(struct abd *a, struct abd_op *op, struct abd_out *out);
void abd_direct_on_decided(struct abd *a, struct abd_op *op, uint8_t bit,
                           const struct peer_answer *m, struct abd_out *out);
/* RMW-27: a majority has promised. If the best acceptance is a direct proposal that its partner may
 * have refused for its lease, this drops or replaces it. False: the operation waits. */
bool abd_direct_review(struct abd *a, struct abd_op *op, struct abd_out *out);
/* RMW-27: the member has answered a proposal or a PREPARE. */
void abd_direct_note_answer(struct abd *a, uint8_t bit);
void abd_on_direct(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* Sends the decided result to these members: as a patch if it has one, but only the first time. */
void abd_direct_spread(struct abd *a, struct abd_op *op, uint8_t members, struct abd_out *out);

/* ---- abd_patch.c ---- */

void abd_on_patch(struct abd *a, const struct abd_in *in, struct abd_out *out);

/* ---- abd_convoy.c: one instance for all that wait in a line (RMW-23) ---- */

enum { RIDERS_MAX = 128 };

struct abd_convoy {
    struct abd_op *carrier;
    struct mbytes plans; /* of the riders that write, as notes */
    uint32_t n;
    bool is_spoiled; /* A rider has gone since the evaluation. */
    bool needs_name; /* One whose plan has the present name would not be carried out. */
    struct abd_op *riders[RIDERS_MAX];
};

/* Its turn has come. Returns true if it is or was a rider, and so needs nothing more. */
bool abd_convoy_takes(struct abd *a, struct abd_op *op, struct abd_out *out);
/* abd_rmw_evaluate for a carrier. */
enum err abd_convoy_evaluate(struct abd *a, struct abd_op *op, struct abd_out *out);
/* What its PREPARE carries. */
struct bytes abd_convoy_plans(const struct abd_op *op);
/* Whether a rider has gone since the carrier was evaluated, and before anything was proposed. */
bool abd_convoy_is_spoiled(const struct abd_op *op);
/* The carrier ends. Its riders are answered in the following steps. */
void abd_convoy_end(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out);
/* A rider ends. Returns its status. */
enum err abd_ride_end(struct abd_op *op, enum err status, struct abd_out *out);

static inline bool abd_is_carrier(const struct abd_op *op)
{
    return op->rmw != NULL && op->rmw->ride.state == ABD_RIDE_CARRIES;
}

/* ---- abd_rmw_lease.c: whether the base has expired, by the verdict of a majority ---- */

/* The round LEASE. It ends in abd_rmw_read_done if `after_read`, else in abd_rmw_go. */
void abd_expiry_ask(struct abd *a, struct abd_op *op, bool after_read, struct abd_out *out);
void abd_expiry_answer(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                       struct abd_out *out);
/* An alarm of the round has rung. Returns true if that has ended it. */
bool abd_expiry_nudge(struct abd *a, struct abd_op *op, struct abd_out *out);

/* ---- abd_rmw_line.c ---- */

/* Makes the operation a read-modify-write that waits in its line. */
enum err abd_rmw_open(struct abd *a, struct abd_op *op, const struct client_request *r,
                      struct abd_out *out);
/* Puts it before all others in its line. */
void abd_rmw_overtake(struct abd *a, struct abd_op *op);
/* The next one in its line that has the same key, or NULL. */
struct abd_op *abd_rmw_next(const struct abd *a, const struct abd_op *op);
/* Nobody before it in its line has the same key. */
bool abd_rmw_is_first(const struct abd *a, const struct abd_op *op);
/* RMW-30: this replica has answered a peer's PREPARE or ACCEPT. */
void abd_rmw_note_rival(struct abd *a, struct bytes key, enum peer_instance answer);
/* A rival has committed, perhaps without this replica's vote. In durable mode that ends its turn,
 * which would otherwise last for flushes of this replica that the rival has not needed. */
void abd_rmw_note_commit(struct abd *a, struct bytes key);
/* RMW-30: whether another coordinator is trying to write the key. */
bool abd_rmw_has_rival(const struct abd *a, struct bytes key);
/* STG-31: an operation has failed, perhaps because a commit has taken its key since it began. */
void abd_rmw_note_failure(struct abd *a, const struct abd_op *op, enum err status);
bool abd_rmw_was_thwarted(const struct abd *a, struct bytes key);
/* RMW-30: its turn in the line has come. Returns true if it pauses for a rival first. */
bool abd_rmw_yields(struct abd *a, struct abd_op *op);
/* RMW-14: whether it has not begun, and needs a version that this replica has seen replaced. */
bool abd_rmw_is_outdated(struct abd *a, const struct abd_op *op);
/* A copy of the parts; what was there must not be lent to a call. ENCLAVE_MEMORY. */
enum err abd_rmw_set_value(struct abd *a, struct abd_proposal *p,
                           const struct bytes parts[static 3], struct abd_out *out);
void abd_rmw_drop_value(struct abd *a, struct abd_proposal *p);
/* Leaves the line; the next one's turn comes. */
void abd_rmw_leave(struct abd *a, struct abd_op *op);
void abd_convoy_free(struct abd *a, struct abd_convoy *c);
/* After abd_pool_fini. */
void abd_rmw_fini(struct abd *a);
/* In durable mode: a peer has answered a proposal, which it and this replica had to flush. */
void abd_rmw_note_flushes(struct abd *a, const struct abd_op *op);

#endif
