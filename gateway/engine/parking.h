// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_PARKING_H
#define GATEWAY_ENGINE_PARKING_H

/*
 * All that blocking commands may do to steps. They choose who runs, through `struct blocker`
 * (hooks.h) and these functions. Only the engine moves a step between its lists and states.
 */

#include "gateway/engine/call.h"

/* How many keys the command names. An attempt may use fewer. */
static inline size_t step_keys_named(const struct call *c)
{
    return c->keys.n + c->keys_skipped;
}

/* Makes the next attempt use only the first n keys. The step must not be in a batch. */
void step_use_keys(struct call *c, size_t n);

/* Whether the evaluation that is running `current` has reached `step` already. */
bool step_was_evaluated(const struct call *step, const struct call *current);
/* Whether it has run in a batch that the batch of `current` follows (GW-39). */
bool step_is_in_ancestor(const struct call *step, const struct call *current);
/* Whether a parked command may join the batch that is running `current`. With `may_add_keys`, that
 * batch need not have the command's keys yet. */
bool step_may_join(const struct call *parked, const struct call *current, bool may_add_keys);

/* Starts another attempt of a parked command. In its batch it runs before all steps except the
 * first ones for which `goes_first` is true. */
void step_resume(struct call *c,
                 bool (*goes_first)(const struct call *other, const struct call *c));

#endif
