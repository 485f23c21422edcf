// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_BACKUP_CONTENT_H
#define ADMIN_BACKUP_BACKUP_CONTENT_H

/*
 * Reads a cluster into a sealed file. avocado-backup runs this on hosts that must not see the data,
 * so it prints no key or value, and its temporary files are encrypted.
 */

#include "admin/backup/backup_file.h"
#include "admin/backup/range_scan.h"
#include "admin/objects/stored_record.h"

/* How often a backup is begun if its snapshot gets lost. */
enum { BACKUP_TRIES = 3, BACKUP_RATE_DEFAULT = 250000 };

struct backup_content {
    struct avo_client *client;
    enum range_mode mode;
    uint64_t timeout_ms; /* 0: the default */
    uint64_t rate;       /* records a second at most; 0: any */
    /* Gives the records of the backup that this one adds to. NULL: it is a full one. */
    enum err (*next_of_base)(void *context, struct backup_record *ret, struct explain *why);
    void (*on_broken)(void *context, const struct stored_record *root); /* may be NULL */
    void *context;
    /* Results: */
    uint64_t records, changed, deleted, broken_n;
    bool is_one_instant, is_lost; /* as in range_scan.h */
};

/* Sets the time in `head`, and writes it and the records. The caller adds the signature. Failures
 * of the file stick to it, and are not returned. */
enum err backup_content_write(struct backup_content *c, struct backup_head *head,
                              struct sealed_file *s, struct explain *why);

#endif
