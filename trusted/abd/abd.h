// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ABD_H
#define TRUSTED_ABD_ABD_H

/*
 * Multi-writer ABD (Lynch and Shvartsman; tags as carstamps of Gryff) as a pure machine:
 * coordinator and replica of one shard. It sends nothing, reads no clock, knows neither keys nor
 * packets. One door in, abd_step(); one list out, struct abd_out; one question, abd_deadline().
 *
 *   put     where one peer makes a majority: offer a tag above ours; taken -> apply here -> answer
 *           else W1 ask tags of a majority
 *           -> mint above all, apply here -> W2 apply at a majority -> answer
 *   delete  a put of a tombstone
 *   get     R1 ask a majority; a majority holds the maximum -> answer (one round)
 *           else R2 apply the maximum at a majority -> answer
 *   read-modify-write
 *           PREPARE at a majority -> evaluate -> ACCEPT at a majority -> COMMIT at a majority ->
 *           answer: Paxos for each base value decides what comes directly after it;
 *           among three voters mostly DIRECT at one peer -> apply here -> answer
 *   scan, multi-get, multi-put: the same for many keys in one round (abd_batch.h)
 *
 * The transport under it repeats a question until it is answered, cancelled, or fails; the machine
 * asks each peer again when it comes UP after a failure. Answers may be duplicated or late: a call
 * names the operation, its phase and generation, and a peer counts once per phase.
 *
 * Clauses ABD-1 to ABD-n: docs/internals/protocol/abd.md; RMW-1 to RMW-n:
 * docs/internals/protocol/rmw.md.
 */

#include "common/eviction.h"
#include "common/level.h"
#include "common/plant.h"
#include "trusted/abd/abd_limits.h"
#include "trusted/mem/heap.h"
#include "trusted/store/store_burst.h"
#include "trusted/wire/client_wire.h"
#include "trusted/wire/key_slot.h"
#include "trusted/wire/look_wire.h"
#include "trusted/wire/peer_wire.h"

struct abd;
struct shard_jobs;
struct txn_absence;

enum { ABD_ACCOUNTS = 64 }; /* ONCE-17: the names of clients are hashed to so many. */

enum { ABD_SYNC_MIN_NS = 1000, ABD_REAP_NS = 10000000, ABD_CLOCK_NS = 500000000 };

/* What a replica that left a group and comes back under its incarnation must remember of it (ABD-2,
 * RMW-12): below this, tags and ids were given out. */
struct abd_past {
    uint64_t ts, generation;
};

/* How a commit reaches the other shards of the node that have keys of this group (STG-40). */
struct abd_shards {
    struct shard_jobs *jobs; /* borrowed; NULL: there are no such shards */
    struct partitioning parts;
    uint8_t group;
};

struct abd_config {
    struct heap *heap;
    struct store *store;
    uint32_t incarnation; /* ours: the `writer` of every tag minted here; not 0 */
    uint8_t self;         /* our place among the members */
    uint8_t members_n;    /* 1..NODES_MAX */
    uint8_t voters;       /* places that vote (bit = place); 0: all of them */
    uint64_t epoch;       /* of the configuration that these are of; below 2^32 */
    uint32_t level;       /* of that configuration: nothing of a later level may be sent (LVL-6) */
    uint32_t value_max;
    uint32_t ops_max; /* at most OPS_MAX */
    /* A quorum round asks as few peers as it needs, the others after this at first, then after a
     * delay that follows the peers' answers (ABD-15). 0: everybody at once; UINT64_MAX: never. */
    uint64_t hedge_ns;
    /* Between two pages of anti-entropy (SYNC-1): 0 for none, else at least ABD_SYNC_MIN_NS. */
    uint64_t sync_ns;
    /* Between two rounds of collection (COL-4): 0 for none, else at least ABD_SYNC_MIN_NS. */
    uint64_t collect_ns;
    /* About the least time between two collections of one key (COL-17); 0 for none. */
    uint64_t collect_again_ns;
    /* Between two steps of the search for expired keys (EXP-7): 0 for none. */
    uint64_t reap_ns;
    /* Between two readings of the voters' clocks (ONCE-9): 0 for none, and no named writes. */
    uint64_t clock_ns;
    uint32_t groups_n;       /* that share heap and store; 0 counts as 1 */
    size_t notes_bytes;      /* ONCE-15 */
    struct slot_range slots; /* of its part; without any it stages no commits (STG-1) */
    struct abd_shards shards;
    bool has_partner; /* ABD-24 */
    uint64_t seed;
    struct abd_past past;              /* of our former lives in this group; zero: there was none */
    const struct abd_limits *limits;   /* NULL: ABD_LIMITS, as in production */
    const struct txn_absence *absence; /* borrowed; NULL: no proofs of absence (TXN-19) */
};

