// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_ELEMENTS_H
#define GATEWAY_OBJECTS_ELEMENTS_H

/* A growing array of elements, for results that are sorted or stored. It refers to their bytes and
 * does not copy them. Without memory it stops growing, and the memory's owner fails. Pure. */

#include "gateway/objects/collection_layout.h"

struct elements {
    struct memory *memory;
    struct element *at;
    size_t n, capacity;
    /* A sort calls this now and then, and it may block. May be NULL. */
    void (*poll)(void *context);
    void *context;
};

typedef int element_order(const struct element *a, const struct element *b);
element_order by_name, by_score, by_arrival, by_position;

/* False: out of memory. */
bool elements_add(struct elements *list, const struct element *e);
/* Adds the ranks [first, first + n). */
void elements_add_range(struct elements *list, const struct collection *s, uint64_t first,
                        uint64_t n);
/* The same in the order of positions. */
void elements_add_positions(struct elements *list, const struct collection *s, uint64_t first,
                            uint64_t n);
/* Gives elements of `s` the order in which Redis lists them, if `s` has few. */
void elements_order_as_listed(struct elements *list, const struct collection *s);
/* Adds all, in the order in which Redis lists them if they are few. */
void elements_add_all(struct elements *list, const struct collection *s);
/* collection_expect for the names of the list. */
void elements_expect(const struct elements *list, const struct collection *s);
/* Stable, and n log n for any input. */
void elements_sort(struct elements *list, element_order *order, bool is_descending);
/* Sorts a few members that are all integers by value, as Redis keeps such a set. False: it has
 * not. Either way their positions are lost. */
bool elements_sort_integers(struct elements *list);
void elements_reverse(struct elements *list);
void elements_fini(struct elements *list);

#endif
