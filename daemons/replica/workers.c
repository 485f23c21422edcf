// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/workers.h"

#include "common/arithmetic.h"
#include "common/check.h"

#include <stdlib.h>
#include <string.h>

enum {
    /* A thread that sleeps on a lock leaves its enclave, and both locks are held only briefly. */
    LOCK_SPINS = 2000,
    /* After so many runs for each shard, a thread returns to its own datagrams. */
    RUNS_PER_SHARD = 2,
};

static void relax(void)
{
#if defined(__x86_64__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ volatile("yield");
#endif
}

static void lock(pthread_mutex_t *mutex)
{
    for (int i = 0; i < LOCK_SPINS; i++) {
        if (pthread_mutex_trylock(mutex) == 0) {
            return;
        }
        relax();
    }
    CHECK(pthread_mutex_lock(mutex) == 0);
}

static void unlock(pthread_mutex_t *mutex)
{
    CHECK(pthread_mutex_unlock(mutex) == 0);
}

/* ---- the queues ---- */

static struct shard_task *take(void *worker, uint64_t *ret_sent_ns)
{
    struct worker *w = worker;
    struct task_list *inbox = &w->all->inboxes[w - w->all->workers];
    struct shard_task *first;

    lock(&w->all->queues);
    first = inbox->first;
    inbox->first = NULL;
    *ret_sent_ns = w->sent_ns;
    w->sent_ns = 0;
    atomic_store(&w->has_tasks, false);
    unlock(&w->all->queues);
    return first;
}

/* JOB-2: no shard can take one of these tasks before all of them have arrived. */
static uint64_t deliver(struct workers *all, struct shard_jobs *outbox, uint64_t now_ns)
{
    uint64_t addressees;

    if (outbox->addressees == 0) {
        return 0;
    }
    lock(&all->queues);
    addressees = shard_jobs_deliver(outbox, all->inboxes);
    for (uint64_t rest = addressees; rest != 0; rest &= rest - 1) {
        struct worker *w = &all->workers[__builtin_ctzll(rest)];

        w->sent_ns = greater(w->sent_ns, now_ns);
        atomic_store(&w->has_tasks, true);
    }
    unlock(&all->queues);
    return addressees;
}

/* ---- running other shards (JOB-4) ---- */

/* A sender marks the inbox and then tries the lock, and a holder releases the lock and then reads
 * the mark. With a fence at both, at least one of them sees the tasks. */
static bool release(struct worker *w)
{
    unlock(&w->running);
    atomic_thread_fence(memory_order_seq_cst);
    return atomic_load(&w->has_tasks);
}

/* Returns the shards that have further tasks afterwards. */
static uint64_t run_if_idle(struct worker *w, const struct shard *helper, uint64_t now_ns)
{
    uint64_t addressees;
    bool needs_poll;

    atomic_thread_fence(memory_order_seq_cst);
    if (!atomic_load(&w->has_tasks) || pthread_mutex_trylock(&w->running) != 0) {
        return 0;
    }
    if (!shard_has_same_clocks(w->shard, helper)) {
        unlock(&w->running);
        w->wake(w->wake_ctx);
        return 0;
    }
    needs_poll = shard_run_tasks(w->shard);
    addressees = deliver(w->all, shard_outbox(w->shard), now_ns);
    if (release(w)) {
        addressees |= UINT64_C(1) << (w - w->all->workers);
    }
    if (needs_poll) {
        w->wake(w->wake_ctx);
    }
    return addressees;
}

static void send(void *worker, struct shard_jobs *outbox, uint64_t now_ns)
{
    const struct worker *self = worker;
    struct workers *all = self->all;
    const uint64_t others = ~(UINT64_C(1) << (self - all->workers));
    uint64_t due = deliver(all, outbox, now_ns) & others;

    for (uint32_t runs = 0; due != 0; runs++) {
        struct worker *w = &all->workers[__builtin_ctzll(due)];

        due &= due - 1;
        if (runs < RUNS_PER_SHARD * all->n) {
            due |= run_if_idle(w, self->shard, now_ns) & others;
        } else {
            w->wake(w->wake_ctx);
        }
    }
}

bool worker_enter(struct worker *w, bool waits)
{
    if (waits) {
        lock(&w->running);
    }
    return waits || pthread_mutex_trylock(&w->running) == 0;
}

bool worker_leave(struct worker *w)
{
    return release(w);
}

/* ---- life ---- */

struct shard_exchange workers_exchange(struct workers *all, uint32_t shard)
{
    struct worker *w = &all->workers[shard];

    return (struct shard_exchange){
        .ctx = w, .has_tasks = &w->has_tasks, .take = take, .send = send};
}

struct workers *workers_new(uint32_t n)
{
    struct workers *all = aligned_alloc(_Alignof(struct workers), sizeof(*all));

    if (all == NULL) {
        return NULL;
    }
    memset(all, 0, sizeof(*all));
    all->n = n;
    CHECK(pthread_mutex_init(&all->queues, NULL) == 0);
    for (uint32_t i = 0; i < n; i++) {
        all->workers[i].all = all;
        CHECK(pthread_mutex_init(&all->workers[i].running, NULL) == 0);
    }
    return all;
}

void workers_free(struct workers *all)
{
    if (all != NULL) {
        for (uint32_t i = 0; i < all->n; i++) {
            (void)pthread_mutex_destroy(&all->workers[i].running);
        }
        (void)pthread_mutex_destroy(&all->queues);
        free(all);
    }
}
