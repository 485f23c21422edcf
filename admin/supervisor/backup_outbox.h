// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_BACKUP_OUTBOX_H
#define ADMIN_SUPERVISOR_BACKUP_OUTBOX_H

/* Brings scheduled backups to the policy's folder, bucket and command, each by itself, and
 * remembers what each still lacks (BAK-14). The working directory is the folder of the CAS. */

#include "admin/backup/backup_list.h"

#include <jansson.h>

/* Holds the newest backup while no other folder does. */
#define BACKUP_OUTBOX "run/outbox"
/* Has the one command that the policy may make this machine run (BAK-19). */
#define BACKUP_COMMAND_FILE "backup-command"

struct backup_outbox {
    json_t *order; /* of the CAS; borrowed */
    /* "order" and "bytes" of the newest backup, and for each destination the names that it lacks,
     * the newest first. */
    json_t *state;
    /* After a delivery: a kept backup that is far larger than the newest (BAK-17), or empty. */
    char before_shrink[BACKUP_NAME_MAX];
};

void backup_outbox_open(json_t *order, struct backup_outbox *ret);
void backup_outbox_close(struct backup_outbox *o);
/* Whether the newest backup is recent enough, and only waits for a destination. */
bool backup_outbox_suffices(const struct backup_outbox *o);
/* The backup that the order asks for is complete in this folder. */
void backup_outbox_add(struct backup_outbox *o, const char *folder, uint64_t bytes);
/* Sets a reason in `failures` for each destination that still lacks the newest backup. The others
 * lose their old backups, unless `failures` already says that no new one could be taken. Returns
 * the time of that backup. */
int64_t backup_outbox_deliver(struct backup_outbox *o, json_t *failures);

/* Removes the files that match, except `spared`. */
void backup_remove_files(const char *folder, const char *pattern, const char *spared);

#endif
