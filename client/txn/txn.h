// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_TXN_TXN_H
#define CLIENT_TXN_TXN_H

/*
 * The transactions of one client, as a pure machine on top of its core:
 * docs/internals/protocol/txn.md. It has no timers, and its operations do not show in core_take or
 * core_in_flight.
 *
 *     txn_get, txn_commit ... | core_receive, core_tick --> txns_step --> core_transmit, txns_take
 *
 * The core itself deals with the intents of others, for plain operations too (core_intent.c).
 */

#include "client/core/core_withdraw.h"
#include "client/txn/fallback.h"
#include "common/siphash.h"
#include "trusted/wire/batch_wire.h"
#include "trusted/wire/txn_wire.h"

struct txns;
struct txn;
struct txn_range;

enum {
    TXN_KEYS_MAX = 1 << 17,
    TXN_BYTES_MAX = 96 << 20, /* of the values that it writes */
    TXN_MEMORY_GIB = 2,       /* for all that it reads and writes */
    TXN_STEPS_MAX = 1024,     /* in flight; a transaction of more keys is large (TXN-21) */
};

struct txns_config {
    struct core *core; /* with inner_max above 0 */
    struct heap *heap;
    uint8_t secret[SIPHASH_KEY_LEN]; /* random, and never used again */
};

/* FULL means here, as in the core, that the heap has no room. */
enum err txns_init(const struct txns_config *k, struct txns **ret);
/* Frees all transactions and sends nothing, as if the client had died. Call it before core_fini.
 * NULL is allowed. */
void txns_fini(struct txns *x);
/* Gives it memory for transactions that outgrow a quarter of the heap. */
void txns_use_memory(struct txns *x, void *(*map)(size_t n), void (*unmap)(void *p, size_t n));
/* For the simulator: scales the window of TXN-21 and the interval of TXN-22 down. */
void txns_scale(struct txns *x, uint32_t steps_max, uint64_t heartbeat_ns);
/* Takes the answers that have come, and submits what follows from them and from the calls below. */
void txns_step(struct txns *x, uint64_t now_ns);
bool txns_step_is_due(const struct txns *x);
/* From now on records are removed as soon as no transaction uses them (TXN-11). */
void txns_retire(struct txns *x);
/* Spoils every transaction whose commit has not begun. */
void txns_abort_all(struct txns *x);
/* CLI-51: withdraws the selected commits. Each still has its ENDED. */
void txns_withdraw(struct txns *x, uint64_t now_ns, struct core_selection selection);
/* Nothing is under way, not even in the background. */
bool txns_are_idle(const struct txns *x);
/* Steps that are under way or queued. */
uint32_t txns_steps_left(const struct txns *x);
/* Takes the counts of commits that have used intents since the last call. False: there are none. */
bool txns_take_fallbacks(struct txns *x, struct txn_fallbacks *ret);

enum txn_event_kind { TXN_GOT = 1, TXN_ENDED, TXN_SWEPT };

struct txn_event {
    enum txn_event_kind kind;
    uint64_t user;
    /* GOT: OK, NOT_FOUND, WRONG_KIND, or what has spoilt it. ENDED: OK, INDETERMINATE, or why
     * nothing was done: CONFLICT, UNAVAILABLE, POLICY, HOST_MEMORY and so on. */
    enum err status;
    uint8_t lacks;      /* POLICY */
    uint8_t value_kind; /* GOT */
    bool is_near;       /* GOT: no majority has confirmed it yet (TXN-27). */
    struct bytes value; /* until txn_free; a zero byte follows it */
    struct tag version; /* ENDED: what one request has made of the only key, or zero */
    uint64_t ttl_ms;
};

/* The next event of any transaction, or with `of` the one of it that has this user word. */
bool txns_take(struct txns *x, struct txn_event *ret);
bool txn_take(struct txn *of, uint64_t user, struct txn_event *ret);
bool txns_have_event(const struct txns *x);
/* Events that are promised and not yet taken. */
uint32_t txns_in_flight(const struct txns *x);

struct txn_options {
    uint32_t timeout_ms; /* of each get, and of the commit */
    bool is_read_only;
    struct txn *after;  /* NULL, or the former life, whose age it keeps (TXN-13) */
    bool is_for_update; /* TXN-24 */
};

enum err txn_begin(struct txns *x, uint64_t now_ns, const struct txn_options *o, struct txn **ret);
/* Aborts unless the commit has begun, and drops its events. The rest goes on in the background. */
void txn_free(struct txn *t);

struct txn_write {
    struct bytes key, value;
    bool is_delete, keeps_ttl;
    bool is_shared; /* CHK-11 */
    uint8_t kind;
    uint64_t ttl_ms, sent_date_ms; /* as in struct client_terms */
};

