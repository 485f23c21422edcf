// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_CORE_ABD_CORE_H
#define TRUSTED_ABD_CORE_ABD_CORE_H

/* What all parts of the machine stand on: members, operations, rounds and memory (ADR 211). */

#include "common/check.h"
#include "common/hedge.h"
#include "common/outliers.h"
#include "common/plant.h"
#include "common/prng.h"
#include "trusted/abd/abd_disk.h"
#include "trusted/abd/core/abd_round.h"
#include "trusted/abd/state/abd_batch_state.h"
#include "trusted/abd/state/abd_expiry_state.h"
#include "trusted/abd/state/abd_gc_state.h"
#include "trusted/abd/state/abd_once_state.h"
#include "trusted/abd/state/abd_register_state.h"
#include "trusted/abd/state/abd_rmw_state.h"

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
    ABD_PHASE_QUERY,  /* W1 */
    ABD_PHASE_OFFER,  /* the peers get a write before this replica (abd_write.c) */
    ABD_PHASE_READ,   /* R1 */
    ABD_PHASE_APPLY,  /* W2, R2 */
    ABD_PHASE_WAIT,   /* asks nobody: a read-modify-write that waits for its turn or after OUTBID */
    ABD_PHASE_STAGED, /* this and the next: abd_stage.c */
    ABD_PHASE_SPREAD,
    ABD_PHASE_LEASE, /* asks what the timers have left (abd_rmw_lease.c, abd_late_timers.c) */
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
    ABD_OP_TIMER, /* compares a timer with those of the other voters (abd_late_timers.c) */
};

enum {
    ABD_NONE = 0xffff, /* no operation */
    ABD_KEY_INLINE = 60,
    ABD_READ_ROOM = 512, /* taken for a get before the length is known */
    ABD_SWEEP_STEP = 64, /* places looked at in one step after a peer changed */
    ABD_TURN = 16,       /* rounds that fill a datagram with their questions */
};

static const uint64_t ABD_MS = UINT64_C(1000000);
static const uint64_t ABD_NEVER = UINT64_MAX;
static const uint64_t ABD_RETRY_NS = UINT64_C(5000000);
static const uint64_t ABD_TAIL_NS = UINT64_C(2000000000);
static const uint64_t ABD_REPAIR_NS = UINT64_C(5000000000);

struct abd_rmw;
struct abd_repeat;
struct abd_stage;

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
    struct abd_stage *stage;   /* NULL unless it is a staged commit */
    struct write_name name;
    uint32_t value_cap;
    uint32_t tail_bytes; /* what it has added to those of all tails */
    uint32_t gc;         /* stamp (COL-2) */
    uint16_t key_len;
    uint16_t timer_at; /* place in the heap of deadlines; ABD_NONE: in none */
    uint8_t phase, kind;
    uint8_t witnesses;    /* With `repeat`: whom its reads ask first; 0: anybody. */
    bool stale : 1;       /* Its round belongs to a former configuration, and begins again. */
    bool doubt : 1;       /* OFFER: a peer may hold the write without having said so. */
    bool is_sure : 1;     /* OFFER: the tag is known to be above a majority's, and is not denied. */
    bool has_plan : 1;    /* The note of its name may borrow `value`. */
    bool needs_flush : 1; /* A read for a transaction (DUR-20). */
    bool wants_ttl : 1;   /* GET */
    uint8_t key_inline[ABD_KEY_INLINE];
};

/* GROW-7: with larger ones, the groups of a split would not fit into their parent's memory. */
static_assert(sizeof(struct abd_op) <= 288);

struct abd_list {
    uint16_t head, tail;
};

/* abd_pace.c */
struct abd_pace {
    struct hedge hedge; /* the others are asked after so long */
    struct outliers outliers;
    struct answer_time times[NODES_MAX];
    struct peer_speed peers[NODES_MAX];
    uint64_t round_trip_ns; /* to the nearest majority; 0: unknown */
    uint64_t flush_ns;      /* what flushes add to a round of Paxos (RMW-31) */
    uint8_t far;            /* voters that are not needed for that */
    uint8_t full;           /* members that lack space (SPC-8) */
    uint8_t stalled;        /* the member whose disk has stalled last (SPC-9) */
    uint8_t silent; /* voters that were late for the clock or a stage, until their next clock */
    uint64_t full_until_ns[NODES_MAX];
    uint16_t trips_of[NODES_MAX][NODES_MAX]; /* from a peer to each member (abd_path.c) */
};

