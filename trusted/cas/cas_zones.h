// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_ZONES_H
#define TRUSTED_CAS_CAS_ZONES_H

/*
 * Availability zones (CAS-71): who may name them, and what the loss of each would stop. The zones
 * of nodes are in the register. Those of the CAS's members are the row meta/zones, by the ids of
 * their seats, because a CAS that is alone has no row of seats.
 */

#include "trusted/cas/group/cas_seats.h"
#include "trusted/config/condition.h"
#include "trusted/membership/register.h"

struct cas;
struct cas_batch;
struct cas_turn;

/* "": it has none. */
const char *cas_zone_of_seat(const struct cas *c, const struct cas_id *seat);
struct placement_zones cas_seat_zones(const struct cas *c);

/* Takes the "zone" of a request, if it has one, for a node that is added or enrolls. A node that is
 * new to the cluster does not inherit the zone of a former one of its number. USAGE */
enum err cas_zones_take_node(const struct cas *c, struct config_register *next, uint32_t node,
                             const json_t *request, struct explain *why);
/* The same for a new seat. Returns the next value of c->seat_zones, which is also put into `b`;
 * NULL: it stays. */
json_t *cas_zones_take_seat(const struct cas *c, const struct cas_id *seat, const json_t *request,
                            struct cas_batch *b);

/* The owner's order "zone". False: the answer is given. */
bool cas_zones_order(struct cas_turn *t);
/* What that order would make of the register. USAGE, POLICY */
enum err cas_zones_preview(const struct cas *c, json_t *zones, struct config_register *ret,
                           struct explain *why);
/* A machine names its own zone. */
void cas_on_zone(struct cas_turn *t);

/* cas_zones_describe.c */
void cas_zones_describe(const struct cas *c, const struct reach *r, json_t *to);

#endif
