// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_BATCH_ABD_BATCH_H
#define TRUSTED_ABD_BATCH_ABD_BATCH_H

#include "trusted/abd/register/abd_register.h"
#include "trusted/wire/key_space.h"
#include "trusted/wire/reap_wire.h"

/*
 * Batches: several keys in one round, each by the rules of a single one. Clauses SCAN-n:
 * docs/internals/protocol/scan.md.
 *
 *   SCAN  RANGE: what do you hold in [low, high)?         keys whose maximum is at a majority are
 *           |                                             done; of the others
 *   MGET    +--> LOOK: I hold these tags; and you?  R1    a majority of votes for each
 *                  |
 *   MPUT  TAGS ----+--> PUSH: hold these            W2, R2
 *         W1, mint      |
 *                       +--> answered --calls left--> TAIL --> FREE
 *
 * SYNC is a scan without a client, between this replica and one other (abd_sync.c). COLLECT is an
 * MGET of tombstones from everybody, and then steps of its own (abd_collect.c). EXPIRE and EVICT
 * delete their keys by PREPARE, ACCEPT and PUSH (abd_reap.c), as a read does with those that are
 * due.
 */
enum abd_batch_phase {
    BATCH_FREE = 0,
    BATCH_RANGE_ROUND,
    BATCH_TAGS_ROUND,
    BATCH_LOOK_ROUND,
    BATCH_PUSH_ROUND,
    BATCH_COLLECT_ROUND, /* a step of a collection */
    BATCH_PREPARE_ROUND,
    BATCH_ACCEPT_ROUND,
    BATCH_CHECKING, /* asks nobody: waits for the checks of leases (EXP-4) */
};

enum abd_batch_kind {
    BATCH_KIND_SCAN = 1,
    BATCH_KIND_MGET,
    BATCH_KIND_MPUT,
    BATCH_KIND_SYNC,
    BATCH_KIND_COLLECT,
    BATCH_KIND_EXPIRE,
    BATCH_KIND_EVICT,
};

/* What a question or an answer may take besides names, unless one key alone needs more. */
enum { LIST_BYTES = BATCH_BYTES + BATCH_KEYS_MAX * BATCH_ITEM_MAX };

struct abd_buffer {
    uint8_t *p;
    uint32_t n, cap;
};

/* One key of a batch. Bytes of keys and values lie in the batch's `bytes`. */
struct abd_item {
    struct abd_vote vote;
    union {
        uint64_t print;  /* SYNC: of the value that stands here; PREPARE, ACCEPT: the ballot */
        uint64_t ttl_ms; /* SCAN: after its check */
    };
    uint32_t key_at, value_at;
    uint32_t size; /* EXPIRE, EVICT: abd_key_size */
    uint16_t key_len;
    uint8_t status;       /* enum err; once closed */
    uint8_t no_room;      /* PUSH: these have refused it for lack of memory */
    bool closed;          /* decided: `status` says how */
    bool asked;           /* in the body of the round under way */
    bool is_overtaken;    /* Somebody has refused it with REPLAY. */
    bool is_first_ballot; /* PREPARE: the instance had no record here before. */
    bool was_tombstone;   /* SCAN, SYNC: of `own` */
    bool is_intent;       /* SCAN, MGET: after its check */
    bool has_ttl; /* SCAN, MGET: like the next, first of `own`, and in the end of the value */
    union {
        uint8_t value_kind;
    };
};

struct abd_batch {
    struct abd_round round;
    struct abd_quorum quorum;
    uint64_t user;
    uint64_t expires_at_ns;
    uint32_t gc; /* stamp (COL-2) */
    uint8_t place, phase, kind;
    uint8_t answered;   /* These have answered the round under way. */
    uint8_t refused_by; /* last reason a member gave for refusing an item */
    bool stale;         /* its round belongs to a former configuration */
    bool has_reaped, has_failed;
    struct abd_buffer bytes; /* grows at its end; what lies there stays until the end */
    struct abd_buffer body;  /* of the round under way: lent to the transport */
    struct abd_item *items;
    uint32_t items_n, items_cap;
    uint32_t checks_n;              /* CHECKING: under way */
    struct write_name name;         /* MPUT; its use is that of the PUSH under way */
    uint32_t intent_at;             /* the first item that holds an intent, plus 1 */
    uint8_t notice[TXN_NOTICE_LEN]; /* of that intent */
    struct rmw_id op;               /* PREPARE, ACCEPT */
    /* SCAN, SYNC */
    uint64_t own, met_key;
    bool down, values, ttls, versions, records, intents, spaces, more;
    bool spans_shards;     /* SCAN-13: its keys lie in other shards too, so it can only compare. */
    bool ends_in_spaces;   /* The range that was asked has no key beyond the spaces. */
    bool is_of_access_log; /* The range that was asked lies within it (LOG-2). */
    uint8_t owner_min;     /* as in the request */
    bool needs_flush;      /* DUR-20 */
    bool prints;           /* values are compared, too */
    bool listed;           /* somebody held other things */
    uint16_t keys_max;
    uint32_t bytes_max;
    uint8_t secret[16];
    uint16_t low_n, high_n;
    uint8_t low[BOUND_MAX], high[BOUND_MAX]; /* what the page covers; may shrink */
};

