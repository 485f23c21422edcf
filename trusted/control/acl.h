// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONTROL_ACL_H
#define TRUSTED_CONTROL_ACL_H

/*
 * ACL-7: the access list of the CAS, as nodes and gateways hold it. It overrides the rules in
 * certificates that were issued up to its version, so that a change needs no renewal.
 */

#include "trusted/control/identity.h"

struct acl_entry {
    char name[NAME_MAX_LEN + 1];
    uint64_t since; /* Certificates of an earlier version have been replaced. */
    bool is_revoked, is_gateway;
    const struct access *rules; /* into acl.rules; NULL: those of the certificate */
};

struct acl {
    uint64_t version;
    struct acl_floor floor; /* ACL-16 */
    bool is_floor_rising;   /* The CAS is waiting for gateways before it raises the floor. */
    bool is_closed;         /* A name without an entry is refused. */
    struct access_log_settings log; /* Only gateways get them. */
    size_t entries_n;
    struct acl_entry *entries; /* heap, in the order of strcmp */
    struct access *rules;      /* heap */
};

void acl_free(struct acl *l); /* NULL is allowed */
/* NULL: there is none. */
const struct acl_entry *acl_find(const struct acl *l, const char *name);

/* NULL if the holder of this certificate is admitted, with the rules in *ret; else the reason, to
 * be told to the client. Without a list (NULL) every certificate stands as it is. */
const char *acl_judge(const struct acl *l, const struct identity_name *client, struct access *ret);
/* LOG-2: for a client that is admitted. `runs_gateway`: the connection has said that it does. */
enum log_access acl_log_access(const struct acl *l, const struct identity_name *client,
                               bool runs_gateway);

#endif
