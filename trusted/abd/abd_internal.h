// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ABD_INTERNAL_H
#define TRUSTED_ABD_ABD_INTERNAL_H

#include "common/check.h"
#include "common/hedge.h"
#include "common/plant.h"
#include "common/prng.h"
#include "trusted/abd/abd_round.h"
#include "trusted/abd/expiry/abd_expiry.h"
#include "trusted/abd/once/abd_notes.h"
#include "trusted/wire/collect_wire.h"

/*
 * An operation and its rounds.
 *
 *           put, delete                         get, repair
 *   FREE --> QUERY --majority--> APPLY          FREE --> READ --majority holds max--> answered
 *     |                          ^ ^ |                    |
 *     +----> OFFER --denied------+ | majority             +--else--> APPLY --majority--> answered
 *              |                   | v
 *              +-----taken---------+ answered --calls left--> TAIL (a list, phase APPLY) --> FREE
 *
 *           read-modify-write (abd_rmw.c)
 *   FREE --> WAIT --turn--> PREPARE --majority--> ACCEPT --majority--> COMMIT --majority--+
 *             ^              |    |                  |                    |               v
 *             +---outbid-----+----|------------------+             helped another      answered
 *                                 |                                       +--> PREPARE
 *                                 +--nothing to write--> APPLY (as a get) --> answered
 */
enum abd_phase {
    ABD_PHASE_FREE = 0,
    ABD_PHASE_QUERY, /* W1 */
    ABD_PHASE_OFFER, /* the peers get a write before this replica (abd_write.c) */
    ABD_PHASE_READ,  /* R1 */
    ABD_PHASE_APPLY, /* W2, R2 */
    ABD_PHASE_WAIT,  /* asks nobody: a read-modify-write that waits for its turn or after OUTBID */
    ABD_PHASE_LEASE, /* a read-modify-write asks whether its base has expired (abd_expiry.c) */
    ABD_PHASE_CLOCK, /* abd_clock.c */
    ABD_PHASE_CLAIM, /* this and the next: abd_repeat.c */
    ABD_PHASE_VERDICT,
    ABD_PHASE_DIRECT,  /* abd_direct.c */
    ABD_PHASE_PREPARE, /* from here on: questions of read-modify-writes */
    ABD_PHASE_ACCEPT,
    ABD_PHASE_COMMIT,
};

enum abd_op_kind {
    ABD_OP_GET = 1,
    ABD_OP_WRITE,  /* put, or delete when `tombstone` */
    ABD_OP_REPAIR, /* a get without client, to replace a damaged value */
    ABD_OP_RMW,    /* has `rmw` */
    ABD_OP_CLOCK,
};

enum {
    ABD_DROPPED_N = 128,
    ABD_NONE = 0xffff, /* no operation */
    ABD_KEY_INLINE = 64,
    ABD_READ_ROOM = 512, /* taken for a get before the length is known */
    ABD_REPAIRS_MAX = 4,
    ABD_LANES_KEPT = 32,
    ABD_SWEEP_STEP = 64, /* places looked at in one step after a peer changed */
    ABD_TURN = 16,       /* rounds that fill a datagram with their questions */
};

static const uint64_t ABD_NEVER = UINT64_MAX;
static const uint64_t ABD_RETRY_NS = UINT64_C(5000000);
static const uint64_t ABD_TAIL_NS = UINT64_C(2000000000);
static const uint64_t ABD_REPAIR_NS = UINT64_C(5000000000);

struct abd_rmw;
struct abd_repeat;
struct abd_acceptor;
struct abd_memory;

