// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_cache.h"

#include "common/check.h"
#include "common/prefetch.h"
#include "trusted/store/store_ref.h"

/*
 * Which entries stay: each hit raises an entry's counter. What comes to a full bucket looks at one
 * entry, the next in turn: at zero that one goes, else it is lowered and the newcomer turned away.
 * So an entry stays that is used more than once in six arrivals, and a key that is used once
 * displaces none that is used often.
 */

enum {
    HOT_MAX = 15,
    LOAN_HEAT = 2, /* Displacing a loan costs the sealing of a page, so it stays longer. */
    BUCKETS = STORE_CACHE_CHUNK / 256,
    LINE = 64,
};

struct store_bucket {
    uint8_t mark[8]; /* of the entry's hash; 0: nothing there. The last two are not entries */
    uint8_t hot[STORE_CACHE_WAYS];
    uint8_t hand;
    uint8_t spare;
    struct store_cached e[STORE_CACHE_WAYS];
};
_Static_assert(sizeof(struct store_bucket) == 256 && sizeof(struct store_cached) == 40,
               "four lines");

struct slot {
    struct store_bucket *bucket;
    struct store_hash hash;
    uint8_t mark;
};

void store_cache_init(struct store_cache *c, struct heap *heap,
                      const uint8_t key[static SIPHASH_KEY_LEN])
{
    *c = (struct store_cache){
        .heap = heap,
        .chunks_max = (uint32_t)(heap_limit(heap) / STORE_CACHE_CHUNK + 1),
    };
    memcpy(c->key, key, sizeof(c->key));
}

void store_cache_fini(struct store_cache *c)
{
    while (c->chunks_n > 0) {
        store_cache_shrink(c, NULL);
    }
}

/* The greatest power of two that is not above n. */
static uint32_t power_below(uint32_t n)
{
    return UINT32_C(1) << (31U - (uint32_t)__builtin_clz(n));
}

/* Linear hashing (Litwin, VLDB '80): chunks beyond the last power of two took half of what was
 * their sibling's. */
static uint32_t chunk_of(const struct store_cache *c, uint64_t hash)
{
    uint32_t half = power_below(c->chunks_n);
    uint32_t i = (uint32_t)hash & (2 * half - 1);

    return i < c->chunks_n ? i : i & (half - 1);
}

static struct store_bucket *bucket_at(const struct store_cache *c, uint32_t chunk, uint64_t hash)
{
    struct store_bucket *buckets = store_deref(c->heap, c->chunks[chunk]);

    return &buckets[hash >> 40 & (BUCKETS - 1)];
}

void store_cache_hash(const struct store_cache *c, struct bytes key, struct store_hash *ret)
{
    siphash_wide(c->key, key, ret->h);
}

static inline uint8_t mark_of(const struct store_hash *key)
{
    return (uint8_t)(key->h[0] >> 56 | 0x80);
}

static inline __attribute__((always_inline)) struct slot slot_of(const struct store_cache *c,
                                                                 const struct store_hash *key)
{
    return (struct slot){
        .bucket = bucket_at(c, chunk_of(c, key->h[0]), key->h[0]),
        .hash = *key,
        .mark = mark_of(key),
    };
}

/* The top bit of each byte whose entry has this mark. All are compared in one word, because a
 * loop over them would end in a branch that cannot be predicted. */
static inline uint64_t candidates(const struct store_bucket *b, uint8_t mark)
{
    const uint64_t ones = UINT64_C(0x0101010101010101), low = 0x7f * ones;
    uint64_t marks;

    memcpy(&marks, b->mark, sizeof(marks));
    marks ^= mark * ones;
    return ~(((marks & low) + low) | marks | low);
}

/* The entry's number, or STORE_CACHE_WAYS. */
static inline unsigned search(const struct slot *s)
{
    for (uint64_t left = candidates(s->bucket, s->mark); left != 0; left &= left - 1) {
        unsigned i = (unsigned)__builtin_ctzll(left) / 8;

        if (store_cached_is(&s->bucket->e[i], &s->hash)) {
            return i;
        }
    }
    return STORE_CACHE_WAYS;
}

