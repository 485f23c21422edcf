// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_KEY_WATCH_H
#define GATEWAY_ENGINE_KEY_WATCH_H

/* Tells the engine that a key has changed, whoever changed it. Keys here are stored keys. A read
 * that starts after the call sees the change. All watches of a user are stopped before it ends. */

#include "gateway/engine/engine.h"

struct key_watch;
/* An empty key: changes may have been missed, and everything watched has to be read again. */
typedef void key_watch_fn(void *arg, struct bytes key);

/* Calls `changed` whenever the key may have left `version` (all zero: absent), or a later one.
 * It is never called from within these functions. NULL: out of memory. */
struct key_watch *key_watch_start(struct engine *e, struct user *u, struct bytes key,
                                  struct avo_tag version, key_watch_fn *changed, void *arg);
/* The same for an absent key. `proof` is the version that its read has returned. */
struct key_watch *key_watch_start_absent(struct engine *e, struct user *u, struct bytes key,
                                         struct avo_tag proof, key_watch_fn *changed, void *arg);
/* The same for all keys with a prefix. The first call has an empty key, and says that the watch
 * stands. */
struct key_watch *key_watch_start_prefix(struct engine *e, struct user *u, struct bytes prefix,
                                         key_watch_fn *changed, void *arg);
/* The version in the last change that was reported, which a majority has had. Zero: absent. */
struct avo_tag key_watch_version(const struct key_watch *w);
/* Whether the last event was the deletion of the key. */
bool key_watch_reports_absence(const struct key_watch *w);
/* Whether the watch of one key has stood without a gap since its start (WCH-14). */
bool key_watch_is_unbroken(const struct key_watch *w);
/* Allowed within `changed`. NULL is allowed. */
void key_watch_stop(struct key_watch *w);

/* For the driver: an event of a watch that it has opened. */
void key_watch_deliver(const struct avo_event *event);

#endif
