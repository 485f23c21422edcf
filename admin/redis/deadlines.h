// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_DEADLINES_H
#define ADMIN_REDIS_DEADLINES_H

/*
 * Keeps the cluster from expiring what the source may still give more time (ADR 290).
 *
 * The table has the real date of every key and field that expires. While that date is more than
 * DEADLINES_MARGIN_MS away, the cluster stores it. After that the deadline is *held*: the cluster
 * stores the end of a lease, which the import renews until the source's deletion arrives or the
 * switch releases it. If the import dies, the leases end by themselves.
 *
 * Whatever has a deadline in the cluster has the right entry. An entry may outlive its deadline, as
 * when SET overwrites the key. That does no harm, because a renewal adds no deadline.
 *
 * Dates of keys are on this machine's clock, and those of fields on the cluster's.
 */

#include "admin/redis/gateway_child.h"
#include "common/hash_table.h"
#include "common/siphash.h"
#include "trusted/wire/key_space.h"

/* As long as a command of the import may wait for the cluster. */
constexpr int64_t DEADLINES_MARGIN_MS = 30000;

enum deadline_queue : uint8_t {
    QUEUE_RELEASED,  /* It is due when its date comes near. */
    QUEUE_HELD,      /* It is due when the end of its lease comes near. */
    QUEUE_UNWRITTEN, /* It belongs to the key that is being loaded, so it cannot be renewed yet. */
    DEADLINE_QUEUES, /* A hash that has deadlines only for fields is in no queue. */
};

struct deadlines {
    struct gateway_child *child;
    uint16_t source; /* The caller sets it to the number of the server whose data is written. */
    bool is_loading; /* The caller sets it while it writes snapshots. */

    struct hash_table table;
    struct deadline_heap {
        struct deadline **at;
        size_t n, capacity;
    } queues[DEADLINE_QUEUES];
    uint8_t seed[SIPHASH_KEY_LEN];
    uint8_t tags[KEY_SPACE_DATABASES]; /* Entries name their database by these, for SWAPDB. */
    int64_t earliest_due_ms;           /* of all entries since the last service */
    /* Something may have expired in the cluster before the source had deleted it. The caller
     * resets this. */
    bool has_lapsed;
};

struct deadline_name {
    uint64_t database;
    struct bytes key, field;
    bool is_field;
};

void deadlines_init(struct deadlines *d, struct gateway_child *child);
void deadlines_clear(struct deadlines *d);

/* What to store now for this date. */
int64_t deadlines_stored_ms(const struct deadlines *d, int64_t date_ms, bool is_field);
/* The real date may be up to `uncertainty_ms` earlier than `date_ms`. */
void deadlines_set(struct deadlines *d, struct deadline_name name, int64_t date_ms,
                   int64_t stored_ms, int64_t uncertainty_ms);
/* Both of these, for a key of a snapshot. Returns what to store. */
int64_t deadlines_load(struct deadlines *d, struct deadline_name name, int64_t date_ms);
/* Call it when that key has been sent. */
void deadlines_end_key(struct deadlines *d);

/* Those that take a key also apply to its fields. */
void deadlines_forget(struct deadlines *d, struct deadline_name name);
void deadlines_copy(struct deadlines *d, struct deadline_name from, struct deadline_name to,
                    bool moves);
void deadlines_swap_databases(struct deadlines *d, uint64_t a, uint64_t b);
/* Releases the key's deadline for good. */
void deadlines_abandon(struct deadlines *d, struct deadline_name name);
/* Forgets those of at most CHILD_SCAN_KEYS fields that have no deadline in the cluster. The key's
 * database must be selected, and no reply may be outstanding. */
void deadlines_drop_stale_fields(struct deadlines *d, struct deadline_name name,
                                 const struct bytes *fields, size_t n);
/* Moves all dates of a source, after its clock has been set. */
void deadlines_shift(struct deadlines *d, uint16_t source, int64_t by_ms);

bool deadlines_find(const struct deadlines *d, struct deadline_name name, int64_t *ret_date_ms);
/* The real date of a deadline that the cluster stores as `stored_ms`. */
int64_t deadlines_real_ms(const struct deadlines *d, struct deadline_name name, int64_t stored_ms);
/* Whether it has a deadline that may have passed by this date of this machine. */
bool deadlines_has_passed(const struct deadlines *d, struct deadline_name name, int64_t at_ms);

/* These read their own replies, so no other may be awaited, and no MULTI may be open. The first
 * renews what is due, and must be called often. */
void deadlines_serve(struct deadlines *d);
void deadlines_release_all(struct deadlines *d);

#endif