enum abd_in_kind {
    ABD_IN_REQUEST = 1, /* a client's operation */
    ABD_IN_ASK,         /* a peer's question */
    ABD_IN_ANSWER,      /* a peer's answer to our call */
    ABD_IN_PEER_UP,     /* calls to this peer work (again); nobody is up at first */
    ABD_IN_PEER_DOWN,   /* the peer is silent or its session ended: prefer others. Ends no call */
    ABD_IN_CALL_FAILED, /* the transport gave up on the call `cookie` to `peer` */
    /* Another configuration is in force: every call of the former one has ended (CALL_FAILED or
     * cancelled), nobody is up, and rounds begin again among the new members (MEM-8). */
    ABD_IN_RECONFIGURE,
    ABD_IN_TIMER,
};

/* Who belongs to the shard. Learners get every write and are never asked for a vote. */
struct abd_members {
    uint8_t self, members_n;
    uint8_t voters;
    uint64_t epoch; /* above the one before */
    uint32_t level;
};

/* How the driver names a question whose answer comes in a later step. */
struct abd_question_id {
    uint32_t words[3];
};

/* Everything in here is borrowed for the call. */
struct abd_in {
    enum abd_in_kind kind;
    uint64_t now_ns;
    uint8_t peer;        /* ASK, ANSWER, PEER_*, CALL_FAILED; authenticated below */
    bool takes_lazy;     /* ANSWER: the driver has room for abd_out.lazy. */
    uint8_t account;     /* REQUEST: of the client, */
    uint32_t session;    /* and what tells its connections apart (ONCE-17) */
    uint32_t connection; /* The same, but valid in all shards of the node. */
    uint64_t cookie;     /* ANSWER, CALL_FAILED: of the call */
    uint64_t user;       /* REQUEST: comes back in the reply */
    const struct client_request *request; /* REQUEST */
    const struct peer_ask *ask;           /* ASK */
    const struct abd_question_id *asker;  /* ASK; needed only for staged commits */
    const struct node_listing *listing;   /* REQUEST, ASK: for a scan across shards (SCAN-13) */
    const struct peer_answer *answer;     /* ANSWER */
    const struct abd_members *members;    /* RECONFIGURE */
};

/* A question for a peer. key and value stay valid until the call has ended: an ANSWER or
 * CALL_FAILED with this cookie was stepped in, or the call stood in abd_out.cancels. */
struct abd_call {
    uint8_t peer;
    uint64_t cookie;
    struct peer_ask ask;
};

/* Operations on one key have the places below OPS_MAX, batches those behind. */
static const uint64_t ABD_COOKIE_BATCH = UINT64_C(1) << 63;

/* The low bits of a cookie are the operation's place in the pool. At any instant a peer has at most
 * one call per place (a cancel precedes the next call), so the driver can index its calls by it. */
static inline uint32_t abd_cookie_op(uint64_t cookie)
{
    uint32_t place = (uint32_t)(cookie & (OPS_MAX - 1));

    return (cookie & ABD_COOKIE_BATCH) != 0 ? OPS_MAX + place % BATCHES_MAX : place;
}

struct abd_cancel {
    uint8_t peer;
    uint64_t cookie;
};

/* The end of a client's operation. */
struct abd_reply {
    uint64_t user;
    struct client_response response; /* value is valid until the next step */
    bool has_item_without_room;      /* of a batch, whose own status is OK */
};

