// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_CA_H
#define ADMIN_REDIS_CA_H

/* Hands out the CA file for Redis clients, under which only gateways are valid (GW-52). */

#include "admin/cas_link.h"
#include "client/identity/renew.h" /* REDIS_CA_FILE */

/* Fetches it from the CAS and writes it to `path` below `dir`. The link needs no key.
 * POLICY: the cluster is below level 4 and has none yet. IO; otherwise as cas_call. */
RESULT redis_ca_fetch(const struct cas_link *cas, int dir, const char *path, struct explain *why);

#endif
