// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/parking.h"

#include "gateway/engine/chain.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/transaction.h"

void step_use_keys(struct call *c, size_t n)
{
    c->keys_skipped = (uint32_t)(step_keys_named(c) - n);
    c->keys.n = (uint32_t)n;
    c->uses_n = n;
    c->has_one_key = true;
    for (size_t i = 1; i < n; i++) {
        c->has_one_key = c->has_one_key && bytes_equal(c->uses[i].key, c->uses->key);
    }
}

bool step_was_evaluated(const struct call *step, const struct call *current)
{
    return step->state == CALL_BATCHED && step->batch == current->batch &&
           step->evaluation == current->batch->evaluations_n;
}

bool step_is_in_ancestor(const struct call *step, const struct call *current)
{
    return step->state == CALL_BATCHED && chain_has_ancestor(current->batch, step->batch);
}

static void unpark(struct call *c)
{
    c->began_us = c->session->engine->now_us; /* The time of waiting is no latency. */
    pipeline_add(c);
}

void step_resume(struct call *c, bool (*goes_first)(const struct call *other, const struct call *c))
{
    struct call *next;

    unpark(c);
    (void)pipeline_start(c->session);
    if (c->state != CALL_BATCHED) {
        return;
    }
    next = TAILQ_FIRST(&c->batch->steps);
    while (next != c && goes_first(next, c)) {
        next = TAILQ_NEXT(next, step_link);
    }
    if (next != c) {
        TAILQ_REMOVE(&c->batch->steps, c, step_link);
        TAILQ_INSERT_BEFORE(next, c, step_link);
    }
}

/* ---- joining a batch that is being evaluated, BLK-4 ---- */

/* Whether no other batch has or awaits the key, except the ancestors of this one (GW-39). */
static bool is_free_for(const struct batch *b, const struct key_use *u)
{
    const struct lock *l = locks_find(&b->engine->locks, u->key, u->hash);
    const struct copy *k;

    if (l == NULL) {
        return true;
    }
    TAILQ_FOREACH (k, &l->holders, lock_link) {
        if (!chain_has_ancestor(b, k->batch)) {
            return false;
        }
    }
    return TAILQ_EMPTY(&l->waiters);
}

bool step_may_join(const struct call *parked, const struct call *current, bool may_add_keys)
{
    const struct batch *b = current->batch;

    if (parked->session->user != b->user || b->is_closed ||
        b->steps_n >= batch_steps_max(b->user) ||
        (b->plan.reads == READS_NEAR && transaction_needs_quorum_reads(parked))) {
        return false;
    }
    for (const struct key_use *u = parked->uses; u < parked->uses + parked->uses_n; u++) {
        const struct copy *k = batch_find_copy(b, u->key);

        if (k != NULL ? (k->need & NEED_VALUE) == 0
                      : !may_add_keys || b->copies_n + parked->uses_n > batch_steps_max(b->user) ||
                            !is_free_for(b, u)) {
            return false;
        }
    }
    return true;
}

/* Makes a parked command a step of the batch, and starts the reads of the keys that it adds. */
static void adopt(struct batch *b, struct call *c)
{
    unpark(c);
    pipeline_take(c, CALL_BATCHED);
    c->batch = b;
    b->steps_n++;
    b->purpose = PURPOSE_ATOMIC;
    for (struct key_use *u = c->uses; u < c->uses + c->uses_n; u++) {
        struct copy *k = batch_find_copy(b, u->key);

        if (k == NULL) {
            k = batch_add_copy(b, u->key, COPY_NAMED, b->opens ? NEED_ALL : NEED_VALUE);
            if (k == NULL) {
                return;
            }
            reads_add_key(k);
        }
        k->origin = k->origin == COPY_READ_AHEAD ? COPY_NAMED : k->origin;
        u->cell = &k->cell;
    }
}

/* A step may change its place because a blocking command is the only step of its connection. */
void parking_offer_turn(struct batch *b, struct call *c)
{
    struct call *next = blocker_of(c)->next_step(c, b->writes && !batch_has_failed(b));

    if (next == NULL) {
        return;
    }
    if (next->state == CALL_PARKED) {
        adopt(b, next);
    } else {
        TAILQ_REMOVE(&b->steps, next, step_link);
    }
    next->evaluation = 0;
    TAILQ_INSERT_AFTER(&b->steps, c, next, step_link);
    if (!evaluation_wait(b)) { /* It gets no turn now, and may outlive the step that invited it. */
        (void)blocker_of(c)->next_step(next, false);
    }
}
