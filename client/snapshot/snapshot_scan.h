// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_SNAPSHOT_SNAPSHOT_SCAN_H
#define CLIENT_SNAPSHOT_SNAPSHOT_SCAN_H

/*
 * A scan of one instant, for the programs of this tree: a snapshot reader on a client. While the
 * caller is busy with its output, a thread drains the undo logs of the replicas. So the client must
 * not be used for anything else until the scan is closed.
 */

#include "client/avocado.h"
#include "client/snapshot/snapshot_queue.h"

struct snapshot_scan;

struct snapshot_scan_entry {
    struct bytes key, value; /* good until the next call */
    uint64_t expires_ms;     /* on clock_now_ms; 0: never */
    enum avo_kind kind;      /* The value of another kind than strings needs AVO_SCAN_ANY_KIND. */
};

/* A flag of the options, for this module and range_scan.h: the keys of all spaces whose user's key
 * has the prefix, under their stored names (KND-8). The options name no other bound. */
enum { SNAPSHOT_SCAN_ALL_SPACES = 1 << 30 };

/* Fixes the instant, within timeout_ms (0: the default). `spill` is borrowed. A failure of these
 * two is explained by avo_last_error; after one of the second, only close the scan. */
enum avo_status snapshot_scan_open(struct avo_client *c, const struct avo_scan_options *options,
                                   uint64_t timeout_ms, const struct snapshot_spill *spill,
                                   struct snapshot_scan **ret);
/* AVO_NOT_FOUND at the end. AVO_CONFLICT: the instant was lost, and a new scan may succeed. */
enum avo_status snapshot_scan_next(struct snapshot_scan *s, struct snapshot_scan_entry *ret);
/* As avo_scan_cursor. */
void snapshot_scan_cursor(struct snapshot_scan *s, char to[static AVO_CURSOR_MAX]);
/* NULL is allowed. */
void snapshot_scan_close(struct snapshot_scan *s);

/* For an event loop: the same without a thread, and without waiting. The client stays usable. */
enum avo_status snapshot_scan_start(struct avo_client *c, const struct avo_scan_options *options,
                                    uint64_t timeout_ms, struct snapshot_scan **ret);
/* AVO_BUSY: call it again soon. */
enum avo_status snapshot_scan_poll(struct snapshot_scan *s, struct snapshot_scan_entry *ret);
void snapshot_scan_drop(struct snapshot_scan *s);

#endif
