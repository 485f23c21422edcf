// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_ENGINE_H
#define GATEWAY_ENGINE_ENGINE_H

/*
 * A Redis server without sockets, clock or store: bytes go into a session, requests for the store
 * appear in queues, results go back in, and replies come out. Pure.
 * docs/internals/protocol/gateway.md
 *
 * Whoever drives it sets the time, then calls session_receive, ask_finish, scan_finish or
 * login_finish, then session_advance for every session that engine_next_woken returns, and then
 * engine_start_batches. It calls that also when `due_ms` has come.
 */

#include "client/avocado.h"
#include "common/eviction.h"
#include "common/latency.h"
#include "common/limits.h"
#include "common/plant.h"
#include "common/prng.h"
#include "common/siphash.h"
#include "gateway/engine/settings.h"
#include "gateway/engine/table.h"
#include "gateway/engine/tables/locks.h"
#include "gateway/engine/tables/plants.h"
#include "gateway/objects/long_key.h"
#include "gateway/resp/buffer.h"
#include "trusted/access/access.h"
#include "trusted/config/gateway_habits.h"
#include "trusted/wire/key_slot.h"

#include <stdatomic.h>
#include <sys/queue.h>

/* The release of Redis whose replies these are. Clients switch features by it. */
#define ENGINE_REDIS_VERSION "7.4.0"

/* Clients retry after LOADING. */
#define ENGINE_LACKS_USERS "LOADING The gateway is waiting for the CAS to send its users"

enum {
    ENGINE_SHA1_TEXT = 41, /* hexadecimal, with a final zero */
    ENGINE_MEMORY_DEFAULT = 1 << 30,
    ENGINE_ROOT_CACHE_SHARE = 32, /* of memory_max, for the clients' cached roots (PCH-4) */
    ENGINE_EXTRA_CACHE_SHARE = 4, /* An extra engine's caches are this part of the main one's. */
    ENGINE_LARGE_BYTES_DEFAULT = 8 << 20,
    ENGINE_LEASE_MS_DEFAULT = 10000,
};

/* A transaction of the store. It begins with the first ask that names it. */
struct store_txn {
    void *handle;                   /* for the driver */
    size_t keys_n;                  /* for the driver: its requests so far */
    const struct store_txn *parent; /* It follows this one, whose commit is under way (STG-60). */
    bool has_met_writer; /* Set by the driver after a commit that has followed a parent. */
    bool lacks_proofs;   /* Likewise after any commit: tombstones kept changing (TXN-8). */
    bool expects_child;  /* Another one may follow it. */
    bool only_removes;   /* Its puts may use the reserve of a full store (OBJ-7). */
    bool is_long;        /* It holds the keys that it reads, and gets heartbeats (TXN-26). */
    bool gives_way;      /* Its steps can go to an executor, so it does not contend (FWD-1). */
    bool is_plain;       /* Each of its steps would be a plain read or write by itself (STG-30). */
    bool avoids_intents; /* A staged commit that is declined counts as a conflict. */
    bool reads_near;     /* The nearest replica may answer its gets alone (TXN-27). */
};

enum ask_kind {
    ASK_REQUEST,     /* in a transaction: a get, put or delete without condition */
    ASK_MULTI_PUT,   /* It is the first member of a `struct multi_put`. */
    ASK_ATOMIC_READ, /* It is the first member of a `struct atomic_read`. */
    ASK_BARRIER,     /* It is the first member of a `struct barrier`. */
    ASK_INQUIRY,     /* It is the first member of a `struct inquiry`. */
    ASK_COMMIT,
    ASK_HEARTBEAT, /* of a long transaction; ends at once, with what has spoilt that */
    /* The transaction commits only if the key has the request's version. This reads nothing. */
    ASK_EXPECT,
    /* These never fail. */
    ASK_ABORT,   /* makes the gets that are under way end soon */
    ASK_RESTART, /* empties the transaction, which keeps its age */
    ASK_END,
};

/* One request for the store. */
struct ask {
    STAILQ_ENTRY(ask) link;
    struct call *call;   /* NULL: it is a batch's, or background work */
    struct batch *batch; /* if `call` is NULL; NULL for background work */
    void (*done)(struct ask *a, const struct avo_result *result);
    uint64_t
        since_ms; /* While the store is silent, it has the user's timeout from here to start. */
    uint64_t started_us; /* for the driver, like the next */
    uint32_t slots;
    uint32_t late_places;  /* likewise: the replicas that have not answered its check */
    struct store_txn *txn; /* or NULL */
    enum ask_kind kind;
    struct avo_request request;
};

