// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ONCE_ABD_NOTES_H
#define TRUSTED_ABD_ONCE_ABD_NOTES_H

/*
 * The table of what a replica remembers of named writes. It finds a note by its name, and by the
 * tag of a value that may not travel without it. The rules are in abd_plan.c.
 */

#include "trusted/abd/state/abd_once_state.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/key_slot.h"
#include "trusted/wire/note_wire.h"

enum abd_fate {
    FATE_UNKNOWN = 0,
    /* What is known here of a convoy (RMW-25), or of a staged commit (STG-7). */
    FATE_WANTED,
    FATE_DONE,
    FATE_NOTHING,
    /* ONCE-20: a majority has accepted the verdict "done" or "refused" on a client's write, or
     * any verdict on a staged commit. */
    FATE_DECIDED,
};

struct abd_note {
    struct abd_note *next_by_lane, *next_by_tag;
    struct abd_note *next_open, **open_link; /* open_link is NULL unless the plan is open. */
    struct write_name name;                  /* Its claim is what was promised. */
    struct write_plan plan;
    struct tag passed;
    uint8_t *data;
    uint32_t data_len;
    uint32_t data_cap;   /* 0: the data is borrowed from an operation, or lies behind the key. */
    uint32_t epoch;      /* in which it was made here; 0: it was copied */
    uint32_t planned_ms; /* The host's time of its first plan here, or an earlier one. It wraps. */
    uint16_t key_len, key_cap;
    bool is_unconfirmed; /* `passed` may stand here alone. */
    bool is_hearsay;     /* `passed` was copied, and may never have stood here. */
    bool is_final;       /* It needs no further claim (ONCE-10). */
    bool is_tended;      /* An operation of this replica works on it. */
    bool is_urgent;      /* Another write has met its plan, or its operation has failed. */
    bool is_durable;     /* A commit that is known to outlast a return (STG-13). */
    bool is_withdrawn;   /* Its client no longer wants it to happen (ONCE-22). */
    uint8_t waits_n;     /* pauses for the promises of further members, since then */
    uint8_t age;         /* rounds of the clock since its last plan or promise */
    uint8_t fate;
    uint8_t key[];
};

struct abd_note_heads {
    struct abd_note *by_lane, *by_tag;
};

static inline struct bytes note_key(const struct abd_note *n)
{
    return (struct bytes){n->key, n->key_len};
}

/* Whether a note with this name and key holds a whole commit for a return from disks (STG-14). */
static inline bool is_commit_note(const struct write_name *name, struct bytes key)
{
    return is_convoy(name) && is_commit_key(key);
}

/* The name of that note. Each commit gets a lane of its own, which is even, so that no client can
 * use it. */
static inline struct write_name commit_note_name(const struct write_name *name)
{
    const uint64_t lane = name->lane + name->number * UINT64_C(0x9e3779b97f4a7c16);

    return (struct write_name){.lane = lane << 2 | 2, .end_ms = name->end_ms};
}

static inline bool is_accepted_commit(const struct abd_note *n)
{
    return is_commit_note(&n->name, note_key(n)) && n->data_len >= COMMIT_NAME_LEN;
}

/* Different lanes have different hashes, and none has the hash 0. */
static inline uint64_t notes_hash(const struct abd_notes *t, uint64_t lane)
{
    return lane * t->multiplier;
}

static inline struct abd_note **notes_lane_head(const struct abd_notes *t, uint64_t lane)
{
    return &t->heads[notes_hash(t, lane) >> t->shift].by_lane;
}

void notes_fini(struct abd_notes *t);
/* GROW-7: moves the notes of these keys into an empty table. ENCLAVE_MEMORY: none has moved. */
enum err notes_move(struct abd_notes *to, struct abd_notes *from, const struct slot_range *slots);

/* NULL: there is none. */
struct abd_note *notes_find(const struct abd_notes *t, const struct write_name *name,
                            struct bytes key);
/* Finds the note or makes a blank one, which replaces that of an earlier write in the lane.
 * A note that is `optional` takes no memory that is set aside for operations, and fails with USAGE
 * if the name is in use for another write. REPLAY: the lane has a later write. ENCLAVE_MEMORY. */
enum err notes_need(struct abd_notes *t, const struct write_name *name, struct bytes key,
                    uint32_t epoch, bool optional, struct abd_note **ret);
void notes_drop(struct abd_notes *t, struct abd_note *n);
/* The memory that the note of this lane takes; 0: it has none. */
size_t notes_lane_bytes(const struct abd_notes *t, uint64_t lane);

/* The note that has this value as its unconfirmed one; NULL: none has. */
const struct abd_note *notes_of_value(const struct abd_notes *t, struct bytes key, struct tag tag);
void notes_set_passed(struct abd_notes *t, struct abd_note *n, struct tag tag, bool is_unconfirmed);

static inline void notes_set_open(struct abd_notes *t, struct abd_note *n, bool is_open)
{
    if (is_open && n->open_link == NULL) {
        n->next_open = t->open;
        n->open_link = &t->open;
        if (t->open != NULL) {
            t->open->open_link = &n->next_open;
        }
        t->open = n;
    } else if (!is_open && n->open_link != NULL) {
        *n->open_link = n->next_open;
        if (n->next_open != NULL) {
            n->next_open->open_link = n->open_link;
        }
        n->open_link = NULL;
    }
}

/* ONCE-15: the bytes in the pool that a write with this name draws on. */
static inline size_t notes_pool_bytes(const struct abd_notes *t, const struct write_name *name)
{
    return is_write_id(name) ? t->id_bytes : t->bytes - t->id_bytes;
}

static inline void notes_count(struct abd_notes *t, const struct abd_note *n, ptrdiff_t bytes)
{
    t->bytes += (size_t)bytes;
    t->id_bytes += is_write_id(&n->name) ? (size_t)bytes : 0;
}

/* The note owns the block from now on, unless `cap` is 0. */
static inline void notes_set_data(struct abd_notes *t, struct abd_note *n, uint8_t *p, uint32_t len,
                                  uint32_t cap)
{
    if (n->data_cap != 0) {
        heap_free(t->heap, n->data, n->data_cap);
        notes_count(t, n, -(ptrdiff_t)n->data_cap);
    }
    n->data = p;
    n->data_len = len;
    n->data_cap = cap;
    if (cap != 0) {
        notes_count(t, n, cap);
    }
}

/* Walks the table in an order that notes coming and going do not disturb. Begin with a cursor of 0.
 * Returns the first note of the next lane and moves the cursor past that lane; NULL at the end. */
struct abd_note *notes_next_lane(const struct abd_notes *t, uint64_t *cursor);
/* A lane has several notes only if a client has misused a name. */
struct abd_note *notes_next_in_lane(const struct abd_note *n);

#endif
