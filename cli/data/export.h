// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_EXPORT_H
#define CLI_DATA_EXPORT_H

/* `avocado export`: writes a range to standard output, as text or as an RDB file. Both formats come
 * from the scan that backups use, so they show one point in time and hold the dates of expiry. */

#include "admin/backup/range_scan.h"
#include "admin/cli.h"
#include "cli/data/records.h"

struct export_format {
    bool is_rdb;
    const char *server; /* that will load the RDB file, or NULL */
};

/* Returns false if it has reported an error, and *ret_exit is the exit code. */
bool export_format_is_usable(const struct cli *c, const struct export_format *f, int *ret_exit);
/* Returns the exit code. */
int export_range(const struct cli *c, struct avo_client *client,
                 const struct avo_scan_options *options, enum range_mode mode,
                 const struct export_format *f);

/* As range_scan_open, but waits while the replicas have as many snapshots as they allow. */
enum avo_status export_open_range(const struct cli *c, struct avo_client *client,
                                  const struct avo_scan_options *options, enum range_mode mode,
                                  struct range_scan *ret, struct explain *why);

/* These give a record its date and the time that it has left, which is at least 1 ms. For the first
 * `expires_ms` is on clock_now_ms, and for the second it is Unix time. */
struct record export_record_of(const struct stored_record *s);
struct record export_record_dated(const struct stored_record *s);

#endif
