// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_HOLD_H
#define ADMIN_REDIS_HOLD_H

/*
 * A copy that lags must not expire keys: the source may already have given them more time. So an
 * import that follows a server *holds* deadlines: it stores them very far in the future, from where
 * they can be recognized and brought back. Meanwhile the source's own deletions arrive (ADR 290).
 * deadlines.h decides which are held.
 */

#include "admin/redis/gateway_child.h"

enum held { HELD_NOTHING, HELD_KEYS, HELD_FIELDS };

/* Of a date or a duration. */
int64_t hold_ms(int64_t ms);
/* The real date of one that is held. Any other is returned as it is. */
int64_t unhold_ms(int64_t ms);

struct command_deadline {
    enum held kind;  /* HELD_NOTHING if the command sets no deadline */
    int64_t date_ms; /* 0 if the command has a duration */
    bool is_held;
};

/* Holds the deadline that the command sets, unless it is a key's date from `far_ms` on. `room` then
 * holds an argument. */
struct command_deadline hold_command(struct bytes *argv, size_t *argc, int64_t far_ms,
                                     uint8_t room[static WORD_INTEGER_MAX]);
/* Brings back the deadlines of the fields of at most CHILD_SCAN_KEYS keys in the selected database.
 * No reply may be outstanding. */
void hold_release_fields(struct gateway_child *g, const struct bytes *keys, size_t n);

#endif
