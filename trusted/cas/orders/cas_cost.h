// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_ORDERS_CAS_COST_H
#define TRUSTED_CAS_ORDERS_CAS_COST_H

/* What a change of the members would cost, and whether the CAS refuses it for that (MEM-40). */

#include "trusted/membership/register.h"

#include <jansson.h>

struct cas;

/* POLICY if the data would not fit after `next`, or too few nodes that answer would hold it. *why
 * has the figures and the remedy. They are only percentages, so anybody may see them. */
enum err cas_cost_check(struct cas *c, const struct config_register *next, struct explain *why);

/* The estimate, for the owner; docs/reference/cas-api.md. If the same order raises the nodes'
 * host memory, `host_memory` is the new limit, and else 0. */
json_t *cas_cost_json(struct cas *c, const struct config_register *next, uint64_t host_memory);

#endif
