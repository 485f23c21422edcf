// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_HOOKS_H
#define GATEWAY_ENGINE_HOOKS_H

/* Where commands tell gateway/pubsub what they have done, for keyspace events and tracking. */

#include "gateway/engine/call.h"

/* Whether a write has to read if its key exists, for the event `new`. */
bool notify_needs_existence(const struct call *c);
/* A request of the call has had this result, from a copy or from the store. */
void notify_note_request(struct call *c, const struct avo_request *q,
                         const struct avo_result *result);
/* A batch has committed. Its deferred effects follow. */
void notify_note_commit(const struct batch *b);
/* The setting notify-keyspace-events, as CONFIG needs it. */
void notify_get_setting(const struct session *s, struct buffer *to);
bool notify_set_setting(struct call *c, struct bytes value);

/* A call of a connection that has `tracking` has run on copies. */
void tracking_note_evaluation(struct call *c);
/* The call is about to be dispatched. */
void tracking_note_dispatch(struct call *c);
/* The call's batch empties databases. */
void tracking_note_flush(const struct call *c);
/* The setting tracking-table-max-keys may have changed. */
void tracking_configure(struct user *u);
/* Lines of INFO. */
void pubsub_put_info(struct buffer *to, const struct session *s);

#endif
