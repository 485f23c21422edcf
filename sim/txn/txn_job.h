// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_TXN_TXN_JOB_H
#define SIM_TXN_TXN_JOB_H

/* One job of txn_load.h: how it is drawn (txn_draw.c) and carried out (txn_job.c). */

#include "client/txn/txn.h"
#include "sim/batches.h"
#include "sim/txn/txn_log.h"

enum action_kind {
    ACTION_GET,
    ACTION_SCAN,
    ACTION_MGET, /* Never in a transaction. */
    ACTION_APPEND,
    ACTION_PUT,
    ACTION_DELETE,
};

struct action {
    enum action_kind kind;
    uint32_t key, end; /* SCAN and MGET read [key, end). */
    uint32_t ttl_ms;
};

struct job {
    struct action actions[SERIAL_SEARCH_KEYS];
    uint32_t n, timeout_ms, restarts_max;
    bool is_plain; /* One action outside of any transaction. */
    bool is_read_only, is_for_update;
    bool is_eager;    /* It asks for all its keys at once. */
    bool is_repeated; /* It has had a conflict. Like a restart, it does not read near (TXN-27). */
    bool gives_up;    /* It aborts instead of committing. */
};

struct txn_client {
    uint8_t end;
    struct core *core;
    struct txns *engine;
    struct proxy *proxy;           /* Its gateway, or NULL. */
    struct subscriber *subscriber; /* Of txn_channels.h, or NULL. */
    uint64_t stalled_until_ns, cut_until_ns;
    uint32_t cut_hosts; /* As bits. */
};

struct worker {
    struct run *run;
    struct txn_log *log;
    struct txn_client *client;
    uint64_t user; /* It marks this worker's requests. */
    struct job job;
    bool is_busy;
    enum err status; /* Of the job that has ended. */

    struct pipeline *pipeline; /* Instead of a job (sim/gateway/pipelines.h). */
    uint32_t transient_n;      /* jobs of sim/gateway/transient.h that the store has answered */
    uint32_t object_replies_n; /* Unless 0, the job is one of sim/gateway/objects.h. */
    struct txn *txn;
    size_t entry;
    uint32_t restarts_n, at;
    uint32_t eager_n; /* Gets of an eager job that are under way. */
    /* A scan or multi-get goes through the groups one after another. */
    struct txn_range *range;
    uint32_t group;
    uint8_t low[BOUND_MAX];
    size_t low_n;
    uint32_t unread; /* Keys, as bits. */
    uint64_t call_ns;
};

static inline struct sim_key job_key(uint32_t key)
{
    return (struct sim_key){{'t', (uint8_t)key}};
}

void job_draw(const struct swarm *s, struct prng *p, uint64_t worker, struct job *ret);
/* Replaces its keys with ones that lay in the group of its first key when the run began. */
void job_keep_in_group(const struct run *r, struct job *job);
/* A put of a key that holds an intent. False: the key that is drawn holds none just now. */
bool job_draw_cover(struct run *r, struct prng *p, struct job *ret);
/* Whether some replica holds one of the keys with a time to live. */
bool job_keys_have_leases(struct run *r);
/* A transaction that does the same to every key. */
void job_for_all_keys(const struct swarm *s, enum action_kind kind, struct job *ret);

/* Logs an action that writes, and returns the number that it adds. */
int64_t job_log_write(const struct worker *w, size_t entry, const struct action *a);

/* Each of these may end the job, which clears is_busy. */
void job_start(struct worker *w);
void job_on_event(struct worker *w, const struct txn_event *e);
void job_on_completion(struct worker *w, const struct core_completion *done);

#endif
