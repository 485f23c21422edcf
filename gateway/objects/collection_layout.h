// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_COLLECTION_LAYOUT_H
#define GATEWAY_OBJECTS_COLLECTION_LAYOUT_H

/*
 * How hashes, sets and sorted sets lie in an object. This is a stored format. Pure.
 *
 *   tree      kind        key                   value
 *   BY_NAME   hash        position, field       arrival, value
 *             set         position, member      arrival
 *             sorted set  position, member      score
 *   BY_SCORE  sorted set  score, member         nothing
 *   BY_DEADLINE  hash     deadline, field       nothing
 *
 * A position is a hash of the name, in 6 bytes. It is the cursor of a scan, which therefore needs
 * no state. A score has 8 bytes that sort as the numbers do. An arrival is a varint that orders the
 * elements of a small collection as they were added; the meta data hold the latest one.
 *
 * HFE-1: the value of a field that expires begins with 0x80 0x00, which no arrival does, and its
 * deadline as a varint. While a hash has such a field, its meta data are the earliest deadline
 * and the latest arrival, both as u64, and a zero byte.
 */

#include "client/avocado.h"
#include "gateway/objects/object.h"
#include "gateway/resp/buffer.h"
#include "trusted/wire/root_format.h"

enum { BY_NAME, BY_SCORE, BY_DEADLINE = ROOT_DEADLINE_TREE };
enum { HASH_META_LEN = ROOT_DEADLINE_META_LEN };
/* Up to this size a hash or set knows the order of arrival. */
enum { COLLECTION_SMALL = 512 };
/* Fetching a whole tree pays once a lookup is expected for each so many entries. */
enum { ENTRIES_PER_LOOKUP = 64 };

struct collection {
    struct object *object; /* NULL: a missing key, which is empty and must not be changed */
    enum avo_kind kind;    /* AVO_HASH, AVO_SET or AVO_ZSET */
    struct memory *memory; /* for long names; nothing stays allocated */
    /* HFE-3: fields whose deadline is not after this date are hidden. They keep their ranks, so
     * walks still return them. 0: none is hidden. */
    int64_t hidden_until_ms;
};

struct element {
    struct bytes name;   /* the field or member */
    struct bytes value;  /* in a hash */
    double score;        /* in a sorted set, never NaN; 1 in a set */
    uint64_t arrival;    /* only read */
    uint64_t position;   /* only read, and only in the order of positions */
    int64_t deadline_ms; /* of a field, in Unix time; 0: it does not expire */
};

static inline bool field_is_due(const struct element *e, int64_t date_ms)
{
    return e->deadline_ms != 0 && e->deadline_ms <= date_ms;
}

/* The number of ranks. */
uint64_t collection_count(const struct collection *s);
uint64_t collection_count_visible(const struct collection *s);
/* Moves the elements that are not hidden to the front, and returns their number. */
size_t collection_keep_visible(const struct collection *s, struct element *at, size_t n);
/* About what its root and pages take. */
uint64_t collection_bytes(const struct collection *s);
/* Whether it has few and short enough elements to be listed in the order of their arrival. */
bool collection_is_small(const struct collection *s);
/* These three treat a hidden field as missing. `ret` may be NULL. */
bool collection_find(const struct collection *s, struct bytes name, struct element *ret);
/* True: the name is new. */
bool collection_put(const struct collection *s, const struct element *e);
/* True: the name was there. */
bool collection_remove(const struct collection *s, struct bytes name);

/* Ranks count by score in a sorted set, and by position otherwise. False: there is none. */
bool collection_at(const struct collection *s, uint64_t rank, struct element *ret);
void collection_prefetch(const struct collection *s, uint64_t rank, uint64_t n);
void collection_remove_range(const struct collection *s, uint64_t rank, uint64_t n);

/* ---- walking, a block of elements at a time ---- */

struct collection_walk {
    struct tree_walk entries;
    enum avo_kind kind;
};

/* tree_walk_begin for these ranks. */
void collection_walk_begin(struct collection_walk *w, const struct collection *s, uint64_t rank,
                           uint64_t n, unsigned flags);
/* The same in the order of positions. */
void position_walk_begin(struct collection_walk *w, const struct collection *s, uint64_t rank,
                         uint64_t n, unsigned flags);
/* Returns how many elements it has read: up to TREE_WALK_BLOCK, and 0 at the end. */
size_t collection_walk_next(struct collection_walk *w, struct element *ret);

/* ---- in the order of positions, for every kind ---- */

enum { POSITION_BYTES = 6 };

/* Below 2^48, by FNV-1a. Names that collide on purpose only lengthen one step of a scan. */
static inline uint64_t name_position(struct bytes name)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);

    for (size_t i = 0; i < name.n; i++) {
        hash = (hash ^ name.p[i]) * UINT64_C(0x100000001b3);
    }
    return (hash ^ hash >> 32) * UINT64_C(0x9e3779b97f4a7c15) >> (64 - 8 * POSITION_BYTES);
}

/* The number of elements with a lower position. */
uint64_t position_rank(const struct collection *s, uint64_t position);
/* Fetches the pages together in which n names will be looked up. */
typedef struct bytes name_source(const void *arg, uint64_t i);
void collection_expect(const struct collection *s, uint64_t n, name_source *name_at,
                       const void *arg);

/* ---- for building whole trees ---- */

/* The element's entry in a tree. Its bytes replace those of `room`. False: out of memory. */
bool collection_encode(enum avo_kind kind, unsigned tree, const struct element *e,
                       struct buffer *room, struct entry *ret);
struct element collection_decode(enum avo_kind kind, unsigned tree, struct entry entry);

/* ---- hashes ---- */

/* The earliest deadline of a field, or 0. It reads no page. */
int64_t hash_next_deadline(const struct collection *s);
/* The number of fields whose deadline is not after this time. */
uint64_t hash_count_due(const struct collection *s, int64_t now_ms);
void hash_remove_earliest(const struct collection *s, uint64_t n);
/* The meta data of a hash that has fields with deadlines. */
struct bytes hash_meta(int64_t next_deadline_ms, uint64_t latest_arrival,
                       uint8_t to[static HASH_META_LEN]);

/* ---- sorted sets ---- */

/* The number of members that come before this one, which need not exist. */
uint64_t zset_rank(const struct collection *s, double score, struct bytes member);
/* The number of members whose score is lower, or with `or_equal` not higher. */
uint64_t zset_rank_of_score(const struct collection *s, double score, bool or_equal);

#endif
