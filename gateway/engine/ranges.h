// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_RANGES_H
#define GATEWAY_ENGINE_RANGES_H

/* GW-34: the scans of a step, and the gateway's locks on the prefixes that they cover. */

#include "gateway/engine/call.h"

/* ---- for handlers that run on copies; their rows have COMMAND_OPENS ---- */

/* GW-22: a range with more keys is not held for KEYS or a flush. */
enum { SMALL_RANGE_KEYS = 4096 };

struct key_scan {
    unsigned database;
    struct bytes prefix, start;
    bool skips_start; /* It begins behind `start`. */
    /* SCAN-14: it begins at a random key, and may miss all keys. `limit` is 1. */
    bool starts_at_random;
    uint64_t limit; /* not 0 */
    /* `found` gets keys without the head of the database; listed_name gives their names. A lone
     * command with COMMAND_NO_VALUE gets aliases in place of extended keys.
     * These two run outside of the fiber, and must not wait. `may_end` is as scan_may_end, may be
     * NULL, and is not asked within a transaction. */
    void (*found)(void *arg, struct bytes key, enum avo_kind kind);
    bool (*may_end)(void *arg, struct bytes stored_position);
    void *arg;
};

/* Reports the keys of a range in order. If the call scans atomically, it sees the changes of
 * the batch, whose commit validates the range. False: the batch has failed. */
bool call_scan(struct call *c, const struct key_scan *wanted);
/* For a step that is one command: reports all keys with the prefix, as they were at one instant.
 * The names of long keys are in their values (KND-11). Without `reads_values`, *ret_lacks_names
 * says that it has stopped reporting at such a key. False: the batch has failed. */
bool call_scan_snapshot(struct call *c, const struct key_scan *wanted, bool reads_values,
                        bool *ret_lacks_names);
/* For a call that scans atomically: sets the bit of each wanted space in which the store has a key
 * with the prefix. The commit validates that the others have none. False: the batch has failed. */
bool call_find_databases(struct call *c, struct bytes prefix, uint32_t wanted, uint32_t *databases);
/* Whether its scans are a part of its batch's transaction. */
bool call_scans_atomically(const struct call *c);

void key_list_add(struct buffer *list, struct bytes key);
/* Takes the first key off the bytes of a list. False: there is none. */
bool key_list_next(struct bytes *list, struct bytes *ret);

/* ---- for batches ---- */

/* After a conflict: gives the batch copies of the keys that its scans have passed. It then locks
 * and holds them like its other keys. */
void ranges_add_listed_keys(struct batch *b);
/* GW-22: whether the failed attempt has shown that the batch's command must do without a
 * transaction. If so, the command is marked. */
bool ranges_give_up_transaction(struct batch *b);
/* For a batch that goes back into the queue. Its prefixes stay locked until ranges_free. */
void ranges_lock(struct batch *b);
/* Whether the locks on prefixes let a waiting batch start. */
bool ranges_let_start(const struct batch *b);
/* Whether a stored key has a locked prefix. */
bool ranges_lock_key(const struct engine *e, struct bytes key);
void ranges_free(struct batch *b);

#endif
