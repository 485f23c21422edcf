// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_SAMPLES_H
#define ADMIN_REDIS_SAMPLES_H

/*
 * Readings of a primary's INFO, each tied to an offset of its replication stream. However far the
 * import lags, the two samples around a command tell when the primary ran it. Their counters also
 * tell whether the primary has made changes that the commands between them lack (ADR 290). Pure.
 */

#include "admin/redis/server_info.h"
#include "gateway/resp/buffer.h"

struct sample {
    int64_t offset;
    int64_t source_ms; /* The primary's date was no earlier. */
    int64_t local_ms;  /* This machine's date when the answer had arrived. */
    uint64_t asked_ms; /* on the monotonic clock */
    struct server_counters counters;
    bool continues;    /* Its counters can be compared with those of the sample before it. */
    bool counts_execs; /* Redis 6 counts an EXEC as a change. */
};

/* A reason why the copy may differ from the source although every command has succeeded. */
struct doubt {
    const char *why; /* nullptr: there is none */
    /* A snapshot that was requested after this time, on the monotonic clock, settles it. */
    uint64_t until_ms;
};

void doubt_raise(struct doubt *d, const char *why, uint64_t until_ms);

struct samples {
    struct buffer queue; /* those that the replay has not passed yet */
    struct sample passed;
    /* What the commands since `passed` account for. */
    int64_t changes_max, silent_n;
};

void samples_add(struct samples *s, const struct sample *sample);
/* Tells that all commands up to this offset have been counted. */
void samples_pass(struct samples *s, int64_t offset, struct doubt *doubt);
/* Takes each command of the stream as the primary has sent it. */
void samples_count_command(struct samples *s, const struct bytes *argv, size_t argc);
/* This machine's latest date at which the primary can have run the next command. */
int64_t samples_latest_ms(const struct samples *s, int64_t now_ms);

#endif
