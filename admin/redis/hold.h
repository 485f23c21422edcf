// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_HOLD_H
#define ADMIN_REDIS_HOLD_H

/* Gives a replicated command the deadlines that the cluster must store for it (deadlines.h), and
 * tells the table of deadlines what the command does to them. */

#include "admin/redis/deadlines.h"
#include "admin/redis/rewrite.h"

/* When the source ran a command. */
struct command_time {
    int64_t latest_ms;      /* a date of this machine */
    int64_t uncertainty_ms; /* It may have been so much earlier. */
    int64_t skew_ms;        /* turns a date of the source into one of this machine */
    int64_t field_skew_ms;  /* turns the date of a field into one of the cluster */
};

struct held_command {
    /* Set by the caller. `argv` is as for rewrite_command. */
    struct bytes *argv;
    size_t argc; /* It becomes 0 if nothing is left to send. */
    uint64_t database;
    bool is_in_multi;
    struct command_time time;

    bool had_duration;
    /* Arguments may point into these. The caller clears the buffer. */
    uint8_t rooms[2][WORD_INTEGER_MAX];
    struct buffer payload;
};

/* Call it just before the command is sent. */
void hold_command(struct deadlines *d, struct held_command *c);

#endif
