// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_WORKER_H
#define GATEWAY_SERVER_WORKER_H

/* Runs one slow job at a time on a thread, beside the event loop. */

#include "gateway/server/gateway.h"

#include <pthread.h>

struct worker {
    struct gateway *gateway;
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