/* Cancels: those of the operation itself, and of tails that make room for it. A cancel may name a
 * call that has ended. */
enum { ABD_CALLS_MAX = NODES_MAX, ABD_CANCELS_MAX = 3 * NODES_MAX };

enum { ABD_LAZY_MAX = 512 }; /* bytes of key and value */

/* ABD-25: an encoded APPLY whose answer nobody waits for. It may leave late, or never. */
struct abd_lazy {
    uint8_t peers;
    uint16_t len;
    uint8_t bytes[PEER_ASK_HEAD_MAX + ABD_LAZY_MAX];
};

/* STG-50: the answer to a STAGE that this replica has passed on in an earlier step. It rests on the
 * records of the commit `name`. */
struct abd_late_answer {
    struct abd_question_id asker;
    struct write_name name;
    struct peer_answer answer;
};

struct abd_out {
    uint32_t calls_n, cancels_n;
    bool have_reply, have_answer, have_lazy, have_late_answer;
    bool again;   /* more is due now: step with ABD_IN_TIMER and the same time */
    bool starved; /* memory for the work itself was wanting; less work at once may do */
    struct abd_call calls[ABD_CALLS_MAX];
    struct abd_cancel cancels[ABD_CANCELS_MAX]; /* take these before the calls */
    struct abd_reply reply;
    /* To ASK; its value is valid until the next step. Without have_answer, the answer comes later,
     * from abd_span_continue or as a late answer. */
    struct peer_answer answer;
    struct abd_lazy lazy;
    struct abd_late_answer late;
};

static inline void abd_out_clear(struct abd_out *out)
{
    out->calls_n = out->cancels_n = 0;
    out->have_reply = out->have_answer = out->have_lazy = out->have_late_answer = false;
    out->again = out->starved = false;
}

struct abd_counters {
#define ABD_COUNTER(name, ...) uint64_t name;
#include "common/counters.def"
    uint64_t diverged_from; /* the set of members with which `divergences` were met */
};

enum err abd_init(const struct abd_config *c, struct abd **ret); /* ENCLAVE_MEMORY */
void abd_fini(struct abd *a);                                    /* NULL is allowed */
/* Only the simulator and tests call this. */
void abd_plant(struct abd *a, uint64_t plants);

struct abd_patch {
    struct bytes key, bytes;
    struct tag base;
    bool is_of_client;
};

/* Applies a patch to the stored value. The caller frees *ret, which is of the shard's heap. After
 * any failure, the sender of the patch has to send the whole value. */
enum err abd_patch_expand(struct abd *a, const struct abd_patch *p, struct mbytes *ret);

/* Fills *out completely (it need not be initialised). Never fails: what cannot be done becomes a
 * reply with a status, a REFUSED answer, or a counter. Time may not go backwards (CHECK). */
void abd_step(struct abd *a, const struct abd_in *in, struct abd_out *out);

/* Looks and copies read stopwatches outside a step: tell the time before. */
void abd_set_time(struct abd *a, uint64_t now_ns);

/* The policy of the configuration that comes into force with the next step. It is copied. */
void abd_set_eviction(struct abd *a, const struct eviction *policy);

/* SYNC-7: this replica or a peer may have missed writes, so the next passes keep the full rate. */
void abd_sync_hurry(struct abd *a);

/* When to step with ABD_IN_TIMER; UINT64_MAX: never. */
uint64_t abd_deadline(const struct abd *a);

/* EXP-12: timers have run for `skipped_ms` in all that the replica's clock has left out. */
void abd_set_skipped(struct abd *a, uint64_t now_ns, uint64_t skipped_ms);
/* EXP-15: the host's date is so far ahead of the replica's clock; 0: it is unknown. */
void abd_set_date_offset(struct abd *a, int64_t offset_ms);
/* The present time of the timers, rounded up. */
uint64_t abd_timer_after(const struct abd *a, uint64_t now_ns);
/* SNAP-7: what the lease of a stored value had left at an earlier abd_timer_after. */
struct value_head;
uint64_t abd_time_left_at(const struct value_head *h, uint64_t at_ms);
/* The same for the lease of `ttl_ms` that the commit of this intent begins (TXN-30). */
uint64_t abd_commit_time_left_at(const struct abd *a, const struct value_head *intent,
                                 uint64_t ttl_ms, uint64_t at_ms);

