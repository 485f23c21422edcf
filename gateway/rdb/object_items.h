// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RDB_OBJECT_ITEMS_H
#define GATEWAY_RDB_OBJECT_ITEMS_H

/* Converts between objects and the items that lie between KEY and END. Pure. */

#include "gateway/rdb/item.h"

void object_visit(struct object *o, enum avo_kind kind, struct memory *m, rdb_visitor *visit,
                  void *arg);

struct object_loader {
    struct object *object;
    struct memory *memory;
    struct stream stream;
    struct stream_group group;
    struct stream_consumer consumer;
};

/* Adds to what the object holds. It takes all items of one key, from KEY on. */
void object_load(struct object_loader *l, const struct rdb_item *item);

#endif
