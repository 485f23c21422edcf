// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REDIS_LOAD_H
#define SIM_REDIS_LOAD_H

/*
 * Redis clients at level replica. Their connections send pipelines of commands, MULTI blocks and
 * scripts to several gateways, and their replies must fit the model of model.h. They have keys and
 * random numbers of their own, so they can be added to any run in which no other load has gateways.
 */

#include "common/prng.h"
#include "sim/faults/minority.h"
#include "sim/redis/model.h"
#include "sim/world.h"

enum { REDIS_GATEWAYS_MAX = 4, REDIS_CONNECTIONS_MAX = 8 };

/* What may happen to gateways that forward commands. */
enum redis_failure {
    FAILURE_OF_EXECUTOR = 1 << 0, /* It is killed, or paused for longer than senders wait. */
    FAILURE_OF_SENDER = 1 << 1,   /* Likewise. */
    FAILURE_OF_RELAY = 1 << 2,    /* A replica restarts. */
    FAILURE_OF_LINK = 1 << 3,     /* What a gateway sends to one host, or to all, is lost. */
    /* A gateway and the replica beside it lose power, or are cut off together. Gateway i is on host
     * i, and each host is a zone. Only one machine is out at a time. */
    FAILURE_OF_MACHINE = 1 << 4,
};

/* Chances are in 1/1000. */
struct redis_swarm {
    uint32_t gateways_n;  /* 0: the run has no Redis clients. */
    uint32_t extras_n;    /* So many gateways have a second engine, with a client of its own. */
    uint32_t move_chance; /* As in struct proxy_config. */
    uint32_t connections_n, pipelines_n, keys_n;
    enum model_type types[MODEL_KEYS / 2]; /* Each pair of keys has one. */
    bool shares_database; /* It uses database 0, with rights only to its own prefix. */
    uint32_t page_bytes, large_bytes, sweep_ms;
    uint32_t computing_us; /* As in struct proxy_config. */
    uint64_t think_ns;
    bool sends_together; /* Connections send at the same moments, and so conflict more often. */
    /* Each gateway but the first has only one connection, which seldom sends. */
    bool has_busy_gateway;

    bool has_subscribers;      /* as in subscribers.h; no gateway may die then */
    uint32_t searchers_jobs_n; /* as in searchers.h; no request may flush, or lose rights, then */

    /* What a request is. */
    uint32_t multi_chance, script_chance, probe_chance;
    uint32_t second_database_chance;
    unsigned favored;         /* Forms with these flags are drawn more often. */
    unsigned avoided;         /* Forms with these flags are not drawn. */
    bool writes_often;        /* Commands add few elements, so that there are enough for many. */
    uint32_t tracking_chance; /* A connection caches what it reads. */

    /* These happen beside a pipeline. */
    uint32_t death_chance, hang_up_chance, rights_chance;
    /* As in struct proxy_faults. */
    uint32_t pause_chance;
    uint64_t pause_ns, skew_us;
    bool is_calm; /* There are only faults that no client may notice, so no command may fail. */

    /* Soon after an executor has taken a command, some of these happen (enum redis_failure). */
    uint32_t failure_chance;
    unsigned failures;
    bool fails_in_chains; /* A gateway that begins a link counts as such an executor too. */
    /* Neither of these may exchange commands with the others (FWD-2). */
    bool has_old_gateway; /* The first gateway has forwarding off. */
    bool has_other_user;  /* The user of the second one has a further rule. */
};

struct run;
struct swarm;

void redis_load_draw(struct swarm *s, struct prng *p);

/* All that follows does nothing in a run without Redis clients. */
void redis_load_open(struct run *r);
/* Judges the history. The cores of the gateways must still exist. */
void redis_load_close(struct run *r);
void redis_load_event(struct run *r, const struct event *e);
/* Whether the faults should go on. */
bool redis_load_has_jobs(const struct run *r);
bool redis_load_has_gateways(const struct run *r);
/* Drives the liveness phase. Returns what is still to come, or NULL when the gateways are gone. */
const char *redis_load_wants(struct run *r);

/* The last phase (minority.h) of a run that has this load: one request for all keys. */
void redis_load_start_last(struct run *r, enum minority_step step);
enum minority_outcome redis_load_last_outcome(const struct run *r);

#endif
