// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_LOCAL_UP_GATEWAY_H
#define ADMIN_SUPERVISOR_LOCAL_UP_GATEWAY_H

/* The gateway of `avocado up`: the command starts it, and the supervisor keeps it running. */

#include "admin/supervisor/supervision.h"

/* In the cluster's folder, if the gateway runs in an enclave. */
#define UP_GATEWAY_PASSWORD "gateway.password"

struct up_gateway {
    const char *wish;    /* --redis: a port, "any", "no" or NULL */
    uint16_t port;       /* at which it listens; 0: there is none */
    struct explain note; /* why there is none although one was wanted */
};

/* Before anything is started in the folder at `path`. USAGE; UNAVAILABLE: the port is taken. */
RESULT up_gateway_check(struct up_gateway *g, const char *path, struct explain *why);
/* Starts, moves or stops the gateway of a running cluster. False if that failed and was asked for:
 * a gateway that nobody asked for must not fail the scripts that were written before it. */
bool up_gateway_arrange(struct up_gateway *g, int dir);

/* Starts a gateway again that has ended without being stopped. */
enum err gateway_duty(struct supervision *v, void *unused, struct explain *why);
/* Has the gateway end, so that the next supervisor starts its own release's. */
void gateway_exchange(int dir);

#endif
