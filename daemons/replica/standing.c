// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/standing.h"

#include "os/clock.h"

static const uint64_t SAMPLE_NS = UINT64_C(1000000000);

/* Sessions are made anew with every epoch, so a peer counts as missed only the second time. */
static void sample(struct standing *s, const struct node *n, uint32_t up)
{
    uint32_t down;

    for (uint32_t i = 0; i < n->shards_n; i++) {
        up &= n->shards[i].report.members_up;
    }
    down = (uint32_t)((UINT64_C(1) << n->cluster.members_n) - 1) & ~up;
    s->down &= s->epoch == n->cluster.epoch ? down : 0;
    s->misses &= s->down;
    s->epoch = n->cluster.epoch;
    if (clock_now_ns() - s->sampled_ns >= SAMPLE_NS) {
        s->sampled_ns = clock_now_ns();
        s->misses = s->down;
        s->down = down;
    }
}

/* A group can lie in several shards. Its size is known if each of those knows its part. */
static void add_group_sizes(const struct node *n, struct renewal_standing *to)
{
    uint64_t unsized = 0;

    to->groups_n = n->cluster.groups_n;
    for (uint32_t i = 0; i < n->shards_n; i++) {
        const struct replica_report *r = &n->shards[i].report;

        to->groups_sized |= r->groups_sized;
        unsized |= r->groups_voting & ~r->groups_sized;
        for (uint32_t g = 0; g < to->groups_n; g++) {
            to->group_bytes[g] += r->group_bytes[g];
            to->pinned.group_bytes[g] += r->pinned.group_bytes[g];
        }
        to->pinned.host_bytes += r->pinned.host_bytes;
        to->pinned.enclave_bytes += r->pinned.enclave_bytes;
        to->pinned.disk_garbage_bytes += r->pinned.disk_garbage_bytes;
    }
    to->groups_sized &= ~unsized;
}

bool standing_tell(struct standing *s, const struct node *n, uint32_t up, bool leaves)
{
    const struct cluster *c = &n->cluster;
    struct node_standing t = node_standing(n);
    struct renewal_standing now = {.installed = t.installed,
                                   .copied = t.groups_copied,
                                   .leaves = leaves,
                                   .leaving_mark = disk_leaving_mark(n->options.disk),
                                   .copied_keys = t.keys,
                                   .finished_keys = t.finished_keys,
                                   .compared_keys = t.compared_keys,
                                   .groups_lacking = t.groups_lacking,
                                   .copy_err = t.err,
                                   .memory = n->memory};
    uint64_t copies = 0, blocking = 0;

    for (uint32_t i = 0; i < n->shards_n; i++) {
        const struct store_stats *store = &n->shards[i].report.store;

        now.has_records |= store->txn_records != 0;
        now.keys += store->keys;
        now.internal_keys += store->internal_keys;
        now.keys_lost += store->keys_lost;
        now.tombstones += store->tombstones;
        now.host_used += store->arena_used;
        now.host_limit += store->arena_limit;
        now.enclave_used += n->shards[i].report.heap_used;
        now.enclave_limit += n->shards[i].report.heap_limit;
        now.is_eviction_blocked |= n->shards[i].report.abd.eviction_blocked != 0;
        now.commits_in_one_tag += n->shards[i].report.abd.commits_in_one_tag;
        now.commits_across_tags += n->shards[i].report.abd.commits_across_tags;
        blocking += n->shards[i].report.intents_blocking;
    }
    add_group_sizes(n, &now);
    now.is_blocked = blocking != s->intents_blocking;
    s->intents_blocking = blocking;
    sample(s, n, up);
    for (uint32_t g = 0; g < c->groups_n; g++) {
        const struct cluster_group *k = &c->groups[g];
        uint32_t who = k->learners | (k->settle || cluster_is_split_due(c) ? k->voters : 0);

        copies |= (uint64_t)(who >> n->self & 1) << g;
    }
    now.clients = s->clients;
    now.classical_sessions = s->classical_sessions;
    now.misses = s->misses;
    now.gateways = s->gateways;
    renewal_report(n->options.renewal, &now, c);
    return t.installed != c->epoch || c->returning.sources != 0 || (copies & ~t.groups_copied) != 0;
}