/* As avo_mput. If its result is AVO_OK, each item has a status of its own. */
struct multi_put {
    struct ask ask;
    struct avo_item *items;
    size_t n;
    struct avo_batch *handle; /* for the driver */
};

enum { ATOMIC_READ_KEYS_MAX = 4096 };

/* Gets of one instant (CHK-6). The ask's request has their flags. `found` is called for the first
 * keys, or for none, before the ask ends with AVO_OK. */
struct atomic_read {
    struct ask ask;
    const struct bytes *keys;
    uint32_t n;
    void (*found)(void *read, const struct avo_result *result);
    bool ends_later; /* The last key that is found has its value of a later instant. */
};

/* The results of a read, which stay in the driver's memory until `end` is called. */
struct loan {
    void *read; /* NULL: there is none */
    size_t bytes;
    void (*end)(struct user *u, void *read);
};

/* Offers that before the ask gets the results. False: they will be copied, and `end` is not
 * called. */
bool ask_offer_loan(struct ask *a, const struct loan *loan);

/* TXN-34. The ask ends when the barrier stands. It lasts while its user points to it. */
struct barrier {
    struct ask ask;
    uint32_t databases; /* Each has a bit. */
    const struct bytes *prefixes;
    size_t prefixes_n;
    bool is_sent;    /* for the driver */
    bool has_lapsed; /* The driver has not renewed it in time. */
};

struct scan_entry {
    struct bytes key, value; /* the stored key; the value if the options ask for it */
    uint64_t ttl_ms;         /* likewise */
    enum avo_kind kind;
};

/* One scan of the store. It waits in its user's queue. */
struct scan {
    TAILQ_ENTRY(scan) link;
    struct user *user;
    uint64_t since_ms;
    struct store_txn *txn; /* whose commit validates the range, or NULL */
    struct avo_scan_options options;
    bool needs_flush;   /* DUR-20 */
    bool is_snapshot;   /* It reads a read view, and has no `may_end` (SNAP-1). */
    bool is_random;     /* It finds one key at random, which `txn` does not validate (SCAN-14). */
    bool is_of_command; /* Any other scan yields to writers (TXN-33). */
    void (*found)(struct scan *s, const struct scan_entry *entry);
    bool (*may_end)(struct scan *s, struct bytes position); /* or NULL */
    void (*done)(struct scan *s, enum avo_status status);
    struct key_counts *counts; /* Unless NULL, the scan only fills these in (client/count.h). */
    struct prefix_check
        *check;              /* Unless NULL, the scan is a pass of that (client/prefix_check.h). */
    struct avo_scan *handle; /* for the driver, like the rest */
    struct snapshot_scan *snapshot;
    struct client_count *count;
    struct prefix_pass *pass;
};

/* A password that waits for its check. */
struct login {
    STAILQ_ENTRY(login) link;
    struct call *call;
    struct bytes name, password;
    uint64_t since_ms;
    uint64_t print[2], queue, due_ms; /* for the driver */
};
STAILQ_HEAD(logins, login);

/* Of the whole cluster. */
struct cluster_usage {
    bool is_known;
    uint64_t memory_used;     /* host memory of the fullest node */
    uint64_t memory_resident; /* likewise, with what that node keeps for later values */
    uint64_t memory_peak;     /* the highest memory_used that this gateway has seen */
    uint64_t keys_expired, keys_evicted;
};

/* What is known of another clock: its Unix time less the engine's now_ms lies in this range. */
struct clock_range {
    int64_t least_ms, most_ms;
};

/* What a connection may have to wait for (admission.h). The queues are served in this order. */
enum resource {
    RESOURCE_STREAM, /* one of the replies that can be sent in parts at a time */
    RESOURCE_STEP,   /* memory for the values that a step reads, and for its reply */
    RESOURCE_SLOT,   /* room among the user's requests to the replicas */
    RESOURCE_UPLOAD, /* memory for the rest of a large request */
    RESOURCES_N,
};

/* GW-54: a request takes a further slot for so many bytes of its value. A write that returns the
 * old value takes many, because that may be long, and a late write cannot be repeated. */
enum { SLOT_BYTES = 4 << 10, OLD_VALUE_SLOTS = 16 };

/* Keys that travel together cost less than single ones, and one large command must leave slots to
 * the others. */
