// SPDX-License-Identifier: Apache-2.0
/* BLK-4: a waiter becomes the next step of a batch that has something for it. The push and the pop
 * then share one commit, and a list that is empty again is only deleted (GW-33). */
#include "gateway/engine/batch.h"
#include "gateway/engine/blocking/waiter.h"
#include "gateway/engine/contention.h"

/* Whether a parked waiter can join the batch. One of a stream adds no keys, for one reader of
 * several streams would make every XADD a transaction. */
static bool can_join(const struct queue_entry *n, const struct call *step)
{
    waiter_use_keys(n->waiter, entry_index(n) + 1);
    return step_may_join(n->waiter->call, step, n->queue->kind != AVO_STREAM);
}

/* Whether a waiter that has found nothing earlier in this evaluation can run again. */
static bool can_repeat(const struct queue_entry *n, const struct call *step,
                       const struct call *host)
{
    const struct waiter *w = n->waiter;

    return !n->queue->is_shared && step_was_evaluated(w->call, step) && w->host != host &&
           w->call != step && w->call != host && entry_index(n) < w->call->uses_n;
}

static struct waiter *choose(struct wait_queue *q, const struct call *step, const struct call *host)
{
    const struct queue_entry *n;

    TAILQ_FOREACH (n, &q->entries, link) {
        const struct waiter *w = n->waiter;

        if (waiter_is_done(w, step)) {
            continue;
        }
        if (waiter_is_parked(w) ? can_join(n, step) : can_repeat(n, step, host)) {
            return n->waiter;
        }
        if ((waiter_is_parked(w) && q->kind == AVO_STREAM) || step_is_in_ancestor(w->call, step)) {
            queue_note_change(q); /* Its batch gets in line without waiting for the watch. */
        }
        if (step_is_in_ancestor(w->call, step) && step->waiter == NULL) {
            q->served_ms = q->engine->now_ms; /* FWD-11: a later link serves it. */
        }
        if (!q->is_shared) {
            break; /* Nobody behind it may go first. */
        }
    }
    return NULL;
}

static struct waiter *choose_for_key(const struct key_use *u, const struct call *step,
                                     const struct call *host)
{
    const struct engine *e = step->session->engine;
    struct waiter *w = nullptr;

    for (struct wait_queue *q = queue_next(e, u, nullptr); q != nullptr && w == nullptr;
         q = queue_next(e, u, q)) {
        if (q->kind == AVO_STREAM ? u->cell->has_new_value : cell_has_kind(u->cell, q->kind)) {
            w = choose(q, step, host);
        }
    }
    return w;
}

static struct waiter *choose_for_keys(const struct call *of, const struct call *step,
                                      const struct call *host)
{
    struct waiter *w = nullptr;

    for (const struct key_use *u = of->uses; u < of->uses + of->uses_n && w == nullptr; u++) {
        w = choose_for_key(u, step, host);
    }
    for (struct key_use u = {0}; w == nullptr && step_next_opened_key(of, &u);) {
        w = choose_for_key(&u, step, host);
    }
    return w;
}

struct call *blocking_invite(struct call *c, bool has_room)
{
    struct call *host = c;
    struct waiter *w;

    if (c->waiter != NULL && c->waiter->is_guest) {
        c->waiter->is_guest = false;
        host = c->waiter->host;
    }
    if (!has_room || (host == c && c->waiter != NULL && c->waiter->is_blocked)) {
        return NULL;
    }
    w = choose_for_keys(c, c, host);
    w = w != NULL || host == c ? w : choose_for_keys(host, c, host);
    if (w == NULL) {
        return NULL;
    }
    if (waiter_is_parked(w)) {
        waiter_unpark(w);
    }
    if (w->call->session->origin != host->session->origin) { /* FWD-1 */
        w->call->shared_uses = UINT32_MAX;
        host->shared_uses |= host->has_one_key;
    }
    w->is_guest = true;
    w->host = host;
    return w->call;
}
