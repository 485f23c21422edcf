// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ABD_DISK_H
#define TRUSTED_ABD_ABD_DISK_H

/* What durable mode needs of a register besides what a copy takes (DUR-3, DUR-8). */

#include "trusted/abd/abd.h"
#include "trusted/wire/copy_wire.h"

/* `accepted` is called whenever this replica has accepted a proposal, or has imported one. With
 * NULL it says that all writes so far must be flushed before the next message (RMW-22). */
void abd_disk_watch(struct abd *a, void (*accepted)(void *ctx, const struct abd_rmw_item *item),
                    void *ctx);

/* Changes whenever abd_gc_export would say something else. It has no padding. */
struct abd_gc_summary {
    uint64_t floor;
    uint32_t gc, stamp, listed_n, is_sealed;
};
struct abd_gc_summary abd_disk_gc_summary(const struct abd *a);

/* Replaying, before the first step. ENCLAVE_MEMORY, HOST_MEMORY, LOST, MALFORMED */
RESULT abd_disk_replay(struct abd *a, const struct copy_entry *e);
RESULT abd_disk_replay_drop(struct abd *a, struct bytes key, struct tag tag);
/* Ends the replay with the last page of abd_gc_export, which may be empty. */
RESULT abd_disk_resume(struct abd *a, struct bytes gc, bool is_sealed, struct abd_out *scratch);

#endif
