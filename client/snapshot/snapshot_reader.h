// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_SNAPSHOT_SNAPSHOT_READER_H
#define CLIENT_SNAPSHOT_SNAPSHOT_READER_H

/*
 * The client's half of a snapshot (docs/internals/protocol/snapshot.md): opens read views at a
 * majority of every part, and merges them into the keys of one instant. It has no socket and no
 * clock, so that the simulator runs it. Its owner moves the packets of the core, passes on the
 * completions, and calls snapshot_reader_tick when that is due, also while it wants no keys.
 */

#include "client/core/core.h"
#include "client/snapshot/snapshot_queue.h"

struct snapshot_reader;

struct snapshot_reader_config {
    const struct core *core;
    void *owner;
    /* Submits the request. Its completion goes to snapshot_reader_complete, with `which`. */
    bool (*submit)(void *owner, const struct core_request *q, uint32_t which);
    struct bytes low, high; /* borrowed */
    uint8_t flags;          /* enum view_flags */
    uint64_t id;            /* Secret and unique: whoever knows it can read the views. */
    uint32_t timeout_ms;    /* to fix the instant, and for a replica that has become silent */
    uint32_t patience_ms;   /* for the slower replicas, while the others are paused */
    uint32_t page_bytes;    /* 0: by the number of views */
    const struct snapshot_spill *spill; /* borrowed; may be NULL */
    unsigned plants;
};

/* Simulator only. They share a word with enum core_plant. */
enum snapshot_plant {
    SNAPSHOT_PLANT_CONFIRMS_EARLY = 0x80,
    SNAPSHOT_PLANT_READS_ONE,
    SNAPSHOT_PLANT_STRANGERS,
    SNAPSHOT_PLANT_LAST_ENTRY,
    SNAPSHOT_PLANT_IGNORES_RECORDS,
};

struct snapshot_key {
    struct bytes key, value; /* good until the next snapshot_reader_next */
    struct tag tag;          /* as stored: of the intent, if there was one */
    uint64_t expires_ms;     /* on the clock of now_ns; 0: never */
    uint8_t kind;
};

struct snapshot_failure {
    /* UNAVAILABLE, POLICY; CONFLICT: keys changed during each attempt; BUSY: too many snapshots at
     * once; NOT_FOUND: replicas restarted or left; ENCLAVE_MEMORY: undo logs ran over; INTEGRITY;
     * FULL, IO: as in snapshot_queue.h */
    enum err err;
    uint8_t lacks;  /* POLICY: as in core.h */
    bool was_fixed; /* The instant was, and the reading has failed. */
};

/* NULL: out of memory. */
struct snapshot_reader *snapshot_reader_new(const struct snapshot_reader_config *c,
                                            uint64_t now_ns);
/* Closes the views. Completions may still be passed on, until snapshot_reader_is_idle. */
void snapshot_reader_stop(struct snapshot_reader *s);
bool snapshot_reader_is_idle(const struct snapshot_reader *s);
void snapshot_reader_free(struct snapshot_reader *s);

void snapshot_reader_complete(struct snapshot_reader *s, uint64_t now_ns, uint32_t which,
                              const struct core_completion *done);
/* Sends what is due. Call it after completions too. Returns when it is due next. */
uint64_t snapshot_reader_tick(struct snapshot_reader *s, uint64_t now_ns);

/* NOT_FOUND: there are no more keys. BUSY: tick, and wait. UNAVAILABLE: snapshot_reader_failure. */
enum err snapshot_reader_next(struct snapshot_reader *s, struct snapshot_key *ret);
struct snapshot_failure snapshot_reader_failure(const struct snapshot_reader *s);
/* Whether the instant is fixed. It lies behind *ret_after_ns. */
bool snapshot_reader_is_fixed(const struct snapshot_reader *s, uint64_t *ret_after_ns);

#endif
