// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_COMEBACK_H
#define ADMIN_SUPERVISOR_COMEBACK_H

/* Before a node is ended on purpose: whether this machine could start it again (GROW-12). */

#include "trusted/config/cluster.h"

#include <jansson.h>

/* Every refusal has these words, by which a rolling restart knows that waiting will not help. */
#define COMEBACK_REFUSAL "it could not come back"

struct comeback {
    int dir;              /* the folder of the cluster or machine */
    const char *programs; /* the folder that it would be started from; NULL: unknown */
    uint32_t node;
    uint32_t nodes_n; /* that share this machine's memory */
    bool in_enclave;
    bool shows_software; /* Its evidence is that of software mode, made by our own LAS. */
};

/* `health` is an answer of the CAS, or NULL. POLICY */
enum err comeback_check(const struct comeback *c, const json_t *health, struct explain *why);
/* Makes a refusal of a reason, in place. Returns POLICY. */
enum err comeback_refuse(uint32_t node, struct explain *why);

#endif
