// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_INDEXES_H
#define ADMIN_REDIS_INDEXES_H

/* The definitions of search indexes. One that cannot be kept is a finding, like such a key. */

#include "admin/redis/findings.h"
#include "admin/redis/gateway_child.h"
#include "gateway/rdb/item.h"

/* These take an item RDB_INDEX. Writing selects database 0. */
void index_judge(struct findings *f, const struct rdb_item *item);
void index_write(struct gateway_child *g, struct findings *f, const struct rdb_item *item);
void index_verify(struct gateway_child *g, struct findings *f, const struct rdb_item *item);

/* Whether a command that RediSearch replicates changes a definition or an alias. */
bool index_is_changed_by(struct bytes command);
/* Repeats such a command, outside MULTI. It selects database 0. */
void index_repeat(struct gateway_child *g, struct findings *f, const struct bytes *argv,
                  size_t argc);

/* index_info.c: appends the value of an RDB_AUX_INDEX, given a server's reply to FT.INFO. */
void index_from_info(struct bytes name, struct reader info, struct buffer *to);

#endif
