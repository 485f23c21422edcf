// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_CELL_H
#define GATEWAY_ENGINE_CELL_H

/* A private copy of one key, which answers requests as the store would and notes what changed. */

#include "client/avocado.h"
#include "gateway/resp/buffer.h"
#include "gateway/resp/word.h"

struct object;

struct cell {
    bool exists;
    enum avo_kind kind;
    struct cell_object *object; /* It stands for the value until the batch writes; or NULL. */
    struct buffer value;
    uint64_t ttl_ms;          /* 0: for ever */
    int64_t date_ms;          /* when that ends, on the gateway's clock; 0: unknown */
    bool keeps_date;          /* the date is to read back as it is (GW-20) */
    bool is_time_used;        /* A command has used the time that was left when it was read. */
    struct avo_tag version;   /* as it was read */
    struct avo_tag tombstone; /* that the read has found instead, or zero */
    int64_t hidden_until_ms;  /* HFE-3: the date of the due fields that its hash still has, or 0 */
    size_t value_max;
    bool existed, has_new_value, has_new_ttl;
    bool was_deleted;           /* A command has deleted it while it existed. */
    bool are_deadlines_checked; /* Fields expire only when a batch first opens their hash. */
    bool was_drained;  /* XADD has found that a consumer group had read all entries (FWD-1). */
    bool is_assembled; /* `former` holds the large string that the cell has now. */
    /* What the last result points to. */
    struct buffer former;
    uint8_t digits[WORD_INTEGER_MAX];
};

/* From the result of a get with AVO_RETURN_TTL. With `borrows` the value is not copied, and must
 * not be changed. */
void cell_init(struct cell *cell, struct memory *m, size_t value_max, const struct avo_result *read,
               bool borrows);

static inline void cell_fini(struct cell *cell)
{
    buffer_clear(&cell->value);
    buffer_clear(&cell->former);
}

bool cell_holds(const struct cell *cell, struct bytes value);
/* As PTTL says it: -2 without a key, -1 without an end. */
int64_t cell_pttl(const struct cell *cell);
bool cell_has_version(const struct cell *cell, struct avo_tag version);

void cell_set(struct cell *cell, struct bytes value); /* a string; keeps the time to live */
void cell_delete(struct cell *cell);
/* Zero or less deletes the key, as in Redis. */
void cell_expire(struct cell *cell, int64_t ttl_ms);
/* Says when the time to live ends that was just set. */
void cell_set_date(struct cell *cell, int64_t date_ms, bool is_kept);
enum avo_status cell_increment(struct cell *cell, int64_t delta, int64_t *ret_sum);

/* The result is valid until the next change. */
struct avo_result cell_serve(struct cell *cell, const struct avo_request *q);

/* GW-33: the key is absent as it was before, but has existed in between. */
static inline bool cell_has_come_and_gone(const struct cell *cell)
{
    return cell->was_deleted && !cell->existed && !cell->exists;
}

/* Makes *q the put or delete that stores the changes, without the key. False: there are none. */
bool cell_write_request(const struct cell *cell, struct avo_request *q);

#endif
