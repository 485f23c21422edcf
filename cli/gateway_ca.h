// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_GATEWAY_CA_H
#define CLI_GATEWAY_CA_H

/*
 * Chooses and writes the CA file that `avocado gateway` hands out.
 *
 * Only the CA for Redis clients excludes replicas and clients (ADR 6), so that is the default. Some
 * applications accept only the cluster's CA, so a file that has it is replaced only on request.
 */

#include "admin/cas_link.h"

#include <limits.h>

#define GATEWAY_CA_CHOICES "auto|redis|cluster"
enum gateway_ca_choice { GATEWAY_CA_AUTO, GATEWAY_CA_REDIS, GATEWAY_CA_CLUSTER };

struct gateway_ca_options {
    const char *out; /* NULL: the file of the cluster's CA, or one beside it */
    enum gateway_ca_choice choice;
};

struct gateway_ca {
    char path[PATH_MAX]; /* absolute */
    bool is_redis_ca;
};

/* `cluster_ca` is the file by which `cas` is verified. USAGE, IO; otherwise as redis_ca_fetch. */
enum err gateway_ca_provide(const struct cas_link *cas, const char *cluster_ca,
                            const struct gateway_ca_options *o, struct gateway_ca *ret,
                            struct explain *why);

#endif