struct abd_op {
    struct abd_round round;
    /* In an OFFER `own` is the greatest tag that a peer has denied it with, and this replica has
     * voted if nothing greater stood here. */
    struct abd_vote vote;
    uint64_t user;
    uint64_t expires_at_ns;
    uint8_t *key;
    uint8_t *value;
    struct abd_rmw *rmw;       /* NULL unless RMW */
    struct abd_repeat *repeat; /* NULL unless it repeats or settles a write */
    struct write_name name;
    uint32_t value_cap;
    uint32_t gc; /* stamp (COL-2) */
    uint16_t key_len;
    uint16_t timer_at; /* place in the heap of deadlines; ABD_NONE: in none */
    uint8_t phase, kind;
    bool stale;     /* Its round belongs to a former configuration, and begins again. */
    bool doubt;     /* OFFER: a peer may hold the write without having said so. */
    bool is_sure;   /* OFFER: the tag is known to be above a majority's, and is not denied. */
    bool has_plan;  /* The note of its name may borrow `value`. */
    bool wants_ttl; /* GET */
    uint8_t key_inline[ABD_KEY_INLINE];
};

struct abd_list {
    uint16_t head, tail;
};

/* abd_pace.c */
struct abd_pace {
    struct hedge hedge;            /* the others are asked after so long */
    uint64_t answer_ns[NODES_MAX]; /* smoothed, from question to answer; 0: unknown */
    uint32_t rounds;
    uint8_t judged, swift; /* The swift ones among these, until an answer changes the times. */
};

/* Where anti-entropy stands. */
struct abd_sync {
    /* In a row, without news or a difference. */
    uint64_t calm_pages, calm_passes;
    uint64_t at_ns; /* the next page */
    bool active;    /* a page is under way */
    uint8_t peer;   /* who is compared with; any place when nobody is up */
    uint8_t fails;  /* of pages of one key in a row */
    uint16_t keys;  /* of the next page, at most */
    bool has_news;  /* since the last page: a write, or a peer that came up */
    uint16_t low_n;
    uint8_t low[BOUND_MAX];
};

/* A key that is being collected, and the tombstone that goes. */
struct abd_listed {
    struct tag tag;
    uint32_t key_at; /* bytes behind `listed` */
    uint16_t key_len;
    bool has_open_plan; /* ONCE-13 */
};

/* abd_gc.c */
struct abd_gc {
    uint32_t dropped[ABD_DROPPED_N]; /* abd_dropped.c */
    uint32_t gc;                     /* what is stamped below is refused */
    uint32_t stamp;                  /* of operations that begin now; never below gc */
    uint32_t flight_n;               /* operations and batches in work, tails included; */
    uint32_t old_n;                  /* those of them that are stamped below `stamp` */
    uint64_t floor;                  /* timestamps of new writes are above it */
    uint64_t round;                  /* that raised the stamp last; 0: none of this configuration */
    uint64_t left_round;             /* that was gone back from last (COL-8); 0: none, as above */
    uint64_t listed_round;           /* that listed; 0: one of a former configuration */
    struct abd_listed *listed;       /* in the order of keys, and behind them the keys' bytes */
    size_t listed_bytes;
    uint16_t listed_n;
    bool sealed; /* somebody may have finished (COL-8) */
    /* COL-12: barriers that this replica has passed, and that count when the two newest sessions
     * with each member began. */
    uint64_t barriers, session_began[NODES_MAX], former_began[NODES_MAX];
    uint8_t worn; /* Members whose sessions are too old for their stamps to be compared. */
};

/* abd_collect.c */
struct abd_collect {
    uint64_t at_ns; /* the next round */
    uint64_t round; /* under way */
    uint32_t gc;    /* its barrier */
    uint32_t serial;
    enum collect_step step;
    bool active;
    bool second;    /* the barrier behind the drop */
    bool adopted;   /* the list is not of this round */
    bool forgotten; /* it is of a former configuration */
    bool resolve;   /* something may still be listed somewhere */
    bool rests;     /* there was nothing to do last time */
    uint8_t barren; /* rounds in a row that dropped nothing (COL-4) */
    uint16_t keys;  /* of the next round, at most */
    uint16_t low_n;
    uint8_t low[BOUND_MAX]; /* where the next walk begins */
};

enum abd_mark { ABD_MARK_OWN, ABD_MARK_READY, ABD_MARK_BARRED, ABD_MARKS_N };

