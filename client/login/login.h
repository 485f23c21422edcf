// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_LOGIN_LOGIN_H
#define CLIENT_LOGIN_LOGIN_H

/* A client's key, certificate and client.yaml for an invite: avo_login and `avocado login`. */

#include "client/identity/renew.h"
#include "client/login/cas_proof.h"
#include "client/login/invite.h"

struct login {
    const char *path, *cas;
    const char *client;          /* NULL: that of the invite, or the one that is logged in */
    const struct invite *invite; /* may be NULL where there is a proof */
    struct cas_proof *proof;     /* with its policy; NULL: the invite alone proves the CAS */
    uint32_t timeout_ms;         /* of each request; 0: the default */
    bool renews_if_for_servers;  /* a login that works, if a server could use its certificate */
    char name[NAME_MAX_LEN + 1]; /* is set on success */
    bool was_there;              /* likewise: a login that works was kept, and no invite was used */
};

/* AUTH, POLICY, UNAVAILABLE, USAGE, IO */
enum err login_run(struct login *l, struct explain *why);

#endif
