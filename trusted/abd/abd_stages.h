// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ABD_STAGES_H
#define TRUSTED_ABD_ABD_STAGES_H

/* What the driver needs to know of staged commits: docs/internals/protocol/stage.md. A stage is
 * named by the number that owns its holds (store_holds.h). */

#include "trusted/abd/abd.h"
#include "trusted/store/store_holds.h"

/* This replica declines commits that write until then, or until the next configuration. */
void abd_stages_forbid_until(struct abd *a, uint64_t at_ns);
/* Whether a commit is staged here, or is not known to be applied at a majority. */
bool abd_stages_are_open(const struct abd *a);
/* For how long the oldest of them has been open, or 0. */
uint64_t abd_stages_oldest_ms(const struct abd *a, uint64_t now_ns);
/* STG-10, STG-20: whether a commit of an earlier configuration keeps this member from copying. */
bool abd_stages_stop_copy(const struct abd *a, uint8_t copier);
/* SPC-8: this member lacks disk space or memory, so others are asked first for a second. */
void abd_pace_note_full(struct abd *a, uint8_t peer);

/* SPC-7: a journal may get the results of a stage as accepted, as decided and as applied. */
enum { STAGE_RECORDS_MAX = 3 };

/* No stage that has begun so far, in any group of the shard, has a greater number. */
static inline uint64_t abd_stages_latest(const struct store_holders *holders)
{
    return holders->opened * OPS_MAX + OPS_MAX - 1;
}

/* Returns false if the stage holds no key any more. Otherwise its release counts as a wakeup.
 * A writer also ends the stage's chain (STG-61). */
bool abd_stage_await(struct abd *a, uint64_t number, bool is_writer);

/* STG-60: for how long a link with these items should wait for its parent, which has not arrived.
 * It is 0 for any other commit. */
uint32_t abd_link_wait_ms(const struct abd *a, struct bytes items);
/* The stage that the items of a client's commit have to wait for, or 0. */
uint64_t abd_commit_blocker(const struct abd *a, struct bytes items);
/* The same for a peer's STAGE. */
uint64_t abd_stage_ask_blocker(const struct abd *a, uint8_t peer, const struct peer_ask *ask);

#endif