/* abd_clock.c. Times without a unit are milliseconds of the group, as in struct clock_marks. */
struct abd_clock {
    uint64_t agreed, ready, barred, ended;
    uint64_t own_offset; /* The host's time plus this is the mark `own`. */
    uint64_t offset;     /* The host's time plus this is the estimate of the group's. */
    uint64_t due_ns, round_at_ns, sweep_at_ns, asked_ns;
    uint64_t calm_rounds;         /* in a row, which all voters answered while we had no notes */
    uint64_t cursor, swept_ready; /* of the sweep under way */
    uint64_t heard[ABD_MARKS_N][NODES_MAX];
    uint16_t op; /* of the round under way, or ABD_NONE */
    uint16_t settlements_n;
    uint8_t was_up; /* when that round began */
    bool runs;      /* A majority has answered once. */
    bool is_aging;  /* A round has ended since the last sweep. */
};

/* abd_direct.c. Bits are classes of keys (RMW-22). */
struct abd_direct {
    uint64_t leftovers[NODES_MAX]; /* as each member has reported them; all until it has */
    uint64_t barred;               /* These begin with PREPARE. */
};

struct abd {
    struct heap *heap;
    struct store *store;
    struct abd_config config;
    struct abd_limits limits;
    struct abd_counters counters;
    uint64_t now_ns;
    uint64_t generation;
    uint64_t greatest_ts; /* given out or seen here, of any key (ABD-4, ABD-17) */
    uint64_t created_ts;  /* the same, of tags with TAG_CREATED that were kept */
    uint64_t turn_at_ns;
    uint64_t tight_until_ns; /* there was no room here: writes come here first until then */
    uint64_t plants;
    void (*on_accepted)(void *ctx, const struct abd_rmw_item *item); /* abd_disk.h; may be NULL */
    void *on_accepted_ctx;
    uint8_t self_bit, all, up; /* sets of members; `up` without self */
    struct abd_quorum quorum;  /* A majority of the voters; the other members get every write. */
    uint8_t rotor, rotor_next; /* whom a quorum round asks first, in this turn and in the next */
    uint8_t turn_n;            /* rounds of this turn */
    uint8_t sweep_clear;       /* peers that came up: forget their failures */
    bool sweeping;
    bool takes_lazy; /* as abd_in says of this step */
    uint16_t sweep_at;
    uint16_t used_n;  /* places that were ever in use */
    uint16_t taken_n; /* `places` has the free ones from here on. */
    uint16_t timers_n;
    uint16_t repairs_n;
    uint16_t repairs[ABD_REPAIRS_MAX];
    struct abd_pace pace;
    struct abd_list alarms[ABD_ALARMS_N];
    struct abd_op *ops;
    struct abd_acceptor *acceptor;      /* NULL before the first read-modify-write */
    struct abd_memory *memory;          /* likewise */
    struct abd_list *rmw_lines;         /* RMW-14: by hash of the key; likewise */
    uint8_t text[CLIENT_NUMBER_MAX];    /* what the last reply lends */
    uint8_t txn_text[TXN_NOTICE_LEN];   /* or, of a transaction; also a record that is proposed */
    uint8_t states[2 + BATCH_KEYS_MAX]; /* or, of a multi-put or the clock */
    uint16_t *timers;                   /* binary heap of places by expires_at_ns */
    uint16_t *places; /* This is a stack, so that the next ones can be prefetched. */
    struct prng prng; /* secrets of digests, lengths of pauses */
    struct abd_sync sync;
    struct abd_gc gc;
    struct abd_collect collect;
    struct abd_reaper reaper;
    struct abd_clock clock;
    struct abd_direct direct;
    struct write_name lanes[ABD_LANES_KEPT]; /* of convoys that have succeeded (RMW-25) */
    uint8_t lanes_n;
    struct abd_notes notes;
    struct abd_note *blank_note; /* While a request starts: its note, if that has nothing yet. */
    uint16_t copies;             /* that were begun */
    uint32_t batches_n;
    struct abd_batch *batches[BATCHES_MAX]; /* NULL: free */
    void *limbo;                            /* what the last output lends; freed by the next step */
    size_t limbo_n;
};

