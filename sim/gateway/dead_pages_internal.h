// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_DEAD_PAGES_INTERNAL_H
#define SIM_GATEWAY_DEAD_PAGES_INTERNAL_H

#include "sim/zones/trips.h"

enum { GATEWAYS = 3, READERS = 3, EPISODES = 10, IDS_MAX = 100, PIPELINE = 8 };
/* In a smaller store, partly filled spans alone would take the eighth that readers leave free. */
enum { MEMORY = 16 << 20, VALUE_LIMIT = 64 << 10, LARGE_BYTES = 128 << 10, FILLER_BYTES = 32000 };
/* A reply waits while so much is unsent (GW-40). */
enum { UNSENT_BYTES = 1 << 20 };
enum { SWEEP_MS = 1000, FREED_WITHIN_MS = 3 * SWEEP_MS };
/* OBJ-21. The scrub takes longer to find a key whose gateway has died. */
enum { COMPACTED_WITHIN_MS = 17 * SWEEP_MS, SCRUBBED_WITHIN_MS = 60 * SWEEP_MS };
/* OBJ-10 allows 16 KiB on top of its share, and a commit under way has both its pages. */
enum { SLACK_BYTES = 16 << 10, COMMIT_BYTES = 128 << 10 };
/* Each element begins with its number in angle brackets, and no number is used twice. */
enum { STAMP_LEN = 7, ELEMENTS_MAX = 1 << 14, ELEMENT_BYTES_MAX = 6000 };

/* Dead pages that may stay until some time. */
struct allowance {
    uint64_t bytes, until_ns;
    bool is_of_key; /* They are a reader's, whose key still has the same object. */
};

struct reader_state {
    struct allowance *pin; /* NULL: it does not read. */
    uint32_t fewest_n;     /* elements that the object has had since it began */
};

struct play {
    struct trips *trips;
    struct run *run;
    struct run_result *result;
    struct prng prng;
    struct proxy *gateways[GATEWAYS]; /* NULL: it has died. */
    struct proxy *writer;
    uint32_t awaited_n;

    const struct object_commands *type;
    char key[2];
    bool is_tight;
    uint32_t element_bytes, full_n;
    uint64_t stored_bytes; /* of one element, with its share of the pages */
    uint32_t live[ELEMENTS_MAX], live_n;
    uint32_t made_n;
    uint32_t removed_at[ELEMENTS_MAX]; /* made_n at that time, or 0 */

    struct reader_state readers[READERS];
    struct allowance allowances[EPISODES + IDS_MAX];
    uint64_t ids[IDS_MAX]; /* that the object has had */
    size_t allowances_n, ids_n;
    bool expects_new_id, has_lost_gateway;
    uint8_t room[2 * VALUE_LIMIT];
};

static inline bool has_failed(const struct play *p)
{
    return p->result->verdict != VERDICT_HELD;
}

/* The first reason stays. */
__attribute__((format(printf, 2, 3))) void play_fail(struct play *p, const char *format, ...);
uint64_t play_page_bytes(struct play *p);
/* What the pages that the root reaches may take. */
uint64_t play_object_bound(const struct play *p);
/* One copy of the object as it is now may stay until the caller says otherwise. */
struct allowance *play_allow_reader(struct play *p);
/* The object's present pages are left to the sweep, and its readers keep them too (OBJ-17). */
void play_allow_old_id(struct play *p);
void play_check_memory(struct play *p, uint64_t slack);
/* The pages of the present key must hold no removed element. */
void play_check_copy(struct play *p);
/* The same for those that a client can read, when no transaction is under way (OBJ-21). */
void play_check_compacted(struct play *p);
void play_check_reply(struct play *p, const struct reader_state *r, struct bytes reply);

#endif
