// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/threads.h"

#include "common/arithmetic.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/leftovers.h"
#include "gateway/server/balance.h"
#include "gateway/server/connection.h"
#include "gateway/server/periods.h"
#include "gateway/server/twins.h"
#include "os/clock.h"
#include "os/log.h"

#include <stdlib.h>
#include <sys/prctl.h>

enum { UNNEEDED_MS = 2000 }; /* A thread ends after it has had nothing to do for so long. */

/* ---- what every thread does ---- */

/* Only the thread itself writes these totals. */
static void add(_Atomic uint64_t *total, uint64_t n)
{
    atomic_store_explicit(total, atomic_load_explicit(total, memory_order_relaxed) + n,
                          memory_order_relaxed);
}

static void note_turn(struct thread *t)
{
    const struct io_turn io = io_take_turn(t->io);
    struct gateway *g = t->gateway;
    uint64_t served = io.reads_n;

    if (g != NULL) {
        served = greater(served, g->turn.requests_n);
        add(&t->busy_ns, g->turn.busy_ns);
        add(&t->connections, g->turn.connections_n);
        g->turn = (struct turn_load){0};
        g->period = atomic_load_explicit(&t->all->period, memory_order_relaxed);
    } else if (io.began_ns != 0) {
        add(&t->busy_ns, clock_now_ns() - io.began_ns);
    }
    add(&t->served, served);
    add(&t->served_squares, served * served);
}

/* ---- the other threads ---- */

/* Returns whether there was a pause. */
static bool park_if_wanted(struct threads *all)
{
    uint64_t resumes_n;

    if (!atomic_load(&all->is_pause_wanted)) {
        return false;
    }
    (void)pthread_mutex_lock(&all->lock);
    resumes_n = all->resumes_n;
    if (++all->parked_n == all->running_n) {
        (void)pthread_cond_signal(&all->all_parked);
    }
    while (all->resumes_n == resumes_n) {
        (void)pthread_cond_wait(&all->resumed, &all->lock);
    }
    (void)pthread_mutex_unlock(&all->lock);
    return true;
}

static void run_engine_turn(struct thread *t, bool is_due)
{
    struct gateway *g = t->gateway;

    g->has_sockets_waiting |= is_due;
    gateway_turn(g);
    if ((g->engine.has_ready_mover && !atomic_exchange(&t->all->has_ready_mover, true)) ||
        g->engine.has_first_notice) {
        g->engine.has_first_notice = false;
        io_ring(g->main->io);
    }
}

/* Returns whether the next turn is due at once. */
static bool run_io_turn(struct thread *t, bool is_due)
{
    const bool may_wait = !is_due && io_begin_wait(t->io);
    bool has_backlog;

    if (t->rings != NULL) {
        rings_wait(t->rings, &(bool){false}, may_wait ? UINT64_MAX : 0);
    } else {
        (void)event_base_loop(t->base, EVLOOP_ONCE | (may_wait ? 0 : EVLOOP_NONBLOCK));
    }
    has_backlog = io_end_wait(t->io);
    io_flush(t->io);
    return has_backlog;
}

static void *run(void *arg)
{
    struct thread *t = arg;
    const char *name = NULL;
    bool is_due = true;

    if (t->rings != NULL) {
        rings_enter(t->rings);
    }
    for (;;) {
        const char *role;

        is_due |= park_if_wanted(t->all);
        if (t->is_stopping) {
            return NULL;
        }
        role = t->gateway != NULL ? "engine" : "io";
        if (role != name) {
            (void)prctl(PR_SET_NAME, name = role);
        }
        if (t->gateway != NULL) {
            run_engine_turn(t, is_due);
            is_due = false;
        } else {
            is_due = run_io_turn(t, is_due);
        }
        note_turn(t);
    }
}

/* ---- pausing, GW-71 ---- */

