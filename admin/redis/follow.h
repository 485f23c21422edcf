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
    const char *why_no_flush; /* what a flush would hit besides; NULL: nothing */

    struct key_set known_commands;
    struct doubt doubt;
    bool is_in_multi; /* Nobody else may send meanwhile. */
    uint64_t writes_n;
};

struct follow {
    /* Set by the caller. */
    struct replay *replay;
    struct primary *source;
    const struct snapshot *snapshot; /* has the skew of the source's dates */
    uint16_t number;                 /* among the sources */
    bool is_of_cluster;
    int64_t database;
    int64_t offset; /* of `input` */
    int64_t goal;   /* where to stop, for a comparison or the switch; else INT64_MAX */

    struct buffer input;
    struct resp_parser parser;
};

/* Repeats some of the writes that have arrived, up to the goal. False: there were none. */
bool follow_step(struct follow *f);
/* Reads all commands of a file, and writes nothing. follow_step then repeats them. */
void follow_judge_file(struct follow *f, struct snapshot *file);

/* How far the source had come, and its date at that moment. */
struct late_window {
    int64_t offset, date_ms;
};

/* The writes between the goal and the end of the window. The removal of data whose deadline had
 * passed is none. */
uint64_t follow_count_late_writes(struct follow *f, struct late_window window);
/* Whether a command that writes at the source reaches its replicas in a form that can be repeated.
 */
bool follow_can_repeat(struct replay *y, struct bytes name);

#endif
