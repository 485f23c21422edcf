// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_JOURNAL_READ_H
#define CLI_JOURNAL_READ_H

/* Reads the journal that a node has kept aside, and writes its keys as `avocado export` does. */

#include "trusted/config/cluster.h"
#include "trusted/journal/journal.h"

#include <stdio.h>

struct journal_source {
    const char *folder;
    struct journal_keys keys;
    uint8_t cluster_id[CLUSTER_ID_LEN];
    uint32_t shards, value_max;
};

struct journal_counts {
    uint64_t keys;
    uint64_t in_transaction; /* keys that are given as they were before it */
    uint64_t incomplete;     /* objects that were left out */
    uint32_t damaged_shards; /* of which only a part could be read */
};

/* Holds the keys of one shard in memory. USAGE: the folder is not of this journal. IO */
enum err journal_export(const struct journal_source *from, FILE *to, struct journal_counts *ret,
                        struct explain *why);

#endif
