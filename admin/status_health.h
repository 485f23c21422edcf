// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_STATUS_HEALTH_H
#define ADMIN_STATUS_HEALTH_H

/* The cluster as its CAS sees it: the answer of /v1/health (CAS-64). */

#include "admin/owner.h"
#include "client/profile.h"

/* NULL: the profile names no CAS, or it does not answer. */
json_t *status_health_ask(const struct profile *p, uint32_t timeout_ms);
/* For a machine that has no client's certificate. Returns the exit code. */
int status_health_show(const struct cli *c, json_t *health);
/* The state with its advice, and the machines that are no members. Also of /v1/members. */
void status_health_print(const json_t *health);
bool status_health_serves(const json_t *health);
/* Asks the CAS that the options name, and shows its answer. Returns the exit code. */
int status_health_for_owner(const struct cli *c, const struct owner *o);
/* One line on the members' TEEs. */
void status_health_protection(const json_t *health, bool a_node_says_software);

/* What the loss of each zone would stop; nothing if no member has a zone. */
void status_health_zones(const json_t *health);
/* Copies the same into the JSON of a status. */
void status_health_zones_json(const json_t *health, json_t *to);

#endif
