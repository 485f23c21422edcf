// SPDX-License-Identifier: Apache-2.0
/* Whom a client can ask, and whom it asks first (CLI-6, CLI-19). The order is about speed, never
 * about what is true. */
#include "client/core/core_internal.h"
#include "common/slots.h"

/* Places are in the order of nodes, as a rule, for every client. */
static uint32_t nth_place(uint32_t set, uint32_t n)
{
    for (; n > 0; n--) {
        set &= set - 1;
    }
    return (uint32_t)__builtin_ctz(set);
}

/* CLI-6. Groups with the same voters get the same replica, so that they share messages. */
void core_choose_first(struct core *c)
{
    for (uint32_t group = 0; group < c->map.groups_n; group++) {
        struct near *near = &c->speed.near[group];
        const uint32_t n = c->spill ? (uint32_t)__builtin_popcount(near->one) : 0;

        near->first = (uint8_t)(n == 0 ? c->start
                                       : nth_place(near->one, (c->start + c->speed.rotations) % n));
    }
}

/* With one group, clients with few requests in flight stay where they are. It takes many of them to
 * saturate a node, and their random starts spread them well enough. */
void core_rotate(struct core *c)
{
    c->speed.rotations += c->map.groups_n > 1 || c->in_flight >= CORE_DEEP;
    c->speed.rotated_at = c->counters.submitted;
    core_choose_first(c);
}

static uint8_t first_place(const struct core *c, uint32_t group)
{
    return c->speed.near[group].first;
}

/* RMW-14: clients that are equally near to the replicas ask the same one. */
static uint8_t hashed_place(const struct core *c, uint32_t group, uint32_t slot, uint32_t among)
{
    const uint32_t places = c->map.at[group];

    return places == 0
               ? 0
               : core_next_place(
                     among,
                     nth_place(places, slot_run(slot, (uint32_t)__builtin_popcount(places))));
}

/* CLI-35. A write that rests on an earlier read gains nothing by meeting its rivals: it fails if
 * one of them is first, and the detour makes that more likely. */
static bool may_meet(const struct op *o)
{
    return o->rmw != CLIENT_RMW_TXN && o->terms.when != CLIENT_IF_VERSION &&
           o->terms.when != CLIENT_IF_ABSENT;
}

static NOINLINE void route_by_slot(struct core *c, struct op *o)
{
    const struct bytes key = {o->block, o->key_len};
    const struct partitioning parts = core_partitioning(c);
    const uint32_t slot = slot_of(&parts.rule, key);
    const struct near *near;
    uint32_t places;

    o->shard = slot_run(parts.rule.shards_by_key ? shard_slot_of(&parts.rule, key) : slot,
                        c->config.shards_n);
    o->group = (uint8_t)slot_run(slot, c->map.groups_n);
    o->start = first_place(c, o->group);
    places = c->map.at[o->group];
    if (o->op != CLIENT_RMW || !c->spill || places == 0 || o->rmw == CLIENT_RMW_COMMIT) {
        return;
    }
    near = &c->speed.near[o->group]; /* If its majority is within the slack, no voter is far. */
    if ((near->majority_ns > ROUND_TRIP_SLACK_NS || c->is_durable) && may_meet(o)) {
        o->key_hash = (uint32_t)siphash(c->config.cluster, key);
        o->is_contended = core_is_contended(c, o);
    }
    o->start =
        hashed_place(c, o->group, slot,
                     core_meets_rivals(c, o) ? near->majority & ~near->slow_disks : near->one);
}

void core_route(struct core *c, struct op *o)
{
    if (client_op_is_batch(o->op)) {                                 /* It has named its part. */
        o->start = core_op_has_place(o->op) ? (uint8_t)o->expect_len /* core_request.place */
                                            : first_place(c, o->group);
    } else if (c->config.shards_n > 1 || c->map.groups_n > 1 || (o->op == CLIENT_RMW && c->spill)) {
        route_by_slot(c, o);
    } else { /* With a single part no key needs hashing. */
        o->shard = o->group = 0;
        o->start = first_place(c, 0);
    }
}

/*
 * CLI-6: which coordinator is asked next: one that stands and is not in `avoid`, from the preferred
 * one on. With no preference of the user's, far and ejected ones come last, and one with a free
 * slot goes before one without. False: there is none.
 */
NOINLINE bool core_choose(struct core *c, const struct op *o, uint32_t shard, uint32_t avoid,
                          uint32_t *ret_place)
{
    uint32_t found = UINT32_MAX, last = UINT32_MAX;
    uint32_t below = (UINT32_C(1) << o->start) - 1, left = c->map.at[o->group] & ~avoid;

    if (core_is_bound(o)) {
        left &= UINT32_C(1) << o->start;
    }
    if (c->spill) {
        const uint32_t able = core_places_able(c, shard, o->group) & left;
        const uint32_t best = core_speed_prefer(c, able, 1);
        const bool is_full = o->op != CLIENT_RMW && best != 0 &&
                             !core_has_room(core_session(c, (uint32_t)__builtin_ctz(best), shard));

        left &= ~able | best |
                (is_full || core_meets_rivals(c, o)
                     ? c->speed.near[o->group].majority & ~c->speed.outliers.ejected
                     : 0);
    }
    while (left != 0) { /* from the preferred place on, then from the first */
        uint32_t set = (left & ~below) != 0 ? left & ~below : left;
        uint32_t place = (uint32_t)__builtin_ctz(set);
        const struct session *s = core_session(c, place, shard);

        left &= ~(UINT32_C(1) << place);
        if (!s->up) {
            continue;
        }
        if (s->leaving) {
            last = place;
            continue;
        }
        if (core_has_room(s) || !c->spill || o->op == CLIENT_RMW) {
            *ret_place = place;
            return true;
        }
        found = found == UINT32_MAX ? place : found;
    }
    found = found == UINT32_MAX ? last : found;
    if (found == UINT32_MAX) {
        return false;
    }
    *ret_place = found;
    return true;
}

