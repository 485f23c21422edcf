// SPDX-License-Identifier: Apache-2.0
#include "sim/zones/zones.h"

#include "sim/pick.h"
#include "sim/replicas.h"

static const uint64_t ms = UINT64_C(1000000);

_Static_assert(ENDS_MAX - FIRST_CLIENT <= ZONES_CLIENTS_MAX, "every client has a zone");

void zones_init(struct zones *z, uint8_t zones_n, uint64_t rtt_ns)
{
    *z = (struct zones){0};
    for (unsigned zone = 0; zone <= ZONE_OUTSIDE; zone++) {
        zones_set_far(z, (uint8_t)zone, rtt_ns);
    }
    for (unsigned host = 0; host < NODES_MAX; host++) {
        z->of_host[host] = (uint8_t)(host % zones_n);
    }
    memset(z->of_client, ZONE_OUTSIDE, sizeof(z->of_client));
}

void zones_set_far(struct zones *z, uint8_t zone, uint64_t rtt_ns)
{
    for (unsigned other = 0; other <= ZONE_OUTSIDE; other++) {
        z->one_way_ns[zone][other] = z->one_way_ns[other][zone] = other == zone ? 0 : rtt_ns / 2;
    }
}

void zones_draw(struct swarm *s, struct prng *p)
{
    enum { TRIPS = 8 }; /* that a timeout leaves room for */
    const uint8_t zones_n = (uint8_t)PICK(p, 2, 3, 3, 3, 5);
    const uint64_t rtt_ns = PICK(p, 1 * ms, 2 * ms, 10 * ms, 30 * ms);
    const uint64_t far_ns = rtt_ns + PICK(p, 0, 5 * ms, 20 * ms, 70 * ms);
    struct zones *z = &s->zones;

    zones_init(z, zones_n, rtt_ns);
    if (prng_chance(p, 2, 3)) {
        zones_set_far(z, (uint8_t)prng_below(p, zones_n), far_ns);
    } else {
        z->late_ns[prng_below(p, s->hosts_n)] = far_ns - rtt_ns;
    }
    for (unsigned i = 0; i < ZONES_CLIENTS_MAX; i++) {
        z->of_client[i] = prng_chance(p, 1, 3) ? ZONE_OUTSIDE : (uint8_t)prng_below(p, zones_n);
    }
    s->timeout_ms_min += (uint32_t)(TRIPS * rtt_ns / ms);
    s->timeout_ms_max += (uint32_t)(TRIPS * far_ns / ms);
}

static uint8_t zone_of(const struct run *r, uint8_t end)
{
    const struct zones *z = &r->swarm.zones;

    return is_process(end) ? z->of_host[replicas_of(r)->host_of[end]]
                           : z->of_client[end - FIRST_CLIENT];
}

uint64_t zones_delay_ns(const struct run *r, uint8_t from, uint8_t to)
{
    const struct zones *z = &r->swarm.zones;

    return z->one_way_ns[zone_of(r, from)][zone_of(r, to)] +
           (is_process(from) ? z->late_ns[replicas_of(r)->host_of[from]] : 0);
}

bool zones_separate(const struct run *r, uint8_t from, uint8_t to)
{
    const struct zones *z = &r->swarm.zones;

    return r->world.now_ns < z->cut_until_ns &&
           (zone_of(r, from) == z->cut_zone) != (zone_of(r, to) == z->cut_zone);
}
