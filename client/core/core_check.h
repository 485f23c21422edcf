// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_CHECK_H
#define CLIENT_CORE_CORE_CHECK_H

/*
 * The reads of one turn are gathered (core_read.c), and their keys are sorted into checks
 * (core_check.c). A check is a look that asks which keys have changed. Its answers are judged
 * together when the last one has come (core_check_answer.c).
 *
 * Only client/core*.c include this.
 */

#include "client/core/core_look.h"
#include "client/core/core_read.h"

TAILQ_HEAD(read_list, core_read);

/* Keys that go to the same replicas. */
struct key_list {
    struct look_route route;
    struct read_key *first, **end;
};

struct reads {
    struct read_list gathered, under_way, done; /* One that is taken is under way again. */
    size_t gathered_keys_n;
    size_t value_bytes; /* the recent peak of what an answer has had for each key */
    struct key_list lists[2 * PARTS_MAX];
};

/* CHK-7: a check that has one far replica may ask the near ones before it, and again after it. */
enum check_phase { CHECK_ALL, CHECK_NEAR, CHECK_FAR, CHECK_NEAR_AGAIN };

/* The requests for its replicas follow `keys`, each in `body_bytes`. */
struct check {
    enum check_phase phase;
    uint32_t failed_places;
    uint32_t runs_n;
    size_t keys_len, body_bytes, bytes;
    bool sends_versions; /* to the first replica (PCH-4) */
    uint64_t began_ns;   /* by core_speed_clock */
    uint64_t patience_ns;
    uint64_t unchanged; /* the set of the keys that all answers of NEAR_AGAIN have confirmed */
    struct look_values *answers[LOOK_CALLS_MAX];
    size_t answer_lens[LOOK_CALLS_MAX];
    struct read_key *keys[]; /* sorted by shard */
};

static inline bool check_begins_run(const struct check *k, uint32_t i)
{
    return i == 0 || k->keys[i]->shard != k->keys[i - 1]->shard;
}

/* Where the request of call i has its copies. The runs follow them. */
static inline struct writer check_copies_of(const struct look *l, uint32_t i)
{
    struct check *k = l->check;
    uint8_t *body = (uint8_t *)(k->keys + l->keys_n) + i * k->body_bytes;
    const size_t at = k->keys_len + (i == 0 && k->sends_versions ? l->keys_n * TAG_WIRE_LEN : 0);

    return (struct writer){.to = {body, k->body_bytes}, .len = at};
}

/* ---- core_read.c ---- */

void core_reads_init(struct core *c);
void core_reads_fini(struct core *c);
/* Begins the checks of the reads that have gathered. */
void core_reads_flush(struct core *c);
/* The key's check has ended. This may end its read, or repeat it. */
void core_read_end_key(struct core *c, struct read_key *key);

/* ---- core_check.c ---- */

/* Begins a check of the first keys of the list, and takes them off it. */
void core_check_begin(struct core *c, struct key_list *list);
/* Keeps an answer. Returns false if it is of no use. */
bool core_check_take_answer(struct core *c, struct look *l, uint32_t call, struct bytes body);
/* After an answer: goes on if it was the last one that was awaited. */
void core_check_advance(struct core *c, struct look *l);
void core_check_give_up(struct core *c, struct look *l);
void core_check_free(struct core *c, struct look *l);

/* ---- core_check_answer.c ---- */

/* Gives the keys their results. Returns whether the near replicas are to be asked again, and has
 * then prepared those requests. */
bool core_check_judge(struct core *c, struct look *l);
/* The set of the keys of which an answer of NEAR_AGAIN says that they have not changed. */
uint64_t core_check_find_unchanged(const struct look *l, struct bytes answer);

#endif
