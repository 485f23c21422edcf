// SPDX-License-Identifier: Apache-2.0
#include "trusted/membership/placement.h"

#include "common/check.h"
#include "common/slots.h"

#include <stdbool.h>
#include <string.h>

/*
 * 1. Groups with too many nodes, in one zone or in all, lose those that have the most groups.
 * 2. Groups with too few get the nodes that have the fewest, from zones below the limit.
 * 3. While one node has two groups more than another and can pass one on to it, it does.
 *
 * Step 3 ends: each pass makes the sum of the squares of the loads smaller. Without zones the
 * fuller node always has a group that the emptier can take. With zones it may take a chain of
 * moves (an augmenting path), and where there is none the loads cannot be more even.
 */

struct loads {
    uint32_t of[CLUSTER_MAX];
};

static uint32_t bit(uint32_t node)
{
    return UINT32_C(1) << node;
}

static uint32_t size(uint32_t set)
{
    return (uint32_t)__builtin_popcount(set);
}

struct placement_zones placement_zones_of(const char *const *names, uint32_t n)
{
    struct placement_zones z = {{0}};

    for (uint32_t i = 0; i < n; i++) {
        for (uint32_t k = 0; names[i][0] != '\0' && k < i; k++) {
            if (strcmp(names[i], names[k]) == 0) {
                z.others[i] |= bit(k);
                z.others[k] |= bit(i);
            }
        }
    }
    return z;
}

uint32_t placement_zones_with(const struct placement_zones *z, uint32_t set, uint32_t n)
{
    uint32_t nodes = 0;

    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        nodes |= size(set & (z->others[i] | bit(i))) >= n ? bit(i) : 0;
    }
    return nodes;
}

uint32_t placement_zone_limit(const struct placement_zones *z, uint32_t nodes, uint32_t factor)
{
    uint32_t limit = factor < 3 ? 1 : factor / 2;

    for (;; limit++) {
        uint32_t usable = 0;

        for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
            usable += (nodes & bit(i)) != 0 && size(nodes & z->others[i] & (bit(i) - 1)) < limit;
        }
        if (usable >= factor || usable == size(nodes)) {
            return limit;
        }
    }
}

static struct loads count(const struct placement *p)
{
    struct loads l = {{0}};

    for (uint32_t g = 0; g < p->groups_n; g++) {
        for (uint32_t i = 0; i < p->nodes_n; i++) {
            l.of[i] += p->at[g] >> i & 1;
        }
    }
    return l;
}

/* Of `set`, the node with the most groups (or the fewest); of equals the last (or the first). */
static uint32_t pick(const struct placement *p, const struct loads *l, uint32_t set, bool most)
{
    uint32_t best = CLUSTER_MAX;

    for (uint32_t i = 0; i < p->nodes_n; i++) {
        if ((set & bit(i)) != 0 &&
            (best == CLUSTER_MAX || (most ? l->of[i] >= l->of[best] : l->of[i] < l->of[best]))) {
            best = i;
        }
    }
    CHECK(best != CLUSTER_MAX);
    return best;
}

struct planner {
    struct placement *p;
    struct loads loads;
    uint32_t all, factor, zone_limit;
};

/* The nodes that may join those of `set` in a group. */
static uint32_t may_join(const struct planner *k, uint32_t set)
{
    return k->all & ~set & ~placement_zones_with(&k->p->zones, set, k->zone_limit);
}

static uint32_t surplus(const struct planner *k, uint32_t set)
{
    uint32_t crowded = set & placement_zones_with(&k->p->zones, set, k->zone_limit + 1);

    return crowded == 0 && size(set) > k->factor ? set : crowded;
}

static void fit(struct planner *k)
{
    struct placement *p = k->p;

    for (uint32_t g = 0; g < p->groups_n; g++) {
        while (surplus(k, p->at[g]) != 0) {
            uint32_t node = pick(p, &k->loads, surplus(k, p->at[g]), true);

            p->at[g] &= ~bit(node);
            k->loads.of[node]--;
        }
    }
    for (uint32_t g = 0; g < p->groups_n; g++) {
        while (size(p->at[g]) < k->factor) {
            uint32_t node = pick(p, &k->loads, may_join(k, p->at[g]), false);

            p->at[g] |= bit(node);
            k->loads.of[node]++;
        }
    }
}

