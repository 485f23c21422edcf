// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_JOB_H
#define ADMIN_REDIS_JOB_H

/* One import or check of Redis' data. import.c runs it, and the command reports it. */

#include "admin/redis/load.h"
#include "admin/redis/sources.h"
#include "admin/redis/verify.h"

enum phase {
    RECEIVING,
    JUDGING,
    WRITING,
    REPLAYING,
    /* From here on a signal asks an import that follows a server to switch. */
    CATCHING_UP,
    FOLLOWING,
    RELEASING,
    VERIFYING,
};

struct job {
    const struct cli *cli;
    const struct redis_options *options;
    void (*show_progress)(struct job *j);
    struct outcome outcome;
    struct gateway_child child;
    struct sources sources;
    struct findings findings;
    struct load load;
    struct replay replay;
    struct deadlines deadlines;
    struct verify verify;
    enum phase phase;
    bool is_check, is_server, is_terminal, follows;
    bool is_complete; /* All that had arrived is written, and the times to live run. */
    bool is_verified;
    bool is_released;   /* No deadline is held any more. */
    bool has_lapsed;    /* as in deadlines.h, at any time */
    bool forbids_extra; /* Keys that only the cluster has are a difference. */
    /* Why the switch compares all data, although that prolongs the pause; NULL if it does not. */
    const char *why_compared_again;
    json_t *unrepeatable;   /* of a dry run: numbers of calls by the names of commands */
    int64_t evicted_before; /* as by child_evicted_keys */
    uint64_t began_ms, shown_ms, late_n, evicted_n;
    uint64_t switched_ms; /* when the signal was noticed, or 0 */
};

/* The caller allocates `j`, and sets cli, options, show_progress and is_check. False: the gateway
 * did not start, which has been reported, and *ret_exit is the exit code. */
bool job_run(struct job *j, const char *operand, int *ret_exit);
void job_free(struct job *j);

#endif
