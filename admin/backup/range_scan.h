// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_RANGE_SCAN_H
#define ADMIN_BACKUP_RANGE_SCAN_H

/* The keys of a range for backup, export and scan, of one instant if that is asked for. */

#include "client/snapshot/snapshot_scan.h"
#include "trusted/config/explain.h"

enum range_mode {
    RANGE_ONE_INSTANT, /* It uses read views (BAK-8). */
    RANGE_KEY_BY_KEY, /* For all spaces this holds only while database 0 is all there is (KND-8). */
};

/* All zero is one that is closed. */
struct range_scan {
    struct avo_client *client;
    struct avo_scan_options options; /* Its bounds are borrowed. */
    struct snapshot_scan *views;     /* Either this, */
    struct avo_scan *scan;           /* or this. */
    bool has_all_spaces;
    bool is_one_instant;
    bool is_lost; /* It has failed, but a new one may well succeed. */
};

/* Close it after a failure too. */
enum avo_status range_scan_open(struct avo_client *client, const struct avo_scan_options *options,
                                enum range_mode mode, uint64_t timeout_ms, struct range_scan *ret,
                                struct explain *why);
/* AVO_NOT_FOUND at the end. */
enum avo_status range_scan_next(struct range_scan *s, struct snapshot_scan_entry *ret,
                                struct explain *why);
void range_scan_cursor(struct range_scan *s, char to[static AVO_CURSOR_MAX]);
void range_scan_close(struct range_scan *s);

#endif
