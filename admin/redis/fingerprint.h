// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_FINGERPRINT_H
#define ADMIN_REDIS_FINGERPRINT_H

/*
 * A hash of one value that does not depend on its encoding. It leaves out what a faithful replica
 * may have differently: a HyperLogLog's cached count, idle consumers, and the times and counts of
 * deliveries. It detects mistakes, and is not meant to resist an attacker.
 */

#include "gateway/rdb/item.h"

struct fingerprint {
    int64_t horizon_ms; /* Fields that expire by then are left out. The caller sets it. */
    uint64_t hash, items_n;
};

/* Takes the items between KEY and END. */
void fingerprint_add(struct fingerprint *f, const struct rdb_item *item);

#endif
