// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_INTERNAL_H
#define TRUSTED_REPLICA_REPLICA_INTERNAL_H

/*
 * Inside a shard:
 *
 *   replica.c          sessions, and the functions of replica.h
 *   replica_client.c   what clients ask
 *   replica_room.c     answers to clients, and room for them
 *   replica_access.c   what clients with rules may ask
 *   replica_look.c     what clients ask a majority themselves
 *   replica_check.c    which keys have changed since a client has read them
 *   replica_bundle.c   questions to a member that share an RPC
 *   replica_peer.c     what members ask and answer, alone or in bundles
 *   replica_group.c    one group of slots: its ABD machine, and what that machine says
 *   replica_members.c  changes of membership, copying
 *   replica_report.c   what a person may see
 *
 * "Member" is a place among the members of the cluster, "place" one among those of a group.
 */

#include "common/plant.h"
#include "trusted/copy/copy.h"
#include "trusted/replica/clocks/replica_clocks.h"
#include "trusted/replica/overwrites/overwrite_table.h"
#include "trusted/replica/replica.h"
#include "trusted/replica/replica_channels.h"
#include "trusted/replica/replica_errand.h"
#include "trusted/replica/replica_fence.h"
#include "trusted/replica/replica_jobs.h"
#include "trusted/replica/replica_shards.h"
#include "trusted/replica/replica_split.h"
#include "trusted/replica/replica_tunnels.h"
#include "trusted/replica/replica_view.h"
#include "trusted/replica/replica_waiters.h"
#include "trusted/replica/replica_watch.h"
#include "trusted/store/store_changes.h"
#include "trusted/store/store_holds.h"
#include "trusted/wire/bundle_wire.h"
#include "trusted/wire/key_slot.h"
#include "trusted/wire/txn_wire.h"

enum {
    /* Calls that could not be handed to the transport wait here to be reported to the ABD machine.
     * One operation has at most one call to each member, and a failed call is not repeated before
     * the member comes up, so the list stays below the square of the members. */
    REPLICA_FAILED_MAX = NODES_MAX * NODES_MAX,
    REPLICA_ASKS_AHEAD = 2 * STORE_AHEAD,
    REPLICA_NOWHERE = 0xff,
    REPLICA_GROUP_OPS_MIN = 512,
    REPLICA_SHED_STEP = 64,          /* keys that one step forgets */
    REPLICA_PENDING_FREE = 64 << 10, /* bytes of requests that may always be under way */
    REPLICA_SHEDDING_MAX = 2 * GROUPS_MAX,
};

/* A client's request that an ABD machine works on; `user` of the operation is its place here. */
struct replica_pending {
    struct rpc_request request;
    uint32_t began_us; /* wraps around */
    uint32_t bytes;    /* of the request */
    uint8_t group;     /* GROUPS_MAX: free */
    bool is_read : 1, omits_value : 1, is_clock : 1;
    bool has_flush_hash : 1; /* Its success waits only for the records of that hash (DUR-23). */
    uint16_t flush_hash;
};

/* The rules of one session; a later one in the same slot has another index. */
struct replica_access {
    uint32_t session;
    struct access rules;
};

enum replica_call_way {
    REPLICA_CALL_NONE = 0,
    REPLICA_CALL_ALONE,
    REPLICA_CALL_STAGED, /* in the stage of its member */
    REPLICA_CALL_BUNDLED,
};

/* The call to one member that belongs to one operation. */
struct replica_call {
    uint64_t cookie; /* 0: none */
    union {
        struct rpc_call call;          /* ALONE */
        struct replica_bundle *bundle; /* BUNDLED */
    } u;
    enum replica_call_way way;
};

struct replica_group {
    struct replica *replica;
    struct replica_peers *peers;
    uint8_t number, cluster_number, shard; /* replica_shards.h tells them apart. */
    uint8_t part; /* of the store; REPLICA_NOWHERE: it is the whole, or a slice of that */
    uint8_t self, members_n, voters;
    uint8_t member_at[NODES_MAX];  /* by place */
    uint8_t place_of[CLUSTER_MAX]; /* by member; REPLICA_NOWHERE: not in the group */
    uint32_t incarnation[NODES_MAX];
    struct store *store;
    struct abd *abd;
    uint32_t places_n;                     /* of its operations and batches */
    struct replica_call *calls[NODES_MAX]; /* places_n each; NULL before the first session */
    bool copies;
    bool is_paused;    /* by a return from disks (DUR-10) */
    bool is_resuming;  /* That has ended, but the group is still paused (STG-47). */
    bool is_hidden;    /* Its store may have cached values (DUR-31). */
    bool ends_writes;  /* That return has paused all members of the group. */
    struct copy *copy; /* NULL: there is nothing to copy, or, if `copies`, no memory for it yet */
    struct copy_cache cache;
    struct view *views[VIEWS_MAX]; /* NULL: free */
    struct group_watches watches;
    uint32_t failed_n;
    struct abd_cancel failed[REPLICA_FAILED_MAX];
};