static void stop_others(struct engine_group *group)
{
    struct threads *all = (struct threads *)group;

    if (all->running_n == 0 || atomic_load(&all->is_pause_wanted)) {
        return;
    }
    gateway_awake(all->main); /* It must reach the end of this turn without waiting. */
    atomic_store(&all->is_pause_wanted, true);
    for (size_t i = 1; i < GATEWAY_THREADS_MAX; i++) {
        if (all->slots[i] != NULL) {
            io_ring(all->slots[i]->io);
        }
    }
    (void)pthread_mutex_lock(&all->lock);
    while (all->parked_n < all->running_n) {
        (void)pthread_cond_wait(&all->all_parked, &all->lock);
    }
    (void)pthread_mutex_unlock(&all->lock);
    for (size_t i = 1; i < GATEWAY_THREADS_MAX; i++) {
        if (all->slots[i] != NULL && all->slots[i]->gateway != NULL) {
            gateway_read_clocks(all->slots[i]->gateway);
        }
    }
}

void threads_pause(struct gateway *g)
{
    if (g->threads != NULL) {
        stop_others(&g->threads->group);
        group_pause(&g->engine);
    }
}

static void thread_free(struct thread *t)
{
    io_thread_free(t->io);
    rings_close_lane(t->rings);
    if (t->base != NULL) {
        event_base_free(t->base);
    }
    free(t);
}

static void resume(struct threads *all)
{
    uint32_t stopping_n = 0;

    for (size_t i = 1; i < GATEWAY_THREADS_MAX; i++) {
        if (all->slots[i] != NULL && all->slots[i]->gateway != NULL) {
            twins_update(all->slots[i]->gateway, i < all->engines_n);
        }
    }
    group_resume(&all->group);
    for (size_t i = 0; i < GATEWAY_THREADS_MAX; i++) {
        if (all->slots[i] != NULL) {
            io_flush(all->slots[i]->io);
            stopping_n += all->slots[i]->is_stopping;
        }
    }
    (void)pthread_mutex_lock(&all->lock);
    atomic_store(&all->is_pause_wanted, false);
    all->running_n -= stopping_n;
    all->parked_n = 0;
    all->resumes_n++;
    (void)pthread_mutex_unlock(&all->lock);
    (void)pthread_cond_broadcast(&all->resumed);
    for (size_t i = 1; stopping_n > 0 && i < GATEWAY_THREADS_MAX; i++) {
        if (all->slots[i] != NULL && all->slots[i]->is_stopping) {
            (void)pthread_join(all->slots[i]->id, NULL);
            thread_free(all->slots[i]);
            all->slots[i] = NULL;
        }
    }
}

/* ---- starting and ending threads and engines ---- */

static void on_mail(void *thread)
{
    const struct thread *t = thread;

    if (t->gateway != NULL) {
        gateway_awake(t->gateway);
    }
}

/* A thread that starts during a pause parks before it looks at anything. */
static bool thread_start(struct threads *all, unsigned index)
{
    struct thread *t = calloc(1, sizeof(*t));
    bool is_running;

    if (t == NULL) {
        return false;
    }
    t->all = all;
    t->base = event_base_new();
    if (t->base != NULL && all->main->rings != NULL) {
        t->rings = rings_open_lane(all->main->rings, index, t->base);
    }
    if (t->base != NULL && (t->rings != NULL || all->main->rings == NULL)) {
        t->io = io_thread_new(t->base, t->rings, index,
                              &(struct io_hooks){connection_report, on_mail, t});
    }
    (void)pthread_mutex_lock(&all->lock);
    atomic_store(&all->is_pause_wanted, true);
    is_running = t->io != NULL && pthread_create(&t->id, NULL, run, t) == 0;
    all->running_n += is_running;
    while (all->parked_n < all->running_n) {
        (void)pthread_cond_wait(&all->all_parked, &all->lock);
    }
    (void)pthread_mutex_unlock(&all->lock);
    if (!is_running) {
        thread_free(t);
        return false;
    }
    all->slots[index] = t;
    return true;
}

