// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_ACL_FLOOR_H
#define COMMON_ACL_FLOOR_H

/* The oldest versions of the access list with which replicas still serve a gateway (ACL-16). The
 * same pair describes what one gateway has. */

#include <stdbool.h>
#include <stdint.h>

enum {
    ACL_GATEWAY_NAME_LEN = 79,
    ACL_LAGGING_MAX = 8, /* refused gateways that a replica names */
};

/* Versions are about the time in milliseconds. The bound keeps them exact in JSON. */
static const uint64_t ACL_VERSION_MAX = UINT64_C(1) << 53;

struct acl_floor {
    uint64_t list;        /* the list that a gateway enforces */
    uint64_t certificate; /* the list with which an attested gateway got its certificate */
};

/* What a replica tells the CAS about the gateways that connect to it. */
struct acl_gateways {
    uint64_t version;        /* of the replica's own list at that time */
    struct acl_floor floor;  /* in force at the replica */
    struct acl_floor oldest; /* of those connected; ACL_VERSION_MAX without any */
    char lagging[ACL_LAGGING_MAX][ACL_GATEWAY_NAME_LEN + 1]; /* refused lately; may be empty */
};

static inline bool acl_floor_reaches(struct acl_floor have, struct acl_floor needed)
{
    return have.list >= needed.list && have.certificate >= needed.certificate;
}

static inline struct acl_floor acl_floor_max(struct acl_floor a, struct acl_floor b)
{
    return (struct acl_floor){a.list > b.list ? a.list : b.list,
                              a.certificate > b.certificate ? a.certificate : b.certificate};
}

#endif
