// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_H
#define TRUSTED_STORE_STORE_H

/*
 * One shard's keys and values. Single-threaded, no I/O, no clock.
 *
 *   enclave heap                          host arena (hostile: may change at any instant)
 *   ------------                          ----------
 *   ordered index: key, tag, length,  --> sealed value, padded to a size class
 *   place
 *   arena's free lists and sizes
 *
 * A value is sealed with AES-256-GCM under a key that lives as long as this store, with a counter
 * that never repeats as nonce and (shard, key, tag, length) as associated data. Tag and length stay
 * inside and the tag of a key only rises, so a value that was flipped, swapped, truncated or rolled
 * back does not open (STORE-4, STORE-8 in docs/internals/protocol/store.md). Absent keys have the
 * zero tag. A tombstone is an entry without a value.
 *
 * A store can be divided into parts, one per group of slots, that share index and arena.
 */

#include "common/bytes.h"
#include "common/limits.h"
#include "common/plant.h"
#include "common/result.h"
#include "trusted/crypto/aead.h"
#include "trusted/mem/heap.h"
#include "trusted/store/store_write.h"
#include "trusted/wire/tag.h"
#include "trusted/wire/value_head.h"

struct store;

struct store_config {
    uint32_t shard;       /* bound into the associated data */
    struct heap *heap;    /* enclave memory; the store allocates everything from it */
    struct aead *aead;    /* borrowed, this thread's */
    struct secret master; /* copied and expanded */
    uint8_t *arena;       /* host memory, 64-byte aligned */
    uint64_t arena_bytes;
    size_t reserve;       /* bytes of the heap that the index leaves to others; 0: a sixteenth */
    uint32_t changes_max; /* for tests: how many changes it remembers (CHK-2), a power of two */
    uint32_t shards_n; /* of the node, whose indexes compete for the processor's caches; 0: one */
};

struct store_entry {
    struct tag tag;
    bool tombstone;
    bool headed;  /* the value begins with a head, which value_len includes */
    bool damaged; /* the value did not authenticate and was not replaced since */
    bool paged;   /* The value holds a root with pages. Only a walk sets this. */
    uint32_t value_len;
};

struct store_stats {
    uint64_t keys; /* live */
    uint64_t tombstones;
    uint64_t internal_keys; /* those of `keys` that are pages, markers or system keys */
    uint64_t txn_records;   /* TXN-11: they count neither as keys nor as bytes of values */
    uint64_t value_bytes;   /* plaintext bytes of live values */
    uint64_t key_bytes;     /* of all keys, also deleted ones */
    uint64_t arena_used;    /* host bytes taken: padding and partly filled spans included */
    uint64_t arena_live;    /* of them, those that hold something */
    uint64_t arena_limit;
    uint64_t garbage_bytes;  /* in the object pages that the whole's markers name (OBJ-8) */
    uint64_t arena_resident; /* host bytes that the host must have memory for: used, or kept for the
                                next values */
    uint64_t arena_returned; /* host bytes given back so far */
    uint64_t values_moved;   /* values moved so that more can be given back */
    uint64_t index_bytes;    /* enclave bytes of the index, slack included */
    uint64_t heap_failures;  /* of all who share the heap */
    uint64_t damaged;        /* entries whose value waits for repair */
    uint64_t integrity_failures;
    uint64_t repairs;
    uint64_t pages_cold;  /* leaves of the index that lie sealed in host memory now */
    uint64_t pages_lost;  /* leaves that did not open */
    uint64_t keys_lost;   /* keys in lost leaves; they never come back here */
    uint64_t page_ins;    /* cold leaves loaded */
    uint64_t page_outs;   /* leaves sealed and moved out */
    uint64_t page_reads;  /* cold leaves read without being loaded */
    uint64_t cache_hits;  /* records of cold leaves that were found inside */
    uint64_t cache_bytes; /* enclave bytes of the cache */
};

/* ENCLAVE_MEMORY when the heap cannot hold an empty store. *ret lives in the heap. */
enum err store_init(const struct store_config *c, struct store **ret);
/* Gives everything back to the heap and wipes the key. NULL is allowed. */
void store_fini(struct store *s);

