// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_INTERNAL_H
#define CLIENT_CORE_CORE_INTERNAL_H

/* The state of the core. Only client/core*.c include this. */

#include "client/core/core.h"
#include "client/core/core_cache.h"
#include "client/core/core_check.h"
#include "client/core/core_look.h"
#include "client/core/core_ops.h"
#include "client/core/core_speed.h"
#include "common/index_shard.h"
#include "common/plant.h"
#include "common/prng.h"

enum { CORE_DEEP = 64 }; /* operations in flight */
enum { CORE_TIMED_BYTES = 64 << 10 };

/* What core_silence.c knows of one session. */
struct silence {
    uint64_t packets, retransmits; /* The session's counters when it was last seen to answer. */
    uint64_t ns;                   /* It has not answered for so long. */
    uint64_t tolerated_ns, tolerated_until_ns;
    bool is_suspected;
};

struct session {
    uint32_t index; /* ours */
    uint32_t in_rpc;
    uint32_t slots;
    uint32_t limit;     /* of in_rpc: RPC_SLOTS_CLIENT, and the extra slots that are in use */
    uint64_t called_at; /* core.sent + 1 while a call to it has not left */
    uint64_t cursor;    /* the latest that this shard has handed out (CHK-1), or 0 */
    uint64_t number;    /* Later sessions have greater ones. */
    uint8_t reserved;   /* slots that operations leave to tunnels and channels */
    bool open;
    bool up;      /* open and not silent */
    bool leaving; /* it said so (CLI-7), or we (CLI-17): asked only where nobody else can be */
    struct op_list waiting;
    struct silence silence;
    uint64_t progress_ns; /* by core_speed_clock: when its disk was last seen to work (CLI-45) */
};

/* Memory of a value that was handed out and is freed by core_release. */
struct lent {
    void *block;
    size_t n;
    struct look_values *values; /* instead of block */
};

/* core_lane.c */
struct lanes {
    struct lane *free;
    struct op_list waiting;
    uint64_t probe_at_ns; /* No lane is added before. 0: the replicas have room. */
    uint32_t n;           /* free or in use */
};

/* What the names of writes to one part of the keys are made of. */
struct part_names {
    uint64_t clock_ms, read_at_ns, good_until_ns;
    struct lanes lanes[2]; /* for single writes, and for multi-puts */
};

enum { CORE_OUTCOMES = 16, CORE_HELPS_MAX = 256 };

/* Of another's transaction. The proof is 0 if its record has gone. */
struct outcome {
    uint64_t record, ticket, proof;
    uint32_t number;
};

/* When this client first waited for a large transaction (TXN-22). */
struct first_wait {
    uint64_t ticket, at_ns;
};

enum { CORE_SETTLING_BUCKETS = 256 };

