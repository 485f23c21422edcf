// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_SEQUENCE_LAYOUT_H
#define GATEWAY_OBJECTS_SEQUENCE_LAYOUT_H

/*
 * How lists and streams lie in an object (object.h). Numbers in keys are big-endian, so that they
 * sort; all others are little-endian. What a damaged entry lacks reads as zero. Pure.
 *
 * A list is one tree without keys, from left to right.
 *
 *   tree of a stream   key                    value
 *   ENTRIES            id                     fields and values in turn, each behind its length
 *   GROUPS             name                   group number, last delivered id, entries read
 *   CONSUMERS          group number, name     consumer number, time seen, time active
 *   PENDING            group number, id       time of delivery, deliveries, the consumer's name
 *   OWNED              consumer number, id    nothing; it is the index of PENDING by consumer
 *
 * Its meta data: last id, highest deleted id, entries ever added, and the last number given out.
 * XSETID skips 2^32 numbers, and a new stream or a copy a random multiple of that, so that WATCH
 * notices them.
 */

#include "common/siphash.h"
#include "gateway/objects/object.h"
#include "gateway/resp/buffer.h"

enum { LIST_ELEMENTS };
enum { STREAM_ENTRIES, STREAM_GROUPS, STREAM_CONSUMERS, STREAM_PENDING, STREAM_OWNED };

static inline void list_append(struct object *o, struct bytes element)
{
    tree_insert_at(o, LIST_ELEMENTS, tree_count(o, LIST_ELEMENTS), element);
}

struct stream_id {
    uint64_t ms, seq;
};

static inline int stream_id_compare(struct stream_id a, struct stream_id b)
{
    return a.ms != b.ms ? (a.ms > b.ms) - (a.ms < b.ms) : (a.seq > b.seq) - (a.seq < b.seq);
}

/* An open stream. Whoever changes one of the last four members calls stream_save. */
struct stream {
    struct object *object;
    struct memory
        *memory; /* for keys and values while they are built; the caller checks `failed` */
    struct stream_id last_id, max_deleted_id;
    uint64_t entries_added, numbers;
};

struct stream_entry {
    struct stream_id id;
    size_t words_n;     /* fields and values together; even */
    struct bytes words; /* for stream_next_word */
};

struct stream_group {
    struct bytes name;
    uint64_t number; /* 0: a new group */
    struct stream_id last_id;
    int64_t entries_read; /* -1: unknown */
};

struct stream_consumer {
    struct bytes name;
    uint64_t number;            /* 0: a new consumer */
    int64_t seen_ms, active_ms; /* Unix time; -1: never active */
};

/* An entry that was delivered and not acknowledged. */
struct stream_pending {
    struct stream_id id;
    int64_t delivered_ms;
    uint64_t deliveries;
    struct bytes consumer;
};

/* The ranks [first, end) of a tree. */
struct ranks {
    uint64_t first, end;
};

struct stream stream_open(struct object *o, struct memory *m);
/* Changes the fingerprint of a stream that is new at its key. */
void stream_renew_identity(struct stream *s, uint32_t random);
void stream_save(const struct stream *s);
/* For XSETID, after which the counters alone no longer identify the entries. It saves. */
void stream_note_counters_set(struct stream *s);
/* A keyed hash that changes with the entries of a stream, but not with its groups (GW-33). It reads
 * no page, and is never 0. */
uint64_t stream_fingerprint(struct object *o, const uint8_t key[static SIPHASH_KEY_LEN]);

/* Functions that return bool return false if there is no such thing. */

/* ---- entries ---- */

/* The entry as its tree holds it. Its bytes lie in `room`, which must be empty. */
struct entry stream_encode_entry(struct stream_id id, const struct bytes *words, size_t n,
                                 struct buffer *room);
struct stream_entry stream_decode_entry(struct entry e);
/* Stores an entry, and leaves the meta data as it is. */
void stream_put_entry(struct stream *s, struct stream_id id, const struct bytes *words, size_t n);
/* The same for an id above all others. It reads no page. */
void stream_append_entry(struct stream *s, struct stream_id id, const struct bytes *words,
                         size_t n);
bool stream_remove_entry(struct stream *s, struct stream_id id);
bool stream_find_entry(struct stream *s, struct stream_id id, struct stream_entry *ret);
bool stream_entry_at(struct stream *s, uint64_t rank, struct stream_entry *ret);
/* May be called words_n times. */
struct bytes stream_next_word(struct stream_entry *e);
/* The number of entries with lower ids. */
uint64_t stream_entries_below(struct stream *s, struct stream_id id);

/* ---- groups, by name ---- */

/* Gives a new group its number. */
void stream_put_group(struct stream *s, struct stream_group *g);
bool stream_find_group(struct stream *s, struct bytes name, struct stream_group *ret);
bool stream_group_at(struct stream *s, uint64_t rank, struct stream_group *ret);
/* With its consumers and pending entries. */
void stream_remove_group(struct stream *s, const struct stream_group *g);

/* All entries of a group in CONSUMERS or PENDING, or of a consumer in OWNED. */
struct ranks stream_ranks(struct stream *s, unsigned tree, uint64_t number);
/* Those of them in PENDING or OWNED whose ids are not below `from`. */
struct ranks stream_ranks_from(struct stream *s, unsigned tree, uint64_t number,
                               struct stream_id from);

/* ---- consumers, by name ---- */

/* Gives a new consumer its number. */
void stream_put_consumer(struct stream *s, const struct stream_group *g, struct stream_consumer *k);
bool stream_find_consumer(struct stream *s, const struct stream_group *g, struct bytes name,
                          struct stream_consumer *ret);
bool stream_consumer_at(struct stream *s, uint64_t rank, struct stream_consumer *ret);
/* Returns how many pending entries went with it. */
uint64_t stream_remove_consumer(struct stream *s, const struct stream_group *g,
                                const struct stream_consumer *k);

/* ---- pending entries, by id ---- */

/* Makes `k` its owner, whoever had it before. p->consumer is not read. */
void stream_put_pending(struct stream *s, const struct stream_group *g,
                        const struct stream_consumer *k, const struct stream_pending *p);
bool stream_remove_pending(struct stream *s, const struct stream_group *g, struct stream_id id);
bool stream_find_pending(struct stream *s, const struct stream_group *g, struct stream_id id,
                         struct stream_pending *ret);
/* `tree` is PENDING or OWNED. */
bool stream_pending_at(struct stream *s, const struct stream_group *g, unsigned tree, uint64_t rank,
                       struct stream_pending *ret);

#endif
