// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_POWER_H
#define SIM_FAULTS_POWER_H

/* Durable mode: a disk for each host that keeps only what was flushed, and power cuts. Each shard
 * has a journal of its own, and each journal is cut by itself. */

#include "sim/check/spans.h"
#include "sim/run.h"
#include "trusted/journal/journal.h"

struct power_file {
    uint8_t *p;
    size_t n, flushed, room;
};

struct power_journal {
    struct power_file file[JOURNAL_FILES];
    bool is_asynchronous; /* Flushes and cuts are not complete when their calls return. */
    struct journal_calls begun, completed;
    size_t flushing[JOURNAL_FILES]; /* the lengths that the flushes under way cover */
    unsigned cut_file;
    size_t cut_size;
    uint64_t complete_at_ns; /* of the calls under way; 0: it is not drawn yet */
    struct flushed_spans spans;
};

enum { POWER_SHARDS = 4 };

struct power_disk {
    struct power_journal journal[POWER_SHARDS];
};

/* The times from the last flush of each process that has ended until that end. */
struct power_gaps {
    struct power_gap {
        uint64_t from_ns, to_ns;
    } *gap;
    size_t n, cap;
};

/* For a new process. What the former one had under way is lost. */
struct journal_disk power_calls(struct power_journal *j);
/* What a power cut leaves of a file: all that was flushed, and some of the rest. The disk rewrites
 * whole sectors of 4,096 bytes, so one that it was adding to may be lost altogether. */
void power_tear(struct power_file *f, struct prng *p);

/* These do nothing unless the run is durable. */
bool power_attach(struct run *r, uint8_t process); /* False: its disk is refused. */
void power_detach(struct run *r, uint8_t process);
/* Begins and completes the flushes of a process that are due. */
void power_poll(struct run *r, uint8_t process);
/* DUR-6: a report waits for a slow flush. Most are skipped then, as they would complete it. */
bool power_delays_report(struct run *r, uint8_t process);
uint64_t power_deadline(const struct run *r, uint8_t process);
/* Puts all records of a process on its disk at once, plain writes too. A flush that is under way
 * still takes its time. */
void power_flush(struct run *r, uint8_t process);
void power_on_interval(struct run *r, struct event *e);
/* DUR-4: whether a plain operation of this time may rest on something that no majority flushed. */
bool power_may_undo(const struct run *r, uint64_t call_ns, uint64_t ret_ns);
void power_close(struct run *r);

/* Ends all processes at once, or all but that of `host`. */
void power_cut(struct run *r, uint8_t host);

#endif
