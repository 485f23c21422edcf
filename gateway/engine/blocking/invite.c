// SPDX-License-Identifier: Apache-2.0
/* BLK-4: a waiter becomes the next step of a batch that has something for it. The push and the pop
 * then share one commit, and a list that is empty again is not written at all. */
#include "gateway/engine/blocking/waiter.h"
#include "gateway/engine/evaluate.h"

/* Whether the batch has the waiter's keys, or should read them. Streams stay out, for one reader of
 * several would make every XADD a transaction. */
static bool can_have_keys(const struct batch *b, const struct call *c, enum avo_kind kind)
{
    for (const struct key_use *u = c->uses; u < c->uses + c->uses_n; u++) {
        const struct copy *k = batch_find_copy(b, u->key);

        if (k != NULL ? (k->need & NEED_VALUE) == 0
                      : kind == AVO_STREAM || b->copies_n + c->uses_n > BATCH_COPIES_MAX ||
                            locks_find(&b->engine->locks, u->key, u->hash) != NULL) {
            return false;
        }
    }
    return true;
}

/* Starts the reads of those that it lacks. False: the batch has failed. */
static bool add_keys(struct batch *b, struct call *c)
{
    for (struct key_use *u = c->uses; u < c->uses + c->uses_n; u++) {
        struct copy *k = batch_find_copy(b, u->key);

        if (k == NULL) {
            if ((k = batch_add_copy(b, u->key)) == NULL) {
                return false;
            }
            k->need = b->opens ? NEED_ALL : NEED_VALUE;
            commit_add_key(k);
        }
        u->cell = &k->cell;
    }
    return true;
}

/* Makes a parked waiter a step of the batch, which is not yet in its list. */
static bool admit(struct batch *b, const struct queue_entry *n)
{
    struct call *c = n->waiter->call;

    if (c->session->user != b->user || b->is_closed || b->steps_n >= BATCH_STEPS_MAX) {
        return false;
    }
    waiter_use_keys(n->waiter, entry_index(n) + 1);
    if (!can_have_keys(b, c, n->queue->kind) || !add_keys(b, c)) {
        return false;
    }
    waiter_unpark(n->waiter);
    TAILQ_REMOVE(&c->session->ready, c, step_link);
    c->session->running_n++;
    c->is_in_batch = true;
    c->batch = b;
    b->steps_n++;
    b->has_atomic = true;
    b->is_optional = false;
    return true;
}

/* Takes a step that has found nothing out of the batch's list, to run again. That is allowed
 * because it is the only step of its connection. */
static bool recall(struct batch *b, const struct queue_entry *n, const struct call *step,
                   const struct call *host)
{
    const struct waiter *w = n->waiter;

    if (!waiter_has_run(w, b) || w->host == host || w->call == step || w->call == host ||
        entry_index(n) >= w->call->uses_n) {
        return false;
    }
    TAILQ_REMOVE(&b->steps, w->call, step_link);
    return true;
}

static struct waiter *choose(struct batch *b, struct wait_queue *q, const struct call *step,
                             const struct call *host)
{
    const struct queue_entry *n;

    TAILQ_FOREACH (n, &q->entries, link) {
        const struct waiter *w = n->waiter;

        if (waiter_must_end(w) || (waiter_has_run(w, b) && !w->is_blocked)) {
            continue;
        }
        if (w->is_parked ? admit(b, n) : !q->is_shared && recall(b, n, step, host)) {
            return n->waiter;
        }
        if (w->is_parked && q->kind == AVO_STREAM) {
            queue_note_change(q); /* Its batch gets in line without waiting for the watch. */
        }
        if (!q->is_shared) {
            break; /* Nobody behind it may go first. */
        }
    }
    return NULL;
}

static struct waiter *choose_for_keys(struct batch *b, const struct call *of,
                                      const struct call *step, const struct call *host)
{
    struct waiter *w = NULL;

    for (const struct key_use *u = of->uses; u < of->uses + of->uses_n && w == NULL; u++) {
        for (struct wait_queue *q = queue_next(b->engine, u, NULL); q != NULL && w == NULL;
             q = queue_next(b->engine, u, q)) {
            if (q->kind == AVO_STREAM ? u->cell->has_new_value : cell_has_kind(u->cell, q->kind)) {
                w = choose(b, q, step, host);
            }
        }
    }
    return w;
}

void blocking_invite(struct batch *b, struct call *c)
{
    struct call *host = c;
    struct waiter *w;

    if (!engine_has_waiters(b->engine)) {
        return;
    }
    if (c->waiter != NULL && c->waiter->is_guest) {
        c->waiter->is_guest = false;
        host = c->waiter->host;
    }
    if (!b->writes || b->failure != AVO_OK ||
        (host == c && c->waiter != NULL && c->waiter->is_blocked)) {
        return;
    }
    w = choose_for_keys(b, c, c, host);
    w = w != NULL || host == c ? w : choose_for_keys(b, host, c, host);
    if (w != NULL) {
        w->is_guest = true;
        w->host = host;
        w->evaluation = 0;
        TAILQ_INSERT_AFTER(&b->steps, c, w->call, step_link);
        (void)evaluation_wait(b);
    }
}
