// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_RESTORE_H
#define CLI_RESTORE_H

/* The state of `avocado restore`, which its files share. */

#include "admin/backup/backup_choice.h"
#include "admin/supervisor/temporary_cluster.h"
#include "cli/data/transfer.h"
#include "cli/restore_rewind.h"

enum existing { REFUSE, KEEP, REPLACE, RULES };

struct restore {
    const struct cli *cli;
    struct backup_source source;
    bool is_proven;
    enum existing existing;
    struct backup_head wanted; /* its prefix */
    struct backup_choice choice;
    struct avo_client *client;
    uint64_t records, expired, number;
    uint64_t memory;  /* The host memory that the records take on a replica. */
    bool would_evict; /* A cache lacks the memory to hold them beside the present ones. */
    struct transfer_result result;
    struct rewind rest; /* What is still to be written, once the store has run full. */
    bool writes_rest;
    /* With REFUSE: */
    uint64_t conflicts;
    struct key_label first_conflict;
    struct record_spool undecided; /* Records that need pages to be compared, and all pages. */
    /* With --to: */
    bool rewinds, is_dry_run, is_confirmed;
    struct rewind rewind;
    /* With --rehearse: */
    bool rehearses, expects_all; /* Then a key that the cluster lacks is a conflict too. */
    struct temporary_cluster temporary;
    uint64_t read_ms, restore_ms, check_ms, objects;
};

/* The next record of the prefix that has not expired. NOT_FOUND at the end. */
enum err restore_next(struct restore *r, struct backup_record *ret, uint64_t *ret_ttl_ms,
                      struct explain *why);
/* Reads the backup to its end, and refuses what cannot be restored. It writes nothing. */
enum err restore_check(struct restore *r, struct explain *why);
/* Explains that the prefix matches no key, and returns NOT_FOUND. */
enum err restore_refuse_prefix(const struct restore *r, struct explain *why);

uint64_t restore_memory_of(const struct backup_record *b);
/* Call it after restore_check. HOST_MEMORY: the result would not fit. */
enum err restore_check_space(struct restore *r, struct explain *why);

#endif
