// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_KEYS_CURSOR_H
#define GATEWAY_COMMANDS_KEYS_CURSOR_H

/*
 * GW-10. A position is a key at which a scan goes on. Its cursor holds its last byte, and a hash of
 * the bytes before that, its stem. So any key that begins with the stem reveals the position, at
 * any gateway. A cache of recent positions saves the search for such a key.
 */

#include "gateway/engine/engine.h"

struct position {
    size_t n;
    uint8_t p[KEY_MAX];
};

static inline struct bytes position_bytes(const struct position *p)
{
    return (struct bytes){p->p, p->n};
}

void position_set(struct position *p, struct bytes key);
/* The shortest position above `low` and not above `high`. Both keys begin with its stem. */
struct bytes position_between(struct bytes low, struct bytes high);

/* Below 2^53, up to which JavaScript counts exactly. */
uint64_t cursor_of(struct bytes position);
bool cursor_is_well_formed(uint64_t cursor);
/* Whether `key` begins with the cursor's stem. What it shares with `tried` is not tried again. */
bool cursor_resolve(uint64_t cursor, struct bytes key, struct bytes tried, struct position *ret);

enum cursor_state {
    CURSOR_UNKNOWN,
    CURSOR_SEARCHING, /* the position is where the search goes on */
    CURSOR_KNOWN,
};

/* A client is given the cursor. Without memory it is not cached. */
void cursors_issue(struct engine *e, const struct user *u, uint64_t cursor, enum cursor_state state,
                   struct bytes position);
/* A client has presented the cursor. Those that no client awaits any more are evicted first. */
enum cursor_state cursors_use(struct engine *e, const struct user *u, uint64_t cursor,
                              struct position *ret);
/* The newest position with this prefix that the user has not come back for, after skipping `skip`
 * of them. Its scan may have gone on at another gateway. False: there is none. */
bool cursors_awaited(const struct engine *e, const struct user *u, struct bytes prefix, size_t skip,
                     struct position *ret);
void cursors_fini(struct engine *e);

#endif