/* For each node that was reached: from which node it would take which group. */
struct paths {
    uint32_t reached;
    uint8_t giver[CLUSTER_MAX], group[CLUSTER_MAX];
};

/* The nodes to which `giver` can pass this group. `open` is may_join of each group. */
static uint32_t takers_of(const struct placement *p, const uint32_t *open, uint32_t giver,
                          uint32_t group)
{
    if ((p->at[group] & bit(giver)) == 0) {
        return 0;
    }
    return open[group] | (p->zones.others[giver] & ~p->at[group]);
}

static uint32_t shard_of(const struct placement *p, uint32_t group)
{
    return slot_run(slot_first(group, p->groups_n), p->shards_n);
}

/* Of the groups that `giver` can pass to `taker`, the one that leaves their shards most even. A
 * shard can use only about twice its share of a node's memory (STORE-36). */
static uint32_t choose_group(const struct placement *p, const uint32_t *open, uint32_t giver,
                             uint32_t taker)
{
    int32_t gain[SHARDS_MAX] = {0};
    uint32_t best = GROUPS_MAX;

    for (uint32_t g = 0; g < p->groups_n; g++) {
        gain[shard_of(p, g)] += (int32_t)(p->at[g] >> giver & 1) - (int32_t)(p->at[g] >> taker & 1);
    }
    for (uint32_t g = 0; g < p->groups_n; g++) {
        if ((takers_of(p, open, giver, g) & bit(taker)) != 0 &&
            (best == GROUPS_MAX || gain[shard_of(p, g)] > gain[shard_of(p, best)])) {
            best = g;
        }
    }
    CHECK(best != GROUPS_MAX);
    return best;
}

/* Breadth first, because the moves of a shortest path keep the zone limit also when several of them
 * are in one group. */
static struct paths search(const struct placement *p, const uint32_t *open, uint32_t from)
{
    struct paths paths = {.reached = bit(from)};
    uint32_t queue[CLUSTER_MAX] = {from}, n = 1;

    for (uint32_t i = 0; i < n; i++) {
        uint32_t giver = queue[i];

        for (uint32_t g = 0; g < p->groups_n; g++) {
            uint32_t takers = takers_of(p, open, giver, g) & ~paths.reached;

            for (; takers != 0; takers &= takers - 1) {
                uint32_t taker = (uint32_t)__builtin_ctz(takers);

                paths.reached |= bit(taker);
                paths.giver[taker] = (uint8_t)giver;
                paths.group[taker] = (uint8_t)g;
                queue[n++] = taker;
            }
        }
    }
    return paths;
}

/* False: the loads are as even as they can be. */
static bool pass_one_on(struct planner *k)
{
    struct placement *p = k->p;
    uint32_t open[GROUPS_MAX];

    for (uint32_t g = 0; g < p->groups_n; g++) {
        open[g] = may_join(k, p->at[g]);
    }
    for (uint32_t untried = k->all; untried != 0;) {
        uint32_t from = pick(p, &k->loads, untried, true);
        struct paths paths = search(p, open, from);
        uint32_t to = pick(p, &k->loads, paths.reached, false);

        if (k->loads.of[from] > k->loads.of[to] + 1) {
            k->loads.of[from]--;
            k->loads.of[to]++;
            for (uint32_t at = to; p->shards_n > 1 && at != from; at = paths.giver[at]) {
                paths.group[at] = (uint8_t)choose_group(p, open, paths.giver[at], at);
            }
            for (; to != from; to = paths.giver[to]) {
                p->at[paths.group[to]] ^= bit(to) | bit(paths.giver[to]);
            }
            return true;
        }
        untried &= ~paths.reached; /* they are no fuller, and reach nobody else */
    }
    return false;
}

void placement_plan(struct placement *p)
{
    struct planner k = {.p = p, .factor = p->factor < p->nodes_n ? p->factor : p->nodes_n};

    CHECK(p->nodes_n >= 1 && p->nodes_n <= CLUSTER_MAX && p->factor >= 1);
    CHECK(p->groups_n >= 1 && p->groups_n <= GROUPS_MAX);
    k.all = UINT32_MAX >> (32 - p->nodes_n);
    k.zone_limit = placement_zone_limit(&p->zones, k.all, k.factor);
    for (uint32_t g = 0; g < p->groups_n; g++) {
        p->at[g] &= k.all;
    }
    k.loads = count(p);
    fit(&k);
    while (pass_one_on(&k)) {
    }
}
