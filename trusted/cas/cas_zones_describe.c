// SPDX-License-Identifier: Apache-2.0
/* What the loss of each zone would stop, given who answers now, and what to do about it. CAS-71 */
#include "trusted/cas/cas_zones.h"

#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

#include <stdio.h>
#include <stdlib.h>

/* Sets are of places in the configuration, and of seats. A CAS that is alone has seat 0. */
struct zone {
    const char *name;
    uint32_t nodes, seats;
};

struct survey {
    const struct cas *c;
    uint32_t n;
    struct zone zone[CLUSTER_MAX + CAS_SEATS_MAX], none;
    const char *address[CAS_SEATS_MAX];
    uint32_t counted, voting; /* seats; those of them that answer with their vote */
    bool stops_slots, stops_cas;
};

static struct zone *zone_named(struct survey *s, const char *name)
{
    uint32_t i = 0;

    if (name[0] == '\0') {
        return &s->none;
    }
    while (i < s->n && strcmp(s->zone[i].name, name) != 0) {
        i++;
    }
    s->n += i == s->n;
    s->zone[i].name = name;
    return &s->zone[i];
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct zone *)a)->name, ((const struct zone *)b)->name);
}

static void gather(struct survey *s)
{
    const struct cas *c = s->c;

    for (uint32_t i = 0; cas_vacancies(c) == 0 && i < c->cluster.members_n; i++) {
        zone_named(s, register_zone_of(&c->reg, c->cluster.members[i].node))->nodes |= 1U << i;
    }
    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        const struct cas_seat *seat = &c->seats.at[i];

        if (seat->id.hex[0] != '\0') {
            zone_named(s, cas_zone_of_seat(c, &seat->id))->seats |= 1U << i;
            s->address[i] = seat->address;
            s->voting |= (uint32_t)(seat->counts && cas_id_is(&seat->voter, &c->present[i])) << i;
        }
    }
    s->counted = cas_seats_counted(&c->seats);
    if (s->counted == 0) {
        zone_named(s, cas_zone_of_seat(c, &c->self.seat))->seats = s->counted = s->voting = 1;
        s->address[0] = c->self.address;
    }
    qsort(s->zone, s->n, sizeof(s->zone[0]), by_name);
}

static json_t *members_json(const struct survey *s, const struct zone *z)
{
    json_t *nodes = json_array(), *seats = json_array();

    for (uint32_t set = z->nodes; set != 0; set &= set - 1) {
        (void)json_array_append_new(nodes,
                                    json_integer(s->c->cluster.members[__builtin_ctz(set)].node));
    }
    for (uint32_t set = z->seats; set != 0; set &= set - 1) {
        (void)json_array_append_new(seats, json_string(s->address[__builtin_ctz(set)]));
    }
    return json_pack("{s:o,s:o}", "nodes", nodes, "cas_members", seats);
}

static json_t *zone_json(struct survey *s, const struct zone *z, uint32_t live)
{
    uint32_t slots = cas_vacancies(s->c) > 0
                         ? 0
                         : register_slots_unserved(&s->c->reg, live & ~z->nodes) -
                               register_slots_unserved(&s->c->reg, live);
    bool stops_cas =
        2 * __builtin_popcount(s->voting & ~z->seats) <= __builtin_popcount(s->counted);
    json_t *o = members_json(s, z);

    s->stops_slots |= slots != 0;
    s->stops_cas |= stops_cas;
    (void)json_object_update_new(o, json_pack("{s:s,s:i,s:b}", "zone", z->name, "slots_at_risk",
                                              (int)slots, "cas_at_risk", stops_cas));
    return o;
}

static const char *advise_on_nodes(const struct survey *s, uint32_t live)
{
    const struct cas *c = s->c;
    int zones = __builtin_popcount(s->none.nodes);

    for (uint32_t i = 0; i < s->n; i++) {
        zones += s->zone[i].nodes != 0;
    }
    if (c->reg.replication_factor == 1) {
        return "each key has one replica; raise that with 'avocado member factor 3'";
    }
    if ((cluster_voters(&c->cluster) & ~live) != 0) {
        return "a voting node is silent, so its keys depend on the other zones; bring it back";
    }
    if (zones < 3) {
        return "the nodes are in fewer than three zones, so one of them holds a majority of each "
               "key; join a node in another zone";
    }
    if (register_health(&c->reg) != REGISTER_HEALTH_WHOLE) {
        return "replicas are moving; wait for 'avocado member list' to show no change";
    }
    return "the smaller zones have too few nodes for this replication factor; join nodes there, or "
           "lower it with 'avocado member factor'";
}

static json_t *advise(const struct survey *s, uint32_t live)
{
    json_t *lines = json_array();

    if (s->stops_slots) {
        (void)json_array_append_new(lines, json_string(advise_on_nodes(s, live)));
    }
    if (s->stops_cas) {
        (void)json_array_append_new(
            lines, json_string(s->voting != s->counted
                                   ? "a voting member of the CAS is silent; bring it back"
                                   : "the CAS needs members in three zones; add them with 'avocado "
                                     "join --cas --zone NAME'"));
    }
    if ((s->none.nodes | s->none.seats) != 0) {
        (void)json_array_append_new(
            lines, json_string("a member without a zone is taken to fail by itself; name its zone "
                               "with 'avocado member zone MEMBER=ZONE'"));
    }
    return lines;
}

void cas_zones_describe(const struct cas *c, const struct reach *r, json_t *to)
{
    struct survey s = {.c = c};
    json_t *zones = json_array();

    gather(&s);
    for (uint32_t i = 0; i < s.n; i++) {
        (void)json_array_append_new(zones, zone_json(&s, &s.zone[i], r->live));
    }
    (void)json_object_set_new(to, "zones", zones);
    if (s.n != 0) {
        (void)json_object_set_new(to, "without_zone", members_json(&s, &s.none));
        (void)json_object_set_new(to, "zone_advice", advise(&s, r->live));
    }
}
