// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_INDEX_H
#define TRUSTED_STORE_STORE_INDEX_H

/*
 * The ordered index of one shard: a B+tree in the enclave heap (STORE-1, STORE-2; store_node.h
 * draws a node). All leaves lie at one depth. Nodes that removals made small are joined with a
 * neighbour; without memory for that they stay, empty ones too. What a key is held with is changed
 * in its record.
 *
 * An insertion builds every node that it needs aside and links them with one write at the end, so
 * that running out of memory half-way leaves the tree as it was.
 */

#include "common/result.h"
#include "trusted/mem/heap.h"
#include "trusted/store/store_cache.h"
#include "trusted/store/store_finds.h"
#include "trusted/store/store_node.h"
#include "trusted/store/store_pager.h"
#include "trusted/store/store_record.h"
#include "trusted/store/store_sieve.h"
#include "trusted/wire/tag.h"

enum {
    /* A leaf is split beyond this size. */
    STORE_NODE_SOFT = 2048,
    /* An inner node is split beyond this size. */
    STORE_INNER_SOFT = 1024,
    /* Once some leaves are cold, a leaf is split beyond this size. */
    STORE_PAGE_SOFT = 1024,
    /* A node with few, long keys may grow to this size. */
    STORE_NODE_MAX = 4096,
    /* This many entries are few, in the sense of STORE_NODE_MAX. */
    STORE_NODE_ENTRIES = 16,
    STORE_DEPTH_MAX = 32,
    /* Bytes. Values, messages and the tables of changes and notes share the cache with it. */
    STORE_NEAR = 256 << 10,
    STORE_LEAF_MIN = HEAP_MOVABLE_MIN,
    STORE_HINT_KEY_MAX = 64, /* longer keys are looked up from the root again */
    /* This much of a value is prefetched; the hardware prefetcher does the rest. */
    STORE_PREFETCH_BYTES = 512,
};

/* From the root ([0]) to a leaf ([depth]): the node, and the entry before which the key belongs
 * (inner nodes: the number of separators not above the key). */
struct store_path {
    struct {
        struct store_node *node;
        uint32_t at;
    } level[STORE_DEPTH_MAX + 1];
};

/* The ends of a key, which are all of a key of up to 16 bytes. */
struct store_ends {
    uint64_t first, last;
};

/* What an announced lookup has asked the memory for, and reads in its next step. */
enum store_stage {
    STORE_STAGE_DONE = 0,
    STORE_STAGE_BUCKET,
    STORE_STAGE_CHILD,
    STORE_STAGE_NODE,
    STORE_STAGE_RECORD,
    STORE_STAGE_DESCRIPTOR,
    STORE_STAGE_PAGE,
};

/* A lookup that was announced, and how far its way is known. */
struct store_hint {
    struct store_ends ends;
    size_t key_len;
    struct store_node *parent; /* of the next node, and at last of the leaf; NULL: not known */
    uint32_t at;
    uint32_t entry;         /* a guess where the key stands in the leaf, checked before each use */
    struct store_hash hash; /* if `hashed` */
    enum store_stage stage;
    bool hashed;
    uint8_t key[STORE_HINT_KEY_MAX]; /* its beginning, if it is longer */
};

/* A ring: the seventeenth lookup of a run takes the place of the first. */
struct store_hints {
    uint32_t n;
    uint32_t announced; /* in this run */
    uint32_t under_way; /* a bit for each that has steps left */
    uint32_t next;      /* they come in the order in which they were announced, as a rule */
    uint32_t misses;    /* lookups since then that were not announced */
    uint32_t writes;    /* lookups in this run that were for a change */
    bool for_writes;
    struct store_hint hint[STORE_HINTS_MAX];
};

struct store_index {
    struct heap *heap;
    uint32_t root;
    uint32_t depth;         /* inner levels above the leaves */
    uint64_t bytes;         /* of heap that nodes and descriptors of cold leaves take */
    uint64_t near_bytes;    /* its share of STORE_NEAR */
    uint64_t reshapes;      /* It rises whenever a key comes or goes, or a node goes. */
    uint64_t saves;         /* It rises whenever a record changes. */
    struct store_path path; /* of the last seek; here, for on the stack it would be cleared first */
    struct store_hints hints;
    uint32_t inserted_at; /* where in its leaf the last new key went */
    uint32_t longest;     /* bytes of the longest value so far */
    bool lost;            /* the last call met a leaf that the host destroyed: see below */
    struct store_pager pager;
    struct store_cache cache; /* records in cold leaves */
};

/* It is larger than what a processor keeps near, in its second-level cache. */
static inline bool store_index_is_far(const struct store_index *x)
{
    return x->bytes > x->near_bytes || x->pager.cold > 0;
}

/*
 * A leaf that was paged out and does not open any more is lost, for good: what stood there is
 * unknown, which is not the same as absent. Every function below that finds nothing may have done
 * so because of that, and has set `lost` then. Seek and find load a cold leaf that is used again;
 * walks look at a copy of it and disturb nothing. A payload is good until the next call.
 */

/* ENCLAVE_MEMORY when the heap cannot hold one node. `arena` and `sealer` are borrowed, for cold
 * leaves; `reserve` bytes of the heap are not used for leaves. `key` is secret and random: for the
 * table of cached records. */
enum err store_index_init(struct store_index *x, struct heap *heap, struct store_arena *arena,
                          struct store_sealer *sealer, size_t reserve,
                          const uint8_t key[static SIPHASH_KEY_LEN]);
void store_index_fini(struct store_index *x);

