// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_BLOCKING_WAITER_H
#define GATEWAY_ENGINE_BLOCKING_WAITER_H

/*
 * The state behind gateway/engine/blocking/blocking.h. Pure.
 *
 *   await.c      what handlers call
 *   queue.c      who waits for a key, and whether it may hold something for them
 *   waiter.c     a waiter from its first attempt to its reply
 *   signs.c      whether its producers and workers are at different gateways
 *   invite.c     waiters that join the batch of a push
 */

#include "gateway/engine/blocking/blocking.h"
#include "gateway/engine/parking.h"

/* A waiter's entry in the queue of one of its keys. */
struct queue_entry {
    TAILQ_ENTRY(queue_entry) link;
    struct waiter *waiter;
    struct wait_queue *queue;
    uint64_t memo[2];
    struct avo_tag seen; /* the version that its last attempt has read; zero for an absent key */
};

struct waiter {
    struct call *call;
    uint64_t number; /* The lower has arrived first. */
    uint64_t began_ms;
    /* Each is 0 if there is none. The deadline is the command's timeout, or the earlier time at
     * which an executor returns it. */
    uint64_t timeout_at_ms, deadline_ms, retry_ms, alarm_ms;
    TAILQ_ENTRY(waiter) alarm_link;
    bool was_parked;
    bool has_waited; /* An attempt has committed that found all its keys empty. */

    /* Of the present evaluation. */
    bool is_blocked, has_deferred, is_guest;
    struct call *host; /* the step behind which it was last put */

    size_t entries_n;
    struct queue_entry entries[] __attribute__((counted_by(entries_n)));
};

/* The waiters for one key that have the same kind and group, the oldest first. */
struct wait_queue {
    struct hash_node node; /* first, so that the node leads back to the queue */
    TAILQ_ENTRY(wait_queue) ready_link;
    TAILQ_HEAD(, queue_entry) entries;
    struct engine *engine;
    struct bytes key, group; /* Their bytes follow. */
    enum avo_kind kind;
    bool is_shared;
    bool is_due;                /* The key may hold something that no waiter has tried to take. */
    bool is_ready;              /* The next tick looks at it. */
    uint64_t foreign_changes_n; /* that the watch has reported since this gateway wrote the key */
    size_t burst;               /* how many waiters run when it is due */
    uint64_t served_ms;         /* when a push last served a waiter in its chain; 0: never */

    struct key_watch *watch; /* NULL: as good as due */
    const struct user *watch_user;
    struct avo_tag version; /* at which the watch began */
    bool has_changed;       /* since then */
    uint64_t changed_at;    /* on the engine's read_clock */
};

struct engine_blocking {
    TAILQ_HEAD(, wait_queue) ready;
    TAILQ_HEAD(alarms, waiter) alarms; /* the earliest first */
    size_t keys_n, group_keys_n;
    uint64_t waiters_made;
    struct hash_table queues;
};

static inline size_t entry_index(const struct queue_entry *n)
{
    return (size_t)(n - n->waiter->entries);
}

static inline bool cell_has_kind(const struct cell *cell, enum avo_kind kind)
{
    return cell->exists && cell->kind == kind;
}

static inline bool waiter_is_overdue(const struct waiter *w)
{
    return w->deadline_ms != 0 && w->deadline_ms <= w->call->session->engine->now_ms;
}

static inline bool waiter_is_parked(const struct waiter *w)
{
    return w->call->state == CALL_PARKED;
}

/* BLK-6: its client has gone or has been told to stop waiting. */
static inline bool session_ends_wait(const struct session *s)
{
    return s->wait_end != WAIT_GOES_ON || s->has_input_ended || s->last_words != NULL ||
           s->is_leaving;
}

static inline bool waiter_must_end(const struct waiter *w)
{
    return session_ends_wait(w->call->session);
}

/* ---- queue.c ---- */

/* The queues of a key, one by one. `after` is NULL for the first. */
struct wait_queue *queue_next(const struct engine *e, const struct key_use *key,
                              struct wait_queue *after);
struct wait_queue *queue_find(const struct engine *e, const struct key_use *key,
                              const struct wait *w);
/* False: out of memory. */
bool queue_join(struct engine *e, const struct key_use *key, const struct wait *w,
                struct queue_entry *n);
void queue_leave(struct queue_entry *n);
/* Has the next tick look at it. */
void queue_schedule(struct wait_queue *q);
void queue_note_change(struct wait_queue *q);
/* A batch has committed, and has found nothing for this queue in the cell. */
void queue_note_empty(struct wait_queue *q, const struct attempt_result *a,
                      const struct cell *cell);
/* BLK-9: whether the cell has the version that the watch has confirmed, and that is no older than
 * what the entry's waiter has seen. */
bool queue_confirms(const struct queue_entry *n, const struct cell *cell);
/* Whether the watch has confirmed a version for which that can hold. */
bool queue_may_confirm(const struct queue_entry *n);
/* Runs the waiters whose turn it is. */
void queue_serve(struct wait_queue *q);

/* ---- waiter.c ---- */

/* Gives the call its waiter, unless memory is short. */
void waiter_new(struct call *c, const struct wait *wait);
/* Makes the next attempt use only its first n keys, if it can do with them. */
void waiter_use_keys(struct waiter *w, size_t n);
/* For a parked waiter that is about to become a step. */
void waiter_unpark(struct waiter *w);
/* Starts an attempt for a parked waiter that needs its first n keys. */
void waiter_run(struct waiter *w, size_t n);

/* ---- signs.c ---- */

/* The entry's waiter has got its reply from a batch. */
void signs_note_served(const struct queue_entry *n);

/* ---- members of wait_queues, which hooks.h describes ---- */

struct call *blocking_invite(struct call *c, bool has_room);
void signs_note_write(struct engine *e, struct user *u, const struct key_use *key);
void signs_forget(struct engine *e, uint64_t hash);
/* Whether the waiter takes nothing behind this step: it must end, or it was served earlier in the
 * step's batch or chain. */
bool waiter_is_done(const struct waiter *w, const struct call *step);
void blocking_note_key(struct engine *e, const struct key_use *key, const struct attempt_result *a);

#endif
