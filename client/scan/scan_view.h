// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_SCAN_SCAN_VIEW_H
#define CLIENT_SCAN_SCAN_VIEW_H

/* What ties a scan to its transaction, which ends the tie when it restarts or is freed. */

#include "client/scan/scan.h"
#include "client/txn/transaction.h"

struct scan_view {
    struct scan_view *next; /* of the same transaction */
    struct avo_txn *txn;    /* NULL: it was restarted or freed */
    struct txn_range *range;
    bool is_snapshot;
    struct bytes low, high; /* of the scan, less what lies before its cursor */
    uint8_t cursor[BOUND_MAX];
    uint32_t writes_n, written; /* in the range, in rising order; how many have passed */
    struct txn_write writes[];
};

static inline void scan_views_detach(struct avo_txn *t)
{
    for (; t->views != NULL; t->views = t->views->next) {
        t->views->txn = NULL;
    }
}

#endif