static inline size_t slots_for_keys(size_t n)
{
    enum { FULL_PRICE_KEYS = 16, KEYS_PER_SLOT = 32 };

    return n <= FULL_PRICE_KEYS ? n : FULL_PRICE_KEYS + (n - FULL_PRICE_KEYS) / KEYS_PER_SLOT;
}

static inline bool request_returns_old_value(const struct avo_request *q)
{
    return (q->flags & AVO_RETURN_OLD) != 0 || q->op == AVO_GET_SET;
}

struct admission_queue {
    TAILQ_HEAD(, admission_wait) waits;
    bool has_overdraft; /* One of those that it has admitted may exceed the usual limit. */
};

/* GW-57: whether a user's steps start, wait in the queue for slots, or are refused. */
enum quorum_state { QUORUM_PRESENT, QUORUM_AWAITED, QUORUM_LOST };

/* GW-76: what a user's commands have written, until the driver sends it to the replicas. */
struct write_notes {
    bool are_wanted; /* The driver says so. */
    struct buffer buffer;
    uint64_t databases_us[KEY_SPACE_DATABASES]; /* the dates of their last writes among those */
};

/* GW-71: only the main engine changes these, and each pause copies them to the user's twins. */
struct user_copied {
    struct access access;
    bool has_denials;
    struct command_mask denied; /* ACL-12 */
    struct user_numbers numbers;
    size_t busy_n; /* scripts that have passed its busy-reply-threshold */
};

/* Apart from `copied`, a twin has its own members, which describe its own client and work. */
struct user {
    const char *name;
    uint64_t id; /* never used for another */
    /* On an extra engine, this is the twin of a user of the main engine (group.h). The driver says
     * whether it is ready for connections. */
    struct user *original;
    bool takes_connections;
    struct user_copied copied;
    struct gateway_habits habits;
    size_t value_max;
    uint32_t replicas;               /* of each key; 0 until the cluster has answered */
    uint32_t level;                  /* the cluster's format level; likewise */
    uint64_t host_memory;            /* of a node; likewise */
    uint64_t round_trip_us;          /* to a majority; likewise */
    uint64_t nearest_us;             /* the round trip to the nearest replica; likewise */
    uint64_t least_nearest_us;       /* the shortest round trip to a replica so far; 0: unknown */
    uint64_t epoch;                  /* of its configuration; likewise */
    const struct eviction *eviction; /* NULL until then */
    struct partitioning parts;
    bool shares_channels;     /* with other gateways; the driver serves its outbox */
    bool has_message_backlog; /* Its writes wait until messages have left (PUB-16). */
    bool may_forward;         /* The level has tunnels, and the program allows it. */
    bool scrubs_ledgers;      /* It has had shared keys, and knows no other executor (FWD-15). */
    size_t flushes_n;         /* FLUSHALL and FLUSHDB that are running */
    uint64_t flushed_keys;    /* that those have deleted so far */
    bool stages_commits;      /* A commit within one part takes one round trip (STG-1). */
    bool has_slow_commits;    /* It also waits for disks, or for a third replica. */
    bool stages_puts;         /* It is faster than a plain put (STG-19). */
    bool reads_atomically;    /* Checks read several keys at one instant (CHK-6). */
    bool has_near_majorities; /* A quorum read takes no longer than a near one (CLI-42). */
    bool is_leaving;         /* It is being closed, and starts no further work in the background. */
    bool are_disks_full;     /* That is what AVO_HOST_MEMORY means at present. */
    bool is_store_silent;    /* Requests are failing, and none has succeeded lately. */
    bool has_withdrawn_asks; /* The driver has yet to cancel them (GW-58). */
    bool has_default_timeout; /* The driver shortens it while the cluster is failing (GW-57). */
    enum quorum_state quorum;
    uint64_t quorum_lost_ms; /* when requests were last ended before their deadlines */
    const char *wait_text;   /* of AVO_UNAVAILABLE at present; NULL: no majority has answered */
    uint64_t write_us;       /* a moving mean of the time that its writes take at the replicas */
    uint64_t heartbeat_ms;   /* when a request last waited on for a live transaction (TXN-22) */
    uint64_t key_cost_ns, key_cost_ms; /* of transactions, and when it was measured (GW-17) */
    struct barrier *barrier;           /* of one of them; no further step starts meanwhile */
    size_t references;                 /* by sessions and batches */
    size_t connections_n, fibers_n, streams_n; /* that it holds */
    struct admission_queue queues[RESOURCES_N];
    size_t slots_free; /* GW-54: the driver sets it in each turn */
    struct write_notes notes;
    STAILQ_HEAD(, ask) asks;
    TAILQ_HEAD(, scan) scans;
    LIST_ENTRY(user) link;
    /* Each is the state of one room, or NULL. */
    struct sweep *sweep;
    struct ledger_scrub *ledger_scrub;
    struct field_sweep *field_sweep;
    struct compaction *compaction;
    struct user_scripts *scripts;
    struct user_pubsub *pubsub;
    struct census *census;
    struct shared_count *shared_count;
    struct user_settings *settings;
    struct user_log *log;
    struct forwarding *forwarding;
    struct user_indexes *indexes;
    /* While this is set, the driver owes a call of usage_finish. */
    bool wants_usage;
    struct cluster_usage usage;
    bool has_cluster_clock; /* A node has told its time. */
    struct clock_range cluster_clock;
    int64_t latest_clock_ms; /* No node's date is further ahead of the engine's clock (GW-66). */
};

