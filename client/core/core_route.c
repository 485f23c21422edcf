// SPDX-License-Identifier: Apache-2.0
/* Whom a client can ask, and whom it asks first (CLI-6, CLI-19). The order is about speed, never
 * about what is true. */
#include "client/core/core_internal.h"
#include "common/slots.h"

enum {
    /* Every 64th quorum read is not relayed, so that the replicas are timed. */
    LOOK_PROBE = 64,
    /* A relay pays from these crowds on. Beside writes it adds no datagram of its own. */
    RELAY_CROWD = 2 * LOOK_CROWD_ONE,
    RELAY_CROWD_BESIDE_WRITES = LOOK_CROWD_ONE + LOOK_CROWD_ONE / 4,
    /* A larger look pays for its own datagrams, and would only wait for a second round trip. */
    RELAY_KEYS_MAX = 32,
    LONG_EJECTION_NS = 500000000,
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

/* RMW-20: of three voters, the one before a slow one has lost its partner, and needs a round more.
 * A short ejection is not worth parting from the coordinator that other clients ask. */
static NOINLINE void avoid_slow_partner(const struct core *c, struct op *o)
{
    const uint32_t places = c->map.at[o->group], slow = places & c->speed.outliers.ejected;
    const struct ejection *e;
    uint32_t later;

    if (__builtin_popcount(places) != 3 || __builtin_popcount(slow) != 1) {
        return;
    }
    e = &c->speed.ejections[__builtin_ctz(slow)];
    later = places & ~(2 * slow - 1);
    if (e->length_ns >= LONG_EJECTION_NS && e->until_ns > c->now_ns) {
        o->start = nth_place(later != 0 ? later : places, 0);
    }
}

void core_route(const struct core *c, struct op *o)
{
    if (client_op_is_batch(o->op)) {                             /* It has named its part. */
        o->start = o->op == CLIENT_VIEW ? (uint8_t)o->expect_len /* core_request.place */
                                        : core_first_place(c, o->shard, o->group);
    } else if (c->config.shards_n > 1 || c->map.groups_n > 1 ||
               (o->op == CLIENT_RMW && c->spill && !c->has_homes)) {
        route_by_slot(c, o);
    } else { /* With a single part no key needs hashing. */
        o->shard = o->group = 0;
        o->start = o->op == CLIENT_RMW && c->has_homes ? c->homes[0] : core_first_place(c, 0, 0);
    }
    if (c->speed.outliers.ejected != 0 && (o->op == CLIENT_RMW || c->has_homes) &&
        !client_op_is_batch(o->op)) {
        avoid_slow_partner(c, o);
    }
}

static bool can_be_asked(const struct core *c, uint32_t place, uint32_t shard)
{
    const struct session *s = core_session(c, place, shard);

    return s->up && !s->leaving && core_has_room(s);
}

uint32_t core_look_choose(struct core *c, uint32_t shard, uint32_t group,
                          uint8_t to[static LOOK_CALLS_MAX])
{
    uint32_t below = (UINT32_C(1) << core_first_place(c, shard, group)) - 1;
    uint32_t voters_n = 0, need, n = 0, can = 0, slow;

    for (uint32_t left = c->map.at[group]; left != 0; left &= left - 1) {
        uint32_t place = (uint32_t)__builtin_ctz(left);

        voters_n++;
        can |= can_be_asked(c, place, shard) ? UINT32_C(1) << place : 0;
    }
    need = voters_n / 2 + 1;
    can = c->speed.outliers.ejected == 0 ? can : core_speed_prefer(c, can, need);
    slow = c->speed.outliers.ejected;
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
    /* The replica that relays may not know that its partner is slow. */
    if (!c->has_names || c->looks.begun % LOOK_PROBE == 1 || c->speed.outliers.ejected != 0) {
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

uint32_t core_voters(const struct core *c, uint32_t group)
{
    return c->map.at[group];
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
