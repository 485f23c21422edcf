// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_NODE_PROCESS_H
#define ADMIN_SUPERVISOR_NODE_PROCESS_H

/*
 * The processes of a cluster on this machine. Each leaves run/node-N.pid in the cluster's
 * folder, "PID START BOOT": its start time in clock ticks and the boot it belongs to, so that a
 * number that the kernel has given to somebody else is never taken for ours. Further lines begin
 * with a blank, so that `cut -d' ' -f1` gives the number alone. Locks on the folder show which
 * processes really belong to it, also in a copy or without those files (process_record.h).
 */

#include "trusted/config/cluster.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* What else belongs to a cluster is a process like its nodes, recorded in run/NAME.pid. */
enum { NODE_SUPERVISOR = 0 };
static const uint32_t NODE_CAS = UINT32_MAX, NODE_LAS = UINT32_MAX - 1;
static const uint32_t NODE_BACKUP = UINT32_MAX - 3, NODE_GATEWAY = UINT32_MAX - 2;
static const uint32_t NODE_OLD_GATEWAY = UINT32_MAX - 5; /* serves until its successor does */

enum node_state {
    NODE_NONE = 0, /* no record: never started, or stopped in order */
    NODE_DEAD,     /* a record, but the process is gone: its memory is lost */
    NODE_ALIVE,
};

struct node_process {
    enum node_state state;
    pid_t pid;
    int pidfd;            /* ALIVE: a handle on this very process; -1 otherwise */
    bool hears_only_term; /* as in struct node_start */
    bool is_elsewhere;    /* NONE: the record was copied from a folder whose process runs */
};

/* How a process ended, in one line: the signal that killed it, or its last words. */
enum { NODE_END_TEXT = 256 };

/* The record of node `node` in the folder `dir`. node_process_close gives up the handle. */
struct node_process node_process_find(int dir, uint32_t node);
void node_process_close(struct node_process *p);
/* With AVOCADO_LOG_TO=stderr, processes that are started from now on log where this one does. */
void node_process_choose_log(void);
/* The same without a handle: state and pid alone. */
struct node_process node_process_peek(int dir, uint32_t node);
/* How many of the members' processes are in this state. */
uint32_t node_process_count(int dir, const struct cluster *c, enum node_state state);
enum { NODE_REPLICAS_MAX = 1024 };
/* The nodes that have a record or a running process in this folder. Returns how many. */
unsigned node_process_list_replicas(int dir, uint32_t ret[static NODE_REPLICAS_MAX]);
/* Counts the running processes of all kinds that belong to this folder, and those that its records
 * name although they belong to another. */
struct node_census {
    unsigned here, elsewhere;
};
struct node_census node_process_census(int dir);
/* True if it has ended unexpectedly; *why then has the last line of its log. */
bool node_process_has_failed(int dir, uint32_t node, struct explain *why);

enum { NODE_WORDS_MAX = 64 };

struct node_start {
    int dir;             /* the cluster's folder, and where the process starts: relative paths do */
    const char *program; /* absolute path */
    uint32_t node;       /* or one of the numbers above */
    const char *argv[NODE_WORDS_MAX + 1]; /* ended by NULL */
    bool is_launcher;     /* `program` runs the daemon under a name that we do not know */
    bool hears_only_term; /* SIGINT would kill it: Gramine passes nothing but SIGTERM in */
};

/* Starts it as a process of its own (session, log file, record), which node_process_find
 * finds from now on. IO: *why says what failed. That the program could be executed shows in the
 * process's life. */
enum err node_process_start(const struct node_start *s, struct node_process *ret,
                            struct explain *why);

/* Records the calling process under this number. */
bool node_process_record(int dir, uint32_t node);
/* Writes the record of a running process again, if it was deleted or replaced. */
void node_process_restore_record(int dir, uint32_t node);

bool node_process_is_replica(uint32_t node);
/* "avocadod", "avocado-cas". */
const char *node_process_program(uint32_t node);
/* "node 3", "CAS". */
const char *node_process_title(uint32_t node, char to[static 24]);

/* Asks it to end, waits up to grace_ms, then kills it. Its record goes away once it has ended. */
void node_process_stop(int dir, uint32_t node, uint64_t grace_ms);
/* The same by a handle, which is closed. Returns true if it had to be killed. */
bool node_process_end(int dir, uint32_t node, struct node_process *p, uint64_t grace_ms);
/* The same for all in the folder. The supervisor is first, or it would start the others again. The
 * gateways follow, because they need the replicas for their last answers and for the end of their
 * access log (LOG-7). Then come the replicas together, and the rest. The result counts replicas. */
struct node_stopped {
    unsigned alive, dead, killed;
};
struct node_stopped node_process_stop_all(int dir, uint64_t grace_ms);

/* Sends SIGHUP, on which the process opens its log again. */
void node_process_rotate(const struct node_process *p);

/* The process has ended: takes note, so that it leaves no zombie, and says how. Of a process that
 * somebody else started nobody knows more than its log. */
void node_process_reaped(int dir, uint32_t node, struct node_process *p,
                         char why[static NODE_END_TEXT]);

/* The last line of the node's log into `to`; empty if there is none since it was started. */
void node_process_last_words(int dir, uint32_t node, char *to, size_t size);

#endif
