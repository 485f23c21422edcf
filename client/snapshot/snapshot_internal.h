// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_SNAPSHOT_SNAPSHOT_INTERNAL_H
#define CLIENT_SNAPSHOT_SNAPSHOT_INTERNAL_H

/*
 * Inside a snapshot reader:
 *
 *   snapshot_reader.c  its life, and its requests
 *   snapshot_cut.c     attempts to fix the instant
 *   snapshot_merge.c   reads the views, and merges them
 */

#include "client/snapshot/snapshot_reader.h"
#include "common/plant.h"
#include "common/prng.h"
#include "trusted/wire/look_wire.h"

static const uint64_t SNAPSHOT_MS = 1000000;

enum snapshot_phase {
    SNAPSHOT_WAITING, /* for the next attempt */
    SNAPSHOT_OPENING,
    SNAPSHOT_CONFIRMING,
    SNAPSHOT_READING,
    SNAPSHOT_STOPPED,
};

struct kept_position {
    uint8_t stage;
    uint16_t key_len;
    uint8_t key[KEY_MAX];
};

/* One read view. */
struct source {
    uint16_t part;
    uint8_t place;
    uint8_t done;     /* The last step that has succeeded; 0: none. */
    bool is_asked;    /* in this attempt */
    bool is_closed;   /* It failed, was given up, or has shown everything. */
    enum err failure; /* why, if it failed */
    struct look_witness witness;
    uint64_t taken, heard_ns, poll_ns, poll_every_ns;
    struct kept_position after; /* It has shown everything up to here, */
    struct kept_position mark;  /* and its last page began here. */
};

struct snapshot_part {
    uint32_t shard, group;
    uint32_t first, n; /* its sources */
    uint32_t majority;
};

struct snapshot_reader {
    struct snapshot_reader_config config;
    enum snapshot_phase phase;
    struct snapshot_failure failure;
    struct prng prng;
    uint32_t attempt, calls_n;
    uint64_t began_ns, opened_ns;
    uint64_t due_ns; /* WAITING: the next attempt; else the end of the wait for stragglers */
    uint32_t parts_n, sources_n;
    uint32_t listed_parts; /* core_parts, when the parts were listed */
    struct snapshot_part parts[PARTS_MAX];
    struct source *sources;

    struct snapshot_queue queue;
    struct kept_position position; /* Everything up to here is handed out, */
    struct kept_position horizon;  /* and up to here known from majorities. */
    uint64_t *tickets;             /* of committed attempts; sorted once the keys begin */
    size_t tickets_n, tickets_room;
    uint8_t *value;
    size_t value_room;
};

static inline struct view_position position_of(const struct kept_position *p)
{
    return (struct view_position){p->stage, {p->key, p->key_len}};
}

/* ---- snapshot_reader.c ---- */

void snapshot_ask(struct snapshot_reader *s, struct source *v, struct view_request *m);
/* Does nothing if it is closed already. */
void snapshot_close(struct snapshot_reader *s, struct source *v, enum err failure);
void snapshot_fail(struct snapshot_reader *s, enum err err);
/* Why the part has no majority. */
enum err snapshot_blame(const struct snapshot_reader *s, const struct snapshot_part *p);

/* ---- snapshot_cut.c, snapshot_merge.c: `body` is what follows the outcome OK ---- */

uint64_t snapshot_cut_tick(struct snapshot_reader *s, uint64_t now_ns);
enum err snapshot_cut_answer(struct snapshot_reader *s, struct source *v, struct bytes body);
uint64_t snapshot_merge_tick(struct snapshot_reader *s, uint64_t now_ns);
enum err snapshot_merge_answer(struct snapshot_reader *s, uint64_t now_ns, struct source *v,
                               struct bytes body);

#endif
