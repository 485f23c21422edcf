// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_THREADS_H
#define GATEWAY_SERVER_THREADS_H

/*
 * GW-25: the threads of a gateway. Each has an event loop that can serve sockets (io.h), and may
 * also run an engine (engine/group.h). The main thread starts and ends the others as the load
 * demands (scaling.h), and distributes the connections among them (balance.h). It changes what they
 * own only while it has paused them between two of their turns.
 */

#include "gateway/engine/group.h"
#include "gateway/server/gateway.h"
#include "gateway/server/io.h"
#include "gateway/server/scaling.h"

#include <pthread.h>

/* Totals since the thread began. A turn that serves n connections adds n and its square. */
struct thread_load {
    uint64_t busy_ns, served, served_squares, connections;
};

struct thread {
    struct threads *all;
    struct event_base *base;
    struct rings *rings; /* its lane, or NULL */
    struct io_thread *io;
    struct gateway *gateway; /* NULL: it has no engine. */
    pthread_t id;
    bool is_stopping;
    uint64_t needed_ms; /* when it last had sockets, an engine or a role */
    /* The thread adds to these after each turn. */
    _Atomic uint64_t busy_ns, served, served_squares, connections;
    struct thread_load sampled;
    uint64_t sampled_cpu_ns;
};

struct threads {
    struct engine_group group; /* first, so that the group leads back here */
    struct gateway *main;
    /* The engines in use are the first ones, and the I/O threads the last. The rest may be NULL. */
    struct thread *slots[GATEWAY_THREADS_MAX];
    uint32_t engines_n, io_n;
    struct scaling scaling;

    _Atomic uint32_t period; /* its number */
    uint64_t period_began_us;
    uint32_t balanced_period, balanced_connections_n, check_periods;
    bool is_balance_due;        /* at the end of this turn */
    bool is_unsettled;          /* The last balance has left work for the next period. */
    bool was_one_engine_needed; /* at that balance */
    atomic_bool has_ready_mover;

    pthread_mutex_t lock;
    pthread_cond_t all_parked, resumed;
    atomic_bool is_pause_wanted;
    uint32_t running_n, parked_n; /* The main thread does not count. */
    uint64_t resumes_n;
};

/* The following run on the main thread. All but the first two do nothing with one thread. */

/* Gives the gateway its `io`, and `threads` if it may have several. False: out of memory. */
bool threads_start(struct gateway *g);
/* When threads_are_running is false. */
void threads_stop(struct gateway *g);
bool threads_are_running(const struct gateway *g);
/* Stops all other threads until the end of this turn. It may be called several times. */
void threads_pause(struct gateway *g);
/* Does the work of a tick for all connections and extra engines. */
void threads_tick(struct gateway *g);
/* Adapts to the load, moves connections, and ends a pause. */
void threads_end_turn(struct gateway *g);
/* When that has to be called at the latest; UINT64_MAX: when something happens. */
uint64_t threads_due_ms(const struct gateway *g);
/* The thread for the socket of a new connection. */
struct io_thread *threads_choose_io(const struct gateway *g);

#endif
