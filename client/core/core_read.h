// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_READ_H
#define CLIENT_CORE_CORE_READ_H

/* A gateway's read of one or more keys, which checks answer: docs/internals/protocol/checks.md. It
 * is no operation of core.h. It always ends soon, but may leave keys unanswered. */

#include "client/core/core.h"
#include "trusted/wire/look_wire.h"

#include <sys/queue.h>

struct look_values;
struct cached_copy;

struct core_read_options {
    bool values, times;
    bool may_be_near;  /* CLI-42 */
    bool needs_flush;  /* DUR-20; an absent key then also has its proof (TXN-8) */
    bool is_plain;     /* STG-30: the flush is not needed if the read is near. */
    bool is_for_write; /* Its values are about to be replaced. */
    uint64_t user;
};

struct read_key {
    /* The result. The state is LOOK_ASK if there is none. */
    struct bytes value;
    struct tag tag;
    uint64_t ttl_ms;
    uint8_t state, kind;
    bool is_near;
    bool is_shared; /* CHK-11 */
    bool is_recent; /* It may have had this value only later than the read's instant (CHK-6). */

    uint8_t shard, group;
    struct bytes key;
    uint64_t hash; /* in the cache */
    struct core_read *read;
    struct read_key *next;     /* that goes to the same replicas */
    struct cached_copy *copy;  /* The read holds it, like the next. */
    struct look_values *block; /* of the answer that has the value */
};

struct core_read {
    TAILQ_ENTRY(core_read) link;
    struct core_read_options options;
    uint32_t failed_places; /* They were late, or have refused. */
    uint32_t pending_n;     /* keys whose checks are under way */
    uint32_t confirmed_n;   /* keys that the near replicas have confirmed (CHK-7) */
    uint8_t checks_n, failures_n, repetitions_n;
    bool has_failed, has_differed; /* in this round */
    uint32_t n;
    struct read_key keys[] __attribute__((counted_by(n)));
};

/* The keys are borrowed until the read is freed. False: it cannot be made now, or a get of its one
 * key would do better. */
bool core_read_start(struct core *c, uint64_t now_ns, const struct bytes *keys, uint32_t n,
                     const struct core_read_options *options);
/* The next read that has ended, or NULL. It stays the next until it is taken. */
struct core_read *core_read_peek(const struct core *c);
/* Returns at least the bytes that the read holds until it is freed. */
size_t core_read_take(struct core *c, struct core_read *r);
void core_read_free(struct core *c, struct core_read *r);
/* Whether reads are possible at all. */
bool core_has_checks(const struct core *c);
/* Whether a quorum read takes no longer than a near one (CLI-42). */
bool core_majorities_are_near(const struct core *c);

#endif
