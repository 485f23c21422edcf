// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_NAMES_H
#define TRUSTED_STORE_STORE_NAMES_H

/*
 * CHK-12: the names of the latest changes (store_changes.h), for the prefixes that clients check.
 * They fill two laps in turn. Each lap has a filter of the prefixes that were checked while it was
 * filled, so a prefix is forgotten together with the last cursor that was handed out for it.
 */

#include "common/bytes.h"

struct store;
struct store_names;

/* Records the names of changes and holds from now on. Call it after store_take_cursor, whenever a
 * cursor is handed out for the prefix. False: there is no memory for that. */
bool store_follow_prefix(struct store *s, struct bytes prefix);
/* Records the keys that commits hold now, as if they had just changed. */
void store_note_holds(struct store *s);

/* The names that were recorded between two cursors, the latest first. */
struct store_name_walk {
    uint64_t since, until;
    unsigned lap;
    uint32_t passed; /* bytes of that lap */
};

/* False: some names of the walk are forgotten, or the store has not handed out its cursor. */
bool store_has_names(const struct store *s, const struct store_name_walk *w);
/* The name lasts until the next change. False: there is none. */
bool store_next_name(const struct store *s, struct store_name_walk *w, struct bytes *ret);

/* ---- for this folder; only while the store has `names` ---- */

void store_record_name(struct store *s, struct bytes key);
void store_forget_names(struct store *s);

#endif
