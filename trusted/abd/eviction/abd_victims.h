// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_EVICTION_ABD_VICTIMS_H
#define TRUSTED_ABD_EVICTION_ABD_VICTIMS_H

/*
 * Which keys this replica would evict: docs/internals/protocol/eviction.md. A key has a rank, which
 * is the time of its last use or its end, and a sample of the ranks says which are the lowest.
 */

#include "trusted/abd/expiry/abd_timers.h"
#include "trusted/store/store_sample.h"

enum {
    ABD_RANK_SAMPLES = 256,
    ABD_FREE_SHARE = 32, /* Eviction keeps this part of host memory free (EVI-5). */
    ABD_FILL_HIGH = 850, /* From this store_enclave_fill on it limits the keys (EVI-6). */
};

struct abd_evictor {
    /* abd_evict.c */
    uint64_t at_ns;         /* the next step */
    uint64_t not_before_ns; /* the end of its pause */
    uint64_t need;          /* bytes that refused writes have asked for */
    uint64_t bytes;         /* of the victims under way */
    uint64_t stalls_at_ns;  /* EVI-8: when the wait for the sweep ends; 0: there is no wait */
    bool is_sweep_stalled;  /* That time has passed. */
    uint64_t keys_max;      /* The group had so many when the index became full; 0: it is not. */
    uint64_t futile_keys;   /* were sampled in a row without a victim */
    uint64_t failures_n;    /* attempts in a row that have evicted nothing */
    uint32_t batches_n, victims_n; /* under way */
    bool is_index_full; /* A write was refused for want of enclave memory since the last step. */
    bool is_futile;     /* Nothing can be evicted, so writers are refused at once. */
    /* EVI-3 */
    struct {
        uint64_t rank, weight;
    } samples[ABD_RANK_SAMPLES];
    uint64_t samples_n, sampled_ns;
    uint64_t keys; /* that the policy covers, as the samples suggest */
    /* EVI-2: the clock counts uses, and a cell holds its low bits for the keys of one hash. */
    uint64_t clock;
    uint32_t uses_left; /* until its next tick */
    uint32_t chunks_n;
    uint16_t *chunks[] __attribute__((counted_by(chunks_n)));
};

void abd_note_use_slowly(struct abd *a, struct bytes key);

/* EVI-2: a client reads or writes this key. */
static inline void abd_note_use(struct abd *a, struct bytes key)
{
    if (__builtin_expect(a->expiry.evictor != NULL, 0)) {
        abd_note_use_slowly(a, key);
    }
}

/* The same for a write, after which memory may be short. Only with an evictor. */
void abd_note_write(struct abd *a, const struct store_write *w);
/* Makes the evictor if the policy calls for one. False: there is none. */
bool abd_evictor_need(struct abd *a);
void abd_evictor_wake(struct abd *a);
void abd_evictor_fini(struct abd *a);

/* A walk over leaves that are drawn at random. */
struct abd_sampler {
    struct store_sample leaf;
    struct store_walk walk;
    uint64_t covered_n; /* keys of the leaf so far that have a rank */
    size_t cost;        /* of all leaves so far, in keys */
    bool in_leaf;
};

/* The next key that has a rank, which also goes into the sample. False: `cost_max` is used up.
 * The caller sets `cost` and `in_leaf` to zero at first. */
bool abd_sample_next(struct abd *a, struct abd_sampler *s, size_t cost_max, uint64_t *ret_rank);
/* Refreshes the sample, and returns the rank that this part (1/n) of the keys has at most. */
uint64_t abd_rank_limit(struct abd *a, uint32_t share);
/* EVI-1, EVI-4: whether the policy covers the key, and its rank is at most `limit`. */
bool abd_may_evict(struct abd *a, struct bytes key, const struct store_entry *e, uint64_t limit);

#endif
