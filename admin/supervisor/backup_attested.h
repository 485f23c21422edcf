// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_BACKUP_ATTESTED_H
#define ADMIN_SUPERVISOR_BACKUP_ATTESTED_H

/* Runs avocado-backup for a scheduled backup that this host must not read (BAK-12). */

#include "admin/backup/backup_take.h"

/* Holds what a scheduled backup needs while it is taken; relative to the folder of the CAS. */
#define BACKUP_WORK "run/backup"

/* As backup_to_file for a backup of a series, but it needs no client. The working directory is the
 * folder of the CAS at the address `cas`. Of the broken objects only the number is set. */
enum err backup_attested_to_file(struct backup_job *j, const char *cas, const char *path,
                                 struct explain *why);

#endif
