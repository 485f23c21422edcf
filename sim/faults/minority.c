// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/minority.h"

#include "sim/pick.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"
#include "sim/txn/txn_job.h"

static const uint64_t MS = UINT64_C(1000000);

/* A request may fail while the loss is noticed and the configuration changes. */
enum { TRIES_MAX = 12, RETRY_MS = 500, LIST_WAIT_MS = 200 };

static uint64_t wake_in(struct run *r, uint64_t ns)
{
    world_push(&r->world, r->world.now_ns + ns, EVENT_FINAL, 0, 0, NULL);
    return r->world.now_ns + ns;
}

/* ---- the loss ---- */

static bool may_lose(const struct run *r, uint8_t host)
{
    const struct replicas *c;

    if (r->level == LEVEL_PROTOCOL) {
        return !r->crashed[host] && r->crashes_n < (r->swarm.nodes_n - 1U) / 2;
    }
    c = replicas_of(r);
    return c->runs[host] != NOBODY && members_may_lose(r, c->ends[c->runs[host]].incarnation);
}

/* A keeper goes on to take the votes of the dead, but their successors never start. */
static void lose_minority(struct run *r)
{
    const uint64_t first = prng_below(&r->minority.prng, r->swarm.hosts_n);

    for (uint8_t i = 0; i < r->swarm.hosts_n; i++) {
        const uint8_t host = (uint8_t)((first + i) % r->swarm.hosts_n);

        if (may_lose(r, host)) {
            trace_event(&r->trace, r->world.now_ns, "lost for good", host, 0, 0);
            reach_mark("lost node");
            r->crashed[host] = true;
            r->crashes_n++;
            r->ops->crash(r, host);
            if (r->level == LEVEL_REPLICA) {
                replicas_of(r)->held[host] = true;
            }
        }
    }
    r->minority.is_lost = true;
}

/* The loss falls into the next few round trips. */
static void plan_loss(struct run *r)
{
    struct minority *m = &r->minority;
    const uint64_t within_ns = PICK(&m->prng, 4, 8, 8, 32) * r->swarm.delay_max_ns;

    m->awaits_list = false;
    m->loss_ns = wake_in(r, prng_below(&m->prng, within_ns));
}

static void watch_for_loss(struct run *r)
{
    const struct minority *m = &r->minority;

    for (uint8_t host = 0; m->awaits_list && host < r->swarm.hosts_n; host++) {
        if (!r->crashed[host] && r->ops->listed(r, host) != 0) {
            plan_loss(r);
        }
    }
    if (m->loss_ns != 0 && r->world.now_ns >= m->loss_ns) {
        lose_minority(r);
    }
}

/* ---- clients ---- */

static void start_plain(struct run *r, uint32_t key)
{
    static const enum client_op ops[MINORITY_DONE] = {CLIENT_PUT, CLIENT_DELETE, CLIENT_RMW,
                                                      CLIENT_GET};
    struct minority *m = &r->minority;
    uint8_t host = (uint8_t)prng_below(&m->prng, r->swarm.hosts_n);

    for (uint8_t i = 0; i < r->swarm.hosts_n && !r->ops->serves(r, host, run_key_group(r, key));
         i++) {
        host = (uint8_t)((host + 1) % r->swarm.hosts_n);
    }
    run_start_last(r, ops[m->step], key, host);
}

static enum minority_outcome plain_outcome(const struct run *r)
{
    const struct history_op *o = &r->history.ops[r->history.n - 1];

    if (r->pending_n != 0) {
        return MINORITY_PENDING;
    }
    if (o->returned && (o->status == OK || o->status == ERR_NOT_FOUND)) {
        return MINORITY_SUCCEEDED;
    }
    return MINORITY_FAILED;
}

