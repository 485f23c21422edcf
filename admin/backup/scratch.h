// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_SCRATCH_H
#define ADMIN_BACKUP_SCRATCH_H

/* Temporary files without a name, in TMPDIR or /var/tmp. */

#include "client/snapshot/snapshot_queue.h"

#include <stdio.h>

const char *scratch_folder(void);
/* NULL: see errno. */
FILE *scratch_open(void);

/* Encrypts each file under a key that only this process has. */
extern const struct snapshot_spill scratch_spill;

#endif
