// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_TXN_TXN_SNAPSHOTS_H
#define SIM_TXN_TXN_SNAPSHOTS_H

/* Snapshots of the keys of txn_load.h, through the real reader (client/snapshot), and the verdict
 * on them. Each client reads one at a time, slowly and a key to a page. */

#include "client/snapshot/snapshot_reader.h"
#include "sim/txn/txn_job.h"

struct taken_snapshot {
    uint64_t after_ns, confirmed_ns, before_ns; /* Its instant lies between the outer two. */
    struct serial_step reads[SERIAL_SEARCH_KEYS];
};

struct held_open {
    struct core_request request;
    uint8_t body[64];
};

struct snapshot_taker {
    struct run *run;
    struct txn_client *client;
    struct snapshot_reader *reader; /* NULL: none is under way */
    bool is_stopped;
    uint64_t reads_at_ns, wakes_at_ns;
    struct sim_key low, high;
    struct taken_snapshot taken;
    /* Its process stalls between the OPENs of group 0 and the others, until this time. */
    uint64_t stalls_until_ns;
    uint32_t held_n;
    struct held_open held[SIM_GROUPS_MAX * NODES_MAX];
};

/* All zero at first. */
struct txn_snapshots {
    struct prng prng;
    struct snapshot_taker takers[TXN_CLIENTS_MAX];
    struct taken_snapshot *taken;
    size_t n, cap;
    enum err failure; /* of the last one */
};

/* Does nothing if the taker has one under way. */
void txn_snapshots_begin(struct run *r, struct txn_snapshots *s, uint32_t taker,
                         struct txn_client *client);
/* Returns whether it has submitted something. *ret_wake_ns: when to call again; 0: as before. */
bool txn_snapshots_serve(struct txn_snapshots *s, uint32_t taker, uint64_t *ret_wake_ns);
void txn_snapshots_complete(struct txn_snapshots *s, uint32_t taker,
                            const struct core_completion *done);
/* The taker's process dies. */
void txn_snapshots_drop(struct txn_snapshots *s, uint32_t taker);
bool txn_snapshots_are_idle(const struct txn_snapshots *s);
/* Judges all that were taken, and frees them. */
void txn_snapshots_close(struct run *r, struct txn_snapshots *s, const struct txn_log *log);

#endif
