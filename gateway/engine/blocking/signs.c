// SPDX-License-Identifier: Apache-2.0
/*
 * FWD-1: a push and the pop of a blocked worker share one commit only if both reach the executor.
 * At a light load they never conflict, so their gateways need other signs that the key is shared:
 *
 *   producer   Its pushes keep finding the queue drained, and it has removed nothing itself.
 *   worker     Its waiters keep being served by pushes of other gateways.
 *
 * A producer needs fewer of them, so that a lone one becomes the executor and loses no time.
 */
#include "gateway/engine/blocking/waiter.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/group.h"

enum { PRODUCER_SIGNS = 3, WORKER_SIGNS = 5 };
enum { SIGN_MS = 2000 }; /* With rarer jobs the key would not stay shared. */

static struct queue_signs *signs_of(struct engine *e, uint64_t hash)
{
    return &e->queue_signs[hash % ENGINE_QUEUE_SIGNS];
}

/* The signs of workers have an entry of their own. */
static uint64_t hash_for_workers(uint64_t hash)
{
    return hash + 1;
}

/* Returns how many signs have come in a row. */
static uint32_t count_sign(struct engine *e, uint64_t hash)
{
    struct queue_signs *s = signs_of(e, hash);

    if (s->hash != hash || e->now_ms >= s->until_ms) {
        *s = (struct queue_signs){.hash = hash};
    }
    s->until_ms = e->queue_signs_until_ms = e->now_ms + SIGN_MS;
    return ++s->n;
}

void signs_forget(struct engine *e, uint64_t hash)
{
    struct queue_signs *s = signs_of(e, hash);

    if (s->hash == hash) {
        s->n = 0;
    }
}

/* A key with a time to live may have gone by itself. */
static bool was_drained(const struct cell *cell)
{
    if (!cell->exists || cell->ttl_ms != 0) {
        return false;
    }
    return cell->was_drained ||
           (!cell->existed && (cell->kind == AVO_LIST || cell->kind == AVO_ZSET));
}

/* With several engines, the other writer may be this same gateway. */
void signs_note_write(struct engine *e, struct user *u, const struct key_use *key)
{
    if (!was_drained(key->cell) || engine_has_company(e)) {
        signs_forget(e, key->hash);
    } else if (count_sign(e, key->hash) >= PRODUCER_SIGNS) {
        contention_note_key(e, u, key->key);
    }
}

/* A reader of several streams joins no batch, so a push of its own gateway looks like any other. */
void signs_note_served(const struct queue_entry *n)
{
    const struct wait_queue *q = n->queue;
    const struct waiter *w = n->waiter;
    const uint64_t hash = hash_for_workers(q->node.hash);

    if (q->is_shared || (q->kind == AVO_STREAM && w->entries_n > 1) || !w->has_waited ||
        w->call->session->is_remote || engine_has_company(q->engine)) {
        return;
    }
    if (w->host != NULL) {
        signs_forget(q->engine, hash);
    } else if (count_sign(q->engine, hash) >= WORKER_SIGNS) {
        contention_note_key(q->engine, w->call->session->user, q->key);
    }
}
