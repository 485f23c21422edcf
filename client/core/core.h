// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_H
#define CLIENT_CORE_CORE_H

/*
 * What a client does, as a pure machine: operations in, datagrams out, datagrams in, completions
 * out. No socket, clock, thread or global; memory only from the heap given at start, so that the
 * simulator runs the same code. One rpc endpoint serves all sessions, one session per node and
 * shard.
 *
 *     core_submit --> [waiting for a slot] --> rpc --> core_transmit
 *         get --> gathered until core_transmit --> looks (core_look.h) --> rpc
 *     core_receive, core_tick --> rpc --> answer, or another attempt --> core_take
 *
 * CLI-1: an operation ends exactly once, at its deadline at the latest. Reads (GET, SCAN, MGET)
 * move freely between coordinators. So do writes that have a name (core_name.c). One without is
 * given to a second coordinator only when it is certain that the first did nothing. Clauses CLI-n:
 * docs/internals/protocol/client.md.
 */

#include "trusted/config/cluster.h"
#include "trusted/rpc/rpc.h"
#include "trusted/wire/client_wire.h"
#include "trusted/wire/key_slot.h"

struct core;
struct core_inner;

enum {
    CORE_IN_FLIGHT_MAX = 1 << 16,
};

struct core_config {
    struct heap *heap;
    struct aead *aead; /* borrowed, this thread's */
    uint8_t cluster[CLUSTER_ID_LEN];
    uint32_t nodes_n;        /* places for nodes, 1..CLUSTER_MAX */
    uint32_t first_n;        /* of these, the first ones are taken at the beginning; 0: all */
    uint32_t shards_n;       /* of every node, 1..SHARDS_MAX */
    uint32_t datagram_bytes; /* as welcomed */
    uint32_t value_max;      /* as welcomed */
    uint32_t in_flight_max;  /* 1..CORE_IN_FLIGHT_MAX */
    uint32_t inner_max;      /* operations of transactions, beside those */
    uint64_t day_offset_ns;  /* the time of day less now_ns (TXN-13) */
    uint32_t prefer;         /* place of the coordinator to ask first + 1; 0: drawn from the seed */
    bool probes;             /* It measures the round trips to the nodes (CLI-34). */
    bool extends_timeouts;   /* They count from the last progress of a long value (CLI-1). */
    bool looks;              /* gets ask a majority themselves (CLI-19) */
    bool avoids_stages;      /* for tests: commits use intents in any cluster */
    size_t *all_cached_bytes; /* of the clients that share a thread (PCH-4), or NULL */
    size_t all_cached_max;    /* the limit of that sum */
    uint32_t patch_gain;      /* for tests; 0: PATCH_GAIN_MIN */
    uint64_t seed;            /* jitter, that draw and lanes; never keys */
};

struct core_request {
    enum client_op op;
    uint32_t timeout_ms; /* 1..CLIENT_TIMEOUT_MS_MAX */
    uint64_t user;       /* comes back in the completion */
    struct bytes key, value;
    uint32_t shard, group; /* of a batch, which has no key: core_part() */
    enum client_rmw rmw;   /* RMW, and what follows: as in client_wire.h */
    union {
        uint32_t expect_len;
        uint32_t place; /* VIEW: the only node that is asked */
    };
    int64_t delta;
    struct client_terms terms;
    bool may_read_near;            /* GET: one replica may answer it alone (CLI-42). */
    bool needs_flush;              /* DUR-20. The steps of transactions need no such flag. */
    bool yields;                   /* It is background work, and waits for writers (TXN-33). */
    bool aborts_writer;            /* It does not wait for the owner of an intent (TXN-13). */
    bool was_checked;              /* GET: a check has failed, so it goes to a coordinator. */
    uint32_t late_places;          /* They have not answered that check, and are asked last. */
    const struct write_name *name; /* that the application has kept; NULL: the core makes one */
    struct core_inner *inner;      /* core_intent.h; NULL for the application */
};

