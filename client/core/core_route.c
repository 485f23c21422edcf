// SPDX-License-Identifier: Apache-2.0
/* Whom a client can ask, and whom it asks first (CLI-6, CLI-19). The order is about speed, never
 * about what is true. */
#include "client/core/core_internal.h"
#include "common/slots.h"

enum {
    /* Every 64th quorum read also asks the slow replicas, to notice when they have recovered. */
    LOOK_PROBE = 64,
    /* A relay pays from these crowds on. Beside writes it adds no datagram of its own. */
    RELAY_CROWD = 2 * LOOK_CROWD_ONE,
    RELAY_CROWD_BESIDE_WRITES = LOOK_CROWD_ONE + LOOK_CROWD_ONE / 4,
    /* A larger look pays for its own datagrams, and would only wait for a second round trip. */
    RELAY_KEYS_MAX = 32,
    /* On one machine the busiest replica answers last, and leaving it only adds datagrams. */
    HOME_SWIFT_NS = 3000000,
};

/* Places are in the order of nodes, as a rule, for every client. */
static uint8_t nth_place(uint32_t set, uint32_t n)
{
    for (; n > 0; n--) {
        set &= set - 1;
    }
    return set == 0 ? 0 : (uint8_t)__builtin_ctz(set);
}

/* `avocado up` gives the third of three nodes on two processors that of its partner, the first. As
 * a coordinator it would keep one processor busy and the other waiting. */
static void avoid_shared_processor(struct core *c)
{
    const uint32_t places = c->map.at[0];

    if (c->config.processors == 2 && c->config.shards_n == 1 && c->map.groups_n == 1 &&
        __builtin_popcount(places) == 3 && c->start == nth_place(places, 2)) {
        c->start = nth_place(places, (uint32_t)prng_below(&c->prng, 2));
    }
}

/* They begin at the second node, which has a processor to itself where three nodes share two. */
void core_find_homes(struct core *c)
{
    c->has_homes = c->spill && c->map.is_one_machine;
    if (c->has_homes) {
        avoid_shared_processor(c);
    }
    for (uint32_t part = 0, shard, group; part < core_parts(c); part++) {
        if (core_part(c, part, &shard, &group) && c->map.at[group] != 0) {
            c->homes[part] = nth_place(c->map.at[group],
                                       (part + 1) % (uint32_t)__builtin_popcount(c->map.at[group]));
        }
    }
}

static NOINLINE void route_by_slot(const struct core *c, struct op *o)
{
    uint32_t slot = slot_of(c->config.cluster, (struct bytes){o->block, o->key_len}), places;

    o->shard = slot_run(slot, c->config.shards_n);
    o->group = (uint8_t)slot_run(slot, c->map.groups_n);
    o->start = core_first_place(c, o->shard, o->group);
    places = c->map.at[o->group];
    if (o->op == CLIENT_RMW && c->spill &&
        places != 0) { /* RMW-14: all clients ask the same one. */
        o->start = c->has_homes
                       ? c->homes[o->shard + o->group]
                       : nth_place(places, slot_run(slot, (uint32_t)__builtin_popcount(places)));
    }
}

void core_route(const struct core *c, struct op *o)
{
    if (client_op_is_batch(o->op)) { /* It has named its part. */
        o->start = core_first_place(c, o->shard, o->group);
    } else if (c->config.shards_n > 1 || c->map.groups_n > 1 ||
               (o->op == CLIENT_RMW && c->spill && !c->has_homes)) {
        route_by_slot(c, o);
    } else { /* With a single part no key needs hashing. */
        o->shard = o->group = 0;
        o->start = o->op == CLIENT_RMW && c->has_homes ? c->homes[0] : core_first_place(c, 0, 0);
    }
}

static bool can_be_asked(const struct core *c, uint32_t place, uint32_t shard)
{
    const struct session *s = core_session(c, place, shard);

    return s->up && !s->leaving && core_has_room(s);
}

uint32_t core_look_choose(const struct core *c, uint32_t shard, uint32_t group,
                          uint8_t to[static LOOK_CALLS_MAX])
{
    const struct looks *k = &c->looks;
    uint32_t all = c->map.at[group], voters_n = 0, need, n = 0;
    uint32_t below = (UINT32_C(1) << core_first_place(c, shard, group)) - 1, slow = 0, can = 0;
    uint64_t best = UINT64_MAX;

    for (uint32_t left = all; left != 0; left &= left - 1) {
        uint32_t place = (uint32_t)__builtin_ctz(left);

        voters_n++;
        can |= can_be_asked(c, place, shard) ? UINT32_C(1) << place : 0;
        best = k->answer_ns[place] < best ? k->answer_ns[place] : best;
    }
    best = c->has_homes && best < HOME_SWIFT_NS ? HOME_SWIFT_NS : best;
    for (uint32_t left = k->begun % LOOK_PROBE == 0 ? 0 : can; left != 0; left &= left - 1) {
        uint32_t place = (uint32_t)__builtin_ctz(left);

        slow |= hedge_is_swift(k->answer_ns[place], best) ? 0 : UINT32_C(1) << place;
    }
    need = voters_n / 2 + 1;
    while (n < need && n < LOOK_CALLS_MAX && can != 0) {
        uint32_t set = (can & ~slow) != 0 ? can & ~slow : can;

        set = (set & ~below) != 0 ? set & ~below : set;
        to[n] = (uint8_t)__builtin_ctz(set);
        can &= ~(UINT32_C(1) << to[n++]);
    }
    return n == need ? n : 0;
}

bool core_look_relays(struct core *c, const struct session *s, uint32_t keys_n)
{
    if (c->looks.direct_n > 0) {
        c->looks.direct_n--;
        return false;
    }
    if (!c->has_names || c->looks.begun % LOOK_PROBE == 1) {
        return false;
    }
    return c->config.always_relays ||
           (s->called_at == c->sent + 1 ? c->has_homes || s->crowd >= RELAY_CROWD_BESIDE_WRITES
                                        : s->crowd >= RELAY_CROWD && keys_n <= RELAY_KEYS_MAX);
}

/* ---- who can be asked at the moment ---- */

uint32_t core_sessions_up(const struct core *c)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < c->config.nodes_n * SHARDS_MAX; i++) {
        n += c->sessions[i].up ? 1 : 0;
    }
    return n;
}

uint32_t core_places_up(const struct core *c)
{
    uint32_t places = 0;

    for (uint32_t place = 0; place < c->config.nodes_n; place++) {
        uint32_t shard = 0;

        while (shard < c->config.shards_n && core_session(c, place, shard)->up) {
            shard++;
        }
        places |= (uint32_t)(shard == c->config.shards_n) << place;
    }
    return places;
}

bool core_is_majority(const struct core *c, uint32_t places)
{
    for (uint32_t group = 0; group < c->map.groups_n; group++) {
        uint32_t voters = c->map.at[group];

        if (2 * __builtin_popcount(voters & places) <= __builtin_popcount(voters)) {
            return false;
        }
    }
    return true;
}
