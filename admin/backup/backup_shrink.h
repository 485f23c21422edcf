// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_BACKUP_SHRINK_H
#define ADMIN_BACKUP_BACKUP_SHRINK_H

/* Finds the backups from before most of the data was deleted, as by a mistaken FLUSHALL (BAK-17).
 * The lists are sorted, and of one cluster. Only their sizes are used, so this needs no key. */

#include "admin/backup/backup_list.h"

#include <stdbool.h>

enum { BACKUP_SHRINK_DAYS = 7, BACKUP_SHRINKS_KEPT = 4 };

/* Whether retention must spare this entry at the time `now`. */
bool backup_shrink_spares(const struct backup_list *l, size_t entry, time_t now);
/* The name of the spared backup to use instead of this much smaller one, or NULL. */
const char *backup_shrink_predecessor(const struct backup_list *l, size_t entry, time_t now);

#endif
