// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_COMEBACK_DATA_H
#define ADMIN_SUPERVISOR_COMEBACK_DATA_H

/*
 * Before processes end that may have the last copy of some data in their memory: whether the folder
 * has all that is needed to bring the data back. `avocado down` asks this for the folders of `up`,
 * `init` and `join` alike. What cannot be found out counts as missing. DUR-35, CAS-92
 */

#include "admin/supervisor/comeback.h"

struct comeback_data {
    int dir;
    const char *cas;     /* where to ask the CAS; NULL: at cas/address */
    const char *own_cas; /* how the CAS calls its member in this folder; NULL: it has only one */
    /* Only for the folder of `avocado up`, which has the whole cluster: */
    const char *client_yaml;
    const struct comeback *start; /* checked too, unless the cluster keeps its data in memory */
    uint64_t wait_ms;             /* for files to be written again; 0: the default */
};

/* POLICY */
enum err comeback_check_data(const struct comeback_data *c, struct explain *why);

/* A replica that waits to join holds nothing, whatever role the CAS keeps for its node. */
bool comeback_waits_to_join(int dir, uint32_t node);

#endif
