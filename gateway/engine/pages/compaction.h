// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_PAGES_COMPACTION_H
#define GATEWAY_ENGINE_PAGES_COMPACTION_H

/* OBJ-21: rewrites the pages that still hold removed elements, soon after the removal. */

#include "gateway/engine/engine.h"

/* This user has written or found a root that hides something. `key` is the stored one.
 * `is_unfinished`: a compaction has left that, and is to go on. */
void compaction_schedule(struct engine *e, struct user *u, struct bytes key, bool is_unfinished);

#endif
