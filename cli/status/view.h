// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_VIEW_H
#define CLI_STATUS_VIEW_H

/*
 * The one judgement of a survey that status, member, top and the console show (ADR 170). It asks
 * nobody, so tests can draw its input. docs/operate/operations.md describes the result.
 *
 *   view.c             the state of the cluster and of each node
 *   view_alarms.c      what needs attention, once for each cause
 *   view_alarms_cas.c  those alarms that rest on the report of the CAS
 *   view_facts.c       CAS, disks, backups, certificates, zones; and what could not be learned
 *   view_workers.c     whether the nodes would gain from more workers
 *   view_parts.c       how the keys are divided among groups and workers
 */

#include "cli/status/survey.h"

struct view_node {
    json_t *json;
    const struct node_report *report; /* zeros if it gave none */
    const json_t *member;             /* in the health of the CAS; may be NULL */
    bool is_silent;                   /* It was asked, and did not even refuse. */
};

struct view {
    const struct survey *survey;
    size_t nodes_n;
    struct view_node nodes[CLUSTER_MAX];
    size_t reports_n, refusals_n, silent_n;
};

/* Has state, advice, majority, slots_unserved, members, voting, nodes, alarms, facts and
 * not_shown. It may have pressing_alarm, the name of an alarm that applications feel. */
json_t *view_of(const struct survey *s);
/* The nodes that answer are in different epochs, or do not all reach each other. Every change of
 * members looks like that for a moment. */
bool view_is_unsettled(const struct survey *s);
/* An estimate; NAN if there is none. */
double view_keys_per_slot(const struct survey *s, bool with_internal);
/* The client is none, or no longer one, that the nodes tell their state. */
bool view_is_refused(const struct survey *s, const char **ret_why);

json_t *view_alarms(const struct view *v);
/* Parts of view_alarms: about the CAS itself; and about disks, backups, zones and machines. */
void view_alarms_of_cas(json_t *list, const struct view *v);
void view_alarms_of_data(json_t *list, const struct view *v);
json_t *view_facts(const struct view *v);
json_t *view_not_shown(const struct view *v);
/* Returns whether a group or worker holds far more than the others, and says which. */
bool view_uneven_parts(const struct view *v, struct explain *ret);
/* NULL: where keys are placed does not matter in this cluster. */
const char *view_placement(const struct view *v);
/* Returns whether there is advice on the number of workers, and writes it. */
bool view_workers_hint(const struct view *v, struct explain *ret);
/* Seconds in the unit that suits them, such as "3 min". */
const char *view_age_text(long long s, char to[static 32]);
const char *view_process_name(enum node_state process);
/* "node 2", "nodes 1, 3", or "" for an empty list. */
const char *view_name_nodes(const json_t *nodes, struct explain *room);

#endif
