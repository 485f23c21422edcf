// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_VERIFY_H
#define ADMIN_REDIS_VERIFY_H

/* Compares the cluster with snapshots: values, times to live, functions and indexes. */

#include "admin/redis/deadlines.h"
#include "admin/redis/findings.h"
#include "admin/redis/fingerprint.h"
#include "admin/redis/snapshot.h"
#include "trusted/wire/key_space.h"

struct verify {
    /* Set by the caller. */
    struct gateway_child *child;
    struct findings *findings;
    bool remembers_keys;               /* for verify_find_extra */
    const struct deadlines *deadlines; /* has the real dates of those that are held */

    uint64_t done_n;
    struct key_set seen;
    /* The keys that are compared next, and behind them the one that is being read. */
    struct expected {
        struct fingerprint value;
        enum avo_kind kind;
        int64_t deadline_ms; /* -1: none */
        size_t key_len;
    } expected[CHILD_SCAN_KEYS];
    size_t expected_n;
    struct buffer keys;
};

/* Leaves out the keys that were found unsupported. */
void verify_snapshot(struct verify *v, struct snapshot *s);
/* Finds the cluster's keys that none of the snapshots had. */
void verify_find_extra(struct verify *v);
/* The number of the cluster's keys in each database. It may lack the changes of the last 0.1 s. */
void verify_count_keys(struct verify *v, int64_t ret[static KEY_SPACE_DATABASES]);

#endif
