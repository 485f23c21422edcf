// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_DRIVER_INTERNAL_H
#define GATEWAY_DRIVER_INTERNAL_H

/* What the files of the driver call in each other. */

#include "client/embed.h"
#include "client/profile.h"
#include "gateway/driver/driver.h"
#include "gateway/engine/key_names.h"
#include "gateway/forward/forward.h"

extern const struct relay_driver driver_relays;

/* Takes what has arrived, and hands the client what is to leave with its next avo_collect. */
void driver_serve_channels(struct driver_user *d);
enum backlog driver_channels_backlog(const struct driver_user *d);
/* Tells the engine whether the user may forward, and at which key it has met a rival. */
void driver_follow_forwarding(struct driver_user *d);
/* Hands the engine the events of watches that the client has. */
void driver_take_events(struct driver_user *d);

/* Begins the transaction, unless an earlier ask or scan has. */
enum avo_status driver_open_txn(const struct driver_user *d, struct store_txn *txn);

/* reads.c. The first two return false if the keys have to be read in another way. A get that is in
 * a transaction needs that to be open. */
bool driver_start_get(const struct driver_user *d, struct ask *ask,
                      const struct avo_request *request);
bool driver_start_atomic_read(const struct driver_user *d, struct atomic_read *read);
/* Ends the asks whose checks have ended. A get whose check has failed returns to the queue. */
void driver_finish_reads(struct driver_user *d);

/* scans.c */
void driver_step_scans(struct driver_user *d);
void driver_close_scan(struct scan *s);
enum avo_status driver_raise_barrier(struct driver_user *d, struct barrier *b);
/* For a user that has raised one. It is lifted when the user does not point to it any more. */
void driver_step_barrier(struct driver_user *d);
void driver_lift_barrier(struct driver_user *d);

/* quorum.c. It is due at `check_ms`, and in every turn while a group is silent. */
void quorum_check(struct driver_user *d);

/* overwrites.c. AVO_OK: the inquiry is under way. Any other status is its result. */
struct inquiry;
enum avo_status driver_start_inquiry(struct driver_user *d, struct inquiry *inquiry);
void driver_serve_overwrites(struct driver_user *d);

/* leftovers.c */
/* Returns false if this process has just not run
 * for a while, and nothing may be sent in this turn (engine_is_resuming). */
bool driver_begin_turn(struct engine *e);
/* For a user that `has_withdrawn_asks`, before its client sends anything more. */
void driver_cancel_withdrawn(struct driver_user *d);

/* window.c */
void window_init(struct window *w);
void window_note_start(struct driver_user *d, struct ask *ask);
void window_note_result(struct driver_user *d, const struct ask *ask,
                        const struct avo_result *result);
/* The ask has ended without an answer, and will start again. */
void window_note_return(struct driver_user *d, const struct ask *ask);
/* The replicas have answered after so long, which may be the end of a stall. */
void window_note_duration(struct driver_user *d, uint64_t took_us);
/* For a scan, which takes no slots. */
void window_note_answer(struct driver_user *d, enum avo_status status);
void window_note_turn(struct driver_user *d);
/* Turns AVO_UNAVAILABLE into AVO_BUSY if overload explains why a request has run out of time. */
enum avo_status window_judge_failure(const struct driver_user *d, uint64_t started_ms,
                                     enum avo_status status);
bool window_has_room(const struct driver_user *d);
/* Tells the engine how many slots are free. */
void window_update(struct driver_user *d);
/* GW-54: AVO_OK, or the error for work that has been waiting to start since then. */
enum avo_status driver_judge_wait(const struct driver_user *d, uint64_t since_ms);

/* long_keys.c. The first fills `translated`, whose value the caller clears after it has started. */
enum avo_status driver_translate_request(struct driver_user *d, const struct avo_request *request);
void driver_translate_result(const struct avo_request *request, struct avo_result *result);

/* The other kinds of asks may have an old request, or none. */
static inline bool ask_has_long_key(const struct ask *ask)
{
    return ask->kind == ASK_REQUEST && ask->request.key_len > KEY_MAX;
}

#endif
