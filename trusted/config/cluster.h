// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONFIG_CLUSTER_H
#define TRUSTED_CONFIG_CLUSTER_H

/*
 * The signed configuration of a cluster: who is a member, under which incarnation, in which epoch.
 * A YAML file with a fixed schema (libcyaml; unknown keys are errors) and, beside it, a detached
 * signature by the cluster's CA key (ECDSA P-256, SHA-256, DER, in `FILE.sig`). Ordinary code with
 * heap and files: start-up only, not the data path. docs/internals/protocol/config.md, clauses
 * CFG-n.
 */

#include "common/bytes.h"
#include "common/eviction.h"
#include "common/level.h"
#include "common/limits.h"
#include "common/result.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    CLUSTER_ID_LEN = 16,
    CA_CERTS_MAX = 2, /* that are trusted at a time: two while one follows the other */
    NAME_MAX_LEN = 63,
    HOST_MAX_LEN = 63, /* an IPv4 or IPv6 address literal */
};

struct cluster_member {
    uint32_t node;        /* 1.. and unique */
    uint32_t incarnation; /* unique for ever within the cluster, never 0 */
    char address[HOST_MAX_LEN + 1];
    uint16_t control_port; /* TCP */
    uint16_t data_port;    /* UDP port of shard 0; shard s is data_port + s */
    uint32_t threads;      /* GROW-21: if they are fewer than the shards; else 0 */
};

/* Who holds the keys of a group of slots (common/slots.h): sets of places among the members. */
struct cluster_group {
    uint32_t voters;
    uint32_t learners; /* get every write, vote on none: still copying */
    bool settle;       /* voters copy from a majority too, MEM-5 */
};

/* A return from disks that is under way (DUR-10); all zero otherwise. */
struct cluster_return {
    uint32_t heirs;   /* places that were loaded from disks, and serve no group yet */
    uint32_t sources; /* places that copy from each other; 0: not chosen yet */
    uint64_t groups;  /* that no member serves, because they depend on heirs */
};

struct cluster {
    uint8_t id[CLUSTER_ID_LEN];
    char name[NAME_MAX_LEN + 1];
    uint64_t epoch;      /* from 1 */
    uint64_t data_since; /* CLI-32: the last epoch that began with a loss of data; 0: none */
    uint32_t level;      /* LVL-1; may be above LEVEL_NEWEST, which stops a member but no client */
    uint32_t replication_factor; /* voters of a group that are wanted; while members come and go,
                                    not yet had */
    uint32_t shards;
    uint32_t shards_first; /* GROW-19, GROW-24: as founded; 0: the same as `shards` */
    uint32_t shards_into;  /* GROW-13: their number after a split that is due; else 0 */
    uint32_t datagram_bytes;
    uint32_t value_max;
    uint64_t enclave_memory; /* per node */
    uint64_t host_memory;    /* per node */
    uint32_t members_n;
    struct cluster_member members[CLUSTER_MAX]; /* ascending by node */
    uint32_t groups_n;
    uint32_t groups_first; /* before the first split; 0: no split */
    uint32_t split_into;   /* GROW-13: the number of groups after a split that is due; else 0 */
    bool uses_hash_tags;   /* GROW-14 */
    bool shards_by_key;    /* GROW-25: the tags choose only the group */
    bool requires_post_quantum; /* CTL-20 */
    struct cluster_group groups[GROUPS_MAX];
    struct cluster_return returning;
    struct eviction eviction;
};

/* The memory that a node runs with, and with how much it could start again; 0: unknown. */
struct node_memory {
    uint64_t enclave, host;
    uint64_t enclave_max, sum_max;
    uint32_t workers_max; /* that it could run; 0: any number */
};

/* One line that says what, where, why and what to do. */
struct explain {
    char text[512];
};

/* Reads and checks `path` and `path`.sig against the CA certificate at `ca_path`. IO, MALFORMED
 * (not the schema, or a value out of its range), AUTH (signature). On failure *ret is untouched and
 * *why is one line for a person. */
enum err cluster_load(const char *path, const char *ca_path, struct cluster *ret,
                      struct explain *why);