/* A part of `whole`: keys of its own, which no other part and not the whole can see, in the same
 * index, arena and budget (STORE-21). Statistics count its own keys; those of index and arena are
 * the whole's. store_fini it before the whole; its keys stay in the index until store_shed. Who
 * opens parts keeps nothing in the whole itself. ENCLAVE_MEMORY. */
enum { STORE_PART_MAX = 253 };
enum err store_open_part(struct store *whole, uint8_t part, struct store **ret);
/* Forgets up to `most` keys, whatever they are held with, and gives their memory back. True: none
 * is left (or what is left was lost, STORE-18). */
bool store_shed(struct store *s, uint32_t most);

/* Metadata of a key, from enclave memory only. NOT_FOUND: *ret is untouched. */
enum err store_find_with(struct store *s, struct bytes key, enum hold_rule holds,
                         struct store_entry *ret);
static inline enum err store_find(struct store *s, struct bytes key, struct store_entry *ret)
{
    return store_find_with(s, key, HOLDS_RESPECTED, ret);
}

/* store_find, _read or _apply of these keys are about to come, n <= STORE_PREFETCH_MAX of them:
 * asks for the memory that they will wait for, all at once, and opens cold pages (STORE-28).
 * Changes nothing; keys that do not come cost only that. Best in the order in which they come.
 * `stores` names the store of each key, which shares the index of `s`; NULL stands for `s`. */
enum { STORE_PREFETCH_MAX = 16 };
void store_prefetch_across(struct store *s, struct store *const *stores, const struct bytes *keys,
                           size_t n);
static inline void store_prefetch(struct store *s, const struct bytes *keys, size_t n)
{
    store_prefetch_across(s, NULL, keys, n);
}
/* A longer run of operations begins with store_prefetch of its first STORE_AHEAD keys. Before each
 * operation, this names the key that comes STORE_AHEAD later, or an empty one. Keys are copied. */
enum { STORE_AHEAD = 8 };
void store_prefetch_next(struct store *s, struct bytes key);
/* Whether that is worth it: the index is larger than what a processor keeps near. */
bool store_waits(const struct store *s);
/* True if, without a search, no key can be lost or have a timestamp above this. */
bool store_is_below(const struct store *s, uint64_t ts);

/* Metadata and value. `to` needs room for the value: TOO_BIG otherwise, and then *ret is set all
 * the same, so that the caller can come back with ret->value_len bytes. NOT_FOUND when absent. A
 * tombstone is OK with value_len 0. Bytes of `to` beyond the value may be overwritten. INTEGRITY
 * when the host's bytes do not authenticate: counted, *ret set, the value's bytes of `to` zeroed,
 * the entry marked damaged; it stays refused until store_repair or a newer store_apply. */
enum err store_read_with(struct store *s, struct bytes key, enum hold_rule holds, struct mbytes to,
                         struct store_entry *ret);
static inline enum err store_read(struct store *s, struct bytes key, struct mbytes to,
                                  struct store_entry *ret)
{
    return store_read_with(s, key, HOLDS_RESPECTED, to, ret);
}

/* store_apply, for a form without a head. */
enum err store_write(struct store *s, struct store_write *w);
/* The same for store_apply_headed. */
enum err store_write_headed(struct store *s, struct store_write *w, const struct value_head *head);

/* STORE-3: keeps (tag, value) iff tag is greater than what is held. OK also when it lost; then
 * *ret_applied is false. ENCLAVE_MEMORY or HOST_MEMORY: nothing changed. `value` is private memory
 * and empty for a tombstone. key.n is 1..KEY_MAX, value.n <= VALUE_MAX (CHECK). */
enum err store_apply(struct store *s, struct bytes key, struct tag tag, bool tombstone,
                     struct bytes value, bool *ret_applied);

/* The same for a value that has a head; `head` is stored in the place of that. */
enum err store_apply_headed(struct store *s, struct bytes key, struct tag tag,
                            const struct value_head *head, struct bytes value, bool *ret_applied);
/* The head of a key's value, which opens no long value (STORE-41). Without a time to live, `since`
 * may be left out. NOT_FOUND: it has no head. INTEGRITY and LOST as with store_read. */
enum err store_head_with(struct store *s, struct bytes key, enum hold_rule holds,
                         struct tag *ret_tag, struct value_head *ret);
