// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_CORE_H
#define TRUSTED_STORE_STORE_CORE_H

/* What a store is made of; for this folder. */

#include "common/check.h"
#include "common/plant.h"
#include "common/siphash.h"
#include "trusted/store/arena/store_arena.h"
#include "trusted/store/store_changes.h"
#include "trusted/store/store_count.h"
#include "trusted/store/store_holds.h"
#include "trusted/store/store_index.h"
#include "trusted/store/store_markers.h"
#include "trusted/store/store_names.h"
#include "trusted/store/store_seal.h"
#include "trusted/store/store_tidy.h"
#include "trusted/wire/key_slot.h"
#include "trusted/wire/paged_value.h"

/* STORE-40: the rules for one message ask about their key many times. So the store remembers what
 * it has found out about the key that was used last. */
struct store_last_key {
    const struct store *store;
    size_t key_len;
    bool has_result;
    bool is_found;
    uint64_t reshapes, saves; /* of the index, when it was searched */
    struct store_record record;
    uint8_t *payload; /* NULL, or where the record stands in `leaf` until the next reshape */
    struct store_node *leaf;
    uint8_t key[STORE_KEY_MAX];
};

/* What a store and its parts share. */
struct store_core {
    struct store_sealer sealer; /* first: the most aligned */
    struct store_index index;
    struct store_arena arena;
    struct store_tidier tidier;
    bool (*allows)(void *ctx, const struct store_write *w); /* may be NULL */
    void *allows_ctx;
    struct partitioning partitioning; /* all zero while markers are off */
    uint64_t garbage_bytes;
    /* LOG-9. The arena's limit is `limit_bytes` less what is still free of `log_reserve`. */
    uint64_t limit_bytes, log_reserve, log_share, log_bytes;
    uint64_t log_uncharged; /* the part of `log_bytes` that lies within the reserve */
    size_t tallies_n;       /* of prefixes, in all parts */
    struct store_holders holders;
    struct store_changes changes;
    uint64_t hold_secret;
    uint64_t searches; /* Tests count these. */
    struct store_last_key last;
};

/* The counters of the keys that begin with a prefix (STORE-38). */
struct store_tally {
    struct store_tally *next;
    struct bytes prefix;
    struct count_answer counts;
    uint8_t database; /* The walk has counted the databases below it, and its keys below `at`. */
    uint16_t at_n;
    uint8_t *at; /* KEY_MAX bytes; NULL if it has never needed a walk */
};

struct store_slice {
    struct store *base; /* counts the keys of all its slices */
    struct slot_range slots;
    uint16_t shed_len;
    uint8_t shed_key[BOUND_MAX]; /* where store_shed goes on */
    uint8_t count_key[KEY_MAX];  /* `at` of its tally */
};

struct store {
    struct store_core *core;
    struct store_index *index; /* in *core, like the next two */
    struct store_sealer *sealer;
    struct store_arena *arena;
    struct heap *heap;
    uint64_t keys, tombstones, txn_records, value_bytes, damaged, integrity_failures, repairs;
    uint64_t internal_keys;
    void (*changed)(void *ctx, const struct store_change *c); /* may be NULL */
    void *changed_ctx;
    void (*changing)(void *ctx, struct bytes key, const struct tag *tag); /* may be NULL */
    void *changing_ctx;
    uint64_t greatest_ts; /* of all tags that were ever applied */
    uint64_t key_bytes;
    struct hash_table holds;   /* store_holds.h */
    struct store_slice *slice; /* NULL: it is none */
    uint32_t sliced_slots;     /* of all its slices */
    unsigned plants;
    bool is_finished; /* It stays only for its slices. */
    bool owns;        /* the core is ours */
    bool is_part;
    uint8_t part;                   /* first byte of all our keys in the index */
    uint8_t key[STORE_KEY_MAX + 1]; /* a key or bound with that byte; see store_in_index */
    struct store_tally tally;       /* of all keys; those of prefixes follow it */
};

/* store_count.c. The arguments are `value` of a key's record, or STORE_TOMBSTONE if it has none. */
void store_count_change(struct store *s, struct bytes key, uint32_t old_value, uint32_t new_value);
void store_count_fini(struct store *s);

/* store_memory.c. `by` is 1 when a block of the access log is stored, and -1 when it is removed. */
void store_count_log_block(struct store *s, uint32_t value_len, uint64_t by);

