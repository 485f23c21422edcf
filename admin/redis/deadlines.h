// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_DEADLINES_H
#define ADMIN_REDIS_DEADLINES_H

/*
 * Remembers which imported keys expire, so that the switch has to release only a few (ADR 290).
 *
 * At first every deadline is held (hold.h). After deadlines_start, only those of the next
 * DEADLINES_MARGIN_MS are: later ones are released, and held again when they come near. Deadlines
 * of hash fields stay held until the end.
 *
 * An entry only says when to read the key's deadline from the cluster. So it does no harm if the
 * key has been overwritten or deleted meanwhile.
 */

#include "admin/redis/gateway_child.h"
#include "admin/redis/hold.h"
#include "common/hash_table.h"
#include "common/siphash.h"
#include "trusted/wire/key_space.h"

/* As long as a command of the import may wait for the cluster. */
enum { DEADLINES_MARGIN_MS = 30000 };

enum deadline_queue {
    QUEUE_RELEASED, /* The key has its real deadline, and is due when that comes near. */
    QUEUE_HELD,     /* The key is due when it can be released, or should have been deleted. */
    QUEUE_FIELDS,   /* The hash has held fields. It is never due. */
    DEADLINE_QUEUES,
};

struct deadlines {
    struct gateway_child *child;
    struct hash_table table;
    struct deadline_heap {
        struct deadline **at;
        size_t n, capacity;
    } queues[DEADLINE_QUEUES];
    uint8_t seed[SIPHASH_KEY_LEN];
    uint8_t tags[KEY_SPACE_DATABASES]; /* Entries name their database by these, for SWAPDB. */
    int64_t sequence;                  /* orders the entries that are due at once */
    int64_t earliest_ms;               /* of the released deadlines since the last service */
    bool is_started;
    /* A key may have expired in the cluster before the source had deleted it. */
    bool has_lapsed;
};

void deadlines_init(struct deadlines *d, struct gateway_child *child);
void deadlines_clear(struct deadlines *d);

/* The key, or a field of it, is being written with a held deadline. */
void deadlines_note_held(struct deadlines *d, enum held kind, uint64_t database, struct bytes key);
/* Call this before a replicated command is sent. It may hold the command's deadline, as
 * hold_command does. */
void deadlines_note_command(struct deadlines *d, uint64_t database, struct bytes *argv,
                            size_t *argc, uint8_t room[static WORD_INTEGER_MAX]);

/* From now on deadlines_serve must be called often, outside of a MULTI. */
void deadlines_start(struct deadlines *d);
/* Holds the deadlines that have come near, and releases some far ones. Returns whether more of
 * those are left. */
bool deadlines_serve(struct deadlines *d);
void deadlines_release_all(struct deadlines *d);

#endif