/* What was counted in groups that this node has left. */
struct replica_totals {
    struct abd_counters abd;
    uint64_t integrity_failures,
        repairs; /* the totals that each part of the store has for itself */
};

struct replica_lazy {
    uint64_t delay_ns, due_ns;
    size_t filling_n;
    struct replica_errand *filling[CLUSTER_MAX];
};

struct replica {
    struct heap *heap;
    struct store *store; /* the whole */
    struct rpc *rpc;
    struct replica_disk *disk;    /* NULL: not durable */
    struct replica_space *space;  /* NULL: its disk, if it has one, never fills */
    struct abd_config abd_config; /* of every group, but for what differs */
    uint64_t now_ns;
    uint64_t blocking_ticket, blocking_since_ns; /* an intent that a client cannot resolve */
    uint64_t intents_blocking;
    struct replica_clocks clocks;
    uint32_t shard, shards_n;
    uint64_t kinds_asked; /* noted only where plants are built */
    uint64_t plants;
    struct replica_members members;   /* in force */
    uint32_t first_group, groups_end; /* those that lie in this shard */
    uint32_t hosted_n;
    struct replica_group *any_group;          /* NULL: none is here */
    struct replica_group *only;               /* if it is one */
    struct replica_group *groups[GROUPS_MAX]; /* NULL: not here */
    struct abd_past past[GROUPS_MAX];         /* of groups that were left */
    /* GROW-7, by child: the retired group that it has yet to take over from; and a bit if it was
     * left meanwhile, so that its keys are only to be forgotten. */
    struct replica_group *parents[GROUPS_MAX];
    uint64_t left_children;
    uint64_t groups_at_ns; /* nothing is due in any group before */
    uint64_t
        lacking_at_ns; /* when to try again to open what had no memory; UINT64_MAX: all is here */
    uint32_t shedding_n;
    struct store *shedding[REPLICA_SHEDDING_MAX];
    uint8_t shedding_part[REPLICA_SHEDDING_MAX];
    uint8_t part_users[STORE_PART_MAX + 1]; /* the part itself, and its slices */
    struct replica_shards shards;
    uint32_t following_n;             /* sessions with members that are next (CTL-17) */
    struct replica_pending *pending;  /* OPS_MAX */
    uint16_t pending_places[OPS_MAX]; /* The free ones stand from pending_n on. */
    uint32_t pending_n;
    uint64_t pending_bytes; /* of their requests */
    struct slot_rule rule;
    bool is_leaving; /* MEM-14 */
    uint64_t leaving_at_ns;
    uint64_t requests_leaving;
    struct latency reads, writes;
    uint64_t requests_refused, requests_joining, requests_forbidden, requests_strayed;
    uint64_t requests_no_room;
    uint32_t value_max, sessions_max;
    struct replica_access **access; /* of clients with rules, by slot; NULL: there was none yet */
    struct replica_totals left;
    uint64_t copied_keys, copied_bytes, reused_keys, compared_keys; /* by copies that ended */
    uint8_t copy_secret[SIPHASH_KEY_LEN];                           /* MEM-34 */
    struct copy_budget copy_budget;
    struct abd_out out; /* of the step under way; here because it is large for a stack */
    uint32_t datagram_bytes;
    uint32_t staged;                           /* members (bits) whose stage is not empty */
    struct replica_stage *stages[CLUSTER_MAX]; /* NULL: nothing was asked yet */
    struct replica_bundle *bundles;            /* under way */
    struct replica_lazy lazy;
    struct replica_errands errands;
    struct replica_views views;
    struct replica_watches watches;
    struct replica_fence fence;
    struct overwrite_table overwrites;
    struct replica_waiters waiters;
    struct replica_jobs jobs;
    struct replica_channels *channels;               /* NULL: no client has used channels */
    struct tunnels *tunnels;                         /* NULL: no gateway has forwarded */
    struct peer_ask bundle_asks[REPLICA_ASKS_AHEAD]; /* a ring, of the bundle under way */
    uint8_t bundle_answers[BUNDLE_ANSWERS_MAX];
    struct look_ask look_ask;                         /* the look under way, */
    struct replica_group *look_groups[LOOK_KEYS_MAX]; /* of its keys, if it spans groups, */
    struct store *look_stores[LOOK_KEYS_MAX];
    struct store_burst look_burst;
    uint8_t look[LOOK_BODY_MAX]; /* and the answer to it */
    struct hot_keys hot;
    struct txn_absence absence;
    bool owes_absence;
};

