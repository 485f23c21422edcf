// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_GC_ABD_LISTED_H
#define TRUSTED_ABD_GC_ABD_LISTED_H

/* The half of tombstone collection that lies below the register, and sends nothing. */

#include "trusted/abd/core/abd_core.h"

/* New timestamps are above it (COL-10). */
static inline uint64_t abd_gc_floor(const struct abd *a)
{
    return abd_has_plant(a, ABD_PLANT_MISSING_FLOOR) ? 0 : a->gc.floor;
}

static inline struct bytes abd_listed_key(const struct abd *a, const struct abd_listed *l)
{
    return (struct bytes){(const uint8_t *)a->gc.listed + l->key_at, l->key_len};
}

/* ---- abd_listed.c ---- */

/* NULL: the key is not being collected. */
const struct abd_listed *abd_listed_find(const struct abd *a, struct bytes key);

/* COL-5: the key takes part in no read-modify-write. */
static inline bool abd_gc_is_listed(const struct abd *a, struct bytes key)
{
    return a->gc.listed_n != 0 && abd_listed_find(a, key) != NULL;
}

/* COL-13: a write has to wait because its key is listed. */
void abd_gc_note_waiter(struct abd *a);
/* COL-5: this is the tombstone that is being collected: acknowledged, not kept. */
bool abd_gc_is_dead(const struct abd *a, struct bytes key, struct tag tag);
void abd_collect_wake(struct abd *a); /* A tombstone is about to be stored. */

/* ---- abd_dropped.c ---- */

void abd_dropped_note(struct abd *a, struct bytes key);
/* A new voter does not know what was dropped before it came. */
void abd_dropped_note_all(struct abd *a);
uint32_t abd_dropped_within(const struct abd *a, struct bytes low, struct bytes high);

#endif
