// SPDX-License-Identifier: Apache-2.0
#include "trusted/membership/capacity.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "trusted/membership/growth.h"
#include "trusted/membership/register_internal.h"

enum { INDEX_PERCENT = 85 /* Beyond this share of enclave memory, the index goes to the host. */ };

struct group_sizes {
    struct capacity_use group[GROUPS_MAX];
    uint64_t enclave_used_max; /* of any node */
};

struct model {
    const struct cluster *cluster; /* the configuration that the reports are about */
    const struct capacity_report *reports;
    struct group_sizes all, pinned;
};

/* Reports come from the network, so a figure may be absurd. */
static uint64_t to_bytes(double amount)
{
    const double most = (double)(UINT64_C(1) << 56);

    return (uint64_t)(amount < most ? amount : most);
}

uint32_t capacity_percent(uint64_t used, uint64_t limit)
{
    return limit == 0 ? 0 : (uint32_t)lesser(to_bytes(100 * (double)used / (double)limit), 99999);
}

static uint64_t groups_where(const struct cluster *c, uint32_t place, bool as_voter)
{
    uint64_t groups = 0;

    for (uint32_t g = 0; g < c->groups_n; g++) {
        const uint32_t set = as_voter ? c->groups[g].voters : c->groups[g].learners;

        groups |= (uint64_t)(set >> place & 1) << g;
    }
    return groups;
}

/* Divides what one node uses among the groups in which it votes. Hash tags can make one group much
 * larger than the others. Groups whose size the node does not know share the rest evenly. */
static void divide_use(const struct capacity_data *r, uint64_t groups,
                       struct capacity_use ret[static GROUPS_MAX])
{
    const double n = __builtin_popcountll(groups);
    const double unsized_n = __builtin_popcountll(groups & ~r->groups_sized);
    const double overhead = (double)r->used.host / 16 / n + 1; /* of a group without values */
    double weight[GROUPS_MAX] = {0}, rest = (double)r->used.host, sum = 0;

    for (uint32_t g = 0; g < GROUPS_MAX; g++) {
        if (((groups & r->groups_sized) >> g & 1) != 0) {
            weight[g] = (double)r->group_bytes[g];
            rest -= weight[g];
        }
    }
    for (uint32_t g = 0; g < GROUPS_MAX; g++) {
        if (((groups & ~r->groups_sized) >> g & 1) != 0 && rest > 0) {
            weight[g] = rest / unsized_n;
        }
        weight[g] += (groups >> g & 1) != 0 ? overhead : 0;
        sum += weight[g];
    }
    for (uint32_t g = 0; g < GROUPS_MAX; g++) {
        ret[g] = (struct capacity_use){.host = to_bytes((double)r->used.host * weight[g] / sum),
                                       .enclave = to_bytes((double)r->used.enclave / n),
                                       .disk = to_bytes((double)r->used.disk * weight[g] / sum)};
    }
}

/* Keeps the list sorted by host memory. */
static void insert_sorted(struct capacity_use *list, uint32_t *n, struct capacity_use use)
{
    uint32_t at = (*n)++;

    CHECK(at < NODES_MAX);
    for (; at > 0 && list[at - 1].host > use.host; at--) {
        list[at] = list[at - 1];
    }
    list[at] = use;
}

/* A voter's figure is too high while it copies or drops other groups, and too low if it is from
 * before its own copy ended. So the median counts. Returns the groups that have a figure. */
static uint64_t measure_groups(const struct model *m, bool only_pinned, struct group_sizes *ret)
{
    struct capacity_use figures[GROUPS_MAX][NODES_MAX], share[GROUPS_MAX];
    uint32_t figures_n[GROUPS_MAX] = {0};
    uint64_t known = 0;

    for (uint32_t place = 0; place < m->cluster->members_n; place++) {
        const struct capacity_report *r = &m->reports[place];
        const uint64_t groups = groups_where(m->cluster, place, true);
        struct capacity_data data;

        if (r->limit.host == 0 || groups == 0) {
            continue;
        }
        data = only_pinned ? r->pinned : r->all;
        data.used.disk -= lesser(data.used.disk, r->disk_garbage);
        divide_use(&data, groups, share);
        for (uint32_t g = 0; g < m->cluster->groups_n; g++) {
            if ((groups >> g & 1) != 0) {
                insert_sorted(figures[g], &figures_n[g], share[g]);
                ret->group[g] = figures[g][figures_n[g] / 2];
            }
        }
        known |= groups;
        ret->enclave_used_max = greater(ret->enclave_used_max, data.used.enclave);
    }
    return known;
}

static uint32_t place_of_node(const struct cluster *c, uint32_t node)
{
    for (uint32_t i = 0; i < c->members_n; i++) {
        if (c->members[i].node == node) {
            return i;
        }
    }
    return REGISTER_NOWHERE;
}

/* With one group, the nodes that do not vote stand by with a full copy (MEM-17). */
static bool will_hold(const struct config_register *r, uint32_t wish, uint32_t group)
{
    return r->current.groups_n == 1 || (r->groups[group].target >> wish & 1) != 0;
}

