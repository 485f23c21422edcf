// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_TABLES_CONTENTION_TABLE_H
#define GATEWAY_ENGINE_TABLES_CONTENTION_TABLE_H

/* The cache in which contention.c keeps its hints about keys. No other file uses it. */

#include "gateway/engine/engine.h"

enum { SLOTS = 8192, WAYS = 2 };

struct key_state {
    uint64_t hash; /* 0: the slot is free */
    uint64_t used_ms, shared_until_ms;
    uint64_t busy_until_us;     /* A chain writes it, so until then its reads are forwarded too. */
    uint64_t requests_until_ms; /* Until then its puts and increments are not staged (STG-19). */

    /* At the executor: the last gateway that has written it, when that took over from another, and
     * when the writer has last changed for a second time in a row. */
    uint64_t writer, handed_over_ms, met_ms;

    /* While it has rivals: what the last commit here has read, and when the next may start. */
    struct avo_tag version;
    uint64_t resume_us;
    uint8_t own_versions; /* that commit has made at most so many */
    uint8_t quiet_left;   /* commits without a sign of a rival, after which it has none */
    uint8_t rivals;
    bool has_writer;
};

/* NULL: nothing is known of it. */
static inline struct key_state *find(const struct engine *e, uint64_t hash)
{
    struct key_state *set =
        e->contention == NULL ? NULL : &e->contention[hash % SLOTS / WAYS * WAYS];

    for (size_t i = 0; set != NULL && i < WAYS; i++) {
        if (set[i].hash == hash) {
            return &set[i];
        }
    }
    return NULL;
}

/* It may take the place of another key. NULL: out of memory. */
static inline struct key_state *keep(struct engine *e, uint64_t hash)
{
    struct key_state *k = find(e, hash);

    if (e->contention == NULL) {
        e->contention = memory_take(&e->memory, SLOTS * sizeof(*k));
        if (e->contention == NULL) {
            return NULL;
        }
        memset(e->contention, 0, SLOTS * sizeof(*k));
    }
    if (k == NULL) {
        k = &e->contention[hash % SLOTS / WAYS * WAYS];
        k += k[1].used_ms < k[0].used_ms;
        *k = (struct key_state){.hash = hash};
    }
    k->used_ms = e->now_ms;
    return k;
}

#endif