/* For waits that have an alternative, and so need not outlast a stall of the majority. */
static inline uint32_t user_short_timeout_ms(const struct user *u)
{
    return u->has_default_timeout ? GATEWAY_SHORT_TIMEOUT_MS : u->habits.timeout_ms;
}

/* Without rules, the only prefix is the empty one. */
static inline struct bytes rule_prefix(const struct access *a, uint32_t rule)
{
    size_t at = 0;

    for (uint32_t i = 0; i < rule; i++) {
        at += a->rule[i].prefix_n;
    }
    return (struct bytes){a->prefix + at, a->rules_n == 0 ? 0 : a->rule[rule].prefix_n};
}

/* FWD-1: a period that has to span several commits is longer while those are slow. */
static inline uint64_t user_period_ms(const struct user *u, uint64_t usual_ms)
{
    enum { USUAL_WRITE_US = 100000, FACTOR_MAX = 30 };
    const uint64_t factor = 1 + u->write_us / USUAL_WRITE_US;

    return usual_ms * (factor < FACTOR_MAX ? factor : FACTOR_MAX);
}

#define COUNTER_TYPE_SUM uint64_t
#define COUNTER_TYPE_NOW uint64_t
#define COUNTER_TYPE_TIMES struct latency

struct engine_counters {
#define GATEWAY_COUNTER(name, info, kind, ...) COUNTER_TYPE_##kind name;
#include "common/counters_other.def"
    uint64_t fields_expired; /* CONFIG RESETSTAT clears it, so it is no metric. */
};

/* How watches reach the store (key_watch.h). No function calls back into the engine. */
struct watch_driver {
    void *(*open)(struct user *u, const struct avo_watch_options *options); /* NULL: refused */
    void (*close)(struct user *u, void *handle);
    bool (*is_unbroken)(void *handle); /* WCH-14 */
};

struct command_set;

enum { ENGINE_VALUE_LENGTHS = 1024, ENGINE_QUEUE_SIGNS = 256 };

/* How often in a row a queue has seemed to have its producers and workers at different gateways. */
struct queue_signs {
    uint64_t hash, until_ms;
    uint32_t n;
};

/* GW-77. The enums are in tables/write_kinds.h. */
struct write_kind {
    uint8_t effect, elements;
    bool always_counts; /* even if it replies null or 0 */
};

LIST_HEAD(followers, session);

/* The sessions of one engine whose clients have left (leftovers.h). */
struct leftovers {
    TAILQ_HEAD(, session) sessions;
    struct hash_table claims;
    size_t claiming_all_n;
    uint64_t due_ms; /* of leftovers_check */
    /* The program sets this while another engine has yet to hear that a client has left. Commands
     * that have arrived since then wait. 0: there is no such client. */
    uint64_t unsettled_us;
    struct followers pollers; /* They wait for another engine. */
    uint64_t poll_us;
};

/* What all engines of a gateway have in common, and use while they run (GW-71). */
struct engine_shared {
    uint8_t secret[SIPHASH_KEY_LEN]; /* for the hashes by which engines tell each other of keys */
    _Atomic uint64_t leftovers_made; /* It numbers the sessions whose clients leave. */
    _Atomic size_t leftovers_n;      /* of those, the ones that still have commands */
    _Atomic uint64_t slow_entries_n; /* that were ever made, for all users */
    _Atomic uint64_t busy_key_ms;    /* GW-72: when an engine last had a shared key, or 0 */
    atomic_flag dates_lock;
    struct key_cache *dates; /* GW-20. It exists before there is a second engine. */
};

