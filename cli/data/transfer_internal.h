// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_TRANSFER_INTERNAL_H
#define CLI_DATA_TRANSFER_INTERNAL_H

/* Shared by transfer.c, which sends the records, and transfer_finish.c. */

#include "admin/objects/object_fetch.h"
#include "cli/data/odd_keys.h"
#include "cli/data/transfer.h"
#include "os/clock.h"

enum { SLOTS = 8192, BUCKETS = 2 * SLOTS, NONE = SLOTS, PROGRESS_MS = 500 };

/* One record in flight. */
struct slot {
    uint8_t *bytes; /* key, then value; kept for the next record */
    size_t cap, key_len, value_len;
    uint64_t line, hash, began_ms;
    uint64_t expires_ms; /* on clock_now_ms; 0: never */
    enum avo_kind kind;
    uint16_t next;          /* in its bucket, or among the free ones */
    uint16_t next_together; /* in its commit, or among those that are to be sent again */
    struct avo_txn *commit; /* Only the first record of a commit has it. */
    uint16_t reads_n;       /* that this commit waits for */
    bool are_absent;        /* None of its reads has found a key, or failed. */
};

struct transfer {
    const struct transfer_order *order;
    struct transfer_result *result;
    struct slot slots[SLOTS];
    uint16_t buckets[BUCKETS];     /* slots in flight, by hash of the key */
    uint16_t free, held;           /* held: read, but its turn has not come */
    uint16_t gathered, gathered_n; /* for the next commit */
    uint16_t again;                /* Their commit has failed, so they are sent one by one. */
    size_t gathered_bytes;
    size_t entered_n; /* records that are in flight, gathered or to be sent again */
    bool at_end;
    uint64_t commits_from_n; /* Records go one by one until so many are done. */
    size_t bytes;            /* in flight */
    struct odd_keys odd;
    struct tool_client tool;
    struct record_spool objects; /* They wait for the end of the file. */
    uint64_t shown_ms;
    bool is_read; /* The file has ended. */
};

/* A key that is missing is no difference once its time is over. */
static inline enum oddity transfer_oddity_of_absence(uint64_t expires_ms)
{
    return expires_ms != 0 && expires_ms <= clock_now_ms() ? ODD_NOT : ODD_MISSING;
}

void transfer_show_progress(void *transfer, uint64_t more_n);
/* `generation` is the cluster's before the first write. */
void transfer_finish(struct transfer *t, uint64_t generation);

#endif
