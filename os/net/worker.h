// SPDX-License-Identifier: Apache-2.0
#ifndef OS_NET_WORKER_H
#define OS_NET_WORKER_H

/* Runs one slow job at a time on a thread, beside the event loop. */

#include <pthread.h>
#include <stdbool.h>

struct event;
struct event_base;

struct worker {
    struct event_base *base;
    void (*work)(void *job); /* on the thread, which owns the job meanwhile */
    void (*done)(void *job); /* on the loop afterwards */
    void *job;

    bool is_busy;
    struct event *finished;
    pthread_t thread;
};

/* For a worker whose first four members are set. False: out of memory or descriptors. */
bool worker_init(struct worker *w);
/* False: no thread is to be had now. */
bool worker_start(struct worker *w);
/* Waits for a job that runs, and does not call `done` for it. */
void worker_fini(struct worker *w);

#endif
