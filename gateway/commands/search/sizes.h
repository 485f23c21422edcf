// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SEARCH_SIZES_H
#define GATEWAY_COMMANDS_SEARCH_SIZES_H

/* The sizes of the copies of indexes, for the gateway's metrics and its report. */

#include "gateway/engine/engine.h"

struct index_size {
    const struct user *user;
    struct bytes name;
    size_t documents, bytes;
};

/* Visits each copy of the main engine, under each name that its index had at the last command. */
void index_sizes_visit(const struct engine *e, void (*visit)(void *, const struct index_size *),
                       void *arg);

#endif