struct store_cached *store_cache_get(struct store_cache *c, const struct store_hash *key)
{
    if (c->chunks_n == 0) {
        return NULL;
    }
    struct slot s = slot_of(c, key);
    unsigned i = search(&s);

    if (i == STORE_CACHE_WAYS) {
        return NULL;
    }
    if (s.bucket->hot[i] < HOT_MAX) {
        s.bucket->hot[i]++;
    }
    c->hits++;
    return &s.bucket->e[i];
}

void store_probe_begin(const struct store_cache *c, struct store_probe *p)
{
    p->bucket = slot_of(c, &p->hash).bucket;
}

/* Without a candidate it is the entry that store_cache_put would look at. */
void store_probe_choose(struct store_probe *p)
{
    const struct store_bucket *b = p->bucket;
    const uint64_t marked = candidates(b, mark_of(&p->hash));

    p->is_marked = marked != 0;
    p->way = p->is_marked ? (uint8_t)(__builtin_ctzll(marked) / 8) : b->hand;
    prefetch(&b->e[p->way], sizeof(b->e[0]));
}

/* Whether a key is known cannot be predicted, so this has no branch. */
bool store_probe_end(struct store_cache *c, const struct store_probe *p, struct store_record *ret)
{
    const struct store_cached *e = &p->bucket->e[p->way];
    uint8_t *hot = &p->bucket->hot[p->way];
    const unsigned hit = (unsigned)p->is_marked & (unsigned)(e->hash_high == p->hash.h[1]) &
                         (unsigned)(e->hash_low == (uint32_t)p->hash.h[0]);

    *ret = e->record;
    *hot = (uint8_t)(*hot + (hit & (unsigned)(*hot < HOT_MAX)));
    c->hits += hit;
    return hit != 0;
}

struct store_cached *store_cache_find(const struct store_cache *c, const struct store_hash *key)
{
    if (c->chunks_n == 0) {
        return NULL;
    }
    struct slot s = slot_of(c, key);
    unsigned i = search(&s);

    return i == STORE_CACHE_WAYS ? NULL : &s.bucket->e[i];
}

void store_cache_lend(struct store_cache *c, struct store_cached *e, const struct store_hash *key,
                      uint32_t lender)
{
    struct store_bucket *b = slot_of(c, key).bucket;
    uint8_t *hot = &b->hot[e - b->e];

    *hot = *hot + LOAN_HEAT < HOT_MAX ? *hot + LOAN_HEAT : HOT_MAX;
    e->lender = lender;
    c->loans++;
}

void store_cache_fetch(const struct store_cache *c, const struct store_hash *key)
{
    struct slot s = slot_of(c, key);

    for (size_t i = 0; i < sizeof(struct store_bucket); i += LINE) {
        __builtin_prefetch((uint8_t *)s.bucket + i);
    }
}

static void fill(struct store_bucket *b, unsigned i, const struct slot *s,
                 const struct store_record *r)
{
    b->mark[i] = s->mark;
    b->hot[i] = 0;
    b->e[i] = (struct store_cached){
        .hash_high = s->hash.h[1], .hash_low = (uint32_t)s->hash.h[0], .record = *r};
}

bool store_cache_put(struct store_cache *c, const struct store_hash *key,
                     const struct store_record *r, struct store_cached *ret_loan)
{
    if (c->chunks_n == 0) {
        c->turned_away++;
        return false;
    }
    struct slot s = slot_of(c, key);
    struct store_bucket *b = s.bucket;
    unsigned i;

    for (i = 0; i < STORE_CACHE_WAYS; i++) {
        if (b->mark[i] == 0) {
            fill(b, i, &s, r);
            return false;
        }
    }
    c->turned_away++;
    i = b->hand;
    b->hand = (uint8_t)((i + 1) % STORE_CACHE_WAYS);
    if (b->hot[i] > 0) {
        b->hot[i]--;
        return false;
    }
    *ret_loan = b->e[i];
    fill(b, i, &s, r);
    return ret_loan->lender != 0;
}

