// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_CHECK_CLUSTER_H
#define CLI_DATA_CHECK_CLUSTER_H

/* Checks the objects of a running cluster, and repairs them. */

#include "admin/cas_link.h"
#include "admin/cli.h"

struct check_options {
    const char *prefix; /* may be NULL */
    bool key_hex, repairs;
};

/* `avocado check` without a file. Returns its exit code. */
int check_cluster(const struct cli *c, const struct check_options *o);

/* Repairs a cluster that serves again after an accepted loss, as its owner. Without `cas` it uses
 * the folder `dir`. It adds "broken", "repaired" and "keys_kept" to `report`, which may be NULL.
 * A failure leaves a warning on standard error, for the loss has been accepted anyway. */
void repair_after_loss(const struct cli *c, const struct cas_link *cas, int dir, json_t *report);
/* That warning, for a caller that cannot wait until the cluster serves. */
void advise_repair(const char *why);

#endif
