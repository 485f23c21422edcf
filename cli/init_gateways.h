// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_INIT_GATEWAYS_H
#define CLI_INIT_GATEWAYS_H

/* `avocado init --gateways`. The supervisor applies the settings once the new CAS runs. */

#include "admin/accept.h"
#include "admin/supervisor/machine/machine.h"

struct init_gateways {
    bool is_on;
    uint64_t port;
    const char *names, *password_file, *accept;
    /* Results of the check: */
    json_t *settings; /* for machine.json; the caller frees it */
    char password[PASSWORD_MAX + 1];
};

#define INIT_GATEWAYS_OPTIONS(g)                                                                   \
    FLAG_OPTION("gateways", &(g)->is_on,                                                           \
                "run a gateway for Redis clients, with TLS, on each machine that joins"),          \
        TEXT_OPTION("gateway-names", "LIST", &(g)->names,                                          \
                    "DNS names or load balancer addresses at which clients reach the gateways"),   \
        {"gateway-port", "P", "the Redis port (default 6379)", OPTION_NUMBER, &(g)->port, 1,       \
         UINT16_MAX,     NULL},                                                                    \
        TEXT_OPTION("gateway-password-file", "FILE", &(g)->password_file,                          \
                    "password of the user 'default' (default: random)"),                           \
        TEXT_OPTION("gateway-accept", "HEX|FILE", &(g)->accept,                                    \
                    "like --accept, but for the gateways; required with SGX")

/* Before anything is written. `replicas` is what --accept says. USAGE, IO */
enum err init_gateways_check(struct init_gateways *g, const struct accepted *replicas,
                             struct explain *why);
enum err init_gateways_store(const struct init_gateways *g, struct machine *m, struct explain *why);

#endif