/* The same, and the bytes that were read, for others to check. cluster_signed_free. */
struct cluster_signed {
    struct bytes text, sig, ca_pem; /* heap */
};
enum err cluster_load_signed(const char *path, const char *ca_path, struct cluster *ret,
                             struct cluster_signed *ret_signed, struct explain *why);
void cluster_signed_free(struct cluster_signed *s);
/* Parses without a signature; for the owner's tools and for tests. */
enum err cluster_parse(const char *yaml, size_t n, struct cluster *ret, struct explain *why);
/* The canonical text of a configuration; what is signed. Heap string, the caller frees. NULL: no
 * memory. */
char *cluster_format(const struct cluster *c);

/* The same of texts in memory, as they come over the control channel: `sig` is the detached
 * signature, `ca_pem` the CA's certificate. */
enum err cluster_check(struct bytes text, struct bytes sig, struct bytes ca_pem,
                       struct cluster *ret, struct explain *why);

/* The bytes of an IP literal, as in struct abi_addr. Returns its family, 4 or 6; 0: it is none. */
uint8_t cluster_ip(const char *text, uint8_t ret[static 16]);
/* An IPv4 or IPv6 literal of one host in its one spelling. MALFORMED */
enum err cluster_address(const char *text, char ret[static HOST_MAX_LEN + 1]);

/* CAS-62: the address of a seat that no machine has taken yet (RFC 6666: it leads nowhere). */
#define CLUSTER_VACANT "100::"

/* GROW-6: whether `first` groups can have been split into `groups_n` on nodes with these shards. */
static inline bool cluster_split_fits(uint32_t first, uint32_t groups_n, uint32_t shards)
{
    return groups_n > first && groups_n <= GROUPS_MAX && groups_n % first == 0 &&
           (groups_n % shards == 0 || shards % groups_n == 0);
}

_Static_assert((int)SHARDS_MAX == (int)GROUPS_MAX, "one rule serves for both");

/* GROW-19: whether these shards can be split into `shards_n`, given the groups. */
static inline bool cluster_shards_fit(uint32_t first, uint32_t shards_n, uint32_t groups_n)
{
    return cluster_split_fits(first, shards_n, groups_n);
}

/* How many parts the cluster would have with so many groups. */
static inline uint32_t cluster_parts(const struct cluster *c, uint32_t groups_n)
{
    if (c->shards_by_key) {
        return groups_n * c->shards;
    }
    return groups_n > c->shards ? groups_n : c->shards;
}

/* The shards with which the cluster began. A member needs no more ports than that. */
static inline uint32_t cluster_first_shards(const struct cluster *c)
{
    return c->shards_first != 0 ? c->shards_first : c->shards;
}

static inline bool cluster_is_split_due(const struct cluster *c)
{
    return c->split_into != 0 || c->shards_into != 0;
}

/* The worker threads of the member at this place. */
static inline uint32_t cluster_threads(const struct cluster *c, uint32_t place)
{
    return c->members[place].threads != 0 ? c->members[place].threads : c->shards;
}

/* The places of the members that run several shards on one thread (bit = place). */
static inline uint32_t cluster_sharing_members(const struct cluster *c)
{
    uint32_t set = 0;

    for (uint32_t i = 0; i < c->members_n; i++) {
        set |= (uint32_t)(c->members[i].threads != 0) << i;
    }
    return set;
}

/* Whether the slot of a key decides where it is stored. */
static inline bool cluster_is_divided(const struct cluster *c)
{
    return c->groups_n > 1 || c->shards > 1;
}

/* Places of the members that vote in some group (bit = place). */
static inline uint32_t cluster_voters(const struct cluster *c)
{
    uint32_t set = 0;

    for (uint32_t i = 0; i < c->groups_n; i++) {
        set |= c->groups[i].voters;
    }
    return set;
}

/* What a member is, in one word: a voter somewhere, a learner everywhere it is, or a spare that
 * holds nothing. */
static inline const char *cluster_role(const struct cluster *c, uint32_t place)
{
    for (uint32_t i = 0; i < c->groups_n; i++) {
        if ((c->groups[i].voters >> place & 1) == 0 && (c->groups[i].learners >> place & 1) != 0) {
            return (cluster_voters(c) >> place & 1) != 0 ? "voter" : "learner";
        }
    }
    return (cluster_voters(c) >> place & 1) != 0 ? "voter" : "spare";
}

#endif