/* ---- cookies of calls, as the transport knows them ----
 *
 * bit 63: a batch's; bit 62: of a copy; both: a bundle's. Then six bits for the group. Of the
 * generation in an ABD cookie the top bits give way: no call is under way while 2^40 others of its
 * place come and go. */

enum { REPLICA_GROUP_SHIFT = 56 };
static const uint64_t REPLICA_COPY_COOKIE = UINT64_C(1) << 62;
static const uint64_t REPLICA_BUNDLE_COOKIE = UINT64_C(3) << 62; /* and where the bundle lies */
static const uint64_t REPLICA_ERRAND_COOKIE = UINT64_C(7) << 61; /* likewise */
static const uint64_t REPLICA_COOKIE_MASK = (UINT64_C(1) << REPLICA_GROUP_SHIFT) - 1;

_Static_assert(GROUPS_MAX <= 1 << (62 - REPLICA_GROUP_SHIFT), "a group fits its bits");

static inline uint64_t replica_wire_cookie(const struct replica_group *g, uint64_t cookie)
{
    return (cookie & (ABD_COOKIE_BATCH | REPLICA_COOKIE_MASK)) | (uint64_t)g->number
                                                                     << REPLICA_GROUP_SHIFT;
}

static inline uint32_t replica_cookie_group(uint64_t wire)
{
    return wire >> REPLICA_GROUP_SHIFT & (GROUPS_MAX - 1);
}

static inline bool replica_group_votes(const struct replica_group *g)
{
    return (g->voters >> g->self & 1) != 0;
}

/* The member answers nothing in this group, but can be copied from. */
static inline bool replica_holds_back(const struct replica_group *g)
{
    return g->is_paused || g->is_hidden ||
           (planted(g->replica->plants, REPLICA_PLANT_SYNC_THEN_VOTE) && replica_group_votes(g) &&
            g->copy != NULL && !copy_is_complete(g->copy));
}

/* ---- replica.c ---- */

/* The transport's user = connection << 40 | shard << 32 | flags | kind << 8 | member. */
static const uint64_t REPLICA_HAS_RULES = UINT64_C(1) << 16;
static const uint64_t REPLICA_READS_LOG = UINT64_C(1) << 18;
static const uint64_t REPLICA_WRITES_LOG = UINT64_C(1) << 19;

static inline bool replica_is_member(uint64_t user)
{
    return (uint8_t)(user >> 8) == REPLICA_PEER_MEMBER;
}

/* Only the low 24 bits are kept. Two clients that share them can pass each other's fences. */
static inline uint64_t replica_user_of_connection(uint32_t connection)
{
    return (uint64_t)connection << 40;
}

/* Names the sender of a request in all shards of this node. */
static inline uint32_t replica_connection_of(const struct rpc_event *e)
{
    return e->user >> 40 != 0 ? (uint32_t)(e->user >> 40) : e->session;
}

static inline uint8_t replica_member_of(uint64_t user)
{
    return (uint8_t)(user & 0xff);
}

/* The local number of the group that a message of this session names. */
static inline uint8_t replica_local_group(const struct replica *r, uint64_t user, uint8_t group)
{
    return r->shards.n == 1 ? group : replica_find_local_group(r, user, group);
}

/* GROW-22: a client may have chosen the shard of a request before it knew of a split. */
static inline bool replica_checks_slots(const struct replica *r)
{
    return r->members.groups_n > 1 ||
           (r->members.has_split_shards && !planted(r->plants, REPLICA_PLANT_SHARDS_UNCHECKED));
}

static inline struct key_place replica_place_of(const struct replica *r, struct bytes key)
{
    return slot_place_of(&r->rule, key, r->shards_n, r->members.groups_n);
}

static inline bool replica_holds_keys(const struct replica *r)
{
    return r->waiters.holders->n != 0;
}

/* A request of a client or a member. */
void replica_on_request(struct replica *r, const struct rpc_event *e);
void replica_set_member_up(struct replica *r, uint8_t shard, uint8_t member, bool up);

