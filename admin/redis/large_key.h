// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_LARGE_KEY_H
#define ADMIN_REDIS_LARGE_KEY_H

/* Imports a large collection. Its pages are built in encrypted temporary files and then written as
 * a restore writes them, so each is written once and the key appears whole (ADR 290). */

#include "admin/objects/record_spool.h"
#include "admin/redis/gateway_child.h"
#include "gateway/objects/bulk_load.h"
#include "gateway/rdb/object_items.h"

struct large_key {
    struct gateway_child *child; /* NULL: no key is being built */
    struct bytes stored_key;
    uint8_t key_room[KEY_MAX];
    struct record_spool records;
    struct object_builder *builder;
    uint64_t next_serial;
    struct bulk_load elements;
    struct spill spill;
    struct buffer runs;          /* of struct spool */
    struct object_loader groups; /* all of a stream but its entries */
};

/* These take the items of one key: KEY, those in between, and END. */
void large_key_begin(struct large_key *k, struct gateway_child *g, const struct rdb_item *item);
void large_key_add(struct large_key *k, const struct rdb_item *item);
/* `deadline_ms` is Unix time, or 0 for none. */
void large_key_write(struct large_key *k, const struct rdb_item *item, int64_t deadline_ms);
/* Is also allowed if no key is being built. */
void large_key_close(struct large_key *k);

#endif
