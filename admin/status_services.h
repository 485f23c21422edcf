// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_STATUS_SERVICES_H
#define ADMIN_STATUS_SERVICES_H

/* CAS and LAS of a cluster on this machine, as `avocado status` shows them. */

#include "admin/cas_link.h"
#include "admin/supervisor/node_process.h"

struct status_services {
    bool has_las; /* Enclaves bring evidence of their own. */
    bool known;   /* there is a folder to ask in */
    char address[CAS_ADDRESS_MAX];
    struct node_process cas, las; /* without a handle */
    json_t *health;               /* of the CAS; NULL: it does not answer, */
    struct explain why;           /* because of this */
};

/* Asks the CAS, for so long. */
void status_services_ask(int dir, uint32_t timeout_ms, struct status_services *ret);
void status_services_free(struct status_services *s);
/* Two lines, and a third while somebody has to wait for the CAS. `serves`: some node answers. */
void status_services_print(const struct status_services *s, bool serves);
/* For Prometheus; nothing if the CAS does not answer. */
void status_services_metrics(const json_t *health);
/* A line if the CAS's health, which may be NULL, tells of an emergency. */
void status_services_emergency(const json_t *health);
/* The days left of the vendors' statements, and what hinders their renewal. ATT-54 */
void status_services_collateral(const json_t *health);
/* Adds "cas" and "las". */
void status_services_json(const struct status_services *s, json_t *to);

#endif
