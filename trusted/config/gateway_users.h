// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONFIG_GATEWAY_USERS_H
#define TRUSTED_CONFIG_GATEWAY_USERS_H

/* The users of a gateway, from its file or from the policy's block `gateway` (GW-13, GW-16). */

#include "trusted/config/cluster.h"
#include "trusted/config/gateway_habits.h"

enum {
    GATEWAY_USERS_MAX = 32,
    GATEWAY_HOSTS_MAX = 16,
    GATEWAY_HOST_LEN = 253,
    GATEWAY_HASH_LEN = 127,
    GATEWAY_PATH_LEN = 511,
    GATEWAY_TEXT_MAX = 32 << 10,
};

#define GATEWAY_UID_NONE UINT32_MAX
#define GATEWAY_UID_OWN (UINT32_MAX - 1) /* whichever the gateway runs as */

struct gateway_user {
    char name[NAME_MAX_LEN + 1];
    /* As whom it acts at the replicas: the path of a client.yaml, in a policy a client's name. */
    char client[GATEWAY_PATH_LEN + 1];
    char password_hash[GATEWAY_HASH_LEN + 1]; /* empty: no password logs it in */
    uint32_t uid; /* local connections of this Unix user are logged in */
    struct gateway_habits habits;
};

struct gateway_users {
    uint32_t users_n, hosts_n;
    struct gateway_user users[GATEWAY_USERS_MAX];
    char hosts[GATEWAY_HOSTS_MAX][GATEWAY_HOST_LEN + 1]; /* in a policy: what the CAS certifies */
    /* In a policy, GW-50: */
    uint32_t port;              /* at which each node's machine runs a gateway; 0: none does */
    bool certificates_optional; /* A password is enough to log in. */
};

enum gateway_source { GATEWAY_FROM_FILE, GATEWAY_FROM_POLICY };

/* MALFORMED; *why names line, key, what was found and what is permitted. */
enum err gateway_users_parse(const char *text, size_t n, enum gateway_source source,
                             struct gateway_users *ret, struct explain *why);
bool gateway_is_password_hash(const char *text);
bool gateway_user_equal(const struct gateway_user *a, const struct gateway_user *b);

#endif