static inline enum err store_head(struct store *s, struct bytes key, struct tag *ret_tag,
                                  struct value_head *ret)
{
    return store_head_with(s, key, HOLDS_RESPECTED, ret_tag, ret);
}
/* The same for the last bytes of such a value, which must have at least to.n. */
enum err store_tail(struct store *s, struct bytes key, struct mbytes to);
/* Seals the value anew with the stopwatch of this head, under the same tag. It needs no memory, and
 * fails likewise. */
enum err store_set_stopwatch(struct store *s, struct bytes key, const struct value_head *head);

/* Puts a value back under the tag it is held with, after an integrity failure; needs no memory. OK
 * and nothing done when the entry is not damaged. MISMATCH when the key is now held with another
 * tag (nothing to repair) or the value has another length than the one that was written. */
enum err store_repair(struct store *s, struct bytes key, struct tag tag, struct bytes value);

/* Forgets a key for good iff it is held as a tombstone with exactly this tag (STORE-15); the caller
 * must know that no replica can still bring back what was deleted. *ret_removed says whether it
 * was. Needs no memory. The tag of a removed key is zero again: absent. */
enum err store_remove(struct store *s, struct bytes key, struct tag tag, bool *ret_removed);

/* `changed` is called after each write that was applied and each store_remove that removed. It must
 * not use the store. */
struct store_change {
    struct bytes key, value;
    struct store_entry entry;
    bool is_removed;
};
void store_watch(struct store *s, void (*changed)(void *ctx, const struct store_change *c),
                 void *ctx);
/* From now on the whole and its watched parts store a write only if `allows` says so; the answer is
 * HOST_MEMORY otherwise. It may call store_stats, and nothing else of the store. */
struct store_write;
void store_guard(struct store *s, bool (*allows)(void *ctx, const struct store_write *w),
                 void *ctx);
/* Asks the guard about something that is recorded beside the store. */
bool store_allows(const struct store *s, const struct store_write *w);

/* `changing` is called before each write, which may still lose, and with a NULL tag before each
 * store_remove. It may read the store, and page it out. */
void store_watch_before(struct store *s,
                        void (*changing)(void *ctx, struct bytes key, const struct tag *tag),
                        void *ctx);
/* No tag that is held has a greater timestamp. */
uint64_t store_greatest_ts(const struct store *s);

/*
 * A walk over the keys of [low, high), tombstones included, bytewise upwards or downwards. An empty
 * `high` is above all keys, an empty `low` below all; bounds may be longer than a key. STORE-13: a
 * walk costs one search; it lasts until the next call on the store that is not part of it, and then
 * begins anew at a key.
 *
 *     store_walk_begin(s, low, high, down, &w);
 *     while (store_walk_next(s, &w) == OK) { ... w.key, w.entry, store_walk_read(s, &w, to) ... }
 */
struct store_walk {
    struct bytes low, high; /* borrowed from the caller */
    bool down, begun;
    uint32_t skipped_n;   /* keys of other slices that it has looked at (GROW-8) */
    uint32_t skipped_max; /* Beyond so many, the walk stops at such a key with BUSY. */
    struct bytes key;     /* in `buffer`, until the next step */
    struct store_entry entry;
    uint8_t buffer[KEY_MAX + 1];
};

void store_walk_begin(struct bytes low, struct bytes high, bool down, struct store_walk *ret);
/* The next key and what it is held with; NOT_FOUND at the end. */
enum err store_walk_next(struct store *s, struct store_walk *w);
/* As store_read, for the key that the walk stands at, without another search. */
enum err store_walk_read(struct store *s, struct store_walk *w, struct mbytes to);
/* As store_head, likewise. */
enum err store_walk_head(struct store *s, struct store_walk *w, struct value_head *ret);
/* The first bytes of a value with a head, exactly as they are stored, until the next call. They are
 * all of a root. It fails as store_head does. */
enum err store_walk_first_chunk(struct store *s, struct store_walk *w, struct bytes *ret);

/* One step of a walk that is begun afresh each time: the first key >= `from` (or > `from` when
 * `after`). Writes the key to `key_to` (KEY_MAX bytes of room). NOT_FOUND at the end. */