static bool provide_engine(struct threads *all, unsigned index)
{
    struct thread *t;

    if (!dates_provide(&all->main->engine) ||
        (all->slots[index] == NULL && !thread_start(all, index))) {
        return false;
    }
    t = all->slots[index];
    if (t->gateway == NULL && (t->gateway = gateway_new_extra(all->main, t->base, t->io)) != NULL) {
        t->gateway->rings = t->rings;
        group_add(&all->group, &t->gateway->engine, index);
    }
    return t->gateway != NULL;
}

/* A gateway that cannot get a thread goes on with those that it has. */
static void follow_decision(struct threads *all)
{
    struct gateway *g = all->main;
    const uint32_t io_n = g->is_ending ? 0 : all->scaling.io_n;
    const uint32_t engines_n = g->is_ending ? 1 : all->scaling.engines_n;

    for (all->io_n = 0; all->io_n < io_n; all->io_n++) {
        const unsigned index = g->options.threads - 1 - all->io_n;

        if (all->slots[index] == NULL && !thread_start(all, index)) {
            break;
        }
    }
    all->engines_n = 1;
    while (all->engines_n < engines_n && provide_engine(all, all->engines_n)) {
        all->engines_n++;
    }
    if (all->io_n < io_n || all->engines_n < engines_n) {
        node_log("warning", "cannot start a further thread, for lack of memory, descriptors or "
                            "threads; raise the process's limits, or lower --threads");
    }
    g->engine.counters.engines = all->engines_n;
    g->engine.counters.io_threads = all->io_n;
}

static void end_unneeded(struct threads *all)
{
    const struct gateway *main = all->main;

    for (size_t i = 1; i < main->options.threads; i++) {
        struct thread *t = all->slots[i];
        const bool has_role = i < all->engines_n || i >= main->options.threads - all->io_n;

        if (t == NULL) {
            continue;
        }
        if (t->gateway != NULL) {
            twins_close_unused(t->gateway);
        }
        if (t->gateway != NULL && i >= all->engines_n && TAILQ_EMPTY(&t->gateway->accounts) &&
            t->gateway->engine.background_n == 0) {
            group_remove(&t->gateway->engine);
            gateway_free_extra(t->gateway);
            t->gateway = NULL;
        }
        if (has_role || t->gateway != NULL || io_sockets_n(t->io) > 0) {
            t->needed_ms = main->engine.now_ms;
        } else if (main->is_ending || main->engine.now_ms - t->needed_ms > UNNEEDED_MS) {
            t->is_stopping = true;
        }
    }
}

/* ---- moving connections ---- */

/* No order or report may be under way when a socket moves. */
static void settle(struct threads *all)
{
    for (bool has_mail = true; has_mail;) {
        has_mail = false;
        for (size_t i = 0; i < GATEWAY_THREADS_MAX; i++) {
            if (all->slots[i] != NULL) {
                io_flush(all->slots[i]->io);
            }
        }
        for (size_t i = 0; i < GATEWAY_THREADS_MAX; i++) {
            has_mail |= all->slots[i] != NULL && io_take_mail(all->slots[i]->io);
        }
    }
}

/* A session's times must not lie in the future of its new engine. */
static void align_clocks(struct threads *all)
{
    uint64_t now_us = 0;

    gateway_read_clocks(all->main);
    for (size_t i = 0; i < GATEWAY_THREADS_MAX; i++) {
        if (all->group.engines[i] != NULL) {
            now_us = greater(now_us, all->group.engines[i]->now_us);
        }
    }
    for (size_t i = 0; i < GATEWAY_THREADS_MAX; i++) {
        if (all->group.engines[i] != NULL) {
            all->group.engines[i]->now_us = now_us;
            all->group.engines[i]->now_ms = now_us / 1000;
        }
    }
}

static void rearrange(struct threads *all)
{
    threads_pause(all->main);
    settle(all);
    if (all->is_balance_due) {
        all->is_balance_due = false;
        follow_decision(all);
        all->is_unsettled = !balance_connections(all);
        if (all->main->rings != NULL) {
            rings_move_sockets(all->main->rings);
        }
        settle(all); /* A socket may have broken on its way. */
        end_unneeded(all);
    }
    align_clocks(all);
    atomic_store(&all->has_ready_mover, false);
    group_move_sessions(&all->group, connection_follow_session);
}