const struct abd_counters *abd_counters(const struct abd *a);
/* ABD-22: what this replica holds of key i, for a client that asks a majority itself. Sets ret's
 * state and tag; a burst with values writes a live one into `room` and sets *ret_len, and is ASK
 * when it is longer than that. Nothing of the operation is kept. */
void abd_show(struct abd *a, struct store_burst *keys, uint32_t i, struct mbytes room,
              struct look_item *ret, uint32_t *ret_len);
/* PCH-4: abd_show without opening the value, if that is live and has the version `known`. Returns
 * false otherwise. In either case further questions about key i need no search. */
bool abd_show_cached(struct abd *a, struct store_burst *keys, uint32_t i, struct tag known,
                     struct look_item *ret);
/* CHK-3: counts a read of the key that the client's own copy answers. */
void abd_show_same(struct abd *a, struct bytes key, bool with_value);
/* abd_show has just shown an intent, and left it in `room` if it fits. The proof of its commit
 * then changes the item and its time to what SETTLE will leave (TXN-28), and a word of TXN-29 to
 * what it stands on. Returns the length of that value, which is then in `room`. */
uint32_t abd_show_intent(struct abd *a, struct bytes key, uint64_t proof, struct mbytes room,
                         struct look_item *item, uint64_t *left_ms);
/* EXP-10: what this replica's timer has left, also under an intent, and at least 1. Returns 0 if
 * the key has no time to live, and LOOK_TIME_UNKNOWN if it cannot be read. */
uint64_t abd_show_time_left(struct abd *a, struct bytes key);
/* Records in the journal what the timer of this key has left. */
void abd_log_timer(struct abd *a, struct bytes key);
/* WCH-2: the same without the value, and with the time that this replica's stopwatch has left. An
 * intent is ASK. It does not count as a use of the key. */
struct look_item abd_show_version(struct abd *a, struct bytes key, uint64_t *ret_ttl_ms);
/* ABD-24: the peer to ask first. Returns false if none is up. */
bool abd_partner(struct abd *a, uint8_t *ret_place);
/* How many of the voters make a majority. */
uint8_t abd_majority(const struct abd *a);
/* STG-1: whether commits can travel along a path of a majority. Below, a path is
 * the set of the places that it has passed before this replica. */
bool abd_has_paths(const struct abd *a);
/* Whether such paths have more than two replicas (STG-50). */
bool abd_has_long_paths(const struct abd *a);
/* Whether this replica can be the next one of a path that `sender` has passed on. */
bool abd_path_is_valid(const struct abd *a, uint8_t path, uint8_t sender);
/* How many replicas the path still needs after this one. */
uint8_t abd_hops_left(const struct abd *a, uint8_t path);
/* STG-51: the replica to ask next. Returns false if too few are up. */
bool abd_next_hop(struct abd *a, uint8_t path, uint8_t *ret_place);
/* For the next life in this group, when this one ends. */
struct abd_past abd_past(const struct abd *a);

/* ---- what a change of members carries over besides the store (RMW-16) ---- */

/* Something that this replica has accepted and does not know to be decided. Views are valid until
 * the next step or import. */
struct abd_rmw_item {
    struct tag base;
    struct rmw_id op;
    uint64_t ballot;
    bool tombstone, headed;
    struct bytes key, value;
    struct write_name name;
};

/* What was accepted for the successor of `base`. False: nothing. */
bool abd_rmw_accepted(const struct abd *a, struct bytes key, struct tag base,
                      struct abd_rmw_item *ret);
/* What was accepted for keys that do not exist, one after another, in an order of this replica's
 * own: the item behind that of `after`, whether that still stands or not; the first if it is empty.
 * False: that was all. */
