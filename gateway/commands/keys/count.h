// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_KEYS_COUNT_H
#define GATEWAY_COMMANDS_KEYS_COUNT_H

/* GW-23: counts the keys that a user may scan, for DBSIZE and INFO. */

#include "client/count.h"
#include "gateway/commands/keys/cursor.h"
#include "gateway/engine/call.h"

/* A scan of so many keys takes a few milliseconds. */
enum { COUNT_SCAN_MAX = 4096 };

struct key_count {
    uint64_t keys, expiring, with_expiring_fields;
    uint64_t ttl_sum_ms; /* Where the keys were not scanned, it comes from a sample. */
};

struct key_counter {
    struct scan scan; /* first, so that the scan leads back to the counter */
    /* Set by its owner. */
    struct engine *engine;
    struct user *user;
    bool
        is_for_info; /* It is background work, and all figures are wanted. Otherwise only `keys`. */
    void (*done)(struct key_counter *k, enum avo_status status);
    uint64_t give_up_ms; /* A scan does not go on after this time; 0: it always does. */
    /* The result. */
    struct key_count counts[KEY_SPACE_DATABASES];
    uint64_t scanned_n;
    bool has_scanned;
    /* Where it stands. Bit KEY_SPACE_DATABASES of `left` is the index of deadlines (HFE-4). */
    struct key_counts of_replicas;
    uint32_t left;
    uint64_t seen;
    struct key_count sample;
    struct position prefix, last;
    uint8_t stored_prefix[KEY_SPACE_HEAD_LEN + KEY_MAX], start[KEY_SPACE_HEAD_LEN + BOUND_MAX];
};

/* Counts these databases (bits), and calls `done` later. False: the user may scan no key. */
bool key_counter_start(struct key_counter *k, uint32_t databases);

/* For a DBSIZE by itself. False: the batch has failed. */
bool count_database(struct call *c, uint64_t *ret);
void count_end_user(struct engine *e, struct user *u);

#endif
