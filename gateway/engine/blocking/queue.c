// SPDX-License-Identifier: Apache-2.0
/* BLK-2: a queue is due, or a watch will make it so when its key changes. */
#include "gateway/engine/blocking/waiter.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/group.h"
#include "gateway/engine/key_watch.h"
#include "gateway/engine/zone_reads.h"

struct wait_queue *queue_next(const struct engine *e, const struct key_use *key,
                              struct wait_queue *after)
{
    struct hash_node *node = NULL;

    if (e->wait_queues_n > 0) {
        node = after != NULL ? hash_node_next(&after->node)
                             : hash_table_find(&e->blocking->queues, key->hash);
    }
    while (node != NULL && !bytes_equal(((struct wait_queue *)node)->key, key->key)) {
        node = hash_node_next(node);
    }
    return (struct wait_queue *)node;
}

struct wait_queue *queue_find(const struct engine *e, const struct key_use *key,
                              const struct wait *w)
{
    struct wait_queue *q = queue_next(e, key, NULL);

    while (q != NULL && (q->kind != w->kind || q->is_shared != w->is_shared ||
                         !bytes_equal(q->group, w->group))) {
        q = queue_next(e, key, q);
    }
    return q;
}

static bool is_of_group(const struct wait_queue *q)
{
    return q->kind == AVO_STREAM && !q->is_shared;
}

/* Adds `one`, which may be -1, to the counts that no other queue of the key is in. */
static void count(struct engine *e, const struct wait_queue *q, size_t one)
{
    const struct key_use key = {.key = q->key, .hash = q->node.hash};
    bool is_only = true, is_only_group = is_of_group(q);

    for (struct wait_queue *other = queue_next(e, &key, NULL); other != NULL;
         other = queue_next(e, &key, other)) {
        is_only = is_only && other == q;
        is_only_group = is_only_group && (other == q || !is_of_group(other));
    }
    if (e->group != NULL) {
        group_note_awaited(e, q->key, one == 1);
    }
    e->wait_queues_n += one;
    e->blocking->keys_n += is_only ? one : 0;
    e->blocking->group_keys_n += is_only_group ? one : 0;
}

size_t blocking_keys(const struct engine *e, bool only_of_groups)
{
    if (e->blocking == NULL) {
        return 0;
    }
    return only_of_groups ? e->blocking->group_keys_n : e->blocking->keys_n;
}

static struct wait_queue *new_queue(struct engine *e, const struct key_use *key,
                                    const struct wait *w)
{
    struct wait_queue *q = memory_take(&e->memory, sizeof(*q) + key->key.n + w->group.n);
    uint8_t *bytes;

    if (q == NULL) {
        return NULL;
    }
    bytes = (uint8_t *)(q + 1);
    bytes_copy(bytes, key->key);
    bytes_copy(bytes + key->key.n, w->group);
    *q = (struct wait_queue){.engine = e,
                             .key = {bytes, key->key.n},
                             .group = {bytes + key->key.n, w->group.n},
                             .node.hash = key->hash,
                             .kind = w->kind,
                             .is_shared = w->is_shared,
                             .burst = 1};
    TAILQ_INIT(&q->entries);
    hash_table_add(&e->blocking->queues, memory_buckets(&e->memory), &q->node);
    count(e, q, 1);
    return q;
}

bool queue_join(struct engine *e, const struct key_use *key, const struct wait *w,
                struct queue_entry *n)
{
    struct wait_queue *q = queue_find(e, key, w);

    n->queue = q = q != NULL ? q : new_queue(e, key, w);
    if (q != NULL) {
        TAILQ_INSERT_TAIL(&q->entries, n, link);
    }
    return q != NULL;
}

static struct waiter *oldest(const struct wait_queue *q)
{
    return TAILQ_FIRST(&q->entries)->waiter;
}

void queue_leave(struct queue_entry *n)
{
    struct wait_queue *q = n->queue;
    struct engine *e = q->engine;

    TAILQ_REMOVE(&q->entries, n, link);
    if (!TAILQ_EMPTY(&q->entries)) {
        /* The user who leaves may have been revoked, and its watch would stay silent. */
        if (q->watch != NULL && oldest(q)->call->session->user != q->watch_user) {
            key_watch_stop(q->watch);
            q->watch = NULL;
            q->is_due = true;
        }
        queue_schedule(q);
        return;
    }
    key_watch_stop(q->watch);
    if (q->is_ready) {
        TAILQ_REMOVE(&e->blocking->ready, q, ready_link);
    }
    count(e, q, SIZE_MAX);
    hash_table_remove(&e->blocking->queues, &q->node);
    hash_table_trim(&e->blocking->queues, memory_buckets(&e->memory));
    memory_give(&e->memory, q, sizeof(*q) + q->key.n + q->group.n);
}

/* ---- is there something to take? ---- */

static bool needs_attempt(const struct wait_queue *q)
{
    return q->is_due || q->watch == NULL;
}

void queue_schedule(struct wait_queue *q)
{
    if (!q->is_ready && needs_attempt(q)) {
        q->is_ready = true;
        TAILQ_INSERT_TAIL(&q->engine->blocking->ready, q, ready_link);
        engine_wake_at(q->engine, q->engine->now_ms);
    }
}

void queue_note_change(struct wait_queue *q)
{
    q->is_due = q->has_changed = true;
    q->changed_at = ++q->engine->read_clock;
    queue_schedule(q);
}

/* FWD-11: returns the first waiter from n on that is not at the executor, if it can go there now.
 * Otherwise it returns NULL. */
