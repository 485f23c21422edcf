// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_EXPIRY_ABD_STOPWATCH_H
#define TRUSTED_ABD_EXPIRY_ABD_STOPWATCH_H

/* The half of expiry that lies below the register, and sends nothing: the timers of leases. */

#include "trusted/abd/expiry/abd_timers.h"

uint64_t abd_time_left(const struct abd *a, const struct value_head *h);
/* Whether the stopwatch of the key has run out here. False without one, or if it does not open. */
bool abd_is_due(struct abd *a, struct bytes key, enum hold_rule holds);
/* Whether a scan must read this key again: it is due, or may be an intent (TXN-1). */
bool abd_walk_is_due(struct abd *a, struct store_walk *w);
/* The same for a value that has a head, which it returns. */
bool abd_walk_head_is_due(struct abd *a, struct store_walk *w, struct value_head *ret);
/* TXN-30: what a lease of `ttl_ms` has left here if the commit of this intent begins it. */
uint64_t abd_time_left_after_commit(struct abd *a, struct bytes key, struct tag intent,
                                    uint64_t ttl_ms);
/* What this replica answers to LEASE. */
uint64_t abd_lease_left(struct abd *a, struct bytes key, struct tag lease);
/* store_apply for a value with a head: its stopwatch starts, or goes on. */
enum err abd_keep_headed(struct abd *a, struct store_write *w);
enum err abd_copy_in_headed(struct abd *a, const struct abd_copied *m, bool *ret_applied);
/* Takes the timers of this value from a head of the own disk, where they are ahead. */
void abd_shorten_timer(struct abd *a, struct bytes key, struct tag tag,
                       const uint8_t head[static VALUE_HEAD_LEN]);
/* EXP-14: shortens the timer of this lease to what a majority of the voters has left. */
void abd_take_time_left(struct abd *a, struct bytes key, struct tag lease, uint64_t left_ms);
/* How long an intent has stood here. */
uint64_t abd_intent_age_ms(const struct abd *a, const struct value_head *intent);
/* After a repair, which has brought the stopwatch of another replica. */
void abd_restart_stopwatch(struct abd *a, struct bytes key);
/* abd_show for a value with a head, which stands in `room` if it was read. Returns its length. */
uint32_t abd_show_headed(struct abd *a, const struct store_burst *keys, uint32_t i,
                         struct mbytes room, struct store_entry e, struct look_item *ret);

#endif