struct core_completion {
    uint64_t user;
    enum client_op op;
    enum client_rmw rmw;
    /* OK, NOT_FOUND (get, RMW), MISMATCH, NOT_NUMBER, OVERFLOW (RMW), UNAVAILABLE, INDETERMINATE
     * (writes), INTEGRITY, TOO_BIG, ENCLAVE_MEMORY, HOST_MEMORY (the cluster's), POLICY, USAGE, or
     * FULL: our own heap has no room for the value.
     */
    enum err status;
    bool has_end;   /* INDETERMINATE: the write had a name. */
    bool is_near;   /* GET: one replica has answered alone, so this may be stale (CLI-42). */
    uint8_t lacks;  /* POLICY: the rights that our certificate does not give, access.h */
    uint8_t kind;   /* as in client_wire.h */
    enum err cause; /* what led to UNAVAILABLE or INDETERMINATE, for a person; else OK */
    struct tag tag;
    uint64_t ttl_ms; /* as in client_wire.h */
    /* GET or batch with OK, RMW as client_wire.h says: valid until core_release (batch: until the
     * next one is taken). p is NULL only if there is no value: not for an empty one. */
    struct bytes value;
};

/* SPC-6: whether the last HOST_MEMORY was for lack of disk space. */
bool core_are_disks_full(const struct core *c);

enum { CORE_KEY_SHOWN = 48 };

/* Why the operation that was last taken as UNAVAILABLE has waited in vain. */
struct core_wait {
    enum err cause;   /* INTENT; FULL: no room for its deduplication record; or any other */
    uint16_t key_len; /* INTENT: of the key that is held, whose first bytes follow */
    uint8_t key[CORE_KEY_SHOWN];
};

const struct core_wait *core_last_wait(const struct core *c);

struct core_counters {
    uint64_t submitted, completed, hedges, retries, busy, failed_over, indeterminate, unavailable;
    uint64_t repeated;         /* writes (ONCE-7) */
    uint64_t intents_helped;   /* TXN-5 */
    uint64_t heartbeats_heard; /* TXN-22 */
    uint64_t held_bytes;       /* at present, of the keys and values that are not inline */
    uint64_t answers_malformed, answers_stale;
    uint64_t looked, look_differed, look_late; /* gets (CLI-19) */
};

/* ENCLAVE_MEMORY. */
enum err core_init(const struct core_config *k, struct core **ret);
/* Wipes keys, forgets operations. NULL is allowed. */
void core_fini(struct core *c);
/* Frees the operations of a past burst, if none is in use. */
void core_trim(struct core *c);

/* The index under which we want to receive from shard `shard` of the node at `place`: what HELLO
 * says and rpc_session_params.index must be. A new generation for every new session. */
static inline uint32_t core_index(uint32_t place, uint32_t shard, uint32_t generation)
{
    return (generation & 0xfff) << 20 | (place * SHARDS_MAX + shard);
}

/* A session to a shard stands; an older one to the same shard ends. FULL, ENCLAVE_MEMORY. */
enum err core_session_up(struct core *c, uint64_t now_ns, uint32_t place, uint32_t shard,
                         const struct rpc_session_params *p);
/* The node is asked only where nobody else can be, until a session to it stands anew: its
 * connection is about to be replaced. */
void core_node_leave(struct core *c, uint32_t place);
/* No operation is at the node, or waits for a place there. */
bool core_node_idle(const struct core *c, uint32_t place);
/* The node's control connection ended: so do its sessions. `say`: tell the node. */
void core_node_down(struct core *c, uint64_t now_ns, uint32_t place, bool say);
/* Which places hold the keys of which group of slots. Before the first map every key is taken to
 * be everywhere. Before one with another number of groups all sessions must have ended (GROW-9). */
