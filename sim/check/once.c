// SPDX-License-Identifier: Apache-2.0
#include "sim/check/once.h"

#include "sim/faults/faults.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"

static const uint64_t second = UINT64_C(1000000000);

/* After its deadline a write ends within 3 s. A host that goes away must be missed first. */
static const uint64_t END_NS = 6 * UINT64_C(1000000000);

void once_send_away(struct run *r)
{
    uint8_t host = (uint8_t)prng_below(&r->faults, r->swarm.hosts_n);
    uint64_t longest = (prng_chance(&r->faults, 1, 8) ? 120 : 15) * second;
    uint64_t until = r->world.now_ns + prng_below(&r->faults, longest);

    if (r->world.now_ns < r->all_here_ns) {
        return;
    }
    r->all_here_ns = until + 3 * second;
    trace_event(&r->trace, r->world.now_ns, "away", host, until, 0);
    reach_mark("absent host");
    if (prng_chance(&r->faults, 2, 3)) {
        r->paused_until_ns[host] = until;
        return;
    }
    for (uint8_t i = 0; i < r->swarm.hosts_n; i++) {
        faults_set_blocked(r, host, i, true);
        faults_set_blocked(r, i, host, true);
        world_push(&r->world, until, EVENT_LINK, host, i, NULL);
        world_push(&r->world, until, EVENT_LINK, i, host, NULL);
    }
}

void once_interrupt(struct run *r, uint8_t end)
{
    const struct replicas *c = replicas_of(r);

    if (r->swarm.impatience == 0 || r->healed ||
        !prng_chance(&r->faults, r->swarm.impatience, 1000)) {
        return;
    }
    for (uint8_t host = 0; host < c->hosts_n; host++) {
        if (c->runs[host] != NOBODY) {
            world_push(&r->world,
                       r->world.now_ns + prng_below(&r->faults, 6 * r->swarm.delay_max_ns),
                       EVENT_OPEN, c->runs[host], end, NULL);
        }
    }
}

/* ONCE-11 */
const char *once_wants(struct run *r)
{
    const struct replicas *c = replicas_of(r);
    const char *wanting = members_want(r);

    if (wanting == NULL && r->world.now_ns < r->all_here_ns) {
        r->settle_by_ns = r->all_here_ns + 60 * second;
        return "a host is still away";
    }
    if (redis_load_has_gateways(r)) { /* Each of their last writes would begin the wait anew. */
        return wanting;
    }
    for (uint8_t host = 0; wanting == NULL && r->swarm.all_named && host < c->hosts_n; host++) {
        struct replica_report report;

        if (r->ops->serves(r, host, 0)) {
            replica_report(c->ends[c->runs[host]].replica, &report);
            wanting = report.abd.notes != 0 ? "notes are still kept" : NULL;
        }
    }
    return wanting;
}

static bool is_read(const struct history_op *o)
{
    return o->op == CLIENT_GET && o->returned && (o->status == OK || o->status == ERR_NOT_FOUND);
}

/* RMW-19, and ONCE-7: a write that is done twice shows one value under two tags. */
static void judge_version(struct run *r, size_t i)
{
    const struct history_op *o = &r->history.ops[i];

    for (size_t k = 0; k < i; k++) {
        const struct history_op *p = &r->history.ops[k];
        bool has_same_tag = tag_compare(p->tag, o->tag) == 0;

        if (p->key != o->key || p->status != OK || !p->returned || p->in_batch) {
            continue;
        }
        if (is_read(p) && has_same_tag && p->read != o->read) {
            run_fault(r, VERDICT_WRONG, "#%zu and #%zu read two values of one version", k + 1,
                      i + 1);
        }
        if (o->read == k + 1 && !has_same_tag && r->swarm.ttl_ms_max == 0) {
            run_fault(r, VERDICT_WRONG, "#%zu read #%zu under another version than it was given",
                      i + 1, k + 1);
        }
    }
}

/* A write that one read misses after its end is seen by no later one. */
static void judge_end(struct run *r, size_t i)
{
    const struct history_op *o = &r->history.ops[i], *write = &r->history.ops[o->read - 1];

    for (size_t k = o->read; k < i && write->status == ERR_INDETERMINATE; k++) {
        const struct history_op *p = &r->history.ops[k];

        if (p->key == o->key && is_read(p) && p->read != o->read && p->ret < o->call &&
            p->call_at_ns > write->ret_at_ns + END_NS) {
            run_fault(r, VERDICT_WRONG, "#%zu took effect more than %.1f s after its deadline",
                      (size_t)o->read, (double)(p->call_at_ns - write->ret_at_ns) / 1e9);
        }
    }
}

void once_judge(struct run *r)
{
    const struct swarm *s = &r->swarm;

    for (size_t i = 0; i < r->history.n && s->all_named; i++) {
        const struct history_op *o = &r->history.ops[i];

        if (s->away != 0 && o->status == ERR_INDETERMINATE && o->timeout_ms >= s->timeout_ms_min) {
            run_fault(r, VERDICT_NOT_LIVE, "#%zu is unknown although a majority answered", i + 1);
        }
        if (!is_read(o) || o->status != OK || o->flavour != HISTORY_REGISTER || o->in_batch) {
            continue;
        }
        judge_version(r, i);
        if (s->away != 0 && o->read - 1 < i) {
            judge_end(r, i);
        }
    }
}