struct core {
    struct core_config config;
    struct rpc *rpc;
    const struct rpc_counters *rpc_counters;
    struct prng prng;
    uint32_t start; /* place that is asked first */
    bool spill;     /* that place was not asked for by the user: any other will do */
    uint32_t lost;  /* places */
    bool has_map;
    uint32_t majorities;  /* Bit n is set if the majority of some group is n voters. */
    bool is_durable;      /* The replica that last told the time has a journal. */
    bool has_probed_disk; /* So has the one that last told a probe. */
    bool is_synchronous;  /* It has said that it flushes plain writes too. */
    bool are_disks_full;  /* as the last answer HOST_MEMORY said */
    struct core_map map;
    uint64_t sent;            /* datagrams that left */
    uint64_t now_ns;          /* the latest time heard of */
    struct session *sessions; /* nodes_n times SHARDS_MAX */
    struct op **chunks; /* of CORE_CHUNK_OPS operations each, allocated when they are needed */
    uint32_t ops_n;     /* of these were in use so far */
    struct alarms alarms;
    struct op_list free, parked, done, done_batches, done_inner, done_helps;
    struct op_list turns; /* reads that pause after BUSY */
    struct looks looks;
    struct reads reads;
    struct watches *watches; /* NULL until the first watch */
    uint64_t watches_due_ns;
    struct core_channels *channels; /* NULL: not used */
    struct core_tunnels *tunnels;   /* likewise */
    struct speed speed;
    struct {
        bool is_enabled;
        uint32_t avoided; /* places */
        uint64_t checked_ns, due_ns;
        uint64_t listens_until_ns; /* CLI-44; 0 once the timers have run again */
        uint32_t listens_left;     /* repetitions of that wait */
        uint32_t restarts_left;    /* further stalls that start it again */
    } silence;
    struct {
        uint32_t last;                             /* a set with the place that has stalled last */
        uint64_t write_ns;                         /* the mean time of recent writes */
        uint64_t tolerated_ns, tolerated_until_ns; /* No operation moves sooner, until then. */
        uint64_t due_ns;
        bool is_probing; /* the disks of this part, since began_ns by core_speed_clock */
        uint32_t shard, group;
        uint64_t began_ns;
    } stall;
    struct {
        uint64_t ns, until_ns; /* Slow writes have raised it to this, until then (CLI-46). */
    } pace;
    uint32_t unserving[GROUPS_MAX]; /* places that have refused their last probe of the group */
    uint64_t late_writes_at_ns;     /* when core_drop_late_writes is due */
    struct part_names names[PARTS_MAX];
    uint32_t in_flight, inner_n, helps_n;
    uint32_t lead_turn, lead_run_n; /* CLI-52 */
    uint64_t last_birth;
    struct outcome outcomes[CORE_OUTCOMES];
    struct first_wait first_waits[CORE_OUTCOMES];
    uint32_t settling_n;
    struct op *settling[CORE_SETTLING_BUCKETS]; /* by key (TXN-28) */
    struct foreign_commit {
        uint64_t key_hash, proof, until_ns;
    } foreign_commits[CORE_SETTLING_BUCKETS];
    uint64_t foreign_until_ns; /* the latest of them */
    struct core_cache cache;
    struct core_wait last_wait;
    struct core_rival rival;
    struct lent *lent;
    uint32_t lent_n;
    struct lent lent_batch, lent_inner; /* of those that were taken last */
    uint64_t sessions_made; /* from a random start, because a client may replace its core */
    struct core_counters counters;
    unsigned plants; /* enum core_plant; 0 in production */
};

static inline uint32_t core_part_at(const struct core *c, uint32_t shard, uint32_t group)
{
    return shard + group * part_stride(c->map.shards_by_key, c->config.shards_n);
}

static inline struct session *core_session(const struct core *c, uint32_t place, uint32_t shard)
{
    return &c->sessions[place * SHARDS_MAX + shard];
}

static inline uint32_t core_helps_max(const struct core *c)
{
    uint32_t waiters = c->config.in_flight_max + c->config.inner_max;

    return waiters < CORE_HELPS_MAX ? waiters : CORE_HELPS_MAX;
}

/* core_attempt.c: how an operation moves. */

/* Whether the replica at o->start can be asked now. */
bool core_can_start(struct core *c, const struct op *o);
/* Gives the operation, which is in no list and has no call, to a session, a queue or a pause. */
void core_dispatch(struct core *c, struct op *o);
/* Asks one more coordinator while calls are under way, if there is one that can take it. */
void core_hedge(struct core *c, struct op *o);
/* Its key and value are not needed any more. */
void core_free_block(struct core *c, struct op *o);
/* Ends the operation; cancels its calls. */
void core_finish(struct core *c, struct op *o, enum err status, enum err cause);
void core_cancel_calls(struct core *c, struct op *o);
/* Its alarm rang. */
void core_alarm(struct core *c, struct op *o);
/* Moves the operation from its list to the session. False: there is no slot, and it stays. */
bool core_call(struct core *c, struct op *o, struct session *s);
/* A slot of the session may have become free. */
static inline void core_pump(struct core *c, struct session *s)
{
    while (s->up && s->waiting.head != NULL && core_call(c, s->waiting.head, s)) {
    }
}

