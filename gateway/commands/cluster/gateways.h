// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_CLUSTER_GATEWAYS_H
#define GATEWAY_COMMANDS_CLUSTER_GATEWAYS_H

/*
 * PUB-9: the gateways that clients of Redis Cluster and Sentinel are told of. Each announces its
 * address by listening to it at the broker of channels. Every gateway serves every key; the oldest
 * is called the primary only so that clients agree.
 */

#include "gateway/engine/session.h"

enum {
    GATEWAYS_MAX = 64,
    GATEWAY_ID_LEN = ENGINE_SHA1_TEXT - 1,
    GATEWAY_NAME_MAX = 64,
};

struct gateway_node {
    uint64_t rank;     /* The lowest is the oldest. */
    bool is_confirmed; /* It has reached itself at this address. */
    uint16_t port;
    char id[GATEWAY_ID_LEN + 1], host[GATEWAY_HOST_MAX + 1];
};

struct cluster_options {
    const char *host; /* by which clients reach this gateway */
    uint16_t port;
    bool announces;           /* to the other gateways */
    bool is_cluster;          /* CLUSTER answers, and clients that ask are told so */
    bool is_always_primary;   /* in its own ROLE, INFO and HELLO */
    const char *primary_name; /* for Sentinel */
};

struct engine_cluster {
    struct engine *engine;
    bool announces, is_cluster, is_always_primary;
    bool has_rank, is_leaving;
    char primary_name[GATEWAY_NAME_MAX + 1];
    struct gateway_node self;
    struct gateway_node nodes[GATEWAYS_MAX]; /* the oldest first; this one is among them */
    size_t nodes_n;
    struct gateway_node before[GATEWAYS_MAX]; /* the list before its last refresh */
    struct gateway_node departed;             /* the last other one that was in the list */
    uint64_t departed_until_ms;
    uint64_t epoch; /* grows with each change of the primary */
    uint64_t asked_ms;
    bool is_asking;
};

/* Letters, digits and ".-_:", which no reply has to quote. */
bool gateways_is_good_name(struct bytes name, size_t most);
/* False: out of memory. Without this call, the commands say that there is no address. */
bool gateways_start(struct engine *e, const struct cluster_options *options);
/* The user has reached a cluster that has channels. Call it a few times a second. */
void gateways_refresh(struct engine *e, struct user *u);
/* Whether clients of Sentinel or Redis Cluster could be sent to another gateway. */
bool gateways_offer_failover(const struct engine *e);
/* GW-57: a user reaches no node. If no other one reaches a majority either, this gateway lists
 * itself last until the broker answers again. */
void gateways_step_down(struct engine *e);
void gateways_end(struct engine *e);

/* The gateway that CLUSTER SLOTS lists although it has gone, or NULL. */
const struct gateway_node *gateways_departed(const struct engine_cluster *k);
/* Whether this gateway calls itself a replica. It takes writes all the same. */
bool gateway_is_replica(const struct engine *e);
/* The section Replication of INFO. */
void cluster_put_replication(struct buffer *to, const struct session *s);

/* Whether the gateways pose as a Redis Cluster. */
bool cluster_is_enabled(const struct engine *e);

static inline const char *cluster_mode(const struct session *s)
{
    return s->is_at_sentinel_port          ? "sentinel"
           : cluster_is_enabled(s->engine) ? "cluster"
                                           : "standalone";
}

#endif