/* These fail with USAGE, TOO_BIG, FULL or what has spoilt the transaction, and that spoils it.
 * After OK, a get promises one GOT and a commit one ENDED. Gets must end before the commit. */
enum err txn_get(struct txn *t, struct bytes key, bool wants_ttl, uint64_t user);
/* A get that takes a value of any kind (KND-2). */
enum err txn_get_any_kind(struct txn *t, struct bytes key, bool wants_ttl, uint64_t user);
/* A get that does not fetch the value (CLI-41). */
enum err txn_get_version(struct txn *t, struct bytes key, bool wants_ttl, uint64_t user);
/* What a get of a key has found, although it was made beside the transaction. */
struct txn_read {
    struct core_completion result;
    bool is_open; /* There is no result, and only a coordinator can give one. */
    bool has_ttl, has_value;
    uint64_t now_ns;
};

/* Whether the transaction would make a plain get of the key, so that one beside it does as well. */
bool txn_takes_read(const struct txn *t, struct bytes key);
/* Records that get. False: the key has to be read through the transaction. */
bool txn_take_read(struct txn *t, struct bytes key, const struct txn_read *read);
/* Counts as a quorum read that has found this version of a key, which it has not named before. */
enum err txn_expect_version(struct txn *t, struct bytes key, struct tag version);
enum err txn_write(struct txn *t, const struct txn_write *w);
enum err txn_commit(struct txn *t, uint64_t now_ns, uint64_t user);
/* TXN-25, for it and its later lives. The caller never stops calling, and may delay writers. */
void txn_serve_proxy(struct txn *t);
/* TXN-27: whether one replica may answer its next gets alone. The commit confirms them. */
void txn_read_near(struct txn *t, bool is_allowed);
/* STG-30: whether it only bundles plain reads and writes. */
void txn_set_plain(struct txn *t, bool is_plain);
/* STG-60, before it names a key: `parent` has begun its commit. Gets then show the writes of that
 * one and its ancestors, and the commit does not wait for theirs. It ends with CONFLICT if one of
 * them fails, or if it writes nothing or cannot be staged behind them. */
void txn_follow(struct txn *t, struct txn *parent);
/* Before the commit: another transaction may follow it. */
void txn_expect_child(struct txn *t);
/* TXN-26, for it and its later lives. If it has named a key already, only for the later ones. */
void txn_declare_long(struct txn *t);
/* TXN-26: tells those who wait for its keys that its owner is working. */
void txn_keep_alive(struct txn *t);
/* TXN-8: a commit of it has failed because absence could not be proven. */
bool txn_lacks_proofs(const struct txn *t);
/* OBJ-7, before the commit: its puts may use the reserve of a full store. */
void txn_only_remove(struct txn *t);
/* Drops its events, now and later. Its commit has ended when it has an outcome: txn_failure. */
void txn_mute(struct txn *t);
bool txn_has_outcome(const struct txn *t);
bool txn_is_large(const struct txn *t);
/* The commit will only check what was read. */
void txn_forget_writes(struct txn *t);
/* Gives it up before its commit, for this reason. */
void txn_spoil(struct txn *t, enum err why);
/* OK, or why it has failed; `ret_lacks` as in an event. */
enum err txn_failure(const struct txn *t, uint8_t *ret_lacks);
/* Returns the number of writes, and lists them unless `to` is NULL. Bytes stay until txn_free. */
uint32_t txn_list_writes(struct txn *t, struct txn_write *to);

/*
 * TXN-9: the caller reads a range by CLIENT_SCAN, with `versions` and own = txn_ticket. It shows
 * it every page, and every item within the bounds that it finally covers, tombstones included.
 */
uint64_t txn_ticket(const struct txn *t);
enum err txn_range_open(struct txn *t, struct txn_range **ret);
/* Its scan lists the keys of all spaces (KND-5). */
void txn_range_take_spaces(struct txn_range *r);
void txn_range_page(struct txn_range *r, uint32_t part, const struct scan_page *page);
void txn_range_item(struct txn_range *r, const struct batch_item *item);
void txn_range_cover(struct txn_range *r, struct bytes low, struct bytes high);

/* TXN-12: settles every intent of the cluster. With `clears` it also removes the records that have
 * not changed since the last such sweep. Promises one SWEPT. BUSY: a sweep is under way. */
enum err txns_sweep(struct txns *x, bool clears, uint32_t timeout_ms, uint64_t user);
/* How many records the last sweep that clears has left. */
uint32_t txns_records_left(const struct txns *x);

#endif