static void start_transaction(struct run *r)
{
    static const enum action_kind kinds[MINORITY_DONE] = {ACTION_APPEND, ACTION_DELETE,
                                                          ACTION_APPEND, ACTION_GET};
    struct worker *w = txn_load_last_worker(r);
    enum action_kind kind = kinds[r->minority.step];

    /* The checker of a run that only appends relies on that. */
    if (kind == ACTION_DELETE && r->swarm.txn.replace_chance == 0) {
        kind = ACTION_APPEND;
    }
    job_for_all_keys(&r->swarm, kind, &w->job);
    w->job.is_eager = true;
    job_start(w);
    replicas_pump(r, w->client->end);
}

static enum minority_outcome transaction_outcome(const struct run *r)
{
    const struct worker *w = txn_load_last_worker(r);

    if (w->is_busy) {
        return MINORITY_PENDING;
    }
    return w->status == OK ? MINORITY_SUCCEEDED : MINORITY_FAILED;
}

/* One task for each key, then a transaction, then a Redis request, as far as the run has those. */
static uint32_t tasks_n(const struct run *r)
{
    return r->swarm.keys_n + (r->txn != NULL) + (r->redis != NULL);
}

static void start_task(struct run *r)
{
    struct minority *m = &r->minority;

    if (m->step == MINORITY_DELETE && m->task == tasks_n(r) - 1 && m->tries == 0) {
        m->awaits_list = r->swarm.collect_ns != 0 && prng_chance(&m->prng, 3, 4);
        if (!m->awaits_list) {
            plan_loss(r);
        }
    }
    m->tries++;
    if (m->task < r->swarm.keys_n) {
        start_plain(r, m->task);
    } else if (m->task == r->swarm.keys_n && r->txn != NULL) {
        start_transaction(r);
    } else {
        redis_load_start_last(r, m->step);
    }
}

static enum minority_outcome task_outcome(const struct run *r)
{
    if (r->minority.task < r->swarm.keys_n) {
        return plain_outcome(r);
    }
    if (r->minority.task == r->swarm.keys_n && r->txn != NULL) {
        return transaction_outcome(r);
    }
    return redis_load_last_outcome(r);
}

static void end_task(struct run *r, enum minority_outcome outcome)
{
    static const char *const verbs[MINORITY_DONE] = {"write", "delete", "update", "read"};
    struct minority *m = &r->minority;

    if (outcome == MINORITY_FAILED) {
        if (m->tries == TRIES_MAX) {
            run_fault(r, VERDICT_NOT_LIVE, "the %s of task %u keeps failing with %u hosts down",
                      verbs[m->step], m->task, r->crashes_n);
        }
        m->resume_ns = wake_in(r, RETRY_MS * MS);
        return;
    }
    m->tries = 0;
    m->resume_ns = wake_in(r, 1);
    if (++m->task == tasks_n(r)) {
        m->task = 0;
        m->step++;
        if (m->step == MINORITY_UPDATE && m->loss_ns == 0) {
            m->loss_ns = wake_in(r, LIST_WAIT_MS * MS);
        }
    }
}

/* ---- the phase ---- */

static bool applies(const struct run *r)
{
    return r->swarm.loses_minority && !run_may_stay_broken(r) && !r->swarm.tight;
}

bool minority_advance(struct run *r)
{
    struct minority *m = &r->minority;

    if (!m->has_begun) {
        if (!applies(r)) {
            return true;
        }
        *m = (struct minority){
            .prng.state = r->seed ^ 0x6d696e6f72, .has_begun = true, .resume_ns = r->world.now_ns};
    }
    if (!m->is_lost) {
        watch_for_loss(r);
    }
    if (m->resume_ns != 0 && r->world.now_ns >= m->resume_ns &&
        (m->step < MINORITY_UPDATE || m->is_lost)) {
        m->resume_ns = 0;
        start_task(r);
    }
    if (m->resume_ns == 0 && task_outcome(r) != MINORITY_PENDING) {
        end_task(r, task_outcome(r));
    }
    return m->step == MINORITY_DONE;
}
