// SPDX-License-Identifier: Apache-2.0
/* Apart from cli.c, which needs the table of commands: programs without one ask, too. */
#include "admin/cli.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

bool cli_is_missing(const char *cluster, char *why, size_t why_size)
{
    if (access(cluster, F_OK) == 0 || errno != ENOENT) {
        return false;
    }
    (void)snprintf(why, why_size,
                   "there is no %s; found a cluster with 'avocado up', or name the client.yaml of "
                   "one with --cluster or AVOCADO_CLUSTER",
                   cluster);
    return true;
}