static inline struct bytes abd_key(const struct abd_op *op)
{
    return (struct bytes){.p = op->key, .n = op->key_len};
}

static inline struct bytes abd_value(const struct abd_op *op)
{
    return (struct bytes){.p = op->vote.value_len == 0 ? NULL : op->value, .n = op->vote.value_len};
}

/* What a client may see of it. */
static inline struct bytes abd_body(const struct abd_op *op)
{
    return value_body(op->vote.headed, abd_value(op));
}

/* W2, R2, COMMIT: everybody is asked, and calls may go on as a tail. */
static inline bool abd_is_last_round(const struct abd_op *op)
{
    return op->phase == ABD_PHASE_APPLY || op->phase == ABD_PHASE_COMMIT;
}

static inline uint16_t abd_place(const struct abd *a, const struct abd_op *op)
{
    return (uint16_t)(op - a->ops);
}

/* Whether one peer's vote besides our own is a majority. */
static inline bool abd_needs_one_peer(const struct abd *a)
{
    return a->quorum.need - ((a->quorum.voters & a->self_bit) != 0) == 1;
}

static inline void abd_note_ts(struct abd *a, uint64_t ts)
{
    if (ts > a->greatest_ts) {
        a->greatest_ts = ts;
    }
}

static inline void abd_note_tag(struct abd *a, struct tag tag)
{
    abd_note_ts(a, tag.ts);
    if ((tag.writer & TAG_CREATED) != 0 && tag.ts > a->created_ts) {
        a->created_ts = tag.ts;
    }
}

static inline bool abd_has_plant(const struct abd *a, uint64_t plant)
{
    return planted(a->plants, plant);
}

/* ---- abd.c ---- */

/* MEM-14: the peer is about to end, and is asked nothing any more. */
void abd_peer_leaves(struct abd *a, uint8_t peer);

/* ---- abd_pool.c: places, deadlines, memory ---- */

RESULT abd_pool_init(struct abd *a);
void abd_pool_fini(struct abd *a);

/* A free place with the key copied and the deadline set. BUSY, ENCLAVE_MEMORY. Gives up the oldest
 * tail when there is need. */
RESULT abd_op_take(struct abd *a, struct bytes key, uint64_t expires_at_ns, struct abd_out *out,
                   struct abd_op **ret);
/* CHECKs that no call is outstanding. */
void abd_op_give(struct abd *a, struct abd_op *op);
/* The client was answered; the calls left go on for a while. */
void abd_op_linger(struct abd *a, struct abd_op *op);
/* Room for n bytes in op->value; the old content is lost when it has to move. */
RESULT abd_op_reserve(struct abd *a, struct abd_op *op, size_t n, struct abd_out *out);

/* Gives up the oldest tail for its memory. False: there is none, or no room to say so. */
bool abd_relieve(struct abd *a, struct abd_out *out);
/* For as long as an operation lasts. NULL: everything that could give way has. */
void *abd_alloc(struct abd *a, size_t n, struct abd_out *out);
/* For longer. */
void *abd_alloc_lasting(struct abd *a, size_t n, struct abd_out *out);
/* Keeps what the output lends until the next step. */
void abd_lend(struct abd *a, void *p, size_t n);

/* ---- abd_replica.c: what this replica holds ---- */

/* The zero tag and `tombstone` false when absent. LOST (ABD-20): what stood here is unknown, so
 * this replica says nothing about the key. */
