// SPDX-License-Identifier: Apache-2.0
#include "sim/check/graph.h"

#include "sim/grow.h"

#include <string.h>

static const uint32_t NONE = UINT32_MAX;

enum { SHORTENINGS = 8 };

struct walk {
    const struct graph *g;
    uint32_t *first, *next; /* The edges that leave a node form a linked list. */
    uint32_t *via;          /* An edge that leads to each node. */
    uint32_t *queue, *stack;
};

void graph_add(struct graph *g, struct graph_edge edge)
{
    if (edge.from != edge.to) {
        CHECK(g->n < NONE && edge.from < g->nodes_n && edge.to < g->nodes_n);
        g->edges = grow(g->edges, g->n, &g->cap, sizeof(edge));
        g->edges[g->n++] = edge;
    }
}

/* Removes nodes without incoming edges while there are any, and returns how many incoming edges
 * each node has left. */
static uint32_t *peel(struct walk *w)
{
    const struct graph *g = w->g;
    uint32_t *incoming = zeroed(g->nodes_n, sizeof(*incoming));
    size_t n = 0;

    for (size_t e = 0; e < g->n; e++) {
        incoming[g->edges[e].to]++;
    }
    for (uint32_t node = 0; node < g->nodes_n; node++) {
        if (incoming[node] == 0) {
            w->stack[n++] = node;
        }
    }
    while (n > 0) {
        for (uint32_t e = w->first[w->stack[--n]]; e != NONE; e = w->next[e]) {
            if (--incoming[g->edges[e].to] == 0) {
                w->stack[n++] = g->edges[e].to;
            }
        }
    }
    return incoming;
}

/* Each node that peeling leaves has a predecessor that is left too, so a long enough walk backwards
 * ends on a cycle. */
static uint32_t node_on_a_cycle(struct walk *w)
{
    const struct graph *g = w->g;
    uint32_t *incoming = peel(w);
    uint32_t node = NONE;

    for (uint32_t e = 0; e < g->n; e++) {
        if (incoming[g->edges[e].from] != 0) {
            node = g->edges[e].to;
            w->via[node] = e;
        }
    }
    free(incoming);
    for (size_t steps = 0; node != NONE && (steps < g->nodes_n || node >= g->counted_n); steps++) {
        node = g->edges[w->via[node]].from;
    }
    return node;
}

/* A breadth-first search that passes junctions at once. `start` must be on a cycle. */
static size_t shortest_through(struct walk *w, uint32_t start, uint32_t *ret)
{
    const struct graph *g = w->g;
    size_t head = 0, tail = 0, junctions_n = 0, n = 0;
    uint32_t node = start;

    memset(w->via, 0xff, g->nodes_n * sizeof(*w->via));
    for (w->queue[tail++] = start; w->via[start] == NONE;) {
        uint32_t from = junctions_n > 0 ? w->stack[--junctions_n] : w->queue[head++];

        for (uint32_t e = w->first[from]; e != NONE; e = w->next[e]) {
            uint32_t to = g->edges[e].to;

            if (w->via[to] == NONE) {
                w->via[to] = e;
                *(to < g->counted_n ? &w->queue[tail++] : &w->stack[junctions_n++]) = to;
            }
        }
    }
    do {
        w->stack[n++] = w->via[node];
        node = g->edges[w->via[node]].from;
    } while (node != start);
    for (size_t i = 0; i < n; i++) {
        ret[i] = w->stack[n - 1 - i];
    }
    return n;
}

size_t graph_find_cycle(const struct graph *g, uint32_t **ret)
{
    struct walk w = {.g = g,
                     .first = zeroed(g->nodes_n, sizeof(uint32_t)),
                     .next = zeroed(g->n, sizeof(uint32_t)),
                     .via = zeroed(g->nodes_n, sizeof(uint32_t)),
                     .queue = zeroed((size_t)g->nodes_n + 1, sizeof(uint32_t)),
                     .stack = zeroed(g->nodes_n, sizeof(uint32_t))};
    uint32_t *cycle = zeroed(g->nodes_n, sizeof(*cycle));
    uint32_t start;
    size_t n = 0;

    memset(w.first, 0xff, g->nodes_n * sizeof(*w.first));
    for (uint32_t e = (uint32_t)g->n; e-- > 0;) {
        w.next[e] = w.first[g->edges[e].from];
        w.first[g->edges[e].from] = e;
    }
    start = node_on_a_cycle(&w);
    /* The shortest cycle through the next node of a cycle is never longer, and often shorter. */
    for (int i = 0; start != NONE && i < SHORTENINGS; i++) {
        size_t next = 0;

        n = shortest_through(&w, start, cycle);
        do {
            start = g->edges[cycle[next++]].to;
        } while (start >= g->counted_n);
    }
    free(w.first);
    free(w.next);
    free(w.via);
    free(w.queue);
    free(w.stack);
    *ret = cycle;
    return n;
}
