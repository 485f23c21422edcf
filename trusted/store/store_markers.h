// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_MARKERS_H
#define TRUSTED_STORE_STORE_MARKERS_H

/*
 * OBJ-8: when a write removes the root of a paged object, the store also writes a garbage marker.
 * The marker is an ordinary key with an empty value, so it is replicated, journaled and scanned
 * like any other. Its key names the pages and their size.
 */

#include "trusted/store/store.h"
#include "trusted/wire/key_slot.h"

/* Turns markers on for the store and all its parts. Call it again when the partitioning changes. */
void store_enable_markers(struct store *s, const struct partitioning *p);
/* The bytes of the pages of the key at which the walk stands, as its root states them. */
uint64_t store_walk_page_bytes(struct store *s, struct store_walk *w);
/* Whether the key at which the last walk stands has a time to live, or is an intent that may give
 * it one. This opens no value. */
bool store_walk_may_expire(struct store *s);

#endif
