// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_WATCH_WATCH_INTERNAL_H
#define CLIENT_WATCH_WATCH_INTERNAL_H

/*
 *   watch.c        watchers and their events
 *   watch_feed.c   subscriptions at the replicas, and whether a majority has them
 *   watch_gaps.c   whether a key may have changed unheard
 *   watch_key.c    when a key has changed for certain, and the reads that go with that
 *   watch_timer.c  the keys that wait for a time
 */

#include "client/core/core_internal.h"
#include "client/watch/watch.h"
#include "trusted/mem/heap_buckets.h"
#include "trusted/rpc/rpc_list.h"
#include "trusted/wire/watch_wire.h"

static const uint64_t WATCH_MS = UINT64_C(1000000);

/* The subscriptions of one part at one replica. */
struct watch_feed {
    uint32_t generation; /* 0: closed */
    uint32_t session;
    uint64_t epoch; /* the replica's + 1; 0 until it has spoken */
    uint8_t majority;
    bool has_slot;               /* It counts in session.in_rpc. */
    uint64_t due_ns;             /* of the next request */
    uint64_t asked_ns, alive_ns; /* when the last request left, and the last that was answered */
    struct rpc_link *last_add, *last_drop; /* that were sent, in the lists of its part */
    uint64_t sent_id, acked_id;            /* All watchers up to this id. */
    struct mbytes body;                    /* of the request under way, if not NULL */
    struct rpc_call call;
};

struct watch_part {
    uint32_t shard, group;
    struct rpc_link adds;  /* subscriptions, by rising id */
    struct rpc_link drops; /* those that some feed has yet to drop */
    uint32_t open;         /* places (bits) */
    uint64_t uncovered_ns; /* since when no majority has a feed; UINT64_MAX: one has */
    bool is_interrupted;
    struct watch_feed feeds[CLUSTER_MAX];
};

/* Of a watcher in one part. */
struct subscription {
    struct rpc_link link;
    struct subscription *next; /* of the watcher */
    struct watcher *watcher;   /* NULL among the drops */
    struct watch_part *part;
    uint64_t id;
    /* Of a prefix: the feeds that have had it since the last rescan (WCH-5). Of a key: those that
     * have had it from its beginning (WCH-14). Of a drop: those that have yet to send it. */
    uint32_t places;
};

/* What one replica has said of a key, and nothing has confirmed yet. */
struct watch_hint {
    struct tag tag;
    uint32_t generation; /* of its feed */
    uint8_t place;
    uint8_t state; /* enum look_state */
};

/* A key's version; or, if it is absent, the tag of its tombstone or zero. */
struct key_state {
    struct tag tag;
    bool is_known, is_absent;
};

/* A place in the queue of events. */
struct watch_turn {
    struct rpc_link link;
    bool is_key;
};

struct watch_key {
    struct watcher *watcher;
    struct hash_node by_key;    /* under a prefix */
    struct rpc_link in_watcher; /* The one that was heard of last is the last. */
    struct rpc_link in_probes, in_fetches;
    struct watch_turn turn;
    struct watch_read *probe, *fetch; /* A fetch stays until its event is taken. */
    struct key_state agreed;          /* last, by the notices of a majority */
    struct key_state shown;           /* by the last event */
    bool is_stale;                    /* It has to be fetched again. */
    bool has_baseline; /* `shown` is of the replicas, not only the application's word. */
    bool may_have_expired;
    bool may_have_been_read; /* by the application, which may have found more than `shown` */
    uint8_t hints_n;
    struct watch_hint hints[NODES_MAX];
    uint64_t probe_ns, expiry_ns, retry_ns; /* UINT64_MAX: never */
    uint32_t timer;                         /* its place in the heap + 1; 0: none */
    uint16_t key_len;
    uint8_t key[] __attribute__((counted_by(key_len)));
};

struct watch_read {
    struct core_inner inner; /* first, for the operation points to it */
    struct rpc_link link;
    struct watch_key *key; /* NULL: it has gone */
    bool is_probe, has_ended;
    struct watch_hint hint; /* that a pinned probe is for */
    uint32_t rescans;       /* of the watcher, when a fetch began */
    struct core_completion result;
    struct mbytes value; /* the copy that `result` points to */
};

