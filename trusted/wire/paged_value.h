// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_PAGED_VALUE_H
#define TRUSTED_WIRE_PAGED_VALUE_H

/*
 * All that a replica reads of an object's root (OBJ-1): the id of its pages, their size, and
 * its deadline. The layout is in root_format.h. Clients can store any bytes, so these are only
 * hints.
 */

#include "trusted/wire/value_head.h"

enum { PAGED_ROOTS_MAX = 2 }; /* An intent holds an old and a new value. */

struct paged_roots {
    uint64_t ids[PAGED_ROOTS_MAX]; /* 0: that value is absent, or has no pages */
    struct bytes roots[PAGED_ROOTS_MAX];
    uint64_t deadline; /* of the value, or of the old one in an intent; 0: it states none */
};

/* A quick test that most values with a head fail. */
static inline bool value_may_be_paged(const uint8_t head[static VALUE_HEAD_LEN])
{
    return (head[VALUE_STOPWATCH_LEN] & (VALUE_PART_INTENT | ~VALUE_BELOW_KIND)) != 0;
}

/* Finds the roots in a legal value with a head. Returns whether any of them has pages. */
bool paged_roots_find(struct bytes value, struct paged_roots *ret);
/* The bytes that a root states for its pages. The root may be truncated or malformed. */
uint64_t paged_root_bytes(struct bytes root);

#endif
