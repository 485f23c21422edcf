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

bool standing_tell(struct standing *s, const struct node *n, uint32_t up, bool leaves)
{
    const struct cluster *c = &n->cluster;
    struct node_standing t = node_standing(n);
    uint64_t copies = 0, blocking = 0;
    bool has_records = false, is_blocked;

    for (uint32_t i = 0; i < n->shards_n; i++) {
        has_records |= n->shards[i].report.store.txn_records != 0;
        blocking += n->shards[i].report.intents_blocking;
    }
    is_blocked = blocking != s->intents_blocking;
    s->intents_blocking = blocking;
    sample(s, n, up);
    for (uint32_t g = 0; g < c->groups_n; g++) {
        const struct cluster_group *k = &c->groups[g];
        uint32_t who = k->learners | (k->settle ? k->voters : 0);

        copies |= (uint64_t)(who >> n->self & 1) << g;
    }
    if (t.installed != s->told.installed || t.groups_copied != s->told.copied ||
        leaves != s->told.leaves || s->misses != s->told.misses ||
        has_records != s->told.has_records || is_blocked != s->told.is_blocked) {
        s->told = (struct renewal_standing){t.installed, t.groups_copied, leaves,
                                            s->misses,   has_records,     is_blocked};
        renewal_report(n->options.renewal, &s->told, c);
    }
    return t.installed != c->epoch || (copies & ~t.groups_copied) != 0;
}