struct watcher {
    struct watches *watches;
    struct hash_node by_id; /* The hash is the id. */
    struct rpc_link link;   /* in watches.of_keys or watches.of_prefixes */
    struct watch_options options;
    uint64_t serial; /* its first id; the id changes when groups are split */
    uint64_t opened_ns;
    struct subscription *subscriptions;
    struct rpc_link keys;
    uint32_t keys_n, rescans;
    struct watch_turn turn;
    enum watch_event_kind pending; /* while its turn is queued */
    bool needs_rescan, is_interrupted;
    enum err failure;
    uint8_t key[];
};

struct watches {
    struct core *core;
    struct heap *heap;
    struct rpc_link of_keys, of_prefixes;
    struct hash_table by_id, by_key;
    uint8_t hash_key[SIPHASH_KEY_LEN];
    uint64_t last_id;
    uint32_t last_generation;
    uint32_t shards_n, groups_n; /* that the parts are of */
    struct watch_part *parts[PARTS_MAX];
    uint64_t feeds_due_ns;
    struct rpc_link events;
    struct rpc_link probes, fetches; /* keys that wait for a read */
    struct rpc_link reads;
    uint32_t probes_n, fetches_n;
    size_t value_bytes;        /* of fetches that wait to be taken */
    struct watch_key **timers; /* a binary heap, with room for all keys */
    uint32_t timers_n, timers_max, keys_n;
    struct mbytes lent;
    uint8_t lent_key[KEY_MAX];
    uint8_t body[WATCH_BODY_MAX];
};

static inline uint64_t watch_sooner(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline void watch_due(struct watches *s, uint64_t at_ns)
{
    s->core->watches_due_ns = watch_sooner(s->core->watches_due_ns, at_ns);
}

/* ---- watch.c ---- */

struct watcher *watcher_find(const struct watches *s, uint64_t id);
/* Queues an event of the watcher itself, in the place of one that waits. */
void watcher_tell(struct watcher *w, enum watch_event_kind kind);
void watcher_fail(struct watcher *w, enum err why);

/* ---- watch_feed.c ---- */

/* Subscribes in all parts that have keys of the watcher. FULL */
enum err watch_subscribe(struct watcher *w);
void watch_unsubscribe(struct watcher *w);
void watch_request_rescan(struct watcher *w);
/* The rescan of a prefix begins now. False: too few replicas have the subscription. */
bool watch_begin_rescan(struct watcher *w);
/* The watcher of one key gets an event, which ends an interruption unless that lasts. */
void watch_resume(struct watcher *w);
void watch_feeds_tick(struct watches *s);
void watch_feeds_fini(struct watches *s);

/* ---- watch_gaps.c ---- */

/* Call it before the feed's `acked_id` moves. */
void watch_note_feed_answered(struct watch_part *p, uint32_t place, uint64_t now_ns);
void watch_note_gap(struct watch_part *p, uint32_t place);

/* ---- watch_timer.c ---- */

/* Makes room for one more key. False: there is no memory. */
bool watch_timer_reserve(struct watches *s);
/* After one of the key's times has changed. */
void watch_timer_update(struct watch_key *k);
/* The time of timers[0]; UINT64_MAX: there is none. */
uint64_t watch_timers_due(const struct watches *s);
void watch_timers_free(struct watches *s);

/* ---- watch_key.c ---- */

/* NULL: there is no memory. */
struct watch_key *watch_key_new(struct watcher *w, struct bytes key);
void watch_key_free(struct watch_key *k);
/* `previous` precedes `n` in the same push, or is all zero. */
void watch_key_hear(struct watcher *w, struct watch_part *p, uint32_t place,
                    const struct watch_notice *n, const struct watch_notice *previous);
/* It is the key's turn. False: it has no event after all. */
bool watch_key_take(struct watch_key *k, struct watch_event *ret);
/* Returns when it is due again. */
uint64_t watch_keys_tick(struct watches *s);
void watch_keys_fini(struct watches *s);

#endif