struct core_map {
    uint32_t groups_n;
    uint32_t at[GROUPS_MAX];            /* places (bits) that may coordinate */
    bool uses_hash_tags, shards_by_key; /* as in struct slot_rule */
    bool shares_threads;                /* Some node runs several shards on one thread (GROW-20). */
};
void core_set_map(struct core *c, uint64_t now_ns, const struct core_map *m);
/* STG-1: whether the cluster stages commits whose keys lie in one part. */
bool core_stages_commits(const struct core *c);
/* The slots of the key's part. Returns false if that part stages no commits at present. */
bool core_staging_part(const struct core *c, struct bytes key, struct slot_range *ret);
/* Whether a staged commit or a quorum read may have keys in all shards of its group (STG-40). */
bool core_spans_shards(const struct core *c);
/* The parts within which one such request has to stay. */
struct partitioning core_commit_partitioning(const struct core *c);
/* Each such request takes a turn once, which decides the shard that it is sent to. */
uint32_t core_lead_turn(struct core *c, uint32_t commit_keys_n);
uint32_t core_lead_shard(const struct core *c, uint32_t group, uint32_t turn);
struct partitioning core_partitioning(const struct core *c);
/* STG-19: whether that is also the fastest way to update one key. */
bool core_stages_single_keys(const struct core *c);
/* The same for a plain put, which waits for two flushes if there is no flush interval. */
bool core_stages_puts(const struct core *c);
/* STG-30: whether a commit of plain reads and writes can do without a flush. */
bool core_has_plain_commits(const struct core *c);
/* CLI-43: operations leave a silent replica after a few round trips instead of a second. */
void core_avoid_silent_replicas(struct core *c);
uint32_t core_groups(const struct core *c);
/* The places (bits) that the map names for a group. */
uint32_t core_voters(const struct core *c, uint32_t group);
/* Keys are asked for by parts (common/slots.h): how many numbers there are, and what one of them
 * is; false: that number is left out. */
uint32_t core_parts(const struct core *c);
bool core_part(const struct core *c, uint32_t part, uint32_t *ret_shard, uint32_t *ret_group);
uint32_t core_part_of(const struct core *c, struct bytes key);

/* Places (bits) of which a session ended by itself since the last call: connect them anew. */
uint32_t core_take_lost(struct core *c);
/* The number of shards changed. Only while no session stands (CHECK). */
void core_set_shards(struct core *c, uint32_t shards_n);
uint32_t core_shards(const struct core *c);
/* GROW-3. A lower one changes nothing. */
void core_raise_value_max(struct core *c, uint32_t value_max);
uint32_t core_value_max(const struct core *c);
uint32_t core_sessions_up(const struct core *c);
/* Places (bits) whose sessions all stand and are not silent. */
uint32_t core_places_up(const struct core *c);
/* It stays the same exactly as long as all sessions of the place do; 0: one is closed. */
uint64_t core_sessions_mark(const struct core *c, uint32_t place);
/* The places (bits) of a near majority, without `avoided` if possible; 0: none is up. */
uint32_t core_choose_majority(struct core *c, uint32_t group, uint32_t avoided);
/* Whether these places (bits) are a majority of the voters of every group. */
bool core_is_majority(const struct core *c, uint32_t places);

/* CLOCK takes a key, and completes with the time of its group in tag.ts.
 * Key and value are copied. BUSY: in_flight_max operations are not yet taken. USAGE: no such
 * operation, timeout, key or shard; a value that is not a put's or a batch's. TOO_BIG. FULL: no
 * room in our heap. */
enum err core_submit(struct core *c, uint64_t now_ns, const struct core_request *q);

void core_receive(struct core *c, uint64_t now_ns, struct bytes datagram, struct abi_addr from);
/* Seals the next datagram into `to`, at least datagram_bytes. False: nothing due. */
bool core_transmit(struct core *c, uint64_t now_ns, struct mbytes to, struct abi_addr *ret_addr,
                   size_t *ret_len);
void core_tick(struct core *c, uint64_t now_ns);
/* When core_tick is due; UINT64_MAX: never. */
uint64_t core_deadline(const struct core *c);

/* Next operation on one key that ended; false when there is none. */
bool core_take(struct core *c, struct core_completion *ret);
/* Next batch that ended. Its value goes with the next call. */
bool core_take_batch(struct core *c, struct core_completion *ret);
/* The values of all completions taken so far may go. */
void core_release(struct core *c);

