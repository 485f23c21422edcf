// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_STAGE_ABD_CHAIN_H
#define TRUSTED_ABD_STAGE_ABD_CHAIN_H

/*
 * A link is a commit that was sent before the outcome of its parent was known. It is an ordinary
 * stage, with two differences: it may use keys that its ancestors hold, and it is decided only
 * after its parent. STG-60 to STG-64.
 */

#include "trusted/abd/stage/abd_stage.h"

/* Gives a new stage its chain. `ancestors` is empty unless it is a link. COMMIT_DECLINED: this
 * replica cannot stage it behind its parent. */
enum err abd_chain_join(struct abd *a, struct abd_stage *s, struct bytes ancestors);
/* The stage has ended its check, so that of its child can begin. */
void abd_chain_note_checked(struct abd *a, const struct abd_stage *s);
/* Tells the descendants of the stage what has become of it. */
void abd_chain_note_outcome(struct abd *a, struct abd_stage *s, enum stage_ancestry outcome);
/* The stage is being freed. */
void abd_chain_leave(struct abd *a, struct abd_stage *s);

/* The newest write of a key that a chain holds. */
struct held_write {
    struct commit_item result; /* Its key is empty if there is no such write. */
    uint64_t staged_ns;
};

/* STG-61. HELD: another commit stops this read or write, or a writer waits for the chain. */
enum err abd_chain_find_write(const struct abd *a, uint64_t chain, const struct commit_item *m,
                              struct held_write *ret);

/* STG-64: whether the home or the middle may accept and record this link now. */
bool abd_chain_may_accept(const struct abd *a, const struct abd_stage *s);
/* STG-65: whether the home must not answer OK to this decided commit, which would free its lane. */
bool abd_chain_keeps_lane(const struct abd *a, const struct abd_stage *s);

static inline bool abd_chain_is_broken(const struct abd_stage *s)
{
    return s->ancestry == ANCESTRY_ABORTED || s->ancestry == ANCESTRY_FORGOTTEN;
}

#endif