/* The call no longer exists for rpc. */
static inline void core_drop_call(struct core *c, struct op *o, struct op_call *call)
{
    struct session *s = &c->sessions[call->call.session & INDEX_SLOT_MASK];

    CHECK(call->live && o->calls_n > 0);
    call->live = false;
    o->calls_n--;
    if (s->index == call->call.session && s->in_rpc > 0) {
        s->in_rpc--;
        s->limit -= call->has_extra_slot;
    }
}

/* CLI-44: ends the writes that a stall of this process has kept from leaving in time. */
void core_drop_late_writes(struct core *c);
/* CLI-7: another attempt, unless one is under way. */
void core_try_again(struct core *c, struct op *o, enum err cause, bool at_once);
/* Whether there is a coordinator that was not asked yet. */
bool core_has_other(const struct core *c, const struct op *o);
/* CLI-6: a divided cluster commits pipelines with intents, whose steps cannot be sent as batches.
 * Long steps get no further slots, because so many of them would exhaust a small enclave. */
static inline bool core_has_extra_slot(const struct core *c, const struct session *s,
                                       const struct op *o)
{
    enum { STEP_BYTES_MAX = 256 };

    return o->op == CLIENT_RMW && o->rmw == CLIENT_RMW_TXN && s->limit < s->slots &&
           (size_t)o->key_len + o->value_len <= STEP_BYTES_MAX &&
           (c->map.groups_n > 1 || c->config.shards_n > 1);
}
/* The session to place and shard can take one more call. */
static inline bool core_has_room(const struct session *s)
{
    return s->in_rpc + s->reserved < s->limit && s->waiting.n == 0;
}

/* core_route.c */
/* Sets the replica that is asked first in each group; core_rotate moves on to the next near one. */
void core_choose_first(struct core *c);
void core_rotate(struct core *c);

static inline uint32_t core_majority(const struct core *c, uint32_t group)
{
    return (uint32_t)__builtin_popcount(c->map.at[group]) / 2 + 1;
}

/* Finds the part of the operation's key, and the place to ask first. */
void core_route(struct core *c, struct op *o);
/* Finds the next coordinator to ask outside of `avoid`. Returns false if there is none. */
bool core_choose(struct core *c, const struct op *o, uint32_t shard, uint32_t avoid,
                 uint32_t *ret_place);
/* As many as make a majority of the group, from the preferred one on; those that are ejected
 * come last. Returns how many, 0: there are not enough. */
uint32_t core_look_choose(struct core *c, uint32_t shard, uint32_t group,
                          uint8_t to[static LOOK_CALLS_MAX]);
/* The same for a check, which may take an extra slot of a session. It leaves out the places of
 * `avoided` if it can. With `may_be_near` it may choose a single replica (CLI-42). */
uint32_t core_check_choose(struct core *c, const struct look_route *route, uint32_t avoided,
                           uint8_t to[static LOOK_CALLS_MAX]);
/* Whether a majority of the group takes a longer round trip than its nearest replica. */
bool core_majority_is_far(const struct core *c, uint32_t group);

/* core_probe.c */

/* The map or a round trip has changed. */
void core_find_near(struct core *c);
/* Call when an operation is submitted after speed.probe_at_ns. */
void core_probe_all(struct core *c);
/* Sends a probe unless one is under way, and returns its age. UINT64_MAX: none can be sent. */
uint64_t core_probe_wait_ns(struct core *c, uint32_t place, uint32_t shard, uint32_t group);
/* SPC-9: probes also wait for disks, so a longer round trip than this may be a stall. UINT64_MAX if
 * there are no disks, or the client has no choice of replicas. */