static inline struct bytes item_key(const struct abd_batch *b, const struct abd_item *i)
{
    return (struct bytes){.p = b->bytes.p + i->key_at, .n = i->key_len};
}

static inline struct bytes item_value(const struct abd_batch *b, const struct abd_item *i)
{
    return (struct bytes){.p = i->vote.value_len == 0 ? NULL : b->bytes.p + i->value_at,
                          .n = i->vote.value_len};
}

/* What a client may see of a value that was read. */
static inline struct bytes item_body(const struct abd_batch *b, const struct abd_item *i)
{
    return value_body(i->vote.headed && i->vote.value_len != 0, item_value(b, i));
}

/* KND-5, KND-6: a scan passes over this key. */
static inline bool batch_hides(const struct abd_batch *b, struct bytes key)
{
    return key_space_of(key) != 0 && b->kind == BATCH_KIND_SCAN &&
           (!b->spaces || key_space_user_key(key).n < b->owner_min ||
            (key_is_of_access_log(key) && !b->is_of_access_log));
}

static inline void close_item(struct abd_item *i, enum err status)
{
    i->closed = true;
    i->status = (uint8_t)status;
}

static inline uint64_t abd_batch_due(const struct abd_batch *b)
{
    bool rings = b->round.alarm != ABD_ALARM_NONE && b->round.due_at_ns < b->expires_at_ns;

    return rings ? b->round.due_at_ns : b->expires_at_ns;
}

/* ---- abd_batch.c: places, memory, rounds ---- */

/* BUSY, ENCLAVE_MEMORY. Gives up the oldest tail when there is need. */
enum err abd_batch_take(struct abd *a, uint64_t expires_at_ns, struct abd_out *out,
                        struct abd_batch **ret);
/* Room for n more bytes. */
enum err abd_buffer_room(struct abd *a, struct abd_buffer *b, size_t n, struct abd_out *out);
/* A new item with this key at the end. */
enum err abd_batch_add(struct abd *a, struct abd_batch *b, struct bytes key, struct abd_out *out,
                       struct abd_item **ret);
/* Takes the calls of the last round back and chooses whom to ask; `body` is the caller's to fill,
 * then abd_batch_pursue. */
void abd_batch_enter(struct abd *a, struct abd_batch *b, enum abd_batch_phase phase,
                     struct abd_out *out);
