// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_TXN_TXN_LOAD_H
#define SIM_TXN_TXN_LOAD_H

/*
 * Transactions at level replica. They have clients, keys and random numbers of their own, so they
 * can be added to any run. Workers share these clients, and each does one job after another: a
 * transaction through the real engine (client/txn/txn.h), or a plain operation on the same keys.
 */

#include "common/prng.h"
#include "sim/world.h"
#include "trusted/access/access.h"

enum { TXN_CLIENTS_MAX = 5, TXN_WORKERS_MAX = 32 };

/* Which clients commit with intents although the cluster could stage their commits. */
enum intent_clients { INTENTS_NO_CLIENT, INTENTS_FIRST_CLIENT, INTENTS_ALL_CLIENTS };

/* Chances are in 1/1000. */
struct txn_swarm {
    uint32_t clients_n; /* 0: the run has no transactions. */
    uint32_t workers_n, keys_n, jobs_n;
    uint32_t plain_chance, snapshot_chance; /* Of a job. */
    uint32_t write_chance, range_chance;    /* Of an action; of one that reads. */
    uint32_t replace_chance, delete_chance; /* Of a write; of one that replaces. */
    uint32_t vanish_chance, sweep_chance;   /* Beside a job. */
    uint32_t stall_chance;                  /* A step of a client's engine is put off. */
    uint32_t cut_chance; /* At such a step the client loses its link to one host for a while. */
    uint32_t page_bytes; /* Unless 0, gateways get jobs on lists with such pages. */
    bool has_transient_lists; /* Those jobs are the ones of sim/gateway/transient.h. */
    uint32_t large_bytes;     /* Longer lists are staged (OBJ-14); 0: the default. */
    bool skips_scrub;         /* The markers alone have to free all pages (OBJ-8). */
    uint32_t gateway_chance;  /* A pipeline through the client's gateway takes a job's place. */
    uint32_t pause_chance;    /* At a turn of its loop a gateway stands still for a while. */
    uint32_t blackout_chance; /* The power fails soon after a commit. */
    uint32_t inner_max; /* As in core.h. With 1 a client takes the keys of a commit one by one. */
    uint32_t window;    /* As in txns_scale, like the next. 0: no transaction is large. */
    uint64_t heartbeat_ns;
    uint32_t restarts_max;
    uint32_t update_chance; /* A transaction that may write is for update (TXN-24). */
    uint64_t think_ns, stall_ns;
    uint32_t late_ms;     /* Unless 0, no read may find a value so long after its end (TXN-30). */
    uint64_t skew_us;     /* As in struct proxy_faults; 0: the default. */
    uint32_t view_chance; /* Beside a job its client begins a snapshot (txn_snapshots.h). */
    uint64_t snapshot_read_ns; /* The longest wait of its reader after a key. */
    uint32_t watch_chance;     /* Beside a job its client changes a watch (txn_watches.h). */
    bool publishes;            /* Beside each job its client publishes (txn_channels.h). */
    bool has_kinds;            /* Half of the values are no strings. */
    bool clears_records; /* Clients remove a record after each use, as they do when they close. */
    bool stays_in_group; /* Most jobs use only keys that began in one group, and can be staged. */
    bool covers_intents; /* The last worker does nothing but put keys that hold an intent. */
    bool moves_token;    /* One worker puts a key and deletes the other; the rest read both. */
    bool contends;       /* Jobs are transfers and audits, and must commit in turn. */
    bool has_rights;     /* There are TXN_CLIENTS_MAX clients, with the rules of txn_rights.h. */
    bool steps_end;      /* A majority always runs, so no intent may come late. */
};

struct run;
struct swarm;
struct worker;

void txn_load_draw(struct swarm *s, struct prng *p);

/* All that follows does nothing in a run without transactions. */
void txn_load_open(struct run *r);
/* Judges the history. The clients' cores must still exist. */
void txn_load_close(struct run *r);
void txn_load_event(struct run *r, const struct event *e);
/* Takes the answers at an endpoint of this load. Returns whether there was anything to do. */
bool txn_load_serve(struct run *r, uint8_t end);
/* The rules of the certificate of any endpoint. */
struct access txn_load_rights(const struct run *r, uint8_t end);
bool txn_load_is_cut(const struct run *r, uint8_t end, uint8_t host);
/* Whether the faults should go on. */
bool txn_load_has_jobs(const struct run *r);
/* Drives the liveness phase. Returns what is still to come, or NULL. */
const char *txn_load_wants(struct run *r);
/* The worker of that phase. The run must have transactions. */
struct worker *txn_load_last_worker(const struct run *r);

#endif
