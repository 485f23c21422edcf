// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_LOCAL_SUPERVISOR_H
#define ADMIN_SUPERVISOR_LOCAL_SUPERVISOR_H

/*
 * The duty of the supervisor (supervision.h) in a folder of `avocado up`. It starts CAS, LAS
 * and members, tells the CAS which members have ended, hands out the configurations that the CAS
 * signs, and carries the owner's orders to it. It decides nothing: which configuration may follow
 * which is the CAS's matter, and it has no key but the owner's (MEM-12). When it ends, the cluster
 * serves on, and the next one takes the processes over.
 *
 *   supervisor.c        members: start, report their end, dismiss
 *   supervisor_cas.c    what the CAS says and is told; the files that follow from it
 *   supervisor_service.c  the processes of CAS and LAS, and the measurements in the policy
 *   supervisor_link.c   control connections with the members: hand out, ask
 *   supervisor_ask.c    the owner's questions and orders, through run/supervisor.sock
 */

#include "admin/cas_link.h"
#include "admin/cli.h"
#include "admin/cluster_dir.h"
#include "admin/node_link.h"
#include "admin/supervisor/node_words.h"
#include "admin/supervisor/supervision.h"

#include <jansson.h>

/* A member and its process, from its start until both are gone. */
struct supervised {
    uint32_t node, incarnation;
    struct service *service; /* of its node, which the next incarnation takes over */
    bool runs;
    pid_t pid;
    struct node_link link;
    uint64_t retry_at_ms, ask_at_ms;
    uint64_t told;             /* the epoch that was sent last */
    struct node_report report; /* the last; is_up false: none yet */
    uint64_t heard_at_ms;      /* when it came; before that, when we began to keep it */
    bool is_told;              /* the CAS knows that it has ended */
};

enum { SUPERVISED_MAX = 2 * CLUSTER_MAX };

struct supervisor_cas {
    struct cas_link link;
    struct https_line *line; /* for the regular question */
    unsigned hangups;        /* as for node_log_hung_up */
    bool is_up;              /* it answered last time */
    struct explain why;
    uint64_t ask_at_ms;
    json_t *standing;             /* what it said last; NULL: nothing yet */
    struct cluster cluster;       /* what it hands out; epoch 0: nothing yet */
    struct cluster_signed config; /* the same */
};

struct supervisor {
    struct cluster_dir folder;
    struct supervision *supervision;
    struct service *cas_service, *las_service;
    struct supervisor_cas cas;
    struct identity *owner;             /* for control connections; NULL: not yet */
    uint64_t owner_at_ms, owner_due_ms; /* it was made; it is to be renewed */
    struct node_wishes wishes;
    char program[PATH_MAX], hostd[PATH_MAX];
    bool is_new;   /* the policy is of this start */
    bool founds;   /* the CAS's state is still to be made */
    bool has_las;  /* Enclaves bring evidence of their own. */
    bool restarts; /* members that end are started again */
    bool adopted;  /* members that ran before us */
    int socket;
    uint64_t began_at_ms;
    uint64_t take_back_at_ms; /* evicted nodes are not asked back before */
    uint32_t n;
    struct supervised members[SUPERVISED_MAX];
    uint64_t now_ms;
};

/* Supervises the folder until it is told to stop, and returns the exit code. `s` is zero but for
 * `wishes`, `founds` and `restarts`. */
int supervisor_run(struct supervisor *s, const struct cli *c, const char *dir, const char *io);

/* Opens, feeds and closes the connection with a member. `ready`: poll said so. */
void supervisor_link_step(struct supervisor *s, struct supervised *m, bool ready, bool urgent);

/* Answers whoever connected to the socket. */
void supervisor_answer(struct supervisor *s);

/* Finds the programs, takes over processes that run. */
enum err supervisor_service_open(struct supervisor *s, struct explain *why);
/* Starts CAS and LAS if they do not run. */
void supervisor_service_step(struct supervisor *s);
/* The policy names the programs as they are now, and the CAS has it. */
void supervisor_service_measure(struct supervisor *s);

/* Asks the CAS where the cluster stands, when it is time. */
void supervisor_cas_step(struct supervisor *s);
/* An order (CAS-52), taken over; what it says then is taken note of. *ret may be NULL. */
enum err supervisor_cas_order(struct supervisor *s, json_t *order, json_t **ret,
                              struct explain *why);
/* Any other request of the owner. */
enum err supervisor_cas_call(struct supervisor *s, const char *path, json_t *body, json_t **ret,
                             struct explain *why);
void supervisor_cas_close(struct supervisor *s);
/* Nothing changes, as far as the CAS has said. */
bool supervisor_cas_is_quiet(const struct supervisor *s);

/* The place of a member in the configuration that is handed out; -1: none. */
int supervisor_place(const struct supervisor *s, const struct supervised *m);
/* Goes on from what the CAS said last. */
enum err supervisor_progress(struct supervisor *s, struct explain *why);
/* Tells the CAS which members have ended; `all`: also those that are not to be started again. */
void supervisor_tell_lost(struct supervisor *s, bool all);
/* Ends the member that the CAS has just chosen for replacement, if any. */
void supervisor_heal(struct supervisor *s);
/* Makes sure that no lost member's process runs (MEM-11). */
void supervisor_kill_lost(struct supervisor *s);

#endif
