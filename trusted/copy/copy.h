// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_COPY_COPY_H
#define TRUSTED_COPY_COPY_H

/*
 * Copying a shard from other members: how a learner gets everything that a majority of the voters
 * holds (MEM-7). There is one stream for each voter; what is newer than one's own is kept, so
 * order, repetition and concurrent writes do not matter. With a key comes what the voter has
 * accepted for its successor, as of one instant (RMW-16); first of all comes what it has accepted
 * for keys that do not exist, and before that what it knows of collection (COL-9). The notes of
 * named writes come last (ONCE-12). The copy is complete once the streams of a majority are.
 *
 * A question lists what the asker holds, so that no value comes twice (MEM-31). The keys are copied
 * in many ranges at once (MEM-32), from one voter after the other (MEM-33). A durable member lists
 * fingerprints instead (MEM-34).
 *
 * Pure: no clock, no socket; the driver makes the calls and feeds the answers.
 */

#include "trusted/abd/abd.h"
#include "trusted/copy/copy_cache.h"
#include "trusted/mem/heap.h"
#include "trusted/store/store.h"
#include "trusted/wire/copy_wire.h"
#include "trusted/wire/peer_wire.h"

enum { COPY_RANGES_MAX = 64 }; /* of one stream */

/* One group of a member, at either end of a copy. */
struct copy_member {
    struct heap *heap;
    struct store *store;
    struct abd *abd;
    const struct abd_limits *limits; /* NULL: ABD_LIMITS */
    uint64_t plants;
    struct copy_cache *cache; /* of the member that copies; may be NULL */
};

/* ---- the voter that is copied from ---- */

struct copy_page {
    void *block; /* heap_free(block, block_n) after use */
    size_t block_n;
    struct bytes entries;
    bool last;            /* nothing comes after it */
    struct bytes damaged; /* a key whose value does not open here; empty: none. Lies in the page */
};

/* The page that answers one of the questions COPY*. ENCLAVE_MEMORY, MALFORMED; LOST: keys are
 * missing here. */
enum err copy_page_make(const struct copy_member *from, const struct peer_ask *ask,
                        struct copy_page *ret);

/* ---- the member that copies ---- */

/* MEM-32: the bytes that all copies of a shard have under way. It begins zeroed. */
struct copy_budget {
    size_t used;
    size_t asked_of[CLUSTER_MAX]; /* by member */
    uint32_t questions;
    uint32_t asked_n;  /* questions under way */
    uint64_t asked_ns; /* when the last one left */
};

enum copy_phase { COPY_GC, COPY_ABSENT, COPY_KEYS, COPY_NOTES, COPY_COMPLETE };

struct copy_stream {
    bool wanted;     /* a voter, and not ourselves */
    uint8_t witness; /* a bit that stays with the voter when places change (EXP-6) */
    uint8_t member;  /* its place in the cluster, while it is up */
    bool up;
    bool leads;             /* It is this stream's turn to copy keys. */
    bool has_failed;        /* The last page was not taken, so one is asked for at a time. */
    bool behind;            /* a page held a value that did not open there and is not held here */
    uint32_t passes_behind; /* in a row that ended so */
    bool lacks_notes;       /* This pass over the notes has left one out (STG-64). */
    enum copy_phase phase;
    uint64_t not_before_ns;
    uint64_t rtt_ns, answer_ns; /* the shortest time of an answer, and a moving average */
    uint64_t progress_ns;       /* when it took its last page, or the lead */
    uint64_t compared;          /* keys that its pages have brought, or found to be here */
    uint32_t list_keys;         /* that its next question may list */
    uint8_t ranges_n, asked_n;
    struct copy_range *ranges[COPY_RANGES_MAX]; /* what is left of its phase; none: all of it */
    uint16_t behind_len;
    uint8_t behind_key[KEY_MAX]; /* after which to begin again if behind */
};

struct copy {
    struct copy_member own;
    struct copy_budget *budget;
    const uint8_t *secret; /* for fingerprints; the driver sets it. NULL: keys are listed */
    uint8_t need;          /* complete streams that make a majority */
    uint8_t majority;      /* of the voters, without counting ourselves for one */
    uint16_t number;
    uint8_t complete_n;
    uint64_t keys, bytes;    /* taken over, of all streams; for people */
    uint64_t reused;         /* those of `keys` whose values were cached */
    uint64_t dropped;        /* cached values that the voters do not hold */
    uint64_t compared;       /* the sum of all streams */
    uint64_t short_until_ns; /* If no page is taken by then, the cache is given up. 0: not set */
    enum err err;            /* why the last entry was not taken, or OK */
    struct copy_stream streams[NODES_MAX];
};

/* The bytes of `ask` are good until the question has ended. */
struct copy_question {
    uint8_t peer;
    uint32_t ticket;
    struct peer_ask ask;
};

/* From the beginning, from a majority of `voters` (places); `self` counts for one if it is among
 * them. `budget` is borrowed. */
void copy_begin(struct copy *c, const struct copy_member *own, struct copy_budget *budget,
                uint8_t voters, uint8_t self);
/* Right after copy_begin: from every one of these places instead, learners too. */
void copy_from_all(struct copy *c, uint8_t places);
bool copy_is_complete(const struct copy *c);
/* Why an incomplete copy stands still, or OK. INTEGRITY: it needs a value that is damaged at a
 * voter and is not being repaired there (MEM-38). */
enum err copy_waits_for(const struct copy *c);
/* Rises from 0 to about the number of keys, roughly in step with the time that the copy takes. */
uint64_t copy_finished_keys(const struct copy *c);
/* copy_stop, and gives all memory back. */
void copy_end(struct copy *c);

/* After copy_stop: the members at places a and b have changed places. */
void copy_swap(struct copy *c, uint8_t a, uint8_t b);
void copy_peer(struct copy *c, uint8_t peer, uint8_t member, bool up);
/* The next question that can be asked now. False: none. */
bool copy_next(struct copy *c, uint64_t now_ns, struct copy_question *ret);
/* The question has ended; `m` is NULL if it has no answer. A stale ticket does no harm. */
void copy_on_answer(struct copy *c, uint64_t now_ns, uint8_t peer, uint32_t ticket,
                    const struct peer_answer *m);
/* Nothing that was asked will be answered: another configuration is about to come. All peers are
 * down then. */
void copy_stop(struct copy *c);
/* When copy_next will have something without any event; UINT64_MAX: never. */
uint64_t copy_deadline(const struct copy *c);

#endif
