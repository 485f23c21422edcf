// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_CAS_ACL_WORLD_H
#define TESTS_CAS_ACL_WORLD_H

/* The owner's orders about clients, and what a node makes of the access list. */

#include "tests/cas/cas_world.h"
#include "trusted/control/acl.h"

void owner_asks(struct cas_world *w, const char *method, const char *path, json_t *body);
/* An order with an invite, and with one rule unless that is NULL. */
void owner_orders(struct cas_world *w, const char *order, const char *name, const char *rule);
/* The owner brings the next policy, in which `from` stands as `to`. */
void owner_edits(struct cas_world *w, const char *from, const char *to);
/* Logs in with the invite in the last answer, which may fail. */
struct process client_logs_in(struct cas_world *w);
/* As the node gets it. */
struct acl *acl_of(struct cas_world *w, const struct process *node);
bool acl_lets_write(const struct acl *l, const struct process *client, const char *key);

#endif