/* Every record stands in a leaf in the enclave. */
static inline bool store_index_is_inside(const struct store_index *x)
{
    return (x->pager.cold | x->pager.lost) == 0;
}

/* A small index that has neither cold nor lost leaves takes a shortcut. */
static inline bool store_index_is_near(const struct store_index *x)
{
    return x->bytes <= x->near_bytes && store_index_is_inside(x);
}

/* The two halves of each of the next two functions. */
uint8_t *store_index_seek_near(struct store_index *x, struct bytes key);
const uint8_t *store_index_find_far(struct store_index *x, struct bytes key);
uint8_t *store_index_seek_far(struct store_index *x, struct bytes key, enum store_want want);

/* The payload of the key's entry, to read it, or NULL. */
static inline const uint8_t *store_index_find(struct store_index *x, struct bytes key)
{
    return store_index_is_near(x) ? store_index_seek_near(x, key) : store_index_find_far(x, key);
}

/* The payload of the key's entry, to change it, or NULL; remembers the way for an insertion.
 * `want`: STORE_USE, or STORE_KEEP for what changes the leaf's shape. */
static inline uint8_t *store_index_seek(struct store_index *x, struct bytes key,
                                        enum store_want want)
{
    uint8_t *payload =
        want == STORE_USE && store_index_is_near(x) ? store_index_seek_near(x, key) : NULL;

    return payload != NULL ? payload : store_index_seek_far(x, key, want);
}

/* The part of store_index_saved that keeps the cache and a cold leaf up to date. */
void store_index_saved_paged(struct store_index *x, struct bytes key, uint8_t *payload);

/* The record of `key` has changed at the payload that the last call, a seek or a step of a walk,
 * found. Needs no memory. The payload is void afterwards, but a walk goes on. */
static inline void store_index_saved(struct store_index *x, struct bytes key, uint8_t *payload)
{
    x->saves++;
    if ((x->cache.chunks_n | x->pager.cold) != 0) {
        store_index_saved_paged(x, key, payload);
    } else {
        x->pager.pinned[0]->dirty = 1;
    }
}

static inline void store_index_save(struct store_index *x, struct bytes key, uint8_t *payload,
                                    const struct store_record *r)
{
    memcpy(payload, r, sizeof(*r));
    store_index_saved(x, key, payload);
}

/* Lookups of n <= STORE_HINTS_MAX keys are about to come: the memory that they need is asked for,
 * cold leaves are opened, and the ways remembered. Changes nothing else. */
void store_index_prefetch(struct store_index *x, const struct bytes *keys, size_t n);
/* The lookups that are under way make a step each. That of `key` joins them, unless it is empty. */
void store_index_prefetch_next(struct store_index *x, struct bytes key);
/* One more turn of these lookups. The index is inside, and has not been reshaped since their
 * first turn. */
void store_index_find_more(struct store_index *x, struct store_finds *f);
/* Looks up n <= STORE_SIEVE_MAX keys, as store_index_find would. The index has inner nodes. */
void store_index_sift(struct store_index *x, struct store_sieve *s, const struct bytes *keys,
                      uint32_t n);
/* The values of the sifted keys are read in their order. This asks for those that key i, which is
 * next, is followed by. `asked` is the result of the call before, and 0 at first. */
uint32_t store_index_fetch_sifted(const struct store_index *x, const struct store_sieve *s,
                                  uint32_t i, uint32_t asked);
/* Pages leaves out until the heap's reserve is whole again, a bounded number of them. */
void store_index_balance(struct store_index *x);
/* False if that can wait. A paged index grows only slowly, so every 16th write looks. */
static inline bool store_index_may_be_short(const struct store_index *x)
{
    return heap_limit(x->heap) - heap_held(x->heap) < x->pager.reserve ||
           ((x->cache.chunks_n | x->pager.cold) != 0 && x->hints.writes % 16 == 0);
}
/* There is little memory left that more keys could take; `can_page`: the host's is not short. With
 * `most`, half as little. */
bool store_index_is_tight(const struct store_index *x, bool can_page, bool most);
/* In thousandths, how near a paged index is to that, in enclave memory. */
unsigned store_index_fill(const struct store_index *x);
/* The place in host memory of the leaf that a walk stands in, and its length; NULL: it has none. */
uint32_t *store_index_page_here(const struct store_index *x, uint32_t *ret_len);
/* For heap_set_owner. A walk goes on where it was. */
bool store_index_evict(void *index, void *block, size_t n);
/* Adds the key that the last call, a store_index_seek, did not find. ENCLAVE_MEMORY: nothing
 * changed. LOST: likewise, its leaf was needed inside and did not open. */
enum err store_index_insert(struct store_index *x, struct bytes key,
                            const struct store_record *record);
/* Removes the entry of `key` that the last call, a store_index_seek, found. Needs no memory, but
 * may leave more nodes than necessary without. */
void store_index_remove(struct store_index *x, struct bytes key);
/* A walk in order over the entries, by the path of the last seek: any seek or change ends it. */

/* The payload of the first entry >= from, or, backwards, of the last one < from (an empty `from` is
 * then above all keys); NULL: there is none. `from` may be longer than a key. */
uint8_t *store_index_walk(struct store_index *x, struct bytes from, bool backwards);
/* The next entry in that direction; NULL at the end. */
uint8_t *store_index_step(struct store_index *x, bool backwards);
/* The payload of the entry that the walk stands at. */
uint8_t *store_index_here(const struct store_index *x);
/* Writes the key that the walk stands at to `to`, which has STORE_KEY_MAX bytes of room. */
size_t store_index_key(struct store_index *x, uint8_t *to);

#endif
