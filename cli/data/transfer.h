// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_TRANSFER_H
#define CLI_DATA_TRANSFER_H

/*
 * Every record of a file written, or read and compared, with many operations in flight on one
 * client. Where commits are staged, one commit writes many. The later line of a key counts: one
 * waits until the one before it has ended. A write may be repeated, so one that ended without a
 * known outcome is: with the same value, before anything else happens to its key. Objects with
 * pages are verified and written last (KND-10), and a flush barrier (DUR-22) ends the writing.
 */

#include "admin/backup/object_tools.h"
#include "cli/data/records.h"
#include "client/avocado.h"

enum {
    TRANSFER_WINDOW = 512, /* operations in flight */
    TRANSFER_STATUSES = AVO_WRONG_KIND + 1,
};

struct transfer_result {
    uint64_t done_n;              /* records that have ended, one way or the other */
    uint64_t missing_n, differ_n; /* keys, when comparing */
    uint64_t kept_n;              /* keys that existed, with keeps_existing */
    uint64_t repaired_n;          /* keys that held a broken object, with keeps_existing */
    struct broken_list broken;    /* of the file, which were left out; the caller clears it */
    uint64_t failed_n;            /* records */
    uint64_t by_status[TRANSFER_STATUSES];
    enum avo_status first_failure; /* AVO_OK: none */
    char why[640];                 /* of the first failure, or of an end before the file's */
    uint64_t evicted_n;            /* keys that the cluster evicted meanwhile, at least */
    bool is_eviction_unknown; /* It may have evicted more: not every node has told its count. */
    bool is_bad_file;         /* it changed since it was judged */
};

struct transfer_order {
    enum err (*next)(void *from, struct record *ret, struct explain *why); /* as records_next */
    void *from;
    const char *unit;          /* what `line` of a record counts */
    struct avo_client *client; /* opened for TRANSFER_WINDOW operations in flight */
    uint64_t timeout_ms; /* of one operation, 0: the default; a record gets three times that */
    bool keeps_existing; /* write only keys that are absent or broken */
    bool is_check;       /* read and compare */
    void (*progress)(void *arg, uint64_t done_n); /* now and then; may be NULL */
    void *arg;
};

void transfer_run(const struct transfer_order *o, struct transfer_result *ret);
/* Reads back what the order has written since `began_ms`; the caller has rewound its records.
 * Returns false if a key is missing, or if that cannot be told. */
bool transfer_are_all_kept(const struct transfer_order *o, uint64_t began_ms);

#endif