void store_cache_changed(struct store_cache *c, const struct store_hash *key,
                         const struct store_record *r)
{
    if (c->chunks_n == 0) {
        return;
    }
    struct slot s = slot_of(c, key);
    unsigned i = search(&s);

    if (i == STORE_CACHE_WAYS) {
        return;
    }
    if (r != NULL) {
        s.bucket->e[i].record = *r;
    } else {
        store_cache_end_loan(c, &s.bucket->e[i]);
        s.bucket->mark[i] = 0;
    }
}

struct store_cached *store_cache_next_loan(const struct store_cache *c, uint32_t *cursor)
{
    struct store_bucket *buckets = store_deref(c->heap, c->chunks[c->chunks_n - 1]);

    while (c->loans != 0 && *cursor < BUCKETS * STORE_CACHE_WAYS) {
        struct store_bucket *b = &buckets[*cursor / STORE_CACHE_WAYS];
        unsigned i = (*cursor)++ % STORE_CACHE_WAYS;

        if (b->mark[i] != 0 && b->e[i].lender != 0) {
            return &b->e[i];
        }
    }
    return NULL;
}

/* What belongs into the new chunk moves there. Were it left behind, it would be found again, and
 * be old, when the new chunk goes. */
static void divide(struct store_cache *c, uint32_t from, uint32_t to)
{
    struct store_bucket *buckets = store_deref(c->heap, c->chunks[from]);
    struct store_bucket *others = store_deref(c->heap, c->chunks[to]);

    for (uint32_t at = 0; at < BUCKETS; at++) {
        struct store_bucket *b = &buckets[at];

        for (unsigned i = 0; i < STORE_CACHE_WAYS; i++) {
            if (b->mark[i] != 0 && chunk_of(c, b->e[i].hash_low) != from) {
                struct store_bucket *other = &others[at];

                other->mark[i] = b->mark[i];
                other->hot[i] = b->hot[i];
                other->e[i] = b->e[i];
                b->mark[i] = 0;
            }
        }
    }
}

bool store_cache_grow(struct store_cache *c, size_t spare)
{
    uint32_t n = c->chunks_n;
    void *chunk = n == c->chunks_max ? NULL : heap_alloc_movable(c->heap, STORE_CACHE_CHUNK, spare);

    if (chunk != NULL && n == 0) {
        c->chunks = heap_alloc_own(c->heap, c->chunks_max * sizeof(*c->chunks));
    }
    if (chunk == NULL || c->chunks == NULL) {
        heap_free(c->heap, chunk, STORE_CACHE_CHUNK);
        return false;
    }
    memset(chunk, 0, STORE_CACHE_CHUNK);
    c->chunks[n] = store_ref(c->heap, chunk);
    c->chunks_n++;
    c->turned_away = 0;
    if (n > 0) {
        divide(c, n - power_below(n), n);
    }
    return true;
}

void store_cache_shrink(struct store_cache *c, void *chunk)
{
    CHECK(c->chunks_n > 0);
    c->chunks_n--;
    void *last = store_deref(c->heap, c->chunks[c->chunks_n]);

    if (chunk != NULL && chunk != last) {
        uint32_t i = 0;

        while (store_deref(c->heap, c->chunks[i]) != chunk) {
            i++;
            CHECK(i < c->chunks_n);
        }
        memcpy(last, chunk, STORE_CACHE_CHUNK);
        c->chunks[i] = c->chunks[c->chunks_n];
    }
    heap_free(c->heap, chunk != NULL ? chunk : last, STORE_CACHE_CHUNK);
    if (c->chunks_n == 0) {
        heap_free(c->heap, c->chunks, c->chunks_max * sizeof(*c->chunks));
        c->chunks = NULL;
    }
}

size_t store_cache_bytes(const struct store_cache *c)
{
    return c->chunks == NULL
               ? 0
               : (size_t)c->chunks_n * STORE_CACHE_CHUNK + c->chunks_max * sizeof(*c->chunks);
}
