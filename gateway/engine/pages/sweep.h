// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_PAGES_SWEEP_H
#define GATEWAY_ENGINE_PAGES_SWEEP_H

/* The sweep frees the pages of objects that are gone. sweep.c finds the objects that may be, and
 * sweep_job.c checks and frees one of them. */

#include "gateway/engine/engine.h"

/* Jobs that run side by side. */
struct sweep_round {
    struct engine *engine;
    struct user *user;
    LIST_HEAD(, sweep_job) jobs;
    size_t jobs_n;
    size_t freed_n; /* pages and markers */
    size_t lost_n;  /* those that another gateway has freed first */
    bool has_failed;
    bool is_urgent;  /* A full store has refused a batch, so readers lose their leases (OBJ-18). */
    bool has_spared; /* A job has left pages to a reader. */
    void (*ended)(struct sweep_round *r); /* Is called when the last job has ended. */
};

/* Adds a job for the object that this page or marker belongs to. A marker has a value if it names
 * pages that were retained for readers. False: out of memory. */
bool sweep_round_add(struct sweep_round *r, struct bytes key, bool has_value);
void sweep_round_start(struct sweep_round *r);
/* Frees the jobs. None of their requests may be answered afterwards. */
void sweep_round_cancel(struct sweep_round *r);

/* OBJ-16: lets the batch await an answer, which comes when the sweep has freed all that is marked
 * as garbage now. If a full store has refused the batch and anything was freed, the answer makes
 * that an interruption. False: nobody sweeps for this batch, and it awaits nothing. */
bool sweep_await(struct batch *b);

/* Whether the user may read, write and scan every key. */
bool sweep_covers_all(const struct user *u);
/* One such user sweeps for all, if `try_user` returns true. Otherwise each user is tried. */
void sweep_choose_users(struct engine *e, bool (*try_user)(struct engine *e, struct user *u));

#endif
