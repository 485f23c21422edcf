// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_OVERWRITES_OVERWRITE_TABLE_H
#define TRUSTED_REPLICA_OVERWRITES_OVERWRITE_TABLE_H

/* GW-76: the latest date that gateways have noted for each fingerprint. The table has a fixed size,
 * and knows up to which date it has forgotten notes. Nothing that is stored depends on it. */

#include "common/result.h"
#include "trusted/access/access.h"
#include "trusted/mem/heap.h"
#include "trusted/wire/overwrite_wire.h"

/* All zero: it is empty, and has no memory yet. */
struct overwrite_table {
    struct overwrite_set *sets;
    size_t sets_n;
    uint64_t forgotten_us; /* the latest note for which there was no memory */
};

void overwrite_table_fini(struct overwrite_table *t, struct heap *heap);

struct overwrite_request {
    struct bytes body;
    const struct access *rules; /* of the client */
    uint64_t date_max_us;       /* Later dates count as this one. */
};

/* Appends the verdicts of an ASK to `answer`. MALFORMED, or POLICY if the client may not write a
 * key that it asks about. */
enum err overwrite_table_serve(struct overwrite_table *t, struct heap *heap,
                               const struct overwrite_request *request, struct writer *answer);

#endif