static bool can_be_asked(const struct core *c, uint32_t place, uint32_t shard)
{
    const struct session *s = core_session(c, place, shard);

    return s->up && !s->leaving && core_has_room(s);
}

/* The first is the coordinator of this client's writes, and the second its partner (ABD-24). */
static uint32_t choose_majority(struct core *c, uint32_t group, uint32_t can,
                                uint8_t to[static LOOK_CALLS_MAX])
{
    const uint32_t from = first_place(c, group), need = core_majority(c, group);
    uint32_t n = 0, slow;

    if (c->speed.outliers.ejected != 0 || c->speed.near[group].majority != c->map.at[group]) {
        can = core_speed_prefer(c, can, need) | (c->spill ? 0 : can & UINT32_C(1) << from);
    }
    slow = c->speed.outliers.ejected | c->speed.near[group].slow_disks;
    while (n < need && n < LOOK_CALLS_MAX && can != 0) {
        to[n] = core_next_place((can & ~slow) != 0 ? can & ~slow : can, from);
        can &= ~(UINT32_C(1) << to[n++]);
    }
    return n == need ? n : 0;
}

uint32_t core_look_choose(struct core *c, uint32_t shard, uint32_t group,
                          uint8_t to[static LOOK_CALLS_MAX])
{
    uint32_t can = 0;

    for (uint32_t left = c->map.at[group]; left != 0; left &= left - 1) {
        const uint32_t place = (uint32_t)__builtin_ctz(left);

        can |= can_be_asked(c, place, shard) ? UINT32_C(1) << place : 0;
    }
    return choose_majority(c, group, can, to);
}

bool core_majority_is_far(const struct core *c, uint32_t group)
{
    const uint32_t one = c->speed.near[group].one;

    return one != 0 && (uint32_t)__builtin_popcount(one) < core_majority(c, group);
}

/* Removes places from a set, unless less than a majority would be left. */
static uint32_t leave_out(const struct core *c, uint32_t group, uint32_t can, uint32_t places)
{
    return (uint32_t)__builtin_popcount(can & ~places) >= core_majority(c, group) ? can & ~places
                                                                                  : can;
}

uint32_t core_choose_majority(struct core *c, uint32_t group, uint32_t avoided)
{
    const uint32_t need = core_majority(c, group);
    uint32_t can = leave_out(c, group, c->map.at[group] & core_places_up(c), avoided), chosen = 0;

    if ((uint32_t)__builtin_popcount(can) < need) {
        return 0;
    }
    can = core_speed_prefer(c, can, need);
    for (uint32_t n = 0; n < need; n++) {
        chosen |= UINT32_C(1) << core_next_place(can & ~chosen, first_place(c, group));
    }
    return chosen;
}

uint32_t core_check_choose(struct core *c, const struct look_route *route, uint32_t avoided,
                           uint8_t to[static LOOK_CALLS_MAX])
{
    const uint32_t home = first_place(c, route->group);
    uint32_t can = 0;

    for (uint32_t left = core_places_able(c, route->shard, route->group); left != 0;
         left &= left - 1) {
        const struct session *s = core_session(c, (uint32_t)__builtin_ctz(left), route->shard);

        can |= core_has_room(s) || s->limit < s->slots ? left & ~(left - 1) : 0;
    }
    /* A late replica may only have waited for a commit that a stalled disk has held up (CLI-45). */
    can = leave_out(c, route->group, leave_out(c, route->group, can, core_stalled(c)), avoided);
    if (route->may_be_near && ((can & ~c->speed.outliers.ejected) >> home & 1) != 0) {
        to[0] = (uint8_t)home;
        return 1;
    }
    return choose_majority(c, route->group, can, to);
}

/* It asks the coordinator of this client's conditional writes of the key, which holds each of them
 * before it answers. Where a majority is about as near, a quorum read costs no more time. */
bool core_route_near(struct core *c, struct op *o)
{
    if (!c->spill || !core_majority_is_far(c, o->group)) {
        return false;
    }
    const uint64_t hash = siphash(c->config.cluster, (struct bytes){o->block, o->key_len});
    const uint8_t place =
        hashed_place(c, o->group, (uint32_t)hash % SLOTS_N, c->speed.near[o->group].one);

    if (!can_be_asked(c, place, o->shard) || (c->speed.outliers.ejected >> place & 1) != 0) {
        return false;
    }
    o->start = place;
    return true;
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

uint64_t core_sessions_mark(const struct core *c, uint32_t place)
{
    uint64_t mark = 0;

    for (uint32_t shard = 0; place < c->config.nodes_n && shard < c->config.shards_n; shard++) {
        const struct session *s = core_session(c, place, shard);

        if (!s->open) {
            return 0;
        }
        mark = s->number > mark ? s->number : mark;
    }
    return mark;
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
