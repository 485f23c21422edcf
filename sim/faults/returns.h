// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_RETURNS_H
#define SIM_FAULTS_RETURNS_H

/*
 * Returns from disks. The keeper runs the CAS's own ledger, and stores what that tells it to.
 * Members write marks, report them and pass them on. Disks come back empty, old or minutes late,
 * and the outcome is judged (DUR-6, DUR-10 to DUR-14). All of this does nothing unless the run is
 * durable.
 */

#include "sim/faults/power.h"
#include "trusted/membership/keeping.h"
#include "trusted/membership/ledger.h"
#include "trusted/replica/replica_disk.h"

struct returns_host {
    uint32_t incarnation; /* of the process that it ran last */
    uint64_t mark, ended; /* that process's; as in daemons/replica/disk.c */
    bool has_marked;
    uint64_t key_number, inherited_number; /* of its journal's key, and of its predecessor's or 0 */
    struct marks seen;                     /* its file of marks */
    uint64_t heard_ns, late_until_ns;
    bool is_bad;      /* its disk was emptied or set back */
    bool was_cut;     /* the last process that served did not stop in order */
    bool is_left_out; /* of the last return, with a vote and a disk */
};

/* A disk that lacks a mark which only a witness has seen. */
struct returns_hidden {
    uint32_t node; /* 0: there is none */
    uint8_t witness;
    uint64_t mark;
    uint64_t served_epoch; /* 0: not yet */
    bool was_shown;
    bool has_new_journal; /* The witness has begun one since `served_epoch`. */
};

/* A return has ended, which had paused these groups. */
struct returns_span {
    uint64_t to_ns, groups;
};

struct returns {
    struct ledger ledger, stored;
    struct marks answered; /* that the keeper has answered reports of */
    struct returns_host host[NODES_MAX];
    struct returns_hidden hidden;
    bool is_prepared;
    uint8_t receiver;          /* of returns_prepare_cut */
    uint8_t emptied, set_back; /* by the cut under way; NOBODY */
    uint64_t ended_epoch;      /* that ends the last return */
    bool has_lost_old;         /* and announces an old disk */
    struct power_disk copy;
    struct returns_host copy_of;
    struct returns_span *spans;
    size_t spans_n, spans_cap;
};

/* ---- the keeper ---- */

/* Before the register advances. True: it has changed. */
bool returns_step(struct run *r);
void returns_store(struct run *r);
/* A configuration is handed out for the first time. */
void returns_published(struct run *r, uint64_t epoch);
/* It goes on from what is stored. */
void returns_come_back(struct run *r);
/* Whether the member's process is to be started now. */
bool returns_may_start(const struct run *r, const struct cluster_member *m);
/* The payload of a report (heap, or NULL), and its arrival. */
void *returns_report(struct run *r, uint8_t process);
void returns_hear(struct run *r, uint32_t incarnation, const void *report);
void returns_close(struct run *r);

/* ---- processes ---- */

/* The process joins: fills in what the CAS grants. */
void returns_join(struct run *r, uint8_t process, struct replica_disk_config *c);
/* DUR-30, for one shard. Some processes find an old disk, or that of another host. */
void returns_load_cache(struct run *r, uint8_t process, const struct replica_disk_config *c);
/* False: the disk is refused, and the process must end. */
bool returns_loaded(struct run *r, uint8_t process, enum err err);

/* ---- faults ---- */

/* True: the cut is put off. Until then only `host` hears its peers, so writes stand there alone. */
bool returns_prepare_cut(struct run *r, uint8_t host);
void returns_before_cut(struct run *r, uint8_t host, bool spares_one);
void returns_after_cut(struct run *r);

/* Before the cluster is closed. */
void returns_judge(struct run *r);

#endif
