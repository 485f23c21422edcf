// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_TEMPORARY_CLUSTER_H
#define ADMIN_SUPERVISOR_TEMPORARY_CLUSTER_H

/* A cluster of one node on loopback, without a gateway, a journal or scheduled backups. It ends
 * with this process at the latest. */

#include "admin/cli.h"
#include "trusted/config/explain.h"

#include <sys/types.h>

/* What it must hold. */
struct temporary_load {
    uint64_t records, key_bytes, value_bytes, longest_value;
};

/* All zero: it has not been started. */
struct temporary_cluster {
    char folder[PATH_MAX - 64], client_yaml[PATH_MAX];
    pid_t pid;
};

/* Signals are deferred between these two calls (interrupt.h). Stop it after a failure too. */
enum err temporary_cluster_start(const struct temporary_load *load, struct temporary_cluster *ret,
                                 struct explain *why);
void temporary_cluster_stop(struct temporary_cluster *t);

#endif
