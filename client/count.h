// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_COUNT_H
#define CLIENT_COUNT_H

/* Counts keys by the counters of the replicas, for the gateway (SCAN-12). It is not exported. */

#include "client/avocado.h"
#include "trusted/wire/key_space.h"

struct database_count {
    uint64_t keys, expiring, with_expiring_fields;
};

struct key_counts {
    /* Set by the caller. Sets of databases are bits. */
    struct bytes prefix; /* borrowed; of the keys as their user knows them */
    uint32_t wanted;
    uint32_t scan_max; /* A scan of up to so many keys is preferred to any inexact figure. */
    /* The result. The figures of a database that needs a scan are only a hint. */
    uint32_t needs_scan;
    struct database_count of[KEY_SPACE_DATABASES];
};

struct client_count;

/* AVO_USAGE: the replicas have no counters at the cluster's level. */
enum avo_status client_count_open(struct avo_client *c, struct key_counts *counts,
                                  struct client_count **ret);
/* Never waits. AVO_BUSY: call it again soon. AVO_OK: the result is set. AVO_USAGE: the counters
 * cannot be had now, and only a scan can tell the number, or the reason. */
enum avo_status client_count_step(struct client_count *n);
/* NULL is allowed. */
void client_count_close(struct client_count *n);

#endif