uint64_t core_round_trip_limit_ns(const struct core *c, uint32_t shard, uint32_t group);
/* A RESPONSE or FAILED event whose cookie has PROBE_COOKIE. */
void core_probe_ended(struct core *c, const struct rpc_event *e);
/* The session went silent. */
void core_probe_down(struct core *c, uint32_t index);

/* core_shared.c */

/* For an operation that has a key_hash. */
bool core_is_contended(struct core *c, const struct op *o);
/* CLI-42: returns whether one replica is to answer this get alone, and makes that its `start`. */
bool core_route_near(struct core *c, struct op *o);
/* Learns from the answer to a read-modify-write. Returns true if it has evidently met a rival, so
 * that its time says nothing of its coordinator. */
bool core_has_met_rival(struct core *c, const struct op *o, const struct client_response *m);

/* core_silence.c */

void core_silence_check(struct core *c);
/* CLI-44: whether the timers have to wait, because this process has just not run for a while. */
bool core_listens_after_stall(struct core *c);
/* In core.c: the operations that wait for this session, or for its answers, go elsewhere. */
void core_move_operations(struct core *c, struct session *s);

/* core_stall.c: CLI-45, in durable mode */

/* A call has begun. */
void core_stall_watch(struct core *c);
void core_stall_note_write(struct core *c, const struct op *o, const struct op_call *call);
/* A request to this part is late, so the disks of its voters are probed. */
void core_stall_suspect(struct core *c, uint32_t shard, uint32_t group);
/* Call at stall.due_ns. Returns the session whose operations are to move, or NULL. */
struct session *core_stall_check(struct core *c);

/* The set of places that are asked only if the others do not help. */
static inline uint32_t core_stalled(const struct core *c)
{
    return c->stall.last & c->speed.outliers.ejected;
}

/* The first of the set from this place on, in a ring; that place if the set is empty. */
static inline uint8_t core_next_place(uint32_t set, uint32_t from)
{
    const uint32_t later = (uint32_t)((uint64_t)set >> from << from);

    return (uint8_t)(set == 0 ? from : (uint32_t)__builtin_ctz(later != 0 ? later : set));
}

/* core_speed.c */

/* The voters whose sessions stand, and that are not about to end. */
uint32_t core_places_able(const struct core *c, uint32_t shard, uint32_t group);
void core_speed_judge(struct core *c, const struct timed *what, uint64_t took_ns);
/* The coordinator has found no majority for a write. */
void core_speed_note_failure(struct core *c, uint32_t place);
/* As outliers_prefer. */
uint32_t core_speed_prefer(struct core *c, uint32_t places, uint32_t need);
/* Another process may be at that place now. */
void core_speed_forget(struct core *c, uint32_t place);
/* Before core.now_ns makes a noticeable step. */
void core_speed_note_gap(struct core *c, uint64_t now_ns);

/* Requests are timed by a clock that stands while the application keeps the core waiting. */
static inline uint64_t core_speed_clock(const struct core *c)
{
    return c->now_ns - c->speed.absent_ns;
}

/* A request has taken so long, or has not been answered in that time. */
static inline void core_speed_note(struct core *c, struct timed what, uint64_t took_ns)
{
    if (answer_time_add(&c->speed.times[what.kind][what.place], took_ns + 1, c->now_ns)) {
        core_speed_judge(c, &what, took_ns);
    }
}

static inline void core_speed_note_look(struct core *c, const struct look *l, uint32_t place)
{
    core_speed_note(c, (struct timed){SPEED_LOOK, place, l->shard, l->group},
                    core_speed_clock(c) - l->began_ns);
}

/* STG-30. The commit confirms a near read, and flushes it then if it has to. */
static inline bool core_is_plain_read(const struct core *c, const struct op *o)
{
    return o->is_near && o->inner != NULL && o->inner->rank != NULL && o->inner->rank->is_plain &&
           core_has_plain_commits(c);
}

