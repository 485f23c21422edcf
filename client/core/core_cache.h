// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_CACHE_H
#define CLIENT_CORE_CORE_CACHE_H

/*
 * The roots of collections that this client has read or written last, and the long strings that it
 * uses repeatedly (PCH-4). The cache never
 * answers a read by itself. It lets a replica leave out a value whose version the client has, and
 * lets a conditional write travel as a patch.
 */

#include "client/core/core_look.h"
#include "common/hash_table.h"

#include <sys/queue.h>

enum { CACHED_STRING_MIN = 1200, SEEN_STRINGS = 256 };

struct core_cache {
    struct hash_table by_key;
    TAILQ_HEAD(, cached_root) by_age; /* the least recently used first */
    size_t bytes;
    uint64_t cleared_ns;         /* by core_speed_clock */
    uint32_t seen[SEEN_STRINGS]; /* hashes of the versions of strings that were read lately */
};

void core_cache_clear(struct core *c);
/* Keeps only a little, for a client that is idle. */
void core_cache_trim(struct core *c);
/* Remembers the value of the operation's key under the operation's tag, if that is worthwhile.
 * `began_ns` is when its request left. */
void core_cache_add(struct core *c, const struct op *o, struct bytes value, uint64_t began_ns);
/* The same for a value of any kind that a read has returned. */
void core_cache_add_read(struct core *c, struct bytes key, unsigned kind, struct tag version,
                         struct bytes value, uint64_t began_ns);
/* The same for the values that a staged commit has changed. */
void core_cache_add_commit(struct core *c, const struct op *o);
/* The cached value of a key, or NULL. It counts as used. */
struct look_values *core_cache_find(struct core *c, struct bytes key);
/* Lends the cached value, if there is one, to a get that has none. */
void core_cache_lend(struct core *c, struct op *o);
/* Replaces the value of a write's first request by a patch, if its base is cached. */
void core_cache_patch(struct core *c, struct op *o, struct client_request *m);

#endif