/* GW-71: only the main engine changes these, and each pause copies them to the others. */
struct engine_copied {
    bool is_paused;                      /* ACL-14 */
    uint32_t idle_timeout_s;             /* 0: idle connections stay */
    uint32_t tcp_keepalive_s;            /* 0: no probes */
    struct user_numbers default_numbers; /* An administrator can change those of the slow log. */
    bool offers_failover;                /* GW-57 */
    unsigned events;                     /* the letters of notify-keyspace-events, as bits */
    size_t monitors_n;
    /* NULL while it is off. The server owns it, and an extra engine reads only its settings. */
    struct access_log *access_log;
};

struct engine {
    /* Set by the driver before engine_init; all else is zero then. */
    struct allocator allocator;
    void (*sha1)(struct bytes text, char ret[static ENGINE_SHA1_TEXT]);
    sha256_function *sha256;
    uint64_t (*clock_us)(void);         /* for time slices; NULL: the work is counted */
    uint64_t (*cpu_clock_us)(void);     /* of the thread that runs commands; may be NULL */
    uint64_t (*process_clock_us)(void); /* of all threads; may be NULL */
    struct watch_driver watch_driver;
    const struct relay_driver *relay_driver;
    uint8_t secret[SIPHASH_KEY_LEN];
    uint64_t client_id_base;               /* Connections are numbered from here. */
    const struct gateway_options *options; /* NULL: the defaults */
    uint32_t pid;
    size_t memory_max; /* for connections and their commands; 0: the default */
    size_t page_bytes; /* of objects; 0: the default */
    uint64_t sweep_ms; /* between passes of the sweep for pages; 0: there is none */
    bool skips_scrub;  /* Simulator only: the markers alone have to free all pages. */
    unsigned plants;
    /* Tests lower these two; 0: the default. Objects over `large_bytes` are staged (OBJ-14). */
    size_t large_bytes;
    uint64_t lease_ms;
    /* Kept up to date by the driver. */
    uint64_t now_ms, now_us; /* monotonic */
    int64_t unix_us;

    /* GW-71: these are the same for the whole gateway. */
    struct engine_shared *shared, own_shared; /* An extra engine uses that of the main one. */
    struct engine_copied copied;

    /* Each pause moves what the others have in these to the main engine. Pointers may be NULL. */
    struct engine_counters counters;
    struct engine_stats *stats;
    struct audit_log *audit;

    /* Only the main engine uses these, so a connection moves there for them (GW-69). */
    bool default_has_password;
    bool lacks_users;                     /* The CAS has not sent its access list yet. */
    uint8_t pool_secret[SIPHASH_KEY_LEN]; /* of attested gateways, else zero (FWD-2) */
    struct logins logins;
    size_t wait_queues_n; /* While this is 0, batches need not tell the blocker of their keys. */
    size_t forwardings_n; /* users that have that state */
    uint64_t tunnel_ids_drawn;
    struct engine_blocking *blocking;
    struct engine_pubsub *pubsub;
    struct engine_cluster *cluster;
    uint64_t log_behind_ms; /* LOG-6: since when commands wait for the log; 0: they do not */