bool abd_rmw_absent(const struct abd *a, struct bytes after, struct abd_rmw_item *ret);
/* Merges an item of another replica whose keys this one holds already (MISMATCH: the item's key is
 * not here in that version). MALFORMED: no item of any replica; ENCLAVE_MEMORY, BUSY. */
enum err abd_rmw_import(struct abd *a, const struct abd_rmw_item *item);

/* ---- of named writes (ONCE-5, ONCE-12) ---- */

/* The name without which the value of this tag must not leave; mostly there is none. */
struct write_name abd_origin(const struct abd *a, struct bytes key, struct tag tag);

struct abd_notes_page {
    uint64_t after, end; /* cursors; the first page is after 0 */
    size_t bytes;
    bool is_last;
};

bool abd_has_notes(const struct abd *a);
/* Measures the next page, which is longer than `room` only if its first note is. */
struct abd_notes_page abd_notes_page(const struct abd *a, uint64_t after, size_t room);
enum err abd_notes_export(struct abd *a, const struct abd_notes_page *page, struct writer *w);
/* MALFORMED, ENCLAVE_MEMORY, LOST. */
enum err abd_notes_import(struct abd *a, struct bytes page, uint64_t *ret_end);
/* How many notes that has left out so far, because they need another one first (STG-64). */
uint64_t abd_notes_put_off(const struct abd *a);

/* ---- and of collection (COL-9) ---- */

/* COL-12: the peer has a new session. The one before may stay open; no older one does. */
void abd_session_began(struct abd *a, uint8_t peer, bool former_stays);
uint32_t abd_gc_epoch(const struct abd *a); /* what is stamped below is refused (COL-2) */
/* A question for a page goes out. What is returned goes to abd_copy_ended once it has ended in any
 * way, its page taken over or not; no barrier passes it meanwhile (COL-3). */
uint32_t abd_copy_asked(struct abd *a);
void abd_copy_ended(struct abd *a, uint32_t stamp);
size_t abd_gc_export_len(const struct abd *a);
void abd_gc_export(const struct abd *a, struct writer *w);
/* MALFORMED, ENCLAVE_MEMORY. */
enum err abd_gc_import(struct abd *a, struct bytes page);

struct abd_copied {
    struct tag tag;
    bool tombstone, headed;
    struct bytes key, value;
    /* EXP-6: the sender as a bit, the copy that the bit is of, and how many senders are a majority.
     * Without a sender the stopwatch starts anew. */
    uint8_t witness, witnesses_needed;
    uint16_t copy;
    struct write_name name;
};

/* Tells this copy from earlier ones, in which the bits of witnesses meant other members. */
uint16_t abd_copy_number(struct abd *a);
/* Turns the head of a value that was read here into that of a page. */
void abd_copy_out_head(const struct abd *a, uint8_t head[static VALUE_HEAD_LEN]);
/* store_apply, unless the key is being collected with this tag. */
enum err abd_copy_in(struct abd *a, const struct abd_copied *m, bool *ret_applied);
/* Counts the sender as a witness of the time left, if its lease is held here. Of the value only the
 * head is read. */
void abd_copy_in_timer(struct abd *a, const struct abd_copied *m);

/* ---- prefetching (STORE-28) ---- */

/* A run of steps, as far as it has been announced, in any groups of a shard. It begins zeroed. */
struct abd_expected {
    size_t n, keys_n;
    struct bytes keys[STORE_AHEAD];
    struct store *stores[STORE_AHEAD]; /* of these keys */
};

/* Announces one more step; its key may be empty. The first STORE_AHEAD steps
 * of a run are announced before it begins, and then one before each step (STORE-28). */
void abd_expect(struct abd *a, struct abd_expected *run, struct bytes key);
/* The run begins, however few steps it has. */
void abd_expect_begin(struct abd_expected *run);
/* The same as abd_expect for a request. */
void abd_expect_request(struct abd *a, struct abd_expected *run, const struct client_request *r);
/* The same for the end of a call. A stale cookie does no harm. */
void abd_expect_answer(struct abd *a, struct abd_expected *run, uint64_t cookie);

#endif
