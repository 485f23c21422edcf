// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_LOAD_H
#define ADMIN_REDIS_LOAD_H

/* Judges snapshots, and then writes each of their keys atomically. */

#include "admin/redis/deadlines.h"
#include "admin/redis/findings.h"
#include "admin/redis/large_key.h"
#include "admin/redis/snapshot.h"
#include "gateway/rdb/writer.h"

struct load {
    /* Set by the caller. */
    struct gateway_child *child;
    struct findings *findings;
    struct deadlines *deadlines;
    bool holds; /* deadlines.h */

    uint64_t keys_n, functions_n, done_n, expired_n, skipped_n;
    uint64_t indexes_n; /* of the last snapshot, because all primaries have the same ones */
    bool has_written;

    uint64_t key_bytes;       /* of the key that is being judged */
    struct buffer large_keys; /* their numbers, from 1; the caller clears it */
    struct large_key large;
    struct rdb_writer payload;
    bool has_payload, is_skipped;
};

/* All snapshots are judged, and then written in the same order, without the keys that were found
 * unsupported. Both return whether the outcome is good. */
bool load_judge(struct load *l, struct snapshot *s);
bool load_write(struct load *l, struct snapshot *s);

#endif