/* ---- replica_client.c ---- */

void replica_on_client_request(struct replica *r, const struct rpc_event *e);
void replica_refuse_client(struct replica *r, struct rpc_request request, enum err err);
struct rpc_request replica_pending_give(struct replica *r, uint64_t user);

/* ---- replica_room.c ---- */

void replica_respond(struct replica *r, struct rpc_request to, const struct client_response *m);
/* The same for the status HOST_MEMORY; it adds whether a disk is the reason (SPC-6). */
void replica_respond_no_space(struct replica_group *g, struct rpc_request to,
                              struct client_response m);
/* The reply of an ABD machine to a request that waits. */
void replica_respond_pending(struct replica *r, const struct abd_out *out);
/* BUSY: the writes under way may use up host memory, so this one has to wait for them. */
enum err replica_room_admit(const struct replica_group *g, const struct client_request *m);
/* Before anything is done: takes room for what a write answers, and sets m->old_max. BUSY: the
 * client has to take other answers first; ENCLAVE_MEMORY. */
enum err replica_room_take(struct replica_group *g, const struct rpc_event *e,
                           struct client_request *m);

/* ---- replica_space.c ---- */

/* These two need r->space. HOST_MEMORY, UNAVAILABLE, BUSY: the request is to be refused (SPC-3). */
enum err replica_space_admit(struct replica_group *g, struct client_request *m);
void replica_space_count_pending(struct replica *r, int64_t bytes);
/* Whether it is for lack of disk space that the group refuses writes. */
bool replica_space_is_to_blame(const struct replica_group *g);
/* A member says that its disk is full. */
void replica_space_on_notice(struct replica *r, const struct rpc_event *e);
/* The journal has changed its file, or has emptied one. */
void replica_space_check(struct replica *r);
bool replica_space_is_short(const struct replica *r);
/* What a snapshot would have taken at most at the last check, or 0 if space is not tracked. */
uint64_t replica_space_data_bytes(const struct replica *r);
bool replica_space_fits_snapshot(const struct replica *r);
bool replica_space_wants_snapshot(const struct replica *r);
uint64_t replica_space_deadline(const struct replica *r);
void replica_space_tick(struct replica *r);
void replica_space_report(const struct replica *r, struct replica_space_report *ret);
/* Values may be so much longer from now on. */
void replica_space_widen(struct replica *r, uint32_t bytes);
void replica_space_fini(struct replica *r);

/* TXN-18: a client could not resolve the intent that has this ticket. */
void replica_note_blocking(struct replica *r, uint64_t ticket);

/* ---- replica_absence.c: the keys for proofs of absence, TXN-19 ---- */

void replica_absence_init(struct replica *r, const uint8_t key[static SIPHASH_KEY_LEN]);
/* The member may lack our key, and gets it with the next tick. */
void replica_absence_owe(struct replica *r, uint8_t shard, uint8_t member);
void replica_absence_tell(struct replica *r);
/* A member's request with TXN_ABSENCE_MARK and a key. */
void replica_absence_hear(struct replica *r, const struct rpc_event *e);

/* ---- replica_peer.c ---- */

/* Who asks: a member's question alone, or one of a bundle. */
struct replica_asker {
    struct rpc_request request;
    uint64_t user;
    const struct rpc_event *event; /* of a question that came alone */
    struct writer *bundle;         /* where the answer goes; NULL: to the request */
};

void replica_on_member_request(struct replica *r, const struct rpc_event *e);
void replica_on_member_answer(struct replica *r, const struct rpc_event *e);
void replica_answer(struct replica *r, const struct replica_asker *to, const struct peer_answer *a);

/* ---- replica_access.c: what clients with rules may ask, ACL-3 ---- */

/* Keeps a copy for as long as the session stands. ENCLAVE_MEMORY */
enum err replica_access_keep(struct replica *r, uint32_t session, const struct access *a);
/* `replica` is a struct replica. NULL: the session has ended. */
const struct access *replica_session_rules(void *replica, uint32_t session);
void replica_access_drop(struct replica *r, uint32_t session);
void replica_access_fini(struct replica *r);
/* WCH-8 */
bool replica_access_may_watch(const struct replica *r, uint32_t session, struct bytes key,
                              bool is_prefix);
/* For a session that has some: which rights it lacks for this request. MALFORMED */
enum err replica_access_judge(const struct replica *r, uint32_t session, struct client_request *m,
                              unsigned *ret_lacks);