/* store_slice.c: what store_fini, store_stats and store_shed do for a slice. */
void store_slice_fini(struct store *s);
void store_slice_stats(const struct store *s, struct store_stats *ret);
bool store_slice_shed(struct store *s, uint32_t most);
/* store_walk_next, for keys of any slot. */
enum err store_walk_any(struct store *s, struct store_walk *w);
/* Removes a key as the index knows it, whatever it is held with. False: its page is lost. */
bool store_forget(struct store *s, struct bytes key);

/* The objects whose roots a write removes. Unused ids are 0. */
struct store_orphans {
    uint64_t ids[PAGED_ROOTS_MAX], bytes[PAGED_ROOTS_MAX];
};

/* store_markers.c. The first runs before such a write and may page the index out. The second runs
 * after it. */
void store_find_orphans(struct store *s, const struct store_write *w, uint32_t old_len,
                        struct store_orphans *ret);
void store_mark_orphans(struct store *s, const struct store_write *w,
                        const struct store_orphans *orphans);
/* After a write that stores or replaces a root with a deadline. */
void store_index_deadline(struct store *s, const struct store_write *w, uint64_t deadline);

static inline struct store *store_counter(struct store *s)
{
    return s->slice == NULL ? s : s->slice->base;
}

/* STORE-21: how the index knows the key. Good until the next call. */
static inline struct bytes store_in_index(struct store *s, struct bytes key)
{
    if (!s->is_part) {
        return key;
    }
    CHECK(key.n < sizeof(s->key));
    s->key[0] = s->part;
    if (key.n > 0) {
        memcpy(s->key + 1, key.p, key.n);
    }
    return (struct bytes){s->key, key.n + 1};
}

/* store_last_key.c. The first two search the index, unless the key is the remembered one. The first
 * remembers its key, and returns false if that has no record. The second is store_index_seek with
 * STORE_USE. */
bool store_find_record(struct store *s, struct bytes key, struct store_record *ret);
uint8_t *store_seek_again(struct store *s, struct bytes key);
/* Whether this is the remembered key. Any other is forgotten. */
bool store_keep_last_key(struct store *s, struct bytes key);
/* Remembers what the last search of the index has found, or a current copy of a key's record. */
void store_note_payload(struct store *s, struct bytes key, const uint8_t *payload);
void store_note_record(struct store *s, struct bytes key, const struct store_record *r);

static inline bool store_is_last_key(struct store *s, struct bytes key)
{
    return __builtin_expect(s->core->last.has_result, 0) && store_keep_last_key(s, key);
}

/* store_find_record for a plain get, which does not need its key again. */
static ALWAYS_INLINE bool store_find_record_once(struct store *s, struct bytes key,
                                                 struct store_record *ret)
{
    const uint8_t *payload;

    if (store_is_last_key(s, key)) {
        const bool is_found = store_find_record(s, key, &s->core->last.record);

        *ret = s->core->last.record; /* This lets the caller keep its record in registers. */
        return is_found;
    }
    s->core->searches++;
    payload = store_index_find(s->index, store_in_index(s, key));
    if (payload == NULL) {
        return false;
    }
    *ret = store_record_load(payload);
    return true;
}

static ALWAYS_INLINE uint8_t *store_seek(struct store *s, struct bytes key)
{
    if (store_is_last_key(s, key)) {
        return store_seek_again(s, key);
    }
    s->core->searches++;
    return store_index_seek(s->index, store_in_index(s, key), STORE_USE);
}

static inline struct tag store_tag_of(const struct store_record *r)
{
    return (struct tag){.ts = r->ts, .writer = r->writer, .rmwc = r->rmwc};
}

static inline struct store_binding store_binding_of(const struct store_record *r, struct bytes key)
{
    return (struct store_binding){.tag = store_tag_of(r),
                                  .key = key,
                                  .value_len = store_record_len(r),
                                  .copies_head = (r->value & STORE_HEADED) != 0 &&
                                                 !store_record_is_lasting(r) &&
                                                 store_record_len(r) > STORE_SHORT_MAX};
}

/* Returns the address of the record's value, and completes its binding. */
static inline uint8_t *store_locate(const struct store *s, const struct store_record *r,
                                    struct store_binding *b)
{
    return store_arena_locate(s->arena, store_record_place(r), &b->extents);
}

