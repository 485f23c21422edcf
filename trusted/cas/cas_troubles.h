// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_TROUBLES_H
#define TRUSTED_CAS_CAS_TROUBLES_H

/* What nodes say of their disks and memory, what supervisors say of why a node has ended, and the
 * advice that follows. None of it is stored, and it only decides how long a return waits, and
 * which changes of the members are refused. */

#include "common/limits.h"
#include "trusted/cas/cas_claimants.h"
#include "trusted/membership/capacity.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

enum { CAS_END_TEXT = 96 };
enum { CAS_RESTARTS_KEPT_S = 86400 }; /* So long after the last restart, the count begins anew. */

/* From the last report of one process. */
struct cas_usage {
    const char *disk;      /* static; NULL: it has not said */
    const char *journal;   /* likewise */
    const char *waits_for; /* likewise: what its copy waits for */
    uint64_t keys, internal_keys, host_used, host_limit, enclave_used, enclave_limit;
    uint64_t finished_keys;  /* `keys`, less those that a copy has yet to compare */
    uint64_t groups_lacking; /* bits, in the epoch that it has installed */
    bool is_eviction_blocked;
};

/* MEM-35: how far one process is with loading its disk, or else with copying. */
struct cas_progress {
    bool is_loading;
    uint64_t work;       /* bytes read, or keys compared */
    uint64_t advanced_s; /* when `work` last changed; 0: never */
    double done;         /* from 0 to 1 */
    double first_done;   /* The time left is estimated from here on. */
    uint64_t first_s;
};

struct cas_trouble {
    uint32_t node; /* 0: vacant */
    uint32_t incarnation;
    uint64_t since_s; /* when we first saw that incarnation, by clock.steady_s */
    struct cas_usage usage;
    struct capacity_report capacity;
    uint64_t reported_s; /* when it came, by clock.steady_s */
    uint64_t machine_s;  /* when its machine last asked to start it, plus 1; 0: never */
    bool is_gone;        /* The owner has declared it lost since then. */
    struct cas_progress progress;
    struct cas_claimants claimants;
    uint64_t advances; /* how often a process of the node was seen to make progress */
    uint64_t ended_s;  /* by clock.steady_s, plus a day so that it may lie before our start */
    bool has_run;      /* A process of the node has joined or reported. */
    uint64_t restarts, restarted_s;
    bool ended_of_disk;
    char why[CAS_END_TEXT]; /* empty: no end is known */
};

/* DUR-40: what is known of the machine of a node that does not run. */
enum cas_machine_state {
    CAS_MACHINE_HEARD,  /* It has just asked to start the node. */
    CAS_MACHINE_SILENT, /* It may be off, or booting. */
    CAS_MACHINE_GONE,   /* The owner says that it will not return. */
};

struct cas;
struct explain;
struct ledger_member;
struct reach;

/* From a replica's report, or a supervisor's request, which may say nothing of it. */
void cas_troubles_hear_report(struct cas *c, uint32_t incarnation, const json_t *report);
void cas_troubles_hear_end(struct cas *c, uint32_t node, const json_t *request);
/* A new process has taken the node's place. */
void cas_troubles_hear_start(struct cas *c, uint32_t node);
/* The node's machine is at work, or the owner says that it is gone. */
void cas_troubles_hear_machine(struct cas *c, uint32_t node);
void cas_troubles_declare_gone(struct cas *c, uint32_t node);
enum cas_machine_state cas_troubles_machine(struct cas *c, uint32_t node);
/* The last report of the member at this place. Returns when it came. */
uint64_t cas_troubles_capacity(struct cas *c, uint32_t place, struct capacity_report *ret);
/* From the query of any request of a replica. */
void cas_troubles_hear_load(struct cas *c, uint32_t incarnation, const char *query);
/* Adds "progress" and "starting" to the answer to a report. */
void cas_troubles_answer(struct cas *c, json_t *to);
/* Sets `is_advancing` and `left_ms`. */
void cas_troubles_estimate(struct cas *c, uint32_t place, struct ledger_member *to);
/* NULL if the node is no member. */
struct cas_claimants *cas_troubles_claimants(struct cas *c, uint32_t node);
/* The groups for which the member at this place has no memory. */
uint64_t cas_troubles_lacking(struct cas *c, uint32_t place);
/* It has not reported yet, and it is too early to call it silent. */
bool cas_troubles_is_starting(struct cas *c, uint32_t place);
/* The live members that this one cannot reach, although both have had the time to connect. */
uint32_t cas_troubles_misses(struct cas *c, const struct reach *r, uint32_t place);
/* Names the members that load or copy, with their shares. False: there is none. */
bool cas_troubles_progress(struct cas *c, const struct reach *r, struct explain *ret);
void cas_troubles_describe_member(struct cas *c, const struct reach *r, uint32_t place, json_t *to);
/* Adds the figures of keys and memory, which are not public. */
void cas_troubles_describe_usage(struct cas *c, uint32_t place, json_t *to);
/* Adds "progress", "ends" and "refusals". If a disk keeps a node from running, that becomes the
 * advice. */
void cas_troubles_describe(struct cas *c, const struct reach *r, json_t *to);

#endif
