// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_BACKUP_SCHEDULE_H
#define ADMIN_SUPERVISOR_BACKUP_SCHEDULE_H

/* The backups that the policy asks for, taken where the owner's key is. BAK-7 */

#include "admin/cli.h"
#include "admin/supervisor/supervision.h"

/* A duty of the supervisor: starts `avocado backup --scheduled` when the CAS says that it is due.
 * `asked_ms` points to a uint64_t of clock_now_ms. */
RESULT backup_duty(struct supervision *v, void *asked_ms, struct explain *why);

/* Takes one such backup now. Changes the working directory. Returns the exit code. */
int backup_scheduled(const struct cli *c, const char *dir, uint64_t rate);

#endif