/* Returns what one wish of `r` will use, with the overflow of its index in host memory. */
static struct capacity_use add_groups(const struct group_sizes *sizes,
                                      const struct config_register *r, uint32_t wish,
                                      uint32_t parts, uint64_t enclave_limit)
{
    const uint64_t in_enclave =
        greater(enclave_limit / 100 * INDEX_PERCENT, sizes->enclave_used_max);
    struct capacity_use sum = {0};
    uint64_t enclave = 0;

    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        if (will_hold(r, wish, g)) {
            sum.host += sizes->group[g / parts].host / parts;
            sum.disk += sizes->group[g / parts].disk / parts;
            enclave += sizes->group[g / parts].enclave / parts;
        }
    }
    sum.host += enclave > in_enclave ? enclave - in_enclave : 0;
    return sum;
}

/* Fills *ret for one wish of `r`. Returns its share of all slots. */
static double predict(const struct model *m, const struct config_register *r, uint32_t wish,
                      struct capacity_node *ret)
{
    const uint32_t parts = r->current.groups_n / m->cluster->groups_n; /* of a group that splits */
    const uint32_t place = place_of_node(m->cluster, r->wishes[wish].node);
    const struct cluster *wanted = register_latest(r);
    uint64_t held = 0, kept;
    double share = 0;

    CHECK(parts >= 1);
    *ret = (struct capacity_node){
        .node = r->wishes[wish].node,
        .limit = {.host = wanted->host_memory, .enclave = wanted->enclave_memory}};
    if (place != REGISTER_NOWHERE && m->reports[place].limit.host != 0) {
        ret->limit = m->reports[place].limit;
        held = groups_where(m->cluster, place, true);
        held |= m->cluster->groups_n == 1 ? groups_where(m->cluster, place, false) : 0;
    }
    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        const struct capacity_use *whole = &m->all.group[g / parts];

        if (will_hold(r, wish, g)) {
            ret->copied_bytes += (held >> (g / parts) & 1) == 0 ? whole->host / parts : 0;
            share += 1.0 / r->current.groups_n;
        }
    }
    ret->used = add_groups(&m->all, r, wish, parts, ret->limit.enclave);
    ret->pinned_host = add_groups(&m->pinned, r, wish, parts, ret->limit.enclave).host;
    /* A full disk evicts nothing, but what does not stay in memory does not stay on disk. */
    kept = greater(ret->limit.host, ret->pinned_host);
    if (wanted->eviction.mode != EVICTION_NONE && ret->used.host > kept) {
        ret->used.disk = to_bytes((double)ret->used.disk * (double)kept / (double)ret->used.host);
    }
    return share;
}

/* A full cluster must still be able to replace a node, so only what gets worse is too full. */
static bool is_too_full(uint64_t used, uint64_t limit, uint32_t percent_before)
{
    const uint32_t percent = capacity_percent(used, limit);

    return percent >= CAPACITY_FULL_PERCENT && percent > percent_before + 1;
}

void capacity_estimate(const struct config_register *now, const struct config_register *next,
                       const struct capacity_report *reports, struct capacity_estimate *ret)
{
    struct model m = {.cluster = register_latest(now), .reports = reports};
    struct config_register before, after;
    const uint64_t known = measure_groups(&m, false, &m.all);
    uint32_t fullest = 0;
    double largest = 0;

    (void)measure_groups(&m, true, &m.pinned);
    before = *now;
    after = *next;
    register_preview_split(&before);
    register_preview_split(&after);
    memset(ret, 0, sizeof(*ret));
    for (uint32_t g = 0; g < now->current.groups_n; g++) {
        ret->groups_unknown +=
            (known >> g & 1) == 0 && (now->current.groups[g].voters & ~now->lost) != 0;
    }
    for (uint32_t i = 0; i < before.wishes_n; i++) {
        struct capacity_node was;
        const double share = predict(&m, &before, i, &was);

        largest = share > largest ? share : largest;
        fullest = (uint32_t)greater(fullest, capacity_percent(was.pinned_host, was.limit.host));
    }
    for (; ret->nodes_n < after.wishes_n; ret->nodes_n++) {
        struct capacity_node *n = &ret->node[ret->nodes_n], was = {0};
        const double share = predict(&m, &after, ret->nodes_n, n);
        const uint32_t wish = register_wish_of(&before, n->node);
        const bool is_new = wish == REGISTER_NOWHERE;
        const double share_before = is_new ? largest : predict(&m, &before, wish, &was);

        n->lacks_memory =
            is_too_full(n->pinned_host, n->limit.host,
                        is_new ? fullest : capacity_percent(was.pinned_host, was.limit.host));
        n->lacks_disk = is_too_full(n->used.disk, n->limit.disk,
                                    capacity_percent(was.used.disk, was.limit.disk));
        ret->adds_load |= share > share_before + 0.5 / (double)GROUPS_MAX;
        ret->copied_bytes += n->copied_bytes;
    }
}
