// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_SERVICE_H
#define ADMIN_SUPERVISOR_SERVICE_H

/* A process that a supervisor keeps running, with pauses that grow while it ends at once. */

#include "admin/supervisor/node_words.h"

#include <jansson.h>
#include <limits.h>

struct service {
    int dir;
    uint32_t number; /* a node, or one of the others in node_process.h */
    bool is_leaving; /* its end is expected, and no reason for a warning or a pause */
    struct node_process process;
    char program[PATH_MAX];
    uint64_t started_at_ms, start_at_ms;
    uint64_t kill_at_ms;    /* 0: it was not asked to end */
    uint32_t ended_at_once; /* in a row */
    /* Of its last unexpected end. Anybody may read this at the CAS, so it quotes no log. */
    char end[NODE_END_TEXT];
    uint64_t ended_at_ms;
    int exit_code; /* of its last end; 0 also if that is not known */
    bool ended_of_disk;
    bool blames_las; /* The CAS has refused it for its LAS, and nothing was done about that yet. */
};

/* Finds its program, and takes over a process that runs. IO */
enum err service_open(struct service *v, int dir, uint32_t number, struct explain *why);
/* Forgets it, and leaves its process running. */
void service_close(struct service *v);

/* Notes that it has ended, if so. */
void service_reap(struct service *v);
/* Why it ended last, for the CAS. NULL if it has not, or only when it was told to. */
json_t *service_end_json(const struct service *v);
bool service_runs(const struct service *v);
/* It does not run, and its pause is over. */
bool service_is_due(const struct service *v);
/* It runs, but if it ended now, its earlier quick ends would lengthen its pause. */
bool service_is_backing_off(const struct service *v);
/* Forgets those ends if the CAS's entry `member` shows that this replica has started properly. */
void service_note_health(struct service *v, const json_t *member);
void service_start(struct service *v, const struct node_words *w);
/* Does nothing unless it runs. */
void service_signal(const struct service *v, int number);
/* Sends SIGKILL, and logs the reason. Does nothing unless it runs. */
void service_kill(const struct service *v, const char *reason);
/* Ends a replica on the CAS's word. `member` is its entry in an answer that has just come, which
 * may ask for its replacement (CAS-70), or NULL if it is no member any more (MEM-10). One that has
 * not ended after 5 s is killed by a later call, so only while that word still holds. */
void service_retire(struct service *v, const json_t *member);

#endif
