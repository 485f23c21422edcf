// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_DATES_H
#define GATEWAY_ENGINE_DATES_H

/*
 * The time of day, in Unix milliseconds. A gateway has two readings of it:
 *
 * - Its own clock converts the dates of keys to the durations that the store counts. A wrong one
 *   affects only its own clients.
 * - The cluster's date is for what other gateways read back: deadlines of fields, ids of stream
 *   entries and idle times. It is the own clock, limited to what the nodes confirm (GW-48).
 *
 * Commands take both from call_date_ms and call_cluster_date_ms, which stand still while a batch is
 * evaluated (GW-47).
 */

#include "gateway/engine/engine.h"

struct batch;
struct cell;

static inline int64_t dates_now_ms(const struct engine *e)
{
    return e->unix_us / 1000;
}

int64_t dates_cluster_ms(const struct engine *e, const struct user *u);
int64_t call_date_ms(const struct call *c);
int64_t call_cluster_date_ms(const struct call *c);

/* Sets the user's clocks from the clocks of n of the cluster's nodes_n nodes. Fewer than a
 * majority of the replicas of one key change nothing. */
void dates_follow_nodes(struct user *u, const struct clock_range *nodes, size_t n, size_t nodes_n,
                        size_t replicas);

/* ---- the ends of keys ---- */

/* GW-66: makes the time to live of this write count from now, however long the write waits. */
void dates_mark_write(const struct engine *e, const struct user *u, struct avo_request *q);

/* GW-20. The store counts a duration from the moment at which a write arrives, so a key ends a
 * little after the date that it was given. The gateway remembers recent dates by the hashes of
 * their keys, and uses one as long as the store's remaining time agrees with it. This notes a write
 * that left at `asked_ms`, has just been answered, and was meant to end at this date. */
void dates_keep(struct engine *e, struct bytes key, int64_t date_ms, uint64_t asked_ms);
/* Allocates the table of those dates, which all engines share. False: out of memory. */
bool dates_provide(struct engine *e);

/* When a key with a time to live ends, and what PTTL says of it, which is at least 1. */
int64_t call_key_date_ms(const struct call *c, struct cell *cell);
int64_t call_key_left_ms(const struct call *c, struct cell *cell);

/* After the steps of a batch: deletes the keys that they have moved after their end. */
void dates_delete_ended_keys(struct batch *b);
/* Just before its writes leave: converts the ends that the steps have set for the store. */
void dates_prepare_writes(struct batch *b);

#endif
