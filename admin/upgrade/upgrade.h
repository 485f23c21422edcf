// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_UPGRADE_UPGRADE_H
#define ADMIN_UPGRADE_UPGRADE_H

/*
 * `avocado upgrade` makes every process of a cluster run the programs of one
 * folder. Going back is the same with the former folder. Every step looks at what is there before
 * it acts, so the command may be killed anywhere and given again. docs/operate/upgrades.md
 *
 *   cmd_upgrade.c    the options, and the order of the steps
 *   upgrade_cas.c    the level, and the measurements in the policy
 *   upgrade_local.c  under `avocado up`: supervisor, CAS, LAS and gateway are exchanged
 *
 * A function that returns false has described the trouble in the roll.
 */

#include "admin/upgrade/roll.h"

static const char UPGRADE_RECORD[] = "upgrade.json";

struct upgrade {
    struct roll roll;
    bool goes_back;
    bool has_no_las;     /* the policy names none */
    bool lifts_defaults; /* A change of the policy also replaces the unsafe defaults of 0.8. */
    bool is_midway;      /* The record is that of an unfinished upgrade. */
    json_t *record;      /* of upgrade_local.c; NULL: there is none */
    json_t *admitted;    /* of upgrade_list_programs */
    uint32_t level;      /* of the cluster, as last heard */
};

/* ---- upgrade_local.c ---- */

/* Checks that the cluster runs, and loads the record. */
bool upgrade_local_open(struct upgrade *u);
/* Finds the target, which is in the folder `to`, or for a rollback may be on record. Changes
 * nothing. */
bool upgrade_local_plan(struct upgrade *u, const char *to);
/* Stores the record with the target as its goal. */
bool upgrade_local_aim(struct upgrade *u);
bool upgrade_local_exchange(struct upgrade *u);
bool upgrade_local_end(struct upgrade *u);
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
/* As release_inspect, with the replica that this cluster runs. */
bool upgrade_inspect(struct upgrade *u, const char *folder, bool with_hostd, struct release *ret);
/* Can the target's programs work at the cluster's level? */
bool upgrade_check_level(struct upgrade *u);
/* Keeps the level from rising, and checks it once more now that it stands still. */
bool upgrade_hold_level(struct upgrade *u);
/* Lets it rise as far as the members allow, and waits until all work under it. */
bool upgrade_release_level(struct upgrade *u);
/* Notes which programs the policy in force admits. */
bool upgrade_list_programs(struct upgrade *u);
/* Puts `policy` in force with the next version and shows `progress`, unless it is `in_force`. */
bool upgrade_set_policy(struct upgrade *u, const char *in_force, const char *policy,
                        const char *progress);
/* The policy names the target's programs beside the former ones; then without those. */
bool upgrade_admit(struct upgrade *u);
bool upgrade_dismiss(struct upgrade *u);

#endif
