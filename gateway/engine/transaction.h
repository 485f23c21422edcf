// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_TRANSACTION_H
#define GATEWAY_ENGINE_TRANSACTION_H

/* MULTI, EXEC and WATCH (GW-5, GW-33). */

#include "gateway/engine/call.h"

command_handler cmd_exec, cmd_multi;
void transaction_queue(struct call *c);
/* Whether the session's EXEC would be one (call_is_barrier). */
bool transaction_is_barrier(const struct session *s);
/* For an EXEC that is a step: as call_evaluate; after the commit; when it is freed. */
size_t transaction_evaluate(struct call *exec, struct batch *b);
void transaction_answer(struct call *exec);
void transaction_free(struct call *exec);
/* For an EXEC that is a step: judges its watches and commands. False: the EXEC has replied. */
bool transaction_is_allowed(struct call *exec);
void transaction_discard(struct session *s);
/* Ends what its WATCH holds of the present user. */
void transaction_leave_user(struct session *s);
void transaction_saw_refusal(struct call *c);
/* The session has learned that this key exists. */
void transaction_saw_key(struct session *s, struct bytes key);
/* GW-33: whether the step or its connection watches an absent key. No condition of a write would
 * catch a stale read of that. */
bool transaction_needs_quorum_reads(const struct call *step);

/* ---- for forwarding (FWD-10) ---- */

/* What an EXEC needs to know of a watched key. */
struct watch_state {
    struct bytes key;
    struct avo_tag version;
    bool was_absent, has_existed, was_written;
};

/* The watches one by one. `after` is NULL for the first, and the result is NULL after the last. */
const struct watch *transaction_next_watch(const struct call *exec, const struct watch *after,
                                           struct watch_state *ret);
/* Without memory, the session's memory has failed. */
void transaction_add_watch(struct session *s, const struct watch_state *state);
/* False: it watches an absent key or a stream, which only this gateway can judge. */
bool transaction_can_travel(const struct session *s);

#endif
