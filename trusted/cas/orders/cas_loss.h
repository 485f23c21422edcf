// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_ORDERS_CAS_LOSS_H
#define TRUSTED_CAS_ORDERS_CAS_LOSS_H

/* Keeps the owner from giving up memory or disks that still exist (DUR-40). */

#include "trusted/membership/register.h"

#include <jansson.h>

struct cas;

/* Groups whose majority is lost, and which no disks can bring back. */
uint32_t cas_loss_groups(struct cas *c);
/* As register_health and register_explain, which know nothing of disks. */
enum register_health cas_loss_health(struct cas *c);
void cas_loss_explain(struct cas *c, struct explain *ret);

/* POLICY if the node's disk is needed for a return, and the owner has not declared it gone. */
enum err cas_loss_check_node(struct cas *c, uint32_t node, struct explain *why);
/* The same for all nodes. */
enum err cas_loss_check(struct cas *c, struct explain *why);
/* POLICY if other members still reach this one, which is silent only towards the CAS. */
enum err cas_loss_check_reached(struct cas *c, const struct cluster_member *m, struct explain *why);

/* What is kept and what is given up by `next`, in which the loss is accepted. */
json_t *cas_loss_json(struct cas *c, const struct config_register *next);

#endif