/* Whether that session may read the key without a coordinator. That never holds for the access
 * log, and always for the other keys if the session has no rules. */
bool replica_access_may_read(const struct replica *r, uint64_t user, uint32_t session,
                             struct bytes key);

/* ---- replica_look.c: what a client asks us of what we hold, CLI-19 ---- */

/* The length of a part of an answer, and the room with which none of its values is missing. */
struct look_size {
    size_t len, wanted;
};

static inline struct replica_group *replica_look_group(struct replica_group *named, uint32_t i)
{
    return named->replica->look_ask.spans_groups ? named->replica->look_groups[i] : named;
}

/* What both ends of a session between members know, and nobody else; tells nothing of its keys. */
uint64_t replica_bond(const struct secret *send, const struct secret *recv);
/* Who we are in the group, and whom we know: a witness. Returns its length. */
size_t replica_introduce(const struct replica_group *g, uint8_t to[static LOOK_WITNESS_MAX]);
/* Writes the items and times of r->look_ask to `to`. `allowed` is the set of the keys that may be
 * read. The caller has to end the hold for flushes that this sets. */
struct look_size replica_look_show(struct replica_group *g, const struct client_request *m,
                                   uint64_t allowed, struct mbytes to);
/* The set of the keys that the session may read. */
uint64_t replica_look_allowed(const struct replica *r, const struct rpc_event *e,
                              const struct look_ask *ask);
/* The longest answer that the session can get for this request. */
size_t replica_look_limit(const struct replica *r, uint32_t session, const struct look_ask *ask);
void replica_on_look(struct replica_group *g, const struct rpc_event *e,
                     const struct client_request *m);

/* ---- replica_check.c ---- */

/* Writes the cursor and the items of r->look_ask, which is one run of a check. Returns their
 * length, and sets `unshown` to the set of the keys whose values are missing. */
size_t replica_check_put_run(struct replica_group *g, uint64_t allowed, struct mbytes to,
                             uint64_t *unshown);

/* ---- replica_check_prefixes.c ---- */

void replica_check_prefixes(struct replica_group *g, const struct rpc_event *e, struct bytes body);

/* ---- replica_group.c ---- */

/* Does what the ABD machine has said in its last step, but for an answer, and all that follows. */
void replica_carry_out(struct replica_group *g);

/* One event for the group's ABD machine, other than a question. */
static inline void replica_step(struct replica_group *g, struct abd_in *in)
{
    in->now_ns = g->replica->now_ns;
    abd_step(g->abd, in, &g->replica->out);
    replica_carry_out(g);
}

/* The call that the operation of this cookie has, or may have, to the member at this place. */
static inline struct replica_call *replica_call_of(struct replica_group *g, uint8_t place,
                                                   uint64_t cookie)
{
    uint32_t op = abd_cookie_op(cookie);

    /* Batches stand behind the operations. */
    op = op < OPS_MAX ? op : op - (uint32_t)OPS_MAX + g->places_n - (uint32_t)BATCHES_MAX;
    CHECK(op < g->places_n);
    return &g->calls[place][op];
}

/* A call to the member has ended: an answer, or NULL. */
void replica_group_answered(struct replica_group *g, uint8_t place, uint64_t wire,
                            const struct peer_answer *m);
/* A member's session opens: room for the calls to it. ENCLAVE_MEMORY. */
enum err replica_group_meet(struct replica_group *g, uint8_t member);
void replica_group_peer(struct replica_group *g, uint8_t member, bool up);
/* Simulator only: what the replica's plants mean for this group. */
void replica_group_plant(struct replica_group *g);
/* Lets views and watches see the writes of the group, as long as it has any. */
void replica_hook_store(struct replica_group *g);
/* What is due. */
void replica_groups_tick(struct replica *r);
/* Opens what the configuration in force wants here and is not here. ENCLAVE_MEMORY: some are
 * lacking, and are tried again in a while. */
enum err replica_groups_open(struct replica *r);
/* Leaves the group: answers its clients, and forgets. */
void replica_group_leave(struct replica_group *g);
/* Answers its clients and takes it out of service; its machine and its keys stay. */
void replica_group_retire(struct replica_group *g);
/* Frees a group, and leaves its keys in the index. */
void replica_group_close(struct replica_group *g);
void replica_groups_fini(struct replica *r);

static inline uint64_t replica_group_deadline(const struct replica_group *g)
{
    uint64_t at = abd_deadline(g->abd);
    uint64_t copy = g->copy == NULL ? UINT64_MAX : copy_deadline(g->copy);

    return at < copy ? at : copy;
}

