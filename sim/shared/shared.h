// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_SHARED_SHARED_H
#define SIM_SHARED_SHARED_H

/*
 * Measures workloads on shared keys in virtual time, in the deployment that the manual recommends:
 * three zones with a replica in each, and twelve application instances. Client i belongs to
 * instance i % 12, which uses gateway i % gateways_n. Gateway g is in zone g % 3.
 *
 * A client has one request in flight, and begins at most one in a round trip between zones. Every
 * hop, also that from a client to its gateway, takes 10 to 30 microseconds. Computing takes no
 * time. Settings are the defaults of production.
 */

#include "gateway/engine/engine.h"
#include "sim/gateway/proxy.h"
#include "sim/shared/workloads.h"

enum { SHARED_INSTANCES = 12, SHARED_RTT_NS = 1000000, SHARED_ERROR_MAX = 64 };

struct shared_setup {
    enum workload_kind workload;
    uint32_t gateways_n;
    uint32_t clients_n; /* 0: 48, or 24 for a workload of jobs. */
    bool is_far;        /* Instances are in three zones, although they share one gateway. */
    uint32_t users_n;   /* Gateways take turns among so many users, whose rights only overlap. */
    uint32_t old_n;     /* So many gateways, the last ones, never forward. */
    uint32_t native_n;  /* So many of them are native clients, which increment the counter. */
    bool reorders;      /* The delay of a hop varies, so that datagrams overtake each other. */
    bool is_one_zone;   /* The three machines are as near to each other as their own processes. */
    bool is_durable;    /* without a flush interval */
    bool uses_intents;  /* as in a cluster of several groups */
    uint32_t client_delay_ns;          /* of each request and reply, as by a busy application */
    int64_t skew_ms[SHARED_INSTANCES]; /* The wall clock of each gateway is ahead by so much. */
    unsigned plants;                   /* of gateways and their clients */
    uint64_t replica_plants;
    uint64_t seed;
};

/* Times are in round trips. The clients of a gateway that was stopped or killed are left out. */
struct shared_result {
    double rate;              /* Requests or jobs that have succeeded, in a round trip. */
    double p50, p99, longest; /* A request that still waits counts with its age. */
    double slowest_share;     /* The rate of the slowest instance, divided by the mean. */
    double datagrams;         /* For each request. */
    uint32_t requests_n, errors_n;
    char first_error[SHARED_ERROR_MAX];
    /* What the gateways have counted meanwhile. */
    uint64_t batches, conflicts, forwarded, executors_lost;
    uint64_t most_batches; /* of one gateway */
};

struct shared;

/* Returns when the first data is written. */
struct shared *shared_open(const struct shared_setup *setup);
/* Lets the clients work for so many round trips. Their requests stay in flight between calls. */
struct shared_result shared_run(struct shared *s, uint32_t trips);
/* Waits for the last replies, and checks all results. Returns what is wrong, or NULL. */
const char *shared_close(struct shared *s);

/* For faults of the caller's own, which leave no client out of the results. */
struct run *shared_cluster(const struct shared *s);
struct proxy *shared_gateway(const struct shared *s, uint32_t gateway);

/* The gateway that has run the most commands of others in the last call of shared_run. */
uint32_t shared_executor(const struct shared *s);
void shared_kill_gateway(struct shared *s, uint32_t gateway);
void shared_pause_gateway(struct shared *s, uint32_t gateway, uint32_t trips);
/* What the gateway sends to the replica of its zone is lost for so long. */
void shared_cut_gateway(struct shared *s, uint32_t gateway, uint32_t trips);
/* As soon as it has suspended a step of another gateway, its user loses the rights to all keys of
 * the workload. Its clients then begin nothing more. */
void shared_revoke_gateway(struct shared *s, uint32_t gateway);
/* Kills the replica in the zone of a gateway. Nothing replaces it. */
void shared_kill_replica_beside(struct shared *s, uint32_t gateway);
/* A gateway and the replica of its zone lose power together, so they tell nobody. */
void shared_kill_machine(struct shared *s, uint32_t gateway);
/* The same happens to all gateways of that zone. */
void shared_kill_zone(struct shared *s, uint32_t gateway);
/* The zone of a gateway keeps running, but is cut off from the others for so long. */
void shared_cut_zone(struct shared *s, uint32_t gateway, uint32_t trips);
/* From now on only the clients of this gateway begin requests. */
void shared_leave_alone(struct shared *s, uint32_t gateway);

#endif
