// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/splits.h"

#include "sim/faults/aims.h"
#include "sim/faults/aims_internal.h"
#include "sim/pick.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"
#include "trusted/membership/growth.h"

#include <stdcountof.h>

static const uint64_t ms = UINT64_C(1000000);

uint64_t splits_widen(const struct run *r, uint64_t groups, uint32_t groups_n)
{
    uint64_t all = 0;

    for (uint32_t g = 0; g < run_groups(r); g++) {
        all |= (groups >> splits_group(r, g, groups_n) & 1) << g;
    }
    return all;
}

static uint32_t last_groups(const struct run *r)
{
    return r->swarm.tags_late ? 2 : run_groups(r);
}

static bool has_all_groups(const struct run *r, uint32_t groups_n)
{
    return r->swarm.keeps_groups || groups_n == last_groups(r);
}

bool splits_are_over(const struct run *r, const struct cluster *c)
{
    return has_all_groups(r, c->groups_n) && c->shards == run_shards(r);
}

bool splits_are_known(const struct cluster *c, const struct core *core)
{
    return c->groups_n == core_groups(core) && c->shards == core_shards(core);
}

/* As `avocado grow` does, but slowly, so that faults meet every mixture of members. A further split
 * needs all of them restarted. */
static void restart_sharing_member(struct run *r)
{
    struct replicas *c = replicas_of(r);
    const struct cluster *now = &c->keeper.reg.current;
    const uint32_t sharing = cluster_sharing_members(now);
    uint8_t process;

    if (r->swarm.away != 0 && !r->healed) {
        return; /* Writes end in time only while a majority answers (ONCE-9), and a host is away. */
    }
    if (sharing == 0 || register_health(&c->keeper.reg) != REGISTER_HEALTH_WHOLE ||
        (r->healed ? splits_are_over(r, now) : !prng_chance(&r->faults, 1, 1 + r->seed % 8))) {
        return;
    }
    process = process_find(c, now->members[__builtin_ctz(sharing)].incarnation);
    if (process != NOBODY && members_may_lose(r, c->ends[process].incarnation)) {
        members_end(r, process, true);
    }
}

void splits_turn(struct run *r)
{
    struct config_register *reg = &replicas_of(r)->keeper.reg;
    const uint32_t now = reg->current.groups_n;
    /* A split at the very beginning finds nothing to hand over. */
    const bool is_due = r->swarm.ambush_chance != 0
                            ? replicas_of(r)->ambush.is_on
                            : r->started_n >= r->swarm.ops_n * (r->seed % 4) / 4;
    struct explain why;

    restart_sharing_member(r);
    if (reg->current.shards < run_shards(r) && (r->healed || is_due) &&
        prng_chance(&r->faults, 1, 2) &&
        register_split_shards(reg, run_shards(r), r->swarm.uses_hash_tags, &why) == OK) {
        trace_event(&r->trace, r->world.now_ns, "split shards", run_shards(r), 0, 0);
        reach_mark("split of shards");
    }
    if (!has_all_groups(r, now) && (r->healed || (is_due && prng_chance(&r->faults, 1, 2))) &&
        register_split(reg, prng_chance(&r->faults, 1, 2) ? 2 * now : last_groups(r),
                       r->swarm.uses_hash_tags, &why) == OK) {
        trace_event(&r->trace, r->world.now_ns, "split", now, reg->current.groups_n, 0);
        reach_mark("split of groups");
    }
}

void splits_end_sessions(struct run *r, uint8_t end)
{
    const struct replicas *c = replicas_of(r);

    for (uint8_t other = 0; other < c->ends_n; other++) {
        if (is_process(other) != is_process(end)) {
            sessions_end(r, end, other, 20 * ms);
        }
    }
    for (uint8_t host = 0; !is_process(end) && host < c->hosts_n; host++) {
        core_node_down(c->ends[end].core, r->world.now_ns, host, false); /* of ended processes */
    }
}

