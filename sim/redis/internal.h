// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REDIS_INTERNAL_H
#define SIM_REDIS_INTERNAL_H

/* What the files behind load.h share. */

#include "sim/gateway/proxy.h"
#include "sim/redis/history.h"
#include "sim/redis/searchers.h"
#include "sim/redis/subscribers.h"

/* Drawn requests leave so many elements to the liveness phase. */
enum { ELEMENTS_RESERVED = 50 };

struct redis_connection {
    uint8_t gateway;
    size_t session;
    size_t next, end; /* These requests of the history wait for replies. */
    uint8_t database; /* The number on the wire that it has selected. */
    bool is_greeted;  /* It has sent its first pipeline. */
    bool has_hung_up;
    bool waits_for_ever; /* Its pipeline ends with a blocking command that has no timeout. */
    /* With CLIENT TRACKING it remembers what it has read, until that is invalidated. */
    bool is_tracking;
    struct cached_read {
        bool is_valid;
        uint64_t digest;
    } cache[MODEL_DATABASES][MODEL_KEYS];
};

enum redis_stage { REDIS_AUDIT, REDIS_JUDGE_AUDIT, REDIS_PAGES, REDIS_CLOSE, REDIS_DONE };

struct redis_load {
    struct run *run;
    const struct redis_swarm *swarm;
    struct prng prng;
    struct naming naming;
    struct redis_history history;
    struct proxy *gateways[REDIS_GATEWAYS_MAX];
    struct proxy *extras[REDIS_GATEWAYS_MAX];  /* The second engine of each, or NULL. */
    uint64_t executed_n[REDIS_GATEWAYS_MAX];   /* The commands of others that each has run. */
    uint64_t linked_n[REDIS_GATEWAYS_MAX];     /* The links that each has begun. */
    uint8_t executor;                          /* The last one that has run any. */
    uint64_t cut_until_ns[REDIS_GATEWAYS_MAX]; /* Its machine was cut off until then. */
    /* The connection behind those of the swarm sends only in the liveness phase. */
    struct redis_connection connections[REDIS_CONNECTIONS_MAX + 1];
    uint32_t pipelines_n;
    uint8_t elements_n;                /* So many have been used. */
    uint8_t last_added[MODEL_KEYS][4]; /* Removals choose among these. */
    enum redis_stage stage;
    size_t last_pipeline; /* The first request that the liveness phase has sent last. */
    uint32_t failures_n;  /* So many of its pipelines have failed in a row. */
    const char *wanted;
    struct subscribers *subscribers; /* NULL: there are none, or they have all their messages. */
    struct searchers *searchers;     /* or NULL */
};

static inline bool connection_is_busy(const struct redis_connection *c)
{
    return c->next < c->end;
}

/* ---- draw.c ---- */

/* Appends a command of this form to the request. */
void draw_command(struct redis_load *l, struct request *q, const struct form *form, uint8_t key);
/* Appends a MULTI with this verb for each key to the history. */
void draw_for_all_keys(struct redis_load *l, enum model_verb verb, uint8_t database);
/* Appends the requests of a pipeline to the history. */
void draw_pipeline(struct redis_load *l, struct redis_connection *c);

/* ---- connection.c ---- */

/* Sends the requests of the history from `first` on. With `holds_exec` the last one is a MULTI,
 * whose EXEC is left to connection_send_exec. */
void connection_send(struct redis_load *l, struct redis_connection *c, size_t first,
                     bool holds_exec);
/* Does nothing unless the connection holds an EXEC back. */
void connection_send_exec(struct redis_load *l, struct redis_connection *c);
/* Takes the replies and invalidations that have come. */
void connection_receive(struct redis_load *l, struct redis_connection *c);
/* The connection is a new one from now on. Requests without a reply keep an unknown outcome. */
void connection_reset(struct redis_load *l, struct redis_connection *c);

/* ---- load.c ---- */

void load_start_gateway(struct redis_load *l, uint8_t gateway);
/* Ends a gateway as if it were killed. */
void load_end_gateway(struct redis_load *l, uint8_t gateway);
/* Gives the user of a gateway the rights that the history has for it. */
void load_apply_rights(struct redis_load *l, uint8_t gateway);

#endif
