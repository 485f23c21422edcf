// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_ZONES_ZONES_H
#define SIM_ZONES_ZONES_H

/* Availability zones at level replica: fixed delays that come on top of those that are drawn for
 * each datagram. All zero: there are none. */

#include "common/limits.h"
#include "common/prng.h"

enum { ZONES_MAX = NODES_MAX, ZONE_OUTSIDE = ZONES_MAX, ZONES_CLIENTS_MAX = 32 };

struct zones {
    uint64_t one_way_ns[ZONES_MAX + 1][ZONES_MAX + 1];
    uint64_t late_ns[NODES_MAX]; /* All that a slow host sends leaves so much later. */
    uint8_t of_host[NODES_MAX];
    uint8_t of_client[ZONES_CLIENTS_MAX]; /* by endpoint, from FIRST_CLIENT on */
    uint8_t cut_zone; /* No datagram enters or leaves it until `cut_until_ns`. */
    uint64_t cut_until_ns;
};

struct run;
struct swarm;

/* Hosts take turns among `zones_n` zones. All zones, and the outside, are `rtt_ns` apart. Clients
 * are outside. */
void zones_init(struct zones *z, uint8_t zones_n, uint64_t rtt_ns);
/* Moves one zone so far from all others. */
void zones_set_far(struct zones *z, uint8_t zone, uint64_t rtt_ns);
/* Draws zones with unequal delays, and lengthens the clients' timeouts to match. */
void zones_draw(struct swarm *s, struct prng *p);
/* Between two endpoints. */
uint64_t zones_delay_ns(const struct run *r, uint8_t from, uint8_t to);
/* Whether exactly one of two endpoints is in a zone that is cut off at present. */
bool zones_separate(const struct run *r, uint8_t from, uint8_t to);

#endif