/* Asks whom the round still needs and who can be asked now. */
void abd_batch_pursue(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* Nobody whom this round may still ask has not answered. */
bool abd_batch_exhausted(const struct abd *a, const struct abd_batch *b);

/* Calls that are out go on for a while; nobody waits for their answers. */
void abd_batch_linger(struct abd *a, struct abd_batch *b);
/* It ends without an answer to anybody. */
void abd_batch_drop(struct abd *a, struct abd_batch *b, struct abd_out *out);
uint64_t abd_batch_deadline(const struct abd *a);
/* MEM-8: tails end; the others begin again, or end, in the sweep that follows. */
void abd_batch_reconfigure(struct abd *a);
void abd_batch_fini(struct abd *a);

/* ---- abd_batch_end.c ---- */

/* Answers the client with a body, or with why not; the batch ends or lingers. */
void abd_batch_reply(struct abd *a, struct abd_batch *b, struct mbytes body, struct abd_out *out);
void abd_batch_fail(struct abd *a, struct abd_batch *b, enum err why, struct abd_out *out);
/* Ends a batch of any kind whose items are closed. */
void abd_batch_finish(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* Fails a read with the status of this item. */
void abd_batch_fail_at(struct abd *a, struct abd_batch *b, uint32_t item, struct abd_out *out);

/* ---- abd_listing.c ---- */

struct listed_key;
/* A new item at the end, with this replica's vote as another shard has listed it. */
enum err abd_batch_add_listed(struct abd *a, struct abd_batch *b, const struct listed_key *k,
                              struct abd_out *out);

/* ---- abd_batch_lease.c ---- */

/* EXP-4: keys whose lease may be over, or whose time is asked for, are read again one by one.
 * So are intents. Returns true if the batch has to wait for that. */
bool abd_batch_check_leases(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* The check of an item has ended. The batch with this cookie may have gone meanwhile. */
void abd_batch_checked(struct abd *a, uint64_t cookie, uint32_t item,
                       const struct client_response *answer, struct abd_out *out);

/* ---- abd_reap.c ---- */

/* Deletes the items that are `asked`, all of which are closed, if a majority agrees. It goes on
 * with abd_batch_finish, and those that were deleted have the status NOT_FOUND then. */
void abd_reap(struct abd *a, struct abd_batch *b, struct abd_out *out);
bool abd_reap_answer(struct abd *a, struct abd_batch *b, uint8_t bit, const struct peer_answer *m,
                     struct abd_out *out);
/* Ends a round that a majority has answered. */
void abd_reap_go_on(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* Takes back this replica's promises that have led to nothing. */
void abd_reap_give_up(struct abd *a, struct abd_batch *b);
void abd_on_reap(struct abd *a, const struct abd_in *in, struct abd_out *out);

static inline bool abd_is_reaping(const struct abd_batch *b)
{
    return b->phase == BATCH_PREPARE_ROUND || b->phase == BATCH_ACCEPT_ROUND;
}

/* ---- abd_sync.c: anti-entropy ---- */

void abd_sync_init(struct abd *a);
/* Places have other members now. */
void abd_sync_forget(struct abd *a);

/* SYNC-7. The first pass may have begun before the news, and then there is one for each peer. */
static inline bool abd_sync_rests(const struct abd *a)
{
    enum { REST_AFTER_PAGES = 250 };

    return a->batch.sync.calm_passes >= a->config.members_n &&
           a->batch.sync.calm_pages >= REST_AFTER_PAGES;
}

/* The peers are being woken anyway: a page that rests, and is due that soon, goes along. */
static inline void abd_sync_go_along(struct abd *a, uint64_t within_ns)
{
    if (abd_sync_rests(a) && a->batch.sync.at_ns < a->now_ns + within_ns) {
        a->batch.sync.at_ns = a->now_ns;
    }
}

/* When the next page is due, and its beginning. */
static inline uint64_t abd_sync_deadline(const struct abd *a)
{
    return a->config.sync_ns == 0 || a->batch.sync.active || a->up == 0 ? ABD_NEVER
                                                                        : a->batch.sync.at_ns;
}

void abd_sync_begin(struct abd *a, struct abd_out *out);
void abd_sync_finish(struct abd *a, struct abd_batch *b, struct abd_out *out);
void abd_sync_failed(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* The member `bit` holds another value under the tag that is held here. */
void abd_sync_diverged(struct abd *a, uint8_t bit);

/* ---- abd_scan.c ---- */

/* Looks at what is held here in [low, high) and asks the others. */
enum err abd_scan_range(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* The page ends before this item. */
void abd_scan_cut_before(struct abd_batch *b, uint32_t item);

enum err abd_scan_start(struct abd *a, struct abd_batch *b, const struct abd_in *in,
                        struct abd_out *out);
/* False: no vote. */
bool abd_scan_answer(struct abd *a, struct abd_batch *b, uint8_t bit, const struct peer_answer *m,
                     struct abd_out *out);
/* Every item is closed, or time is up. */
void abd_scan_finish(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* What an entry adds to the digest of a range. */
uint64_t abd_scan_print(const uint8_t secret[16], struct bytes key, struct tag tag, bool tombstone,
                        uint64_t value_print);

/* ---- abd_many.c: the rounds TAGS, LOOK and PUSH ---- */

enum err abd_mget_start(struct abd *a, struct abd_batch *b, struct bytes body, struct abd_out *out);
bool abd_all_closed(const struct abd_batch *b);
enum err abd_many_write_list(struct abd *a, struct abd_batch *b, struct abd_out *out);
enum err abd_push(struct abd *a, struct abd_batch *b, struct abd_out *out);
void abd_item_hold_here(struct abd *a, struct abd_batch *b, struct abd_item *i,
                        struct abd_out *out);
/* A batched get of the items that are not closed. */
enum err abd_many_read(struct abd *a, struct abd_batch *b, struct abd_out *out);
bool abd_many_answer(struct abd *a, struct abd_batch *b, uint8_t bit, const struct peer_answer *m,
                     struct abd_out *out);
/* After any vote, and when nobody is left to vote. */
void abd_many_check(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* MEM-8: pushes again what was pushed to members of a former configuration. */
void abd_push_again(struct abd *a, struct abd_batch *b, struct abd_out *out);

/* ---- abd_mput.c ---- */

enum err abd_mput_start(struct abd *a, struct abd_batch *b, struct bytes body, struct abd_out *out);
/* A majority has named its tags. */
void abd_mput_mint(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* After each answer to a named PUSH. Returns false if its holders are to be counted. */
bool abd_mput_is_planning(struct abd *a, struct abd_batch *b, struct abd_out *out);

/* ---- abd_batch_peer.c: answers to the questions of batches ---- */

void abd_on_range(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_on_tags(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_on_look(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_on_push(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* Operations on the keys of the list are about to come: tells the store. */
void abd_prefetch(struct abd *a, struct batch_list list);

#endif