void threads_end_turn(struct gateway *g)
{
    struct threads *all = g->threads;

    if (all == NULL) {
        return;
    }
    note_turn(all->slots[0]);
    periods_advance(all);
    if (all->is_balance_due || g->engine.has_ready_mover || atomic_load(&all->has_ready_mover)) {
        rearrange(all);
    }
    if (atomic_load(&all->is_pause_wanted)) {
        resume(all);
    }
}

uint64_t threads_due_ms(const struct gateway *g)
{
    const struct threads *all = g->threads;

    if (all == NULL) {
        return UINT64_MAX;
    }
    return all->is_balance_due ? 0 : periods_due_ms(all);
}

void threads_tick(struct gateway *g)
{
    struct threads *all = g->threads;

    if (!threads_are_running(g)) {
        return;
    }
    threads_pause(g);
    for (size_t i = 1; i < GATEWAY_THREADS_MAX; i++) {
        struct gateway *extra = all->slots[i] == NULL ? NULL : all->slots[i]->gateway;

        if (extra != NULL) {
            if (!engine_is_resuming(&extra->engine)) {
                twins_tick(extra);
            }
            gateway_trim(extra);
        }
    }
    all->is_balance_due = true;
}

/* ---- the whole ---- */

struct io_thread *threads_choose_io(const struct gateway *g)
{
    const struct threads *all = g->threads;
    struct io_thread *best = g->io;

    /* The host accepts connections on the first lane. */
    for (size_t i = 0; all != NULL && g->rings == NULL && i < all->io_n; i++) {
        struct io_thread *t = all->slots[g->options.threads - 1 - i]->io;

        if (i == 0 || io_sockets_n(t) < io_sockets_n(best)) {
            best = t;
        }
    }
    return best;
}

bool threads_are_running(const struct gateway *g)
{
    return g->threads != NULL && g->threads->running_n > 0;
}

bool threads_start(struct gateway *g)
{
    struct threads *all;
    struct thread *own;

    if (g->options.threads == 1) {
        g->io =
            io_thread_new(g->base, g->rings, 0, &(struct io_hooks){.report = connection_report});
        return g->io != NULL;
    }
    all = calloc(1, sizeof(*all));
    own = calloc(1, sizeof(*own));
    if (all != NULL && own != NULL) {
        g->io = io_thread_new(g->base, g->rings, 0,
                              &(struct io_hooks){connection_report, on_mail, own});
    }
    if (all == NULL || own == NULL || g->io == NULL) {
        free(all);
        free(own);
        return false;
    }
    *own = (struct thread){
        .all = all, .base = g->base, .io = g->io, .gateway = g, .id = pthread_self()};
    all->main = g;
    all->slots[0] = own;
    all->engines_n = 1;
    periods_begin(all);
    all->is_balance_due = g->options.scaling != SCALING_AUTO;
    all->group.pause = stop_others;
    all->group.has_no_stays = g->options.scaling == SCALING_SHUFFLE;
    scaling_init(&all->scaling, g->options.threads, g->options.scaling != SCALING_AUTO);
    group_add(&all->group, &g->engine, 0);
    (void)pthread_mutex_init(&all->lock, NULL);
    (void)pthread_cond_init(&all->all_parked, NULL);
    (void)pthread_cond_init(&all->resumed, NULL);
    g->threads = all;
    return true;
}

void threads_stop(struct gateway *g)
{
    struct threads *all = g->threads;

    io_thread_free(g->io);
    if (all != NULL) {
        CHECK(all->running_n == 0);
        (void)pthread_mutex_destroy(&all->lock);
        (void)pthread_cond_destroy(&all->all_parked);
        (void)pthread_cond_destroy(&all->resumed);
        free(all->slots[0]);
        free(all);
    }
    g->threads = NULL;
    g->engine.group = NULL;
}