enum err store_next(struct store *s, struct bytes from, bool after, struct mbytes key_to,
                    size_t *ret_key_len, struct store_entry *ret);

/* Returns a bound strictly between `low` and `high` that divides the keys there roughly in half, or
 * an empty one if they are too few. An empty `high` is above all keys. The bound lies in `to`. Only
 * inner nodes of the index are read, so no cold leaf is opened. */
struct bytes store_middle(struct store *s, struct bytes low, struct bytes high,
                          uint8_t to[static KEY_MAX + 1]);

/* What a write is for decides how much of the reserve it may use (STORE-29). */
enum store_need {
    STORE_NEED_WRITE,
    STORE_NEED_DELETE, /* a tombstone, or what a transaction needs to delete or to read */
    STORE_NEED_TTL,    /* a time to live for a value that is there */
    STORE_NEED_PEER,   /* a write that another coordinator has admitted */
};

/* Whether a client's write may begin. What it needs beyond what its key has already must leave room
 * for what has to go on: copies, write-backs, deletes. BUSY: values are being moved together, ask
 * again in a while. ENCLAVE_MEMORY, HOST_MEMORY. store_apply itself does not ask. */
enum err store_admit(struct store *s, struct bytes key, enum store_need need, size_t value_len);
/* How many bytes of admitted writes may be under way without passing the limit. */
uint64_t store_headroom(const struct store *s);

/* STORE-36: the store has `share_bytes` of a node's host memory, and may get up to `most_bytes` of
 * it. The rest of its arena is spare. At first all three are the whole arena. */
void store_share(struct store *s, uint64_t share_bytes, uint64_t most_bytes);

/* LOG-9: what a node reserves for an access log of this size. The oldest blocks are deleted only
 * after a new one is stored, and a block takes up to an eighth of the log. */
static inline uint64_t store_log_reserve_for(uint64_t log_size)
{
    return log_size + log_size / 8;
}

/* Keeps `most_bytes` of the store's limit for the log. The statistics count `share_bytes` as used,
 * which is this shard's part of the node's reserve. Both are 0 while the log is off. */
void store_reserve_for_log(struct store *s, uint64_t share_bytes, uint64_t most_bytes);

/* What it may use at present, and what it needs of that for what it holds. */
void store_limit(struct store *s, uint64_t bytes);
uint64_t store_charge(const struct store *s);

/* Enclave memory for others: pages parts of the index out, a few, when the reserve is not whole;
 * cheap when it is. What allocates blocks that last calls this now and then. */
void store_balance(struct store *s);

/* Host memory that holds nothing any more and is worth giving back: *ret_len bytes at *ret_off of
 * the arena, which the host may take away before the next call. False: none. STORE-24. */
bool store_trim(struct store *s, uint64_t *ret_off, uint64_t *ret_len);
/* Whether store_trim would find something; cheap. */
bool store_has_idle(const struct store *s);
/* One step of moving values together in host memory, some microseconds, so that more of it can be
 * given back; ends a walk. STORE-27. Whether there is anything to do is cheap to ask. */
bool store_tidy_is_wanted(struct store *s);
bool store_tidy_is_urgent(const struct store *s); /* Writers are about to wait for it. */
void store_tidy(struct store *s);
/* What the host says of itself: that it has, or has no, memory for parts of the arena that hold
 * nothing yet. While it has none, what would need them is refused (HOST_MEMORY). It has at first.
 */
void store_may_grow(struct store *s, bool may);
/* Before the store holds anything: no part of the arena is touched until `reserve` has returned
 * true for it. The arena must be whole spans. STORE-33. */
void store_reserve_with(struct store *s, bool (*reserve)(void *host, uint64_t off, uint64_t len),
                        void *host);

void store_stats(const struct store *s, struct store_stats *ret);

/* What the store has done so far, for tests. The searches of bursts are not counted. */
struct store_work {
    uint64_t searches;
    uint64_t chunks_opened; /* of values */
    uint64_t heads_opened;  /* apart from their values */
};
struct store_work store_work(const struct store *s);

/* How the simulator proves that it finds bugs; only it and tests call this. 0 in production. */
void store_plant(struct store *s, unsigned plants);

#endif
