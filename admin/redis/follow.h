// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_FOLLOW_H
#define ADMIN_REDIS_FOLLOW_H

/* Repeats the writes of a server or an append-only file at the gateway, in their order. */

#include "admin/redis/deadlines.h"
#include "admin/redis/findings.h"
#include "admin/redis/primary.h"
#include "admin/redis/snapshot.h"
#include "gateway/resp/parser.h"

/* What the followers of one import share. */
struct replay {
    struct gateway_child *child;
    struct findings *findings;
    struct deadlines *deadlines;
    bool skips_unsupported;
    const char *why_no_flush; /* what a flush would hit besides; NULL: nothing */

    struct key_set known_commands;
    uint64_t writes_n;
};

struct follow {
    /* Set by the caller. */
    struct replay *replay;
    struct primary *source;
    int64_t database;
    int64_t offset;       /* of `input` */
    int64_t goal;         /* where to stop, for a comparison or the switch; else INT64_MAX */
    bool skips_functions; /* Each primary of a cluster gets the same ones. */

    struct buffer input;
    struct resp_parser parser;
    bool is_in_multi; /* No other follower may send meanwhile. */
};

/* Repeats some of the writes that have arrived, up to the goal. False: there were none. */
bool follow_step(struct follow *f);
/* Reads all commands of a file, and writes nothing. follow_step then repeats them. */
void follow_judge_file(struct follow *f, struct snapshot *file);
/* The writes that have arrived beyond the goal, deletions aside: a key may just expire. */
uint64_t follow_count_late_writes(struct follow *f);

#endif
