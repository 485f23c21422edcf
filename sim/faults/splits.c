// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/splits.h"

#include "sim/faults/aims.h"
#include "sim/faults/aims_internal.h"
#include "sim/pick.h"
#include "sim/replicas.h"
#include "trusted/membership/growth.h"

static const uint64_t ms = UINT64_C(1000000);

uint64_t splits_widen(const struct run *r, uint64_t groups, uint32_t groups_n)
{
    uint64_t all = 0;

    for (uint32_t g = 0; g < run_groups(r); g++) {
        all |= (groups >> splits_group(r, g, groups_n) & 1) << g;
    }
    return all;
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

    if (now < run_groups(r) && (r->healed || (is_due && prng_chance(&r->faults, 1, 2))) &&
        register_split(reg, prng_chance(&r->faults, 1, 2) ? 2 * now : run_groups(r),
                       r->swarm.uses_hash_tags, &why) == OK) {
        trace_event(&r->trace, r->world.now_ns, "split", now, reg->current.groups_n, 0);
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
    if (registrar_config(r, epoch)->groups_n == core_groups(c->ends[client].core)) {
        return true;
    }
    world_push(&r->world, r->world.now_ns + 20 * ms, EVENT_OPEN, process, client, NULL);
    return false;
}

bool splits_address(const struct run *r, const struct core *core, struct core_request *q)
{
    if (r->swarm.groups_first == 0 || core_groups(core) == run_groups(r)) {
        return true;
    }
    q->group = splits_group(r, q->group, core_groups(core));
    return q->op != CLIENT_SCAN;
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
        aim_find(beside[prng_below(p, sizeof(beside) / sizeof(beside[0]))])->draw(s, p, level);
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
    s->upgrades = s->holds_level_1 = false;
}
