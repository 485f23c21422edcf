// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_COLLECTION_DESTINATION_H
#define GATEWAY_COMMANDS_COLLECTION_DESTINATION_H

/* Collects the new value of a key element by element: a list, set or sorted set of any size. The
 * key keeps its old value until the end, so it may also be a source. GW-41 */

#include "gateway/engine/pages/staging.h"
#include "gateway/objects/bulk_load.h"

struct destination {
    struct call *call;
    struct cell *cell;
    enum avo_kind kind;
    enum bulk_order order;
    uint64_t n;
    struct buffer pending; /* the elements, until they are too many for a cheap transaction */
    /* From then on they go to a staged write. */
    struct object_builder *builder;
    struct bulk_load load;
    struct staged_spill staged_spill;
    struct spill spill;
};

void destination_init(struct destination *d, struct call *c, struct cell *cell, enum avo_kind kind,
                      enum bulk_order order);
/* Copies the element, whose name must be new unless it is a list's. False: the batch has failed. */
bool destination_add(struct destination *d, const struct element *e);

/* Each of these ends the destination. */

/* Replaces the key and its time to live, sends its event, and replies with the count. */
void destination_store(struct destination *d, struct bytes key, const char *event);
/* Replaces the value with what a removal has left of it, and returns the new object. NULL: nothing
 * is left, or the batch has failed. */
struct object *destination_keep(struct destination *d);

#endif