static struct queue_entry *next_for_executor(struct queue_entry *n)
{
    if (n->queue->engine->now_ms >= n->queue->engine->shared_until_ms) {
        return NULL;
    }
    while (n != NULL && (n->waiter->call->state == CALL_FORWARDED || waiter_must_end(n->waiter))) {
        n = TAILQ_NEXT(n, link);
    }
    if (n == NULL || !waiter_is_parked(n->waiter) || n->waiter->retry_ms != 0 ||
        !step_goes_to_executor(n->waiter->call)) {
        return NULL;
    }
    return n;
}

static void on_change(void *arg, struct bytes key)
{
    enum { FOREIGN_CHANGES_MIN = 4 };
    struct wait_queue *q = arg;

    (void)key;
    /* FWD-1: another gateway takes all elements, so these waiters have to queue up there. */
    if (!q->is_shared && ++q->foreign_changes_n >= FOREIGN_CHANGES_MIN) {
        contention_note_key(q->engine, oldest(q)->call->session->user, q->key);
    }
    /* BLK-2: a key that was deleted has nothing to take. Only a consumer group has to notice it. */
    if (is_of_group(q) || !key_watch_reports_absence(q->watch) ||
        next_for_executor(TAILQ_FIRST(&q->entries)) != NULL) {
        queue_note_change(q);
    }
}

bool queue_may_confirm(const struct queue_entry *n)
{
    const struct avo_tag seen = n->seen;
    struct avo_tag latest;

    if (n->queue->watch == NULL || memcmp(&seen, &(struct avo_tag){0}, sizeof(seen)) == 0) {
        return false;
    }
    latest = key_watch_version(n->queue->watch);
    return latest.ts == seen.ts && latest.writer == seen.writer && latest.rmwc >= seen.rmwc;
}

bool queue_confirms(const struct queue_entry *n, const struct cell *cell)
{
    const struct avo_tag latest = key_watch_version(n->queue->watch);

    return (cell->existed && memcmp(&cell->version, &latest, sizeof(latest)) == 0) ||
           planted(n->queue->engine->plants, GATEWAY_PLANT_WAKE_UNCONFIRMED);
}

void blocking_note_executor(struct engine *e)
{
    const struct hash_table *all = e->blocking == NULL ? NULL : &e->blocking->queues;

    for (struct hash_node *n = all == NULL ? NULL : hash_table_walk(all, NULL); n != NULL;
         n = hash_table_walk(all, n)) {
        struct wait_queue *q = (struct wait_queue *)n;

        if (contention_is_shared(oldest(q)->call)) {
            queue_note_change(q);
        }
    }
}

static void start_watch(struct wait_queue *q, struct avo_tag version)
{
    struct session *s = oldest(q)->call->session;

    q->watch = key_watch_start(q->engine, s->user, q->key, version, on_change, q);
    q->watch_user = s->user;
    q->version = version;
    q->has_changed = false;
    q->changed_at = ++q->engine->read_clock; /* Earlier reads may have seen an older version. */
    if (q->watch == NULL) {
        s->memory.failed = true;
        session_wake(s);
    }
}

void queue_note_empty(struct wait_queue *q, const struct attempt_result *a, const struct cell *cell)
{
    /* If the batch has written a value, the watch reports that, which costs one more attempt. */
    const struct avo_tag version =
        cell->exists && cell->existed ? cell->version : (struct avo_tag){0};
    const bool is_watched_version =
        q->watch == NULL ||
        (!q->has_changed && memcmp(&version, &q->version, sizeof(version)) == 0);

    if (q->watch == NULL) {
        start_watch(q, version);
    }
    q->burst = 1;
    if (!is_watched_version && a->read_at < q->changed_at &&
        !planted(q->engine->plants, GATEWAY_PLANT_WAKE_LOST)) {
        q->is_due = true; /* The change may have come behind this read. */
    } else if (!q->is_shared) {
        q->is_due = false;
    }
    queue_schedule(q);
}

void blocking_note_key(struct engine *e, const struct key_use *key, const struct attempt_result *a)
{
    for (struct wait_queue *q = queue_next(e, key, NULL); q != NULL; q = queue_next(e, key, q)) {
        if (key->cell->has_new_value) {
            q->foreign_changes_n = 0;
        }
        if (q->kind == AVO_STREAM) {
            continue; /* Only its waiters can tell whether it has something for them. */
        }
        if (cell_has_kind(key->cell, q->kind)) {
            queue_note_change(q);
        } else if (key->need != NEED_NOTHING && !zone_reads_include(key->cell)) {
            queue_note_empty(q, a, key->cell);
        }
    }
}

/* BLK-4: waiters that compete run from the front, and only as many as were just served. */
void queue_serve(struct wait_queue *q)
{
    const uint64_t now_ms = q->engine->now_ms;
    size_t left = q->is_shared ? SIZE_MAX : q->burst;

    if (!needs_attempt(q)) {
        return;
    }
    for (struct queue_entry *n = TAILQ_FIRST(&q->entries); (n = next_for_executor(n)) != NULL;) {
        waiter_run(n->waiter, entry_index(n) + 1);
    }
    if (!q->is_shared && (!waiter_is_parked(oldest(q)) || oldest(q)->retry_ms > now_ms)) {
        return;
    }
    q->is_due = q->is_due && !q->is_shared;
    for (struct queue_entry *n = TAILQ_FIRST(&q->entries); n != NULL && left > 0;
         n = TAILQ_NEXT(n, link), left--) {
        if (waiter_is_parked(n->waiter) && !waiter_must_end(n->waiter)) {
            waiter_run(n->waiter, entry_index(n) + 1);
        }
    }
}