/* Simulator only. */
enum core_plant {
    CORE_PLANT_RETRY_TWICE = 1,
    CORE_PLANT_LOOK_ONE,
    CORE_PLANT_LOOK_EPOCHS,
    CORE_PLANT_LOOK_STRANGERS,
    CORE_PLANT_LOOK_LIVES,
    CORE_PLANT_KEEPS_SLOW,
    CORE_PLANT_TXN_NO_VALIDATION,
    CORE_PLANT_TXN_WRITES_UNCHECKED,
    CORE_PLANT_TXN_RECORD_EARLY,
    CORE_PLANT_TXN_ABSENCE,
    CORE_PLANT_TXN_NO_RANGES,
    CORE_PLANT_TXN_PLACES_ANYWHERE,
    CORE_PLANT_TXN_DOUBT_FAILS,
    CORE_PLANT_TXN_RECORD_UNASKED,
    CORE_PLANT_TXN_ANY_GC,
    CORE_PLANT_TXN_ANY_DROP,
    CORE_PLANT_TXN_ALONE_BLIND,
    CORE_PLANT_TXN_SWEEPS_EARLY,
    CORE_PLANT_TXN_AGELESS,
    CORE_PLANT_TXN_WAITS,
    CORE_PLANT_TXN_NO_HOLDS,
    CORE_PLANT_TXN_VALIDATES_UNHELD,
    CORE_PLANT_TXN_ENDLESS,
    CORE_PLANT_DROPS_NAME,
    CORE_PLANT_TXN_NO_HEARTBEATS,
    CORE_PLANT_TXN_STAMP_ABORTS,
    CORE_PLANT_TXN_NO_OWN_FENCE,
    CORE_PLANT_SWEEP_ABORTS,
    CORE_PLANT_TXN_FIXED_DEADLINE, /* TXN-21 */
    CORE_PLANT_WATCH_NO_PROBE,
    CORE_PLANT_WATCH_HIDES_GAP,
    CORE_PLANT_TXN_NEAR_UNCONFIRMED,
    CORE_PLANT_LOOK_ONE_TIMER,
    CORE_PLANT_TXN_PASSES_FIRST,
    CORE_PLANT_CACHE_ANY_VERSION,
    CORE_PLANT_WAITS_FOR_SILENT,
    CORE_PLANT_TXN_BIRTHS_ONLY,
    CORE_PLANT_COUNT_ONE_REPLICA,
    CORE_PLANT_SENDS_LATE,
    CORE_PLANT_TIMERS_FIRST,
    CORE_PLANT_WAITS_FOR_DISK,
    CORE_PLANT_CHECK_KEEPS_PAIR,    /* CHK-10 */
    CORE_PLANT_CHECK_TRUSTS_RECENT, /* CHK-6 */
    CORE_PLANT_CHECK_ONCE,          /* CHK-7 */
    CORE_PLANT_CHECK_IGNORES_END,   /* CHK-5 */
    CORE_PLANT_CHECK_KEEPS_CURSORS, /* CHK-8 */
    CORE_PLANT_NO_PACE,             /* CLI-46, like the next */
    CORE_PLANT_FIXED_PACE,
    CORE_PLANT_NO_INQUIRY, /* CLI-51, like the next */
    CORE_PLANT_WITHDRAWAL_ASSUMES,
};
void core_plant(struct core *c, unsigned plants);

/* The time that a write of so many bytes gets on top of its timeout. */
uint64_t core_allowance_ns(const struct core *c, size_t bytes, uint64_t timeout_ns);

/* Submitted and not yet taken. */
uint32_t core_in_flight(const struct core *c);
/* Operations on one key, batches: ended and not yet taken. */
uint32_t core_done(const struct core *c);
uint32_t core_done_batches(const struct core *c);
/* The longest round trip to the nearest majority of any group; 0: unknown. */
uint64_t core_round_trip_ns(const struct core *c);
/* The same to the nearest replica. */
uint64_t core_nearest_ns(const struct core *c);
/* How long answers take at present. */
uint64_t core_rtt_ns(const struct core *c);
const struct core_counters *core_counters(const struct core *c);
const struct rpc_counters *core_rpc_counters(const struct core *c);

#endif