/* CLI-35: whether it goes to the coordinator that clients of all zones choose. Beside slow flushes
 * that detour costs little, and rivals would lose much before they noticed each other (RMW-31). */
static inline bool core_meets_rivals(const struct core *c, const struct op *o)
{
    return o->is_contended || (o->key_hash != 0 && c->is_durable &&
                               (c->speed.flush_ns == 0 ||
                                c->speed.flush_ns > 2 * c->speed.near[o->group].majority_ns));
}

/* How long one round of Paxos takes. */
static inline uint64_t core_paxos_round_ns(const struct core *c, uint32_t group)
{
    return c->speed.near[group].majority_ns + c->speed.flush_ns;
}

/* Whether only the replica at o->start may be asked. */
static inline bool core_is_bound(const struct op *o)
{
    return core_op_has_place(o->op) || (o->inner != NULL && o->inner->only_at != 0);
}

/* Long messages take their time everywhere, and so do pages of keys. A bound request may be slow
 * for its key, and no other replica could show that. */
static inline void core_speed_note_call(struct core *c, const struct op *o,
                                        const struct op_call *call, size_t answer_len)
{
    enum speed_kind kind = o->op == CLIENT_RMW ? SPEED_RMW
                           : op_is_read(o)     ? SPEED_READ
                                               : SPEED_WRITE;
    uint64_t took_ns = core_speed_clock(c) - call->began_ns;

    if (o->is_contended) { /* It waits for its turn, and would wait longer elsewhere. */
        const uint64_t turn_ns = RIVAL_TRIPS * core_paxos_round_ns(c, o->group);

        kind = SPEED_CONTENDED;
        took_ns = took_ns > turn_ns ? took_ns - turn_ns : 0;
    }
    if (o->value_len + answer_len <= CORE_TIMED_BYTES && o->op != CLIENT_SCAN &&
        !core_is_bound(o) && o->naming != OP_ASKS_CLOCK) {
        core_speed_note(c, (struct timed){kind, call->place, o->shard, o->group}, took_ns);
    }
}

/* core_settle.c: TXN-28 */

/* For an operation that was just submitted. Returns true if it is a SETTLE, and is held back. */
bool core_settle_begin(struct core *c, struct op *o, const struct core_request *q);
/* For an operation with `has_proof` or `is_settling`, before its key is freed. */
void core_settle_end(struct core *c, struct op *o, enum err status);
/* Lets the SETTLE of this key go, if one is held back. Returns whether it is for this ticket. */
bool core_settle_release(struct core *c, struct bytes key, uint64_t ticket);

/* core_answer.c */

/* A RESPONSE or FAILED event. */
void core_ended(struct core *c, const struct rpc_event *e);

/* core_intent.c */

/* `answer` is the value of an INTENT. */
void core_meet_intent(struct core *c, struct op *o, struct bytes answer);
void core_help_ended(struct core *c, struct core_inner *inner, const struct core_completion *done);
void core_helps_fini(struct core *c);
/* Turns an item LOOK_INTENT into what it means for this get. */
void core_look_at_intent(const struct op *o, struct look_item *m);
/* Of a get whose look has found no value; this also sets its tag. */
enum err core_look_status(const struct look *l, struct op *o);

/* core_take.c */

void core_take_helps(struct core *c);

/* core_lane.c */

static inline struct lanes *core_lanes_of(struct core *c, const struct op *o)
{
    return &c->names[core_part_at(c, o->shard, o->group)]
                .lanes[o->op == CLIENT_MPUT && !o->is_split];
}

/* Gives the operation a new lane. False: it has to wait for one. */
bool core_lane_new(struct core *c, struct op *o);
/* The operation's lane, if it has one, is not to be used again. */
void core_lane_drop(struct core *c, struct op *o);
/* No coordinator has room for the record of the operation's lane. */
void core_lane_refused(struct core *c, struct op *o);
/* Gives the operation's lane to the write that has waited longest, or keeps it for the next. */
void core_lane_pass_on(struct core *c, struct op *o);
/* Queues an operation that is in no list. */
void core_lane_await(struct core *c, struct op *o);
void core_lane_alarm(struct core *c, struct op *o);
void core_lanes_fini(struct core *c);

