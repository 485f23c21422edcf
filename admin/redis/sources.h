// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_SOURCES_H
#define ADMIN_REDIS_SOURCES_H

/* What one import or check reads: a file, a server, or each primary of a Redis Cluster. */

#include "admin/redis/follow.h"
#include "admin/redis/snapshot.h"

struct source {
    struct snapshot snapshot;
    struct primary server; /* Of an append-only file, only its backlog is used. */
    struct follow follow;
    uint64_t slots_hash;                 /* of a cluster's primary, when it was found */
    int64_t keys_n[KEY_SPACE_DATABASES]; /* at the switch */
};

struct sources {
    struct gateway_child *child;
    struct source *at;
    size_t n;
    bool is_cluster;
    bool is_one_primary; /* The other primaries of that cluster are left out. */
};

void sources_open_file(struct sources *s, const char *path);
/* Finds the servers behind the address of `seed`, which it closes. */
void sources_open_servers(struct sources *s, struct primary *seed, bool wants_one_primary);
/* Gets a new snapshot of each server. Unless it `follows`, SCAN may take the place of replication.
 */
void sources_fetch(struct sources *s, bool follows);
/* Gets a new snapshot of each server that is followed, by a second connection, and sets each
 * follower's goal to its offset. Returns false, and sets no goal, if a server has not sent one. */
bool sources_fetch_again(struct sources *s);
/* Fails the outcome if the slots of a Redis Cluster have moved. */
void sources_check_slots(struct sources *s);
void sources_close(struct sources *s);

/* A line of CLUSTER NODES. */
struct cluster_node {
    struct server_address address; /* The host is empty if the node does not know its own. */
    bool is_myself, is_moving_slots;
    uint32_t slots_n;
    uint64_t slots_hash;
};

/* With TLS an announced host name is preferred to the address. False: the line is malformed. */
bool cluster_node_parse(struct bytes line, bool prefers_name, struct cluster_node *ret);

#endif
