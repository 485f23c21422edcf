// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_KEYS_KEYSPACE_H
#define GATEWAY_COMMANDS_KEYS_KEYSPACE_H

/* Commands about all keys of a database (GW-10, GW-22). */

#include "gateway/engine/ranges.h"

command_handler cmd_flush, cmd_randomkey, cmd_scan;
/* False: it has replied. */
bool may_flush(struct call *c);

/* ---- prefixes.c ---- */

/* Replicas refuse a scan that leaves the user's prefixes (ACL-4), so they are walked one by one.
 * Those of the certificate count too, because a cursor tells something of its key.
 * Finds the first within `wanted` that can hold a key at `from` or later, or with `beyond` a key
 * that is greater than all that begin with `from`. */
bool next_prefix(const struct session *s, struct bytes wanted, struct bytes from, bool beyond,
                 struct bytes *ret);
/* The same for given rules. `peer` may be NULL. */
bool next_prefix_of(const struct access *user, const struct access *peer, struct bytes wanted,
                    struct bytes from, bool beyond, struct bytes *ret);
/* False: it has replied. */
bool may_scan(struct call *c);

/* Whether its certificate leaves it all rights of its user. */
static inline bool session_is_whole_user(const struct session *s)
{
    return s->user != s->peer_user || s->peer_access.rules_n == 0 ||
           memcmp(&s->peer_access, &s->user->copied.access, sizeof(s->peer_access)) == 0;
}

/* ---- walk.c: only while the call runs on copies ---- */

/* call_scan without its callbacks: appends the keys to a list. False: the batch has failed. */
bool list_keys(struct call *c, struct key_scan range, struct buffer *to);

/* Gets a list of keys. False: the walk ends. */
typedef bool key_visitor(struct call *c, unsigned database, struct bytes list, void *arg);
/* Visits all keys with a prefix that the connection may scan, in order.
 * False: a visit has ended it, or the batch has failed. */
bool walk_keys(struct call *c, unsigned database, struct bytes wanted, key_visitor *visit,
               void *arg);

/* A walk that is no transaction outlasts failures of the store while it advances (GW-22). */
struct walk_progress {
    bool has_advanced;
    uint64_t advanced_ms; /* or when it began */
};

/* walk_keys as a part of longer work. */
bool walk_keys_with(struct call *c, struct key_scan range, struct walk_progress *progress,
                    key_visitor *visit, void *arg);
void walk_note_progress(const struct call *c, struct walk_progress *progress);
/* Whether a request that has ended with this status should be sent again. */
bool walk_may_retry(const struct call *c, const struct walk_progress *progress,
                    enum avo_status status);
/* Suspends the call until that time, and until its requests are answered. */
void walk_pause_until(struct call *c, uint64_t ms);
void walks_tick(struct engine *e);

enum { WALK_PAUSE_MS = 100 };

#endif