RESULT abd_find(struct abd *a, struct bytes key, struct store_entry *ret);
/* COL-10: the tag that a new write must exceed; a floor is a tag of nobody. */
struct tag abd_seen_tag(const struct abd *a, struct tag held);
/* ABD-17 for such a tag of a peer. New tags are above it from then on. */
bool abd_seen_plausible(struct abd *a, struct bytes key, struct tag tag);
/* ABD-17 */
bool abd_tag_plausible(struct abd *a, struct bytes key, struct tag tag);
/* store_write of any form, giving up tails for memory. */
RESULT abd_keep_any(struct abd *a, struct store_write *w, struct abd_out *out);

/* The same, without a further call for the usual value. */
static inline RESULT abd_keep(struct abd *a, struct store_write *w, struct abd_out *out)
{
    if (abd_has_plant(a, ABD_PLANT_NO_CARRY) && (w->tag.writer & TAG_CREATED) == 0) {
        w->tag.writer %= TAG_LAP;
    }
    if (w->form == VALUE_PLAIN && a->gc.listed_n == 0) {
        abd_note_tag(a, w->tag);
        a->sync.has_news = true;
        if (store_write(a->store, w) == OK) {
            return OK;
        }
    }
    return abd_keep_any(a, w, out);
}

/* ABD-11: puts a value back that does not open here. OK also when something newer stands here by
 * now, which is as good. */
RESULT abd_mend(struct abd *a, struct bytes key, struct tag tag, struct bytes value);
/* MALFORMED or POLICY unless a peer can have sent this. */
RESULT abd_check_value(struct abd *a, struct bytes key, struct tag tag, enum value_form form,
                       struct bytes value);
/* ABD-3, ABD-12, ABD-17: what a peer wants this replica to hold. ret_applied may be NULL. */
RESULT abd_take_in(struct abd *a, const struct peer_ask *ask, bool *ret_applied,
                   struct abd_out *out);
/* ABD-4: a tag of ours above *tag and above all that this replica has seen or given out.
 * UNAVAILABLE when the key's tags are used up; LOST. */
RESULT abd_next_tag(struct abd *a, struct bytes key, struct tag *tag);
/* Gives the write its tag, and keeps it here. UNAVAILABLE, LOST, ENCLAVE_MEMORY, HOST_MEMORY:
 * nothing happened. */
RESULT abd_mint(struct abd *a, struct bytes key, enum value_form form, struct bytes value,
                struct tag *tag, struct abd_out *out);
/* Reads the value of `e` into memory that is lent with the output. INTEGRITY, ENCLAVE_MEMORY,
 * LOST. */
RESULT abd_read_lent(struct abd *a, struct bytes key, const struct store_entry *e,
                     struct bytes *ret, struct abd_out *out);

/* ---- abd_answer.c: what peers ask ---- */

