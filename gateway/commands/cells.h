// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_CELLS_H
#define GATEWAY_COMMANDS_CELLS_H

/* The copies of all keys on which a transaction or a command runs, found by key. */

#include "gateway/commands/cell.h"
#include "gateway/commands/engine.h"

/* What has to be read of a key. */
enum cell_need { NEED_NOTHING, NEED_VALUE, NEED_TTL };

struct keyed_cell {
    struct ask ask;   /* first, so that the ask leads back to the cell */
    struct bytes key; /* borrowed */
    enum cell_need need;
    struct cell cell;
};

struct cells {
    struct memory *memory;
    struct keyed_cell *all;
    struct keyed_cell **sorted;
    size_t n, room;
    bool has_overflowed; /* there were more than AVO_TXN_KEYS_MAX different keys */
};

/* For up to `mentions` calls of cells_add. False: out of memory. */
bool cells_init(struct cells *cells, struct memory *m, size_t mentions);
void cells_fini(struct cells *cells);
void cells_add(struct cells *cells, struct bytes key, enum cell_need need);
/* The key must have been added. */
struct cell *cells_find(const struct cells *cells, struct bytes key);

#endif
