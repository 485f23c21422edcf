// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_PAGES_STAGING_H
#define GATEWAY_ENGINE_PAGES_STAGING_H

/*
 * Staged writes (OBJ-9, OBJ-14). A stage is a fresh object id of one key, whose pages are written
 * ahead of the batch's transaction. It is committed if the key's root has that id after the last
 * step. Otherwise it is abandoned, so a stage can also hold temporary data.
 */

#include "gateway/engine/batch.h"
#include "gateway/objects/entry_sorter.h"
#include "gateway/objects/storage.h"

struct stage;

/* ---- on the batch's fiber ---- */

/* The stage lasts until the evaluation is concluded. NULL: the batch has failed. It is for work
 * that still lies ahead, which any conflict would waste. So it interrupts an attempt that does not
 * hold its keys, and the next one does (GW-36). */
struct stage *stage_open(struct batch *b, struct cell *cell);
/* The same for data that the steps have already computed, and should not compute twice. */
struct stage *stage_open_without_holds(struct batch *b, struct cell *cell);
/* Its `put` blocks while too many pages are in flight. They are stored after evaluation_wait. */
struct object_sink stage_sink(struct stage *s);

/* Keeps the runs of an external sort in a stage of their own, which the first block opens. */
struct staged_spill {
    struct batch *batch;
    struct cell *cell;
    struct stage *stage;
};
struct spill staged_spill(struct staged_spill *s);

bool staging_has_id(const struct batch *b, uint64_t id);
/* When all roots are encoded: adds the leases of the stages in use to the transaction. */
void staging_prepare_commit(struct batch *b);

/* ---- after the evaluation ---- */

void staging_conclude(struct batch *b, bool has_committed);

#endif