void abd_on_ask(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_refuse(struct abd_out *out, enum err err);

/* ---- abd_op.c: the questions of an operation on one key, and its end ---- */

/* Begins the round of this phase. Votes and holders stay; refusals are forgotten. */
static inline void abd_op_enter(struct abd *a, struct abd_op *op, enum abd_phase phase,
                                struct abd_out *out)
{
    abd_round_next(a, &op->round, out);
    op->phase = (uint8_t)phase;
    op->vote.refused = 0;
}

/* Makes this replica hold the operation's tag; that is its own vote. */
static inline RESULT abd_hold_here(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    return abd_vote_hold_here(a, &op->vote, abd_key(op), abd_value(op), out);
}

/* Asks the peers that the round still needs and that can be asked now. */
void abd_pursue(struct abd *a, struct abd_op *op, struct abd_out *out);
/* The call has ended without a vote (ABD-16). */
void abd_no_vote(struct abd *a, struct abd_op *op, uint8_t bit, struct abd_out *out);
/* Ends the operation if a majority applied. */
void abd_check_applied(struct abd *a, struct abd_op *op, struct abd_out *out);
/* APPLY: `bit` said no. True: that was the end. */
bool abd_on_refused(struct abd *a, struct abd_op *op, uint8_t bit, enum err why,
                    struct abd_out *out);
void abd_reply_now(struct abd *a, uint64_t user, enum err status, struct abd_out *out);
void abd_op_reply(struct abd *a, const struct abd_op *op, enum err status, struct abd_out *out);
void abd_finish(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out);
void abd_finish_read(struct abd *a, struct abd_op *op, struct abd_out *out);

/* ---- abd_pace.c: whom to ask first, and when to ask the others (ABD-15) ---- */

void abd_pace_init(struct abd *a);
/* Places have other members now. */
void abd_pace_forget(struct abd *a);
/* A peer that was asked when the round began has answered. */
void abd_pace_answered(struct abd *a, const struct abd_round *r, uint8_t peer);
/* The chosen ones have not answered in time. */
void abd_pace_late(struct abd *a, const struct abd_round *r, uint8_t answered);
/* Members that are up and fast; now and then all that are up. */
uint8_t abd_pace_preferred(struct abd *a);

/* ---- abd_read.c: get and repair ---- */

/* Begins the operation's vote with what stands here, value included. ENCLAVE_MEMORY, LOST. */
RESULT abd_read_own(struct abd *a, struct abd_op *op, struct abd_out *out);
/* R1 from the start, whatever the operation did so far. ENCLAVE_MEMORY, LOST. */
RESULT abd_start_read(struct abd *a, struct abd_op *op, enum abd_op_kind kind, struct abd_out *out);
/* ONCE-6: what it has found may not be written back. */
void abd_read_again(struct abd *a, struct abd_op *op, struct abd_out *out);
void abd_read_answer(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                     struct abd_out *out);
/* ABD-13: replaces the damaged value of `key`, unless enough of that is going on already. */
void abd_repair(struct abd *a, struct bytes key, struct abd_out *out);

/* ---- abd_coordinator.c: hands requests, answers and alarms to their operations ---- */

void abd_on_request(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* Begins the get, put, delete or read-modify-write with an operation that has its key. */
RESULT abd_start_request(struct abd *a, struct abd_op *op, const struct client_request *r,
                         struct abd_out *out);
/* ANSWER or CALL_FAILED. */
void abd_on_call_ended(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* MEM-8: begins the round of a stale operation again, among the members there are now. */
void abd_restart(struct abd *a, struct abd_op *op, struct abd_out *out);
/* The deadline of the operation has come. */
void abd_expire(struct abd *a, struct abd_op *op, struct abd_out *out);
/* Its alarm HEDGE, RETRY or PAUSE has rung. */
void abd_nudge(struct abd *a, struct abd_op *op, struct abd_out *out);

/* ---- abd_write.c: put and delete ---- */

void abd_write_start(struct abd *a, struct abd_op *op, struct abd_out *out);
/* ABD-25: a majority holds what the operation wrote; hands it to the driver for the other
 * members. Returns false if they have to be called instead. */
bool abd_copy_lazily(struct abd *a, const struct abd_op *op, const struct store_write *w,
                     uint8_t holders, struct abd_out *out);
/* ONCE-3: writes under op->vote.tag, which is above what a majority held. */
void abd_write_propose(struct abd *a, struct abd_op *op, struct abd_out *out);
void abd_write_restart(struct abd *a, struct abd_op *op, struct abd_out *out);
/* QUERY: the peer holds this. OFFER: it holds this, which is above what it was offered. */
void abd_write_on_tag(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                      struct abd_out *out);
/* OFFER: the peer took it. */
void abd_write_on_taken(struct abd *a, struct abd_op *op, uint8_t bit, struct abd_out *out);
/* OFFER: the peer said no for another reason, and has not taken it. */
void abd_write_on_refused(struct abd *a, struct abd_op *op, uint8_t bit, enum err why,
                          struct abd_out *out);
/* The time to ask again has come: from the start, if nothing can have come of it. */
void abd_write_retry(struct abd *a, struct abd_op *op, struct abd_out *out);
/* OFFER: the operation ends, with `why` if nothing can have come of it. */
void abd_write_give_up(struct abd *a, struct abd_op *op, enum err why, struct abd_out *out);

/* ---- abd_batch.c: several keys at once (abd_batch.h) ---- */

void abd_batch_on_request(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_batch_on_call_ended(struct abd *a, const struct abd_in *in, struct abd_out *out);
uint64_t abd_batch_deadline(const struct abd *a);
/* Serves one batch whose time has come. False: none. */
bool abd_batch_serve(struct abd *a, struct abd_out *out);
/* MEM-8: tails end; the others begin again, or end, in the sweep that follows. */
void abd_batch_reconfigure(struct abd *a);
/* After a peer or the members changed, for the batch at a place. */
void abd_batch_sweep(struct abd *a, uint32_t place, struct abd_out *out);
/* Gives up the oldest tail of a batch. False: there is none. */
bool abd_batch_relieve(struct abd *a, struct abd_out *out);
void abd_batch_fini(struct abd *a);

/* ---- abd_gc.c: stamps, barriers, the list and the floor of collection ---- */

/* COL-3: an operation or batch begins, with the stamp that is returned; ends; or, having sent
 * nothing that still matters, begins anew. */
static inline uint32_t abd_flight_enter(struct abd *a)
{
    a->gc.flight_n++;
    return a->gc.stamp;
}

static inline void abd_flight_leave(struct abd *a, uint32_t stamp)
{
    CHECK(a->gc.flight_n > 0);
    a->gc.flight_n--;
    if (stamp != a->gc.stamp) {
        CHECK(a->gc.old_n > 0);
        a->gc.old_n--;
    }
}

void abd_flight_renew(struct abd *a, uint32_t *stamp);
/* COL-2: a question with this stamp comes too late. */
bool abd_gc_refuses(const struct abd *a, uint32_t stamp);
/* New timestamps are above it (COL-10). */
static inline uint64_t abd_gc_floor(const struct abd *a)
{
    return abd_has_plant(a, ABD_PLANT_MISSING_FLOOR) ? 0 : a->gc.floor;
}

/* COL-5: the key takes part in no read-modify-write. */
bool abd_gc_lists(const struct abd *a, struct bytes key);
static inline bool abd_gc_is_listed(const struct abd *a, struct bytes key)
{
    return a->gc.listed_n != 0 && abd_gc_lists(a, key);
}

/* COL-5: this is the tombstone that is being collected: acknowledged, not kept. */
bool abd_gc_is_dead(const struct abd *a, struct bytes key, struct tag tag);
void abd_gc_on_ask(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* COL-8: a member went down; another configuration is in force. */
void abd_gc_restore(struct abd *a, struct abd_out *out);
void abd_gc_reconfigure(struct abd *a, struct abd_out *out);
void abd_gc_fini(struct abd *a);

/* ---- abd_collect.c: the collector ---- */

void abd_collect_init(struct abd *a);
void abd_collect_forget(struct abd *a);
void abd_collect_wake(struct abd *a); /* A tombstone is about to be stored. */
uint64_t abd_collect_deadline(const struct abd *a);
void abd_collect_begin(struct abd *a, struct abd_out *out);

/* ---- abd_sync.c: anti-entropy ---- */

void abd_sync_init(struct abd *a);
/* Places have other members now. */
void abd_sync_forget(struct abd *a);
/* The peers are being woken anyway: a page that rests, and is due that soon, goes along. */
void abd_sync_go_along(struct abd *a, uint64_t within_ns);
/* When the next page is due, and its beginning. */
static inline uint64_t abd_sync_deadline(const struct abd *a)
{
    return a->config.sync_ns == 0 || a->sync.active || a->up == 0 ? ABD_NEVER : a->sync.at_ns;
}

void abd_sync_begin(struct abd *a, struct abd_out *out);

/* ---- abd_dropped.c ---- */

void abd_dropped_note(struct abd *a, struct bytes key);
/* A new voter does not know what was dropped before it came. */
void abd_dropped_note_all(struct abd *a);
uint32_t abd_dropped_within(const struct abd *a, struct bytes low, struct bytes high);

#endif