/* Nothing is due in any group before. */
static inline uint64_t replica_groups_deadline(const struct replica *r)
{
    return r->only != NULL ? replica_group_deadline(r->only) : r->groups_at_ns;
}

/* ---- replica_lazy.c: copies that nobody waits for ---- */

void replica_lazy_add(struct replica_group *g, const struct abd_lazy *copy);
/* Sends all that have gathered. */
void replica_lazy_send(struct replica *r);

/* ---- replica_errand.c ---- */

/* Without room, writes keep their tails, which can give way. */
static inline bool replica_errands_have_room(const struct replica *r)
{
    return r->errands.bytes < r->errands.bytes_max;
}

/* ---- replica_bundle.c: questions that share an RPC ---- */

enum { REPLICA_BUNDLE_BYTES = 8192, REPLICA_HEADERS = 128 /* of all layers, in a datagram */ };

static inline size_t replica_bundle_room(const struct replica *r)
{
    size_t n = r->datagram_bytes - REPLICA_HEADERS;

    return n < REPLICA_BUNDLE_BYTES ? n : REPLICA_BUNDLE_BYTES;
}

/* Takes the question, to be asked at the end of the turn. False: it has to go alone. */
bool replica_bundle_add(struct replica_group *g, const struct abd_call *c,
                        struct replica_call *call);
/* Nobody waits for this question any more, or it was answered. */
void replica_bundle_cancel(struct replica *r, struct replica_call *call);
/* The member's session has ended: so does what was to be asked. */
void replica_bundle_drop(struct replica *r, uint8_t member);
/* The end of the turn. */
void replica_bundles_send(struct replica *r);
/* A RESPONSE or FAILED event of a bundle. */
void replica_bundle_ended(struct replica *r, const struct rpc_event *e);
void replica_bundles_fini(struct replica *r);

/* ---- replica_members.c ---- */

/* Who is in a group, seen from here. */
struct replica_layout {
    uint8_t self; /* REPLICA_NOWHERE: not we */
    uint8_t members_n, voters;
    bool copies, is_paused;
    uint8_t member_at[NODES_MAX];
    uint8_t place_of[CLUSTER_MAX];
    uint32_t incarnation[NODES_MAX];
};

void replica_layout(const struct replica_members *m, uint32_t group, struct replica_layout *ret);
void replica_group_place(struct replica_group *g, const struct replica_layout *l);
/* Begins to copy if it has to and does not yet. ENCLAVE_MEMORY. */
enum err replica_copy_begin(struct replica_group *g);
void replica_copy_end(struct replica_group *g);
/* Tells the register of the members that came up while it was paused or hidden. */
void replica_announce_peers(struct replica_group *g);
/* A member asks for a page. */
void replica_on_copy(struct replica_group *g, uint8_t place, const struct peer_ask *ask,
                     const struct replica_asker *asker);
/* Our question for a page has ended: an answer, or NULL. */
void replica_on_page(struct replica_group *g, uint8_t place, uint64_t wire,
                     const struct peer_answer *m);
/* Asks for the pages that can be asked for now. */
void replica_repair(struct replica_group *g, uint8_t place, struct bytes key);
void replica_copy_on(struct replica_group *g);

/* Prefetching pays once the index has outgrown the caches. */
static inline bool replica_prefetch_pays(const struct replica *r)
{
    return store_waits(r->store) && r->hosted_n > 0;
}

/* Prefetching changes nothing, so any group can stand in for one that is not here. */
static inline struct replica_group *replica_prefetch_group(const struct replica *r, uint32_t number)
{
    return number < GROUPS_MAX && r->groups[number] != NULL ? r->groups[number] : r->any_group;
}

/* How far the datagram under way has been looked at. It begins zeroed. */
struct replica_ahead {
    struct bytes frames;
    struct abd_expected run;
};

/* Prefetches for the first requests of the datagram. True: replica_prefetch_request is to be called
 * before each of its events. */
bool replica_prefetch_requests(const struct replica *r, struct replica_ahead *ahead);
void replica_prefetch_request(const struct replica *r, struct replica_ahead *ahead);
/* Before each answer in a member's bundle, with the n cookies from that answer on. */
void replica_prefetch_answer(const struct replica *r, struct abd_expected *run,
                             const uint64_t *cookies, size_t n);

/* ---- replica_report.c ---- */

/* Saves the totals of a group that is about to be left, so that reported totals never fall. */
void replica_keep_totals(const struct replica_group *g);

#endif
