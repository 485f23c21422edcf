// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_NODE_REPORT_H
#define ADMIN_NODE_REPORT_H

/* A node's status report: JSON of a newer or older node may have more or fewer fields than we know;
 * what is missing counts as zero. */

#include "client/avocado.h"

#include <jansson.h>
#include <stdbool.h>

struct node_report {
    bool is_up;      /* the node answered */
    bool is_refused; /* for lack of rights */
    bool may_vote;
    bool is_protected;
    bool evicts, is_eviction_blocked;
    char state[24], tee[24];
    uint64_t copied_keys;
    uint64_t installed;            /* the epoch that all its shards work under */
    uint64_t groups_copied;        /* bits: from a majority of that epoch's voters (MEM-7) */
    uint64_t slots, slots_joining; /* that it votes on; that it copies */
    uint64_t slots_unserved;       /* of the cluster, as this node sees it: without a majority */
    uint64_t shedding;             /* keys of groups that it left, still to be forgotten */
    uint64_t node, incarnation, epoch, members, members_up, uptime_s;
    uint64_t keys, internal_keys, value_bytes, enclave_used, enclave_limit, host_used, host_live,
        host_limit, ops;
    uint64_t tombstones;                            /* deleted keys that it still knows */
    uint64_t certificate_issued, certificate_until; /* Unix time */
    uint64_t client_certificate_until;              /* the first of its clients'; 0: not known */
    uint64_t keys_lost;        /* that it held in pages which its host destroyed (STORE-18) */
    uint64_t evicted, overdue; /* keys that it has had evicted; that have expired and wait */
    uint64_t oldest_stage_ms;
    uint64_t gateway_clock_error_ms; /* the worst that a connected gateway has reported */
    uint64_t divergences;            /* keys that were met with other values under equal tags */
    char diverged_from[64];          /* nodes, with commas between */
    json_t *json;                    /* the whole report, or NULL */
    char why[256];                   /* when it is not up */
};

/* Asks the node at `place`. node_report_free. */
void node_report_ask(struct avo_client *client, size_t place, int timeout_ms,
                     struct node_report *ret);
/* Reads a report's text; false if it is no JSON object. */
bool node_report_parse(const char *text, struct node_report *ret);
/* Percent of memory from which on users are warned. */
enum { NODE_REPORT_SHORT = 80 };

unsigned node_report_percent(uint64_t used, uint64_t limit);
/* A cache is meant to be full, and is short of memory only if it finds nothing to evict. */
bool node_report_is_short_of_host_memory(const struct node_report *r);
/* Host memory is short, and much of what the node knows is deleted keys: they are forgotten when
 * every member has heard of it (COL-4). */
bool node_report_is_held_up(const struct node_report *r);
/* Its enclave memory may be written to a disk, and other processes can read it. */
bool node_report_is_swappable(const struct node_report *r);
/* MEM-17. Its state is "joining" all the same. */
bool node_report_stands_by(const struct node_report *r);
void node_report_free(struct node_report *r);

#endif