/* COL-3: the work that a barrier of collection waits for. */
struct abd_flight {
    uint32_t stamp;               /* of operations that begin now; never below gc.gc */
    uint32_t n;                   /* operations and batches in work, tails included; */
    uint32_t old_n;               /* those of them that are stamped below `stamp` */
    uint32_t stamp_of_older_work; /* The last stamp that was given to work from before it. */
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
    uint64_t turn_at_ns;
    uint64_t plants;
    size_t tail_bytes;         /* of the values of tails */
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
    struct abd_pace pace;
    struct abd_list alarms[ABD_ALARMS_N];
    struct abd_op *ops;
    uint8_t states[2 + BATCH_KEYS_MAX]; /* what the last output of a multi-put or the clock lends */
    uint16_t *timers;                   /* binary heap of places by expires_at_ns */
    uint16_t *places; /* This is a stack, so that the next ones can be prefetched. */
    struct prng prng; /* secrets of digests, lengths of pauses */
    void *limbo;      /* what the last output lends; freed by the next step */
    size_t limbo_n;
    struct abd_flight flight;
    const struct abd_disk_calls *disk; /* NULL: not durable */
    void *disk_ctx;

    /* Each is for its own part and the parts above that one; scripts/check_abd.py sees to it. */
    struct abd_register_state reg;
    struct abd_once_state once;
    struct abd_gc_state gc;
    struct abd_rmw_state rmw;
    struct abd_expiry_state expiry;
    struct abd_batch_state batch;
};

/* DUR-20: the next message rests on what stands here of the key, or of all keys if it is empty. */
static inline void abd_need_flush(const struct abd *a, struct bytes key)
{
    if (a->disk != NULL) {
        a->disk->needs_flush(a->disk_ctx, key);
    }
}

/* Tombstones are collected only while this holds. */
static inline bool abd_all_are_up(const struct abd *a)
{
    return (a->up | a->self_bit) == a->all;
}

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

static inline uint8_t abd_kind(const struct abd_op *op)
{
    return value_kind(op->vote.headed, op->value);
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
    a->greatest_ts = greater(a->greatest_ts, ts);
}

#define abd_has_plant(a, plant) planted((a)->plants, plant)

/* COL-3: an operation or batch begins, with the stamp that is returned; ends; or, having sent
 * nothing that still matters, begins anew. */
static inline uint32_t abd_flight_enter(struct abd *a)
{
    a->flight.n++;
    return a->flight.stamp;
}

static inline void abd_flight_leave(struct abd *a, uint32_t stamp)
{
    CHECK(a->flight.n > 0);
    a->flight.n--;
    if (stamp != a->flight.stamp) {
        CHECK(a->flight.old_n > 0);
        a->flight.old_n--;
    }
}

/* COL-16: an operation that has just begun carries on the work of a request with this stamp. */
static inline void abd_flight_inherit(struct abd *a, uint32_t asked_stamp)
{
    if (asked_stamp != a->flight.stamp) {
        a->flight.stamp_of_older_work = a->flight.stamp;
    }
}

static inline void abd_flight_renew(struct abd *a, uint32_t *stamp)
{
    abd_flight_leave(a, *stamp);
    *stamp = abd_flight_enter(a);
}

/* Begins the round of this phase. Votes and holders stay; refusals are forgotten. */
static inline void abd_op_enter(struct abd *a, struct abd_op *op, enum abd_phase phase,
                                struct abd_out *out)
{
    abd_round_next(a, &op->round, out);
    op->phase = (uint8_t)phase;
    op->vote.refused = 0;
}

/* STG-4: a held key is soon free again, so the client asks again. */
static inline enum err abd_status_for_client(enum err status)
{
    return status == ERR_HELD ? ERR_BUSY : status;
}

/* Between replicas, LOST stands for a held key as well. Either means that there is no vote. */
static inline enum err abd_status_for_peer(enum err status)
{
    return status == ERR_HELD ? ERR_LOST : status;
}

/* What a peer has lost is no loss of this replica, and another attempt may succeed. */
static inline enum err abd_status_from_peer(enum err status)
{
    return status == ERR_LOST ? ERR_HELD : status;
}

static inline void abd_reply_now(struct abd *a, uint64_t user, enum err status, struct abd_out *out)
{
    status = abd_status_for_client(status);
    CHECK(!out->have_reply);
    out->have_reply = true;
    out->reply = (struct abd_reply){.user = user, .response = {.status = status}};
    a->counters.notes_full += status == ERR_FULL;
    a->counters.busy += status == ERR_BUSY;
    a->counters.unavailable += status == ERR_UNAVAILABLE;
    a->counters.indeterminate += status == ERR_INDETERMINATE;
}

static inline void abd_op_reply(struct abd *a, const struct abd_op *op, enum err status,
                                struct abd_out *out)
{
    abd_reply_now(a, op->user, status, out);
    if (status == ERR_INDETERMINATE && is_named(&op->name) && a->now_ns < op->expires_at_ns) {
        a->counters.indeterminate--; /* Its client has time to repeat it, so nobody is alarmed. */
    }
}

