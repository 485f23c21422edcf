// SPDX-License-Identifier: Apache-2.0
/*
 * Chooses the next replica of a path that a commit takes through a majority
 * (STG-51). This is only about speed.
 *
 * The nearest peer is not always the best one. From a zone with one replica all peers are equally
 * far, but only those that have a neighbour complete a path without crossing zones again. So the
 * members tell each other their round trips, and each hop looks ahead to the end of the path.
 */
#include "trusted/abd/core/abd_core.h"

enum { TRIP_UNIT_NS = 16384, TRIP_AVOIDED = UINT16_MAX };

/* Longer than any path, and still safe to add up. */
static const uint64_t NO_PATH_NS = UINT64_C(1) << 40;

bool abd_has_long_paths(const struct abd *a)
{
    return a->quorum.need > 2;
}

bool abd_has_paths(const struct abd *a)
{
    return a->quorum.need == 2 || abd_has_long_paths(a);
}

uint8_t abd_hops_left(const struct abd *a, uint8_t path)
{
    const uint8_t n = abd_set_n(path | a->self_bit);

    return n < a->quorum.need ? (uint8_t)(a->quorum.need - n) : 0;
}

bool abd_path_is_valid(const struct abd *a, uint8_t path, uint8_t sender)
{
    return (path & abd_bit(sender)) != 0 && (path & ~a->quorum.voters) == 0 &&
           (path & a->self_bit) == 0 && abd_set_n(path) < a->quorum.need;
}

/* A machine that has lost power counts as up until a call to it has waited for long, and it keeps
 * its round trip. A path gives up sooner, and would try such a neighbour again and again. */
static uint8_t without_silent(const struct abd *a, uint8_t set, uint8_t least_n)
{
    const uint8_t rest = set & (uint8_t)~a->pace.silent;

    return abd_set_n(rest) >= least_n ? rest : set;
}

/* ---- the round trips of the other members ---- */

void abd_path_put_trips(struct abd *a, struct writer *w)
{
    const uint8_t preferred =
        abd_has_long_paths(a) ? without_silent(a, abd_pace_preferred(a), 0) : 0;

    for (uint8_t peer = 0; abd_has_long_paths(a) && peer < a->config.members_n; peer++) {
        const uint64_t units = a->pace.peers[peer].round_trip.ns / TRIP_UNIT_NS;
        const bool is_avoided = (preferred & abd_bit(peer)) == 0;

        put_u16(w, (uint16_t)(is_avoided ? TRIP_AVOIDED : lesser(units, TRIP_AVOIDED)));
    }
}

void abd_path_get_trips(struct abd *a, uint8_t from, struct reader *r)
{
    for (uint8_t peer = 0; abd_has_long_paths(a) && peer < a->config.members_n; peer++) {
        a->pace.trips_of[from][peer] = get_u16(r);
    }
}

/* ---- choosing ---- */

/* The least time in which `from` can go through so many further members of `able`, and back. */
// NOLINTNEXTLINE(misc-no-recursion): a path has at most four members.
static uint64_t onward_ns(const struct abd *a, uint8_t from, uint8_t able, uint8_t hops)
{
    uint64_t least_ns = NO_PATH_NS;

    if (hops == 0) {
        return 0;
    }
    for (uint8_t rest = able; rest != 0; rest &= (uint8_t)(rest - 1)) {
        const uint8_t next = (uint8_t)__builtin_ctz(rest);
        const uint64_t trip_ns = (uint64_t)a->pace.trips_of[from][next] * TRIP_UNIT_NS;

        least_ns = lesser(least_ns, trip_ns + onward_ns(a, next, able & (uint8_t)~abd_bit(next),
                                                        (uint8_t)(hops - 1)));
    }
    return least_ns;
}

/* Of those that are about as fast as the fastest, the next one in the ring is taken. So the path
 * stays the same from one commit to the next, and different homes use different replicas. */
static uint8_t fastest_among(const struct abd *a, uint8_t candidates, uint8_t able, uint8_t hops)
{
    uint64_t ns[NODES_MAX] = {0}, least_ns = UINT64_MAX;
    uint8_t peer = a->config.self;

    CHECK(candidates != 0 && (candidates & ~a->all) == 0 && hops != 0);
    for (uint8_t rest = candidates; rest != 0; rest &= (uint8_t)(rest - 1)) {
        const uint8_t next = (uint8_t)__builtin_ctz(rest);

        ns[next] = a->pace.peers[next].round_trip.ns;
        if (!abd_has_plant(a, ABD_PLANT_PATH_TAKES_NEAREST)) {
            ns[next] += onward_ns(a, next, able & (uint8_t)~abd_bit(next), (uint8_t)(hops - 1));
        }
        least_ns = lesser(least_ns, ns[next]);
    }
    do {
        peer = (uint8_t)((peer + 1) % a->config.members_n);
    } while ((candidates & abd_bit(peer)) == 0 ||
             ns[peer] > least_ns + least_ns / 8 + ROUND_TRIP_SLACK_NS);
    return peer;
}

bool abd_next_hop(struct abd *a, uint8_t path, uint8_t *ret_place)
{
    const uint8_t hops = abd_hops_left(a, path);
    const uint8_t able = without_silent(a, a->up & a->quorum.voters & (uint8_t)~path, hops);
    uint8_t candidates;

    /* STG-7: the means of the answer times would need several timeouts to rule a partner out. */
    if (a->quorum.need <= 2 && a->pace.silent != 0 && abd_set_n(able) == 1 &&
        !abd_has_plant(a, ABD_PLANT_KEEPS_STALLED_PARTNER)) {
        *ret_place = (uint8_t)__builtin_ctz(able);
        return true;
    }
    if (a->quorum.need <= 2) {
        return abd_partner(a, ret_place);
    }
    if (hops == 0 || abd_set_n(able) < hops) {
        return false;
    }
    candidates = abd_pace_preferred(a) & able;
    *ret_place = fastest_among(a, candidates != 0 ? candidates : able, able, hops);
    return true;
}
