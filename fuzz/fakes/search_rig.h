// SPDX-License-Identifier: Apache-2.0
#ifndef FUZZ_FAKES_SEARCH_RIG_H
#define FUZZ_FAKES_SEARCH_RIG_H

/*
 * One index over a store in memory, for the search library alone. Arguments and hashes are written
 * as lines of words. `a b` in backticks is one word, and #1,2 is a vector of FLOAT32.
 */

#include "gateway/search/search.h"

enum { RIG_KEYS = 400, RIG_WORDS = 64, RIG_TEXT = 1 << 16 };

struct rig_words {
    struct bytes words[RIG_WORDS];
    size_t n;
    float numbers[256];
};

struct search_rig {
    struct allocator allocator;
    struct memory memory;
    struct search_limits limits;
    struct schema *schema;
    struct rows *rows;
    bool resp3;
    uint64_t steps_max;
    struct {
        struct document *document;
        uint32_t row;
        bool has_row;
    } keys[RIG_KEYS]; /* named k0, k1 and so on */
    uint64_t writes;
    size_t fetched_n, revealed_n; /* by the latest search */
    uint64_t steps;               /* the same */
    struct work *work;            /* of the running search */
    bool (*on_poll)(void *rig);   /* may be NULL */
    void (*on_fetch)(size_t key); /* before the key is read; may be NULL */
    char text[RIG_TEXT];
};

/* The allocation with this number fails, counted from now. 0: none does. */
extern size_t rig_failing_allocation;

void rig_split(const char *line, struct rig_words *ret);
/* The calls that return a text return the reply, with [] around arrays and {} around maps. */
const char *rig_open(struct search_rig *rig, const char *definition);
/* Checks that all memory has been given back. */
void rig_close(struct search_rig *rig);
const char *rig_describe(struct search_rig *rig);

/* Writes to the store alone. The words are names and values, or one JSON text. None deletes. */
void rig_store(struct search_rig *rig, size_t key, const struct bytes *words, size_t n);
/* Brings the key's row up to date. */
enum row_outcome rig_index(struct search_rig *rig, size_t key);
/* Does both. The content is a line of words, or JSON. */
enum row_outcome rig_put(struct search_rig *rig, size_t key, const char *content);

/* The reply is "FAILED" if memory or work has run out. */
const char *rig_run(struct search_rig *rig, bool is_aggregation, const struct bytes *words,
                    size_t n);
const char *rig_search(struct search_rig *rig, const char *line);
const char *rig_aggregate(struct search_rig *rig, const char *line);

#endif
