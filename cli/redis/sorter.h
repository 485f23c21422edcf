// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_REDIS_SORTER_H
#define CLI_REDIS_SORTER_H

/*
 * Puts elements into the order in which a collection stores them. A part of an import then changes
 * a few neighbouring pages, where it would else rewrite nearly all of them.
 */

#include "gateway/objects/collection_layout.h"

struct sorter {
    struct buffer bytes, index;
};

/* Copies the element. Returns the memory that is held. */
size_t sorter_add(struct sorter *s, struct memory *m, const struct element *e);
void sorter_sort(struct sorter *s);
/* False: there are no more, and the sorter is empty. */
bool sorter_take(struct sorter *s, struct element *ret);
void sorter_clear(struct sorter *s);

#endif
