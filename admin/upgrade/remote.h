// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_UPGRADE_REMOTE_H
#define ADMIN_UPGRADE_REMOTE_H

/*
 * `avocado upgrade` and `restart` for any cluster, through its CAS alone. One machine after the
 * other is restarted, each only while the cluster is whole: by its supervisor (CAS-69), or else by
 * the operator, who is told when. What is done already is read from the CAS, so an upgrade may be
 * killed anywhere and given again, also on another machine.
 *
 *   remote.c       the order of the steps; policy and level
 *   remote_roll.c  the machines in turn
 */

#include "admin/owner.h"
#include "admin/upgrade/upgrade.h"

struct remote_wishes {
    const char *to; /* NULL: --hold alone, or else --finish */
    bool hold, no_wait;
};

/* These return an exit code. */
int remote_upgrade(struct cli *c, const struct owner *o, const struct remote_wishes *w);
int remote_restart(struct cli *c, const struct owner *o);

/* These return false after describing the trouble in the roll. The first leaves the CAS's
 * /v1/members in u->roll.status. */
bool remote_wait_whole(struct upgrade *u);
/* Makes every machine run u->target; without a folder there, restarts each as it is. */
bool remote_roll(struct upgrade *u);

#endif
