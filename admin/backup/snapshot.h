// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_SNAPSHOT_H
#define ADMIN_BACKUP_SNAPSHOT_H

/* Keys and values that are kept in memory until they are known to be of one instant. */

#include "client/avocado.h"
#include "common/bytes.h"

struct snapshot_entry {
    struct bytes key, value; /* value.p is NULL if there is none */

    uint8_t *copy; /* of both, made by snapshot_add */
};

/* All zero is an empty one. */
struct snapshot {
    struct snapshot_entry *entries;
    size_t n, room;
};

/* Copies the entry. */
enum avo_status snapshot_add(struct snapshot *s, struct snapshot_entry entry);
/* Adds all that the scan finds, and closes it. */
enum avo_status snapshot_add_scan(struct snapshot *s, struct avo_scan *scan);
void snapshot_clear(struct snapshot *s);

/* Reads all its keys in the transaction, together. */
enum avo_status snapshot_read_keys(const struct snapshot *s, struct avo_client *client,
                                   struct avo_txn *txn);

#endif
