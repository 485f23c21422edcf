// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_UPGRADE_UPGRADE_H
#define ADMIN_UPGRADE_UPGRADE_H

/*
 * `avocado upgrade` makes every process of a cluster run the programs of one
 * folder. Going back is the same with the former folder. Every step looks at what is there before
 * it acts, so the command may be killed anywhere and given again. docs/operate/upgrades.md
 *
 *   cmd_upgrade.c        the options, and the order of the steps
 *   upgrade_cas.c        the level, and the measurements in the policy
 *   upgrade_journal.c    under `avocado up`: what must outlive the command
 *   upgrade_processes.c  under `avocado up`: supervisor, CAS, LAS and nodes are exchanged
 *
 * A function that returns false has described the trouble in the roll.
 */

#include "admin/upgrade/roll.h"

/*
 * The journal is a JSON object in the cluster's folder. Later releases may add members.
 *
 *   from, from_id  folder and release.id of the former programs; no id if they were overwritten
 *   to, to_id      folder and release.id of the programs that all are to run
 *   words          the supervisor's command line, for the next one
 *   measured       texts of the file `measured` for all programs that the policy may name
 *   original       pids of the nodes when the upgrade began: going back leaves them alone
 *   supervisor     pid of the one that runs the programs of to_id, as its children therefore do
 *   ending         {node, pid} that was told to end and is not known to be back
 *   done           all processes are exchanged, and the policy names their programs alone
 */
static const char UPGRADE_JOURNAL[] = "upgrade.json";

struct upgrade {
    struct roll roll;
    bool goes_back;
    bool has_no_las;     /* the policy names none */
    bool lifts_defaults; /* A change of the policy also replaces the unsafe defaults of 0.8. */
    json_t *journal;     /* NULL: there is none */
    uint32_t level;      /* of the cluster, as last heard */
};

/* ---- upgrade_journal.c ---- */

bool upgrade_journal_load(struct upgrade *u);
/* Replaces the journal, in memory only, by one that describes the cluster as it runs now. */
bool upgrade_journal_begin(struct upgrade *u);
/* Stores the journal with the target as its goal. */
bool upgrade_journal_aim(struct upgrade *u);
/* Stores it with this member, which is taken over. */
bool upgrade_journal_set(struct upgrade *u, const char *name, json_t *value);
/* Whether the nodes run in split mode, by the supervisor's command line. */
bool upgrade_needs_hostd(const struct upgrade *u);
/* Replaces a file of the cluster's folder. `text` NULL: there was no memory for it. */
bool upgrade_write(struct upgrade *u, const char *name, mode_t mode, const char *text);

/* ---- upgrade_cas.c ---- */

/* A POST of `body`, which is taken over, or without one a GET. NULL: the trouble is described. */
json_t *upgrade_ask(struct upgrade *u, const char *path, json_t *body);
bool upgrade_set_hold(struct upgrade *u, bool hold);
/* Both fail if the cluster runs below the floor (LVL-9). The first does not ask the CAS. */
bool upgrade_check_floor(struct upgrade *u);
bool upgrade_ask_level(struct upgrade *u);
/* Whether the replicas are those for enclaves. */
bool upgrade_has_enclaves(struct upgrade *u);
/* Can the target's programs work at the cluster's level? */
bool upgrade_check_level(struct upgrade *u);
/* Keeps the level from rising, and checks it once more now that it stands still. */
bool upgrade_hold_level(struct upgrade *u);
/* Lets it rise as far as the members allow, and waits until all work under it. */
bool upgrade_release_level(struct upgrade *u);
/* For a remote cluster: makes the journal's list of programs from the policy in force. */
bool upgrade_list_programs(struct upgrade *u);
/* Puts `policy` in force with the next version and shows `progress`, unless it is `in_force`. */
bool upgrade_set_policy(struct upgrade *u, const char *in_force, const char *policy,
                        const char *progress);
/* The policy names the target's programs beside the former ones; then without those. */
bool upgrade_admit(struct upgrade *u);
bool upgrade_dismiss(struct upgrade *u);

/* ---- upgrade_processes.c ---- */

bool upgrade_services(struct upgrade *u);
bool upgrade_nodes(struct upgrade *u);

#endif
