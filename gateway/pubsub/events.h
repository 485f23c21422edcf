// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_PUBSUB_EVENTS_H
#define GATEWAY_PUBSUB_EVENTS_H

/* Keyspace events (PUB-8) and client tracking (PUB-10), as commands and the engine reach them. */

#include "gateway/engine/hooks.h"

/* ---- for handlers ---- */

/* The letters of notify-keyspace-events. */
enum event_class {
    EVENT_GENERIC = 'g',
    EVENT_STRING = '$',
    EVENT_LIST = 'l',
    EVENT_SET = 's',
    EVENT_HASH = 'h',
    EVENT_ZSET = 'z',
    EVENT_STREAM = 't',
    EVENT_MODULE = 'd', /* In Redis, JSON is a module. */
};

void call_notify_in(struct call *c, unsigned database, enum event_class kind, const char *event,
                    struct bytes key);

static inline void call_notify(struct call *c, enum event_class kind, const char *event,
                               struct bytes key)
{
    call_notify_in(c, c->database, kind, event, key);
}

/* The call's batch empties databases. */
void tracking_note_flush(const struct call *c);
/* FWD-10: for a step that the executor has answered. It may have changed any key that it names. */
void tracking_note_forwarded(const struct call *step);

/* ---- effects that an executor may hand to a sender, so their data is checked (FWD-10) ---- */

call_effect pubsub_publish_after_commit, notify_publish_after_commit;

/* ---- for CONFIG and INFO ---- */

/* The setting notify-keyspace-events. */
void notify_get_setting(const struct session *s, struct buffer *to);
bool notify_set_setting(struct call *c, struct bytes value);
/* The setting tracking-table-max-keys may have changed. */
void tracking_configure(struct user *u);
void pubsub_put_info(struct buffer *to, const struct session *s);

/* ---- the observer of the engine (struct observer) ---- */

bool notify_needs_existence(const struct call *c);
void notify_note_request(struct call *c, const struct avo_request *q,
                         const struct avo_result *result);
void notify_note_commit(const struct batch *b);
void tracking_note_dispatch(struct call *c);
void tracking_note_evaluation(struct call *c);
void tracking_note_reply(const struct call *c);
void tracking_note_writes(const struct batch *b);
bool tracking_needs_versions(const struct engine *e);

#endif