static inline struct store_entry store_entry_of(const struct store_record *r)
{
    return (struct store_entry){
        .tag = store_tag_of(r),
        .tombstone = r->value == STORE_TOMBSTONE,
        .headed = (r->value & STORE_HEADED) != 0,
        .damaged = (r->value & STORE_DAMAGED) != 0,
        .value_len = store_record_len(r),
    };
}

/* store_head.c: store_seal_get for a value with a head and one chunk, which stays open. */
enum err store_open_headed(struct store *s, struct store_record r, struct bytes key,
                           struct mbytes to);
/* The bytes of a value with a head, up to STORE_CHUNK, until the next call on the store. It fails
 * as store_head does. */
enum err store_first_chunk(struct store *s, struct bytes key, enum hold_rule holds,
                           struct bytes *ret);

/* Returns the bits with which a record stands for this head, or 0 if it cannot (STORE-41). */
uint32_t store_lasting_bits(const uint8_t head[static VALUE_HEAD_LEN], size_t value_len);
/* The head of a record that has one and is not damaged. INTEGRITY: the damage is not marked yet. */
enum err store_open_head(struct store *s, const struct store_record *r, struct bytes key,
                         struct value_head *ret);

/* The value stays open only if its key may be the remembered one. */
static inline enum err store_open_value(struct store *s, const struct store_record *r,
                                        struct bytes key, struct mbytes to)
{
    const uint32_t len = store_record_len(r);

    if (s->core->last.has_result && (r->value & STORE_HEADED) != 0 && len <= STORE_CHUNK) {
        return store_open_headed(s, *r, key, to);
    }
    struct store_binding binding = {.tag = store_tag_of(r), .key = key, .value_len = len};
    const uint8_t *sealed = store_locate(s, r, &binding);

    return store_seal_get(s->sealer, &binding, store_padded(len), sealed, to);
}

/* INTEGRITY when what the host holds does not open, or did not once. */
static inline enum err store_read_value(struct store *s, const struct store_record *r,
                                        struct bytes key, struct mbytes to, struct store_entry *ret)
{
    uint32_t len = store_record_len(r);

    *ret = store_entry_of(r);
    if (len > to.n) {
        return ERR_TOO_BIG;
    }
    if (len == 0) {
        return OK;
    }
    if (!store_record_is_outside(r)) {
        memcpy(to.p, &r->place, len);
        return OK;
    }
    if ((r->value & STORE_DAMAGED) != 0) {
        memset(to.p, 0, len);
        return ERR_INTEGRITY;
    }
    if (store_open_value(s, r, key, to) != OK && !planted(s->plants, STORE_PLANT_TRUSTING)) {
        ret->damaged = true;
        return ERR_INTEGRITY;
    }
    return OK;
}

/* store_holds.c: a hash of 61 bits under a secret of the store. */
uint64_t store_hash_key(const struct store *s, struct bytes key);

/* CHK-1: a read would now show something else of the key, or another timer. */
static inline void store_note_change(struct store *s, struct bytes key)
{
    if (s->core->changes.ring != nullptr) {
        store_record_change(s, key);
    }
}

/* CHK-12: a check of a prefix shows the key as unknown while it is held, and again afterwards. */
static inline void store_note_hold(struct store *s, const struct store_hold *h)
{
    if (s->core->changes.names != nullptr && h->writes &&
        !planted(s->plants, STORE_PLANT_HOLDS_UNNAMED)) {
        store_record_name(s, h->key);
    }
}

/* STG-4 */
static inline bool store_is_held(const struct store *s, struct bytes key, bool is_write,
                                 enum hold_rule holds)
{
    return __builtin_expect(s->holds.n != 0, 0) && holds == HOLDS_RESPECTED &&
           store_holder(s, key, is_write) != 0;
}

/* Why the index has found nothing. STORE-18: what is lost is not absent. */
static inline enum err store_missing(const struct store *s)
{
    return s->index->lost ? ERR_LOST : ERR_NOT_FOUND;
}

/* STORE-10: what failed once stays refused, whatever the host puts there later. */
static inline void store_mark_damaged(struct store *s, struct bytes key, uint8_t *payload,
                                      const struct store_record *r)
{
    struct store_record damaged = *r;

    damaged.value |= STORE_DAMAGED;
    store_index_save(s->index, store_in_index(s, key), payload, &damaged);
    store_counter(s)->damaged++;
    s->integrity_failures++;
}

#endif