/* ---- abd_core.c ---- */

/* What precedes a step that does not come through abd_step. */
void abd_begin_step(struct abd *a, uint64_t now_ns, struct abd_out *out);
/* ABD-16: every operation looks again whom it should ask; spread over steps by `again`. */
void abd_begin_sweep(struct abd *a);
/* MEM-14: the peer is about to end, and is asked nothing any more. */
void abd_peer_leaves(struct abd *a, uint8_t peer);
/* The zero tag and `tombstone` false when absent. LOST (ABD-20): what stood here is unknown, so
 * this replica says nothing about the key. HELD (STG-4): it says nothing yet. */
enum err abd_find_with(struct abd *a, struct bytes key, enum hold_rule holds,
                       struct store_entry *ret);
static inline enum err abd_find(struct abd *a, struct bytes key, struct store_entry *ret)
{
    return abd_find_with(a, key, HOLDS_RESPECTED, ret);
}
void abd_refuse(struct abd_out *out, enum err err);

/* SPC-11: what this replica's own disk adds to an answer, and what flushes add to a round. */
uint64_t abd_pace_disk_ns(const struct abd *a);
uint64_t abd_pace_flush_ns(const struct abd *a);

/* ---- abd_pool.c: places, deadlines, memory ---- */

enum err abd_pool_init(struct abd *a);
void abd_pool_fini(struct abd *a);

/* A free place with the key copied and the deadline set. BUSY, ENCLAVE_MEMORY. Gives up the oldest
 * tail when there is need. */
enum err abd_op_take(struct abd *a, struct bytes key, uint64_t expires_at_ns, struct abd_out *out,
                     struct abd_op **ret);
/* CHECKs that no call is outstanding. */
void abd_op_give(struct abd *a, struct abd_op *op);
/* The client was answered; the calls left go on for a while. */
void abd_op_linger(struct abd *a, struct abd_op *op);
/* Moves its deadline to now, unless it has none. */
void abd_op_expire_soon(struct abd *a, struct abd_op *op);
/* The operation does not end at expires_at_ns. */
void abd_op_remove_deadline(struct abd *a, struct abd_op *op);
/* Room for n bytes in op->value; the old content is lost when it has to move. */
enum err abd_op_reserve(struct abd *a, struct abd_op *op, size_t n, struct abd_out *out);

/* Gives up the oldest tail for its memory. False: there is none, or no room to say so. */
bool abd_relieve(struct abd *a, struct abd_out *out);
/* For as long as an operation lasts. NULL: everything that could give way has. */
void *abd_alloc(struct abd *a, size_t n, struct abd_out *out);
/* For longer. */
void *abd_alloc_lasting(struct abd *a, size_t n, struct abd_out *out);
#ifdef ALLOC_SITE_FAILS /* The simulator fails each caller by itself. */
#define abd_alloc(a, n, out)                                                                       \
    (ALLOC_SITE_FAILS() ? (out)->starved = true, NULL : abd_alloc(a, n, out))
#endif
/* Keeps what the output lends until the next step. */
void abd_lend(struct abd *a, void *p, size_t n);

/* ---- abd_pace.c: whom to ask first, and when to ask the others (ABD-15) ---- */

void abd_pace_init(struct abd *a);
/* Places have other members now. */
void abd_pace_forget(struct abd *a);
/* A peer that was asked when the round began has answered. */
void abd_pace_answered(struct abd *a, const struct abd_round *r, uint8_t peer);
/* The chosen ones have not answered in time. */
void abd_pace_late(struct abd *a, const struct abd_round *r, uint8_t answered);
/* SPC-9: the round has gone on without a peer that it asked first, and that has not answered. */
void abd_pace_note_stall(struct abd *a, const struct abd_round *r);
/* A peer has answered a question that takes it no time (CLI-34). */
void abd_pace_probed(struct abd *a, uint8_t peer, uint64_t took_ns);

/* Rivals miss each other only if their random pauses differ by about a round trip. */
static inline uint64_t abd_pace_pause_bound(const struct abd *a, uint64_t first_ns,
                                            uint32_t doublings)
{
    return (first_ns << doublings) +
           (doublings < 4 ? doublings : 4) * (a->pace.round_trip_ns + abd_pace_flush_ns(a));
}

/* How long a round waits for these peers before it asks the others. */
uint64_t abd_pace_patience(const struct abd *a, uint8_t chosen);
/* The voters that are up, near, not full and not ejected; others too if those are too few. */
uint8_t abd_pace_preferred(struct abd *a);

/* ---- abd_path.c ---- */

/* STG-51: the round trips that follow the marks of a clock. There are none without long paths. */
void abd_path_put_trips(struct abd *a, struct writer *w);
void abd_path_get_trips(struct abd *a, uint8_t from, struct reader *r);

#endif