/* core_name.c */

/* ONCE-23: the next write to each part reads the clock first. */
void core_forget_clocks(struct core *c);
void core_name_begin(const struct core *c, struct op *o, const struct write_name *kept);
/* Turns the request of a named write into what is to be sent now. False: it has no lane. */
bool core_name_request(struct core *c, struct op *o, struct client_request *m);
/* STG-60: notes where the first attempt of a staged commit goes. Returns false if it is a link, and
 * that is not the home of its parent. */
bool core_link_choose_home(const struct op *o, uint32_t place);
/* Returns false if the answer is final, or means what it does for a write without a name. */
bool core_name_takes(struct core *c, struct op *o, const struct client_response *m);
/* The write has no call any more, and may have been done: repeats it, or ends it. */
void core_unknown(struct core *c, struct op *o, enum err cause);
/* The write ends. Returns the status that it is to have. */
enum err core_name_end(struct core *c, struct op *o, enum err status);

/* core_withdraw.c */

/* Turns the repetition of a write into a request that can only learn or refuse it. */
void core_make_inquiry(struct client_request *m);
bool core_can_inquire(const struct core *c, const struct op *o);

/* ONCE-22: any coordinator may be at work on a withdrawn write. So the inquiry waits only for so
 * long at each, until all have been asked. */
static const uint64_t CORE_WITHDRAWAL_NS = UINT64_C(50000000);

static inline bool core_spreads_withdrawal(const struct core *c, const struct op *o)
{
    return o->is_withdrawn && core_has_other(c, o);
}

/* core_turns.c */

/* The operation was answered BUSY. */
void core_turn_await(struct core *c, struct op *o);
/* A long answer has come, so the replica has room for another. */
void core_turn_give(struct core *c, struct session *s);

/* The operations of the application, and those that the core begins itself. */
size_t core_ops_max(const struct core *c);

enum { CORE_CHUNK_OPS = 64, CORE_CHUNK_BYTES = CORE_CHUNK_OPS * sizeof(struct op) };

static inline struct op *core_op_at(const struct core *c, uint32_t i)
{
    return &c->chunks[i / CORE_CHUNK_OPS][i % CORE_CHUNK_OPS];
}

/* Takes note of the time, which never goes back. */
static inline void core_hear(struct core *c, uint64_t now_ns)
{
    if (now_ns > c->now_ns) {
        if (now_ns - c->now_ns > OUTLIER_SLACK_NS) {
            core_speed_note_gap(c, now_ns);
        }
        c->now_ns = now_ns;
    }
}

/* Ends the operation with the outcome that its deadline would give (CLI-10). */
void core_expire(struct core *c, struct op *o);

/* ---- core_pace.c ---- */

static const uint64_t CORE_PACE_NS = UINT64_C(900000000);

static inline bool core_is_paced(const struct core *c, const struct op *o)
{
    return c->silence.is_enabled && o->share_ns > CORE_PACE_NS / CORE_CALLS_MAX &&
           !planted(c->plants, CORE_PLANT_NO_PACE);
}

/* The time of which a coordinator gets its share. It is the timeout, except in a gateway. */
uint64_t core_pace_ns(const struct core *c, const struct op *o);
/* When to look again at a write that has not used its share of the present pace; otherwise 0. */
uint64_t core_pace_moves_at_ns(const struct core *c, const struct op *o);
/* A write has succeeded, or has left its coordinator, after so long. */
void core_pace_note_write(struct core *c, uint64_t took_ns);

static inline uint64_t core_share_ns(const struct core *c, const struct op *o)
{
    return core_is_paced(c, o) ? core_pace_ns(c, o) / CORE_CALLS_MAX : o->share_ns;
}

#endif
