// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_BACKUP_SCAN_H
#define ADMIN_BACKUP_BACKUP_SCAN_H

/* What a cluster holds, as the records of a backup: a scan that outlasts the death of a replica. */

#include "admin/backup/backup_file.h"
#include "admin/backup/range_scan.h"
#include "admin/objects/stored_record.h"

struct backup_scan {
    struct range_scan range;
    uint64_t generation;
    struct backup_record record; /* the present one */
};

/* Both give the next record. UNAVAILABLE, POLICY, INTEGRITY, CONFLICT. Close after a failure too.
 * `prefix` is borrowed. */
enum err backup_scan_open(struct avo_client *client, struct bytes prefix, enum range_mode mode,
                          uint64_t timeout_ms, struct backup_scan *ret, struct explain *why);
enum err backup_scan_next(struct backup_scan *s, struct explain *why);
void backup_scan_close(struct backup_scan *s);

struct stored_record stored_record_of_backup(const struct backup_record *r);

/* A line on a terminal that counts records; `total` may be 0. */
struct backup_progress {
    const char *what;
    uint64_t total, shown_ms;
};
void backup_progress_show(void *progress, uint64_t done_n);
void backup_progress_show_bytes(struct backup_progress *p, uint64_t done, uint64_t total);
void backup_progress_end(void);

#endif
