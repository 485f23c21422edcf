// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_DIRECTORY_H
#define GATEWAY_SERVER_DIRECTORY_H

/*
 * GW-30: the access list of the CAS at a gateway. It overrides the rules of accounts and
 * certificates, and may name users of `avocado client`. Such a user has a guest account while it is
 * logged in, which reaches the replicas under the gateway's own identity.
 */

#include "gateway/server/account.h"

#include <jansson.h>

enum { DIRECTORY_GUESTS_MAX = 128 };

/* The gateway's own identity, as its source of users has it. */
struct own_identity {
    uint8_t cluster[CLUSTER_ID_LEN];
    struct gateway_habits habits;
    /* Sets `path` or `papers`. */
    enum err (*lend)(void *source, struct grant *to, struct explain *why);
    void *source;
};

/* Takes a list as GET /v1/acl gives it; `own` may be NULL if that has no users. With a NULL list
 * all guests leave. False: it is malformed, or there is no memory, and nothing has changed. */
bool directory_take(struct gateway *g, json_t *list, const struct own_identity *own);
void directory_free(struct directory *d); /* NULL is allowed */

/* ACL-16: has the account's client tell the replicas which list is enforced here. */
void directory_declare(struct account *a);
/* Stops serving anybody if a replica has told this account that the list is too old. */
void directory_check_age(const struct account *a);

/* As acl_judge. */
const char *directory_judge(const struct gateway *g, const struct identity_name *certificate,
                            struct access *ret);
/* "" unless there is such a user with a password. */
const char *directory_hash(const struct gateway *g, struct bytes name);
/* "" unless that user's former password is still valid (ACL-13). */
const char *directory_former_hash(const struct gateway *g, struct bytes name);
/* Denies the account the commands that the list denies its client (ACL-12). */
void directory_apply_denials(struct account *a);
/* Whether as many of its users are logged in as the gateway can serve. */
bool directory_is_full(const struct gateway *g);
/* A timeout that the owner has given to the user's client replaces that of the gateway's source. */
void directory_apply_timeout(struct account *a);
/* Whether the list has a client of this name. */
bool directory_knows(const struct gateway *g, struct bytes name);
/* A new account with the gateway's own identity, for the access log. NULL: there is none now. */
struct account *directory_open_log_account(struct gateway *g);
/* Its open account, which is made if need be. NULL: there is no such user, or no room now. */
struct account *directory_account(struct gateway *g, struct bytes name);
/* The same for a certificate that directory_judge admits. */
struct account *directory_account_of(struct gateway *g, const struct identity_name *certificate);

#endif