    /* The rest is private to each engine. */
    uint64_t due_ms;  /* UINT64_MAX: nothing waits for a time */
    struct prng prng; /* for commands that choose at random */
    const struct command_set *commands;
    struct command_table table;
    struct write_kind write_kinds[COMMANDS_MAX]; /* by the rows of that table */
    LIST_HEAD(, user) users;
    struct memory memory; /* of what belongs to no session */
    uint64_t began_ms, users_made, keys_drawn;
    char run_id[ENGINE_SHA1_TEXT];
    LIST_HEAD(, session) sessions;
    struct leftovers leftovers;
    uint64_t served_ms, resume_turn_ms, resume_left_ms; /* of the driver, for engine_is_resuming */
    LIST_HEAD(, key_watch) refused_watches;
    TAILQ_HEAD(, session) woken, woken_internal, awaiting_pieces;
    size_t background_n; /* internal calls and other work that must end before engine_fini */
    LIST_HEAD(, lease) leases;
    LIST_HEAD(, sweep_waiter) sweep_waiters;
    LIST_HEAD(, walk_pause) walk_pauses;
    size_t streams_n;                    /* replies that are being sent in parts */
    size_t memory_reserved;              /* for steps that have waited for it */
    uint64_t last_admitted[RESOURCES_N]; /* ids of users */
    size_t pipelines_peak;               /* the most of the following lately */
    uint64_t peak_ms;
    size_t pipelines_n;                 /* sessions that have had more than one step to do */
    TAILQ_HEAD(batches, batch) batches; /* that have not started, the oldest first */
    TAILQ_HEAD(, batch) running;        /* that have their locks */
    LIST_HEAD(, batch_ranges) range_locks;
    uint64_t batches_made;
    uint64_t read_clock;    /* orders reads, their results, and the changes that waiters hear of */
    uint64_t resume_us;     /* when the first pause of a waiting batch ends; 0: none pauses */
    uint64_t busy_until_us; /* No read of one key is forwarded after this (FWD-1). */
    uint64_t chains_until_us; /* A commit that takes a child may be under way until then (GW-39). */
    uint64_t shared_until_ms; /* No key is shared from then on (contention.h). */
    bool are_batches_due;     /* engine_start_batches has something to do */
    struct evaluator *evaluator;
    size_t fibers_max; /* below the default, where address space is short; else 0 */
    struct locks locks;
    /* The rest of this paragraph belongs to group.h. */
    struct engine_group *group;  /* NULL: there can be no other engines. */
    LIST_HEAD(, session) movers; /* They have a destination. */
    unsigned index;
    bool has_ready_mover, has_group_waits;
    bool has_first_notice;   /* The program clears this, and wakes the main engine. */
    size_t borrowed_bytes;   /* of all loans */
    size_t memory_elsewhere; /* what the other engines count against memory_max */

    /* Each is the state of one room, or NULL. */
    struct engine_objects *objects;
    struct key_state *contention;
    struct queue_signs queue_signs[ENGINE_QUEUE_SIGNS];
    uint64_t queue_signs_until_ms; /* Then they have all ended. */
    struct cursors *cursors;
    struct key_cache *hll_counts;
    /* The lengths of the values that batches have changed last, by the hashes of their keys. */
    uint16_t value_lengths[ENGINE_VALUE_LENGTHS];
};

void engine_init(struct engine *e, const struct command_set *commands);
void engine_fini(struct engine *e); /* after all sessions */
/* Makes the queues of a user whose description is filled in. */
void engine_add_user(struct engine *e, struct user *u);
/* OBJ-5: a new configuration may follow a loss of data, so this empties the caches. */
void engine_set_epoch(struct engine *e, struct user *u, uint64_t epoch);
/* When it has no references any more. */
void engine_remove_user(struct engine *e, struct user *u);
/* The families' ticks run at that time or sooner. Each tick has to ask again. */
void engine_wake_at(struct engine *e, uint64_t ms);
/* The same for engine_start_batches alone, to the microsecond. Each turn has to ask again. */
void engine_resume_at(struct engine *e, uint64_t us);
/* `due_ms`, or the exact time within that millisecond at which a batch may start. */
uint64_t engine_due_us(const struct engine *e);
/* What counts against memory_max: all but the main engine's caches. */
size_t engine_used_memory(const struct engine *e);
size_t engine_free_memory(const struct engine *e);
/* Frees the spare fibers, unless they were needed since the last call. */
void evaluator_trim(struct engine *e);
/* The next session to which something has happened, or NULL. */
struct session *engine_next_woken(struct engine *e);
/* Starts the batches whose keys are free, and evaluates those that have read them. Until then the
 * steps of other sessions can join them. */
void engine_start_batches(struct engine *e);

/* Whether the sweep can tell quickly if a full store holds garbage (OBJ-16). */
bool user_may_expect_room(const struct engine *e, const struct user *u);

/* For an ask that was taken from its queue. The result is not needed afterwards. */
void ask_finish(struct ask *a, const struct avo_result *result);
/* For a scan that has its options and callbacks. */
void scan_start(struct scan *s, const struct engine *e, struct user *u);
/* The keys of a scan in order, then its end: AVO_NOT_FOUND is the good one. That frees the scan,
 * or queues it anew. */
void scan_found(struct scan *s, const struct scan_entry *entry);
/* The scan waits, and has found every key below `position`. Returns true if the page is to end
 * there, with scan_finish(AVO_NOT_FOUND). */
bool scan_may_end(struct scan *s, struct bytes position);
void scan_finish(struct scan *s, enum avo_status status);

#endif