bool splits_admit(struct run *r, uint8_t client, uint8_t process)
{
    const struct replicas *c = replicas_of(r);
    const uint64_t epoch = c->ends[process].epoch;

    if (r->swarm.groups_first == 0) {
        return true;
    }
    if (r->healed && c->runs[c->ends[process].host] != process) {
        return false; /* Clients have left the copies and sleepers for good. */
    }
    replicas_take_map(r, client, epoch);
    if (splits_are_known(registrar_config(r, epoch), c->ends[client].core)) {
        return true;
    }
    world_push(&r->world, r->world.now_ns + 20 * ms, EVENT_OPEN, process, client, NULL);
    return false;
}

bool splits_address(const struct run *r, const struct core *core, struct core_request *q)
{
    const struct partitioning parts = core_partitioning(core);

    if (r->swarm.groups_first == 0) {
        return true;
    }
    q->shard = q->group * core_shards(core) / run_groups(r);
    q->group = splits_group(r, q->group, core_groups(core));
    if (r->swarm.keeps_groups && r->swarm.splits_shards && !r->healed && q->user % 4 == 0 &&
        (q->op == CLIENT_MGET || q->op == CLIENT_MPUT)) {
        q->shard = 0; /* GROW-22: a client of release 0.7 chose it before the split. */
    }
    return q->op != CLIENT_SCAN || partitioning_least_parts(&parts) == run_groups(r);
}

/* Splits are added to what one of these aims does. */
void aim_splits(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const beside[] = {"votes",  "votes",   "full",      "full",   "power",
                                         "power",  "repeats", "ends",      "txns",   "collection",
                                         "expiry", "flushes", "snapshots", "outages"};

    if (prng_chance(p, 1, 12)) {
        aim_paged(s, p, level);
    } else {
        aim_find(beside[prng_below(p, countof(beside))])->draw(s, p, level);
    }
    s->groups_first = s->ballast || s->paged ? 1 : (uint8_t)PICK(p, 1, 1, 2);
    s->groups_n = s->groups_first == 1 ? (uint8_t)PICK(p, 2, 4) : 4;
    if (s->change != 0 && s->hosts_n <= s->nodes_n && s->nodes_n < NODES_MAX) {
        s->hosts_n = s->nodes_n + 1;
    }
    if (s->true_clocks_n != 0 && s->true_clocks_n < s->hosts_n) {
        s->true_clocks_n = s->hosts_n - 1; /* Two wrong clocks could be a majority of a group. */
    }
    s->dynamic = true;
    s->crash = s->crashes_max = 0; /* Such a host never returns, and in the end all must vote. */
    if (s->late_ms != 0) {
        s->stop = 0; /* As in other calm runs: a copy from a stopped clock ends later (EXP-6). */
    }
    s->leave = 0; /* Two that are leaving could both get a vote in a group that moves (MEM-14). */
    s->upgrades = false;
}

/* The same for a split of the shards, alone or with splits of the groups before or after it. */
void aim_workers(struct swarm *s, struct prng *p, enum level level)
{
    const struct swarm before = *s;

    do { /* The memory of these aims is filled for one store. */
        *s = before;
        (prng_chance(p, 1, 5) ? aim_commit_splits : aim_splits)(s, p, level);
    } while (s->ballast || s->paged || s->nodes_n < 3);
    s->two_shards = s->splits_shards = true;
    s->keeps_groups = prng_chance(p, 1, 2);
    if (s->keeps_groups) {
        s->groups_first = 1;
        s->groups_n = 2;
        if (s->txn.clients_n == 0 && prng_chance(p, 1, 2)) { /* GROW-22 */
            s->batch_chance = 400;
            s->keys_n = (uint32_t)greater(s->keys_n, 4);
        }
    } else if (prng_chance(p, 1, 2)) {
        s->groups_first = s->groups_n;
    }
}

void aim_worker_tags(struct swarm *s, struct prng *p, enum level level)
{
    static void (*const beside[])(struct swarm *, struct prng *, enum level) = {
        aim_splits, aim_commit_splits, aim_commit_parts, aim_hash_tags};
    const struct swarm before = *s;

    do {
        *s = before;
        beside[prng_below(p, countof(beside))](s, p, level);
    } while (s->ballast || s->paged || s->tight || s->nodes_n < 3 || s->groups_first == 0);
    s->tags_late = s->uses_hash_tags = true;
    s->two_shards = false;
    s->workers_n = 2;
    s->groups_first = 1;
    s->groups_n = 4;
    s->arena_bytes *= s->workers_n;
}
