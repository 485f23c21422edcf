// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_CHECK_GRAPH_H
#define SIM_CHECK_GRAPH_H

/*
 * Finds a short cycle in a directed graph, in linear time. Nodes from `counted_n` on are junctions:
 * they connect many nodes with many others by few edges, and add nothing to the length of a cycle.
 * No cycle may consist of junctions alone.
 */

#include <stddef.h>
#include <stdint.h>

struct graph_edge {
    uint32_t from, to;
    uint32_t kind, label; /* These are the caller's. */
};

struct graph {
    uint32_t nodes_n, counted_n;
    struct graph_edge *edges; /* The caller frees them. */
    size_t n, cap;
};

/* An edge from a node to itself is left out. */
void graph_add(struct graph *g, struct graph_edge edge);
/* Returns the number of edges of a cycle, or 0 if there is none. *ret (free it) lists their places
 * in g->edges, beginning at a node that is no junction. */
size_t graph_find_cycle(const struct graph *g, uint32_t **ret);

#endif
