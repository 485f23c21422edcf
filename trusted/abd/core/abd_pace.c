// SPDX-License-Identifier: Apache-2.0
#include "common/check.h"
#include "trusted/abd/abd_disk.h"
#include "trusted/abd/abd_stages.h"
#include "trusted/abd/core/abd_core.h"

/*
 * Whom a quorum round asks first, and how long it waits for them before it asks the others
 * (ABD-15). Both come from what peers did before; both are about speed only, never about what is
 * true.
 */

void abd_pace_init(struct abd *a)
{
    a->pace.hedge.delay_ns = a->config.hedge_ns;
}

void abd_pace_forget(struct abd *a)
{
    a->pace = (struct abd_pace){.hedge = a->pace.hedge};
}

/* A record waits for the flush that is running, and then for its own. */
uint64_t abd_pace_disk_ns(const struct abd *a)
{
    return a->disk == NULL ? 0 : 2 * a->disk->speed(a->disk_ctx).usual_ns;
}

uint64_t abd_pace_flush_ns(const struct abd *a)
{
    return greater(a->pace.flush_ns, abd_pace_disk_ns(a));
}

/* CLI-33 */
static NOINLINE void judge(struct abd *a, uint8_t peer, uint64_t took_ns)
{
    struct abd_pace *p = &a->pace;
    const struct comparison k = {p->times, 0, a->up & a->quorum.voters, a->quorum.need - 1U,
                                 a->now_ns};

    if (!abd_has_plant(a, ABD_PLANT_KEEPS_SLOW)) {
        outliers_judge(&p->outliers, p->peers, &k, peer, took_ns);
    }
}

/* CLI-34 */
void abd_pace_probed(struct abd *a, uint8_t peer, uint64_t took_ns)
{
    struct abd_pace *p = &a->pace;
    const uint32_t peers = a->quorum.voters & ~(unsigned)a->self_bit;

    p->silent &= (uint8_t)~abd_bit(peer);
    round_trip_add(&p->peers[peer].round_trip, took_ns, a->now_ns);
    if (!abd_has_plant(a, ABD_PLANT_SHORT_PAUSES)) { /* Pauses grow with it (RMW-14). */
        p->round_trip_ns = outliers_round_trip(p->peers, peers, a->quorum.need - 1U);
    }
    if (!abd_has_plant(a, ABD_PLANT_KEEPS_SLOW)) { /* A slow disk also delays these answers. */
        p->far = (uint8_t)(peers & ~outliers_near(p->peers, peers, a->quorum.need - 1U));
    }
}

uint64_t abd_pace_patience(const struct abd *a, uint8_t chosen)
{
    const uint64_t delay_ns = a->pace.hedge.delay_ns;
    uint64_t trip_ns;

    if (delay_ns == HEDGE_NEVER) {
        return delay_ns;
    }
    trip_ns = outliers_farthest(a->pace.peers, chosen);
    if (a->disk != NULL) { /* SPC-9: the probes of a peer also wait for its disk. */
        trip_ns = lesser(trip_ns, 2 * a->pace.round_trip_ns + HEDGE_MAX_NS);
    }
    return hedge_floor_ns(trip_ns) + delay_ns;
}

static void note_time(struct abd *a, const struct abd_round *r, uint8_t peer)
{
    uint64_t took_ns = a->now_ns - r->began_ns + 1;

    if (answer_time_add(&a->pace.times[peer], took_ns, a->now_ns)) {
        judge(a, peer, took_ns);
    }
}

void abd_pace_answered(struct abd *a, const struct abd_round *r, uint8_t peer)
{
    if ((r->first & abd_bit(peer)) != 0) {
        round_trip_bound(&a->pace.peers[peer].round_trip, a->now_ns - r->began_ns + 1);
        note_time(a, r, peer);
        hedge_window(&a->pace.hedge, a->now_ns);
    }
}

void abd_pace_late(struct abd *a, const struct abd_round *r, uint8_t answered)
{
    for (uint8_t peer = 0; peer < a->config.members_n; peer++) {
        if ((r->chosen & ~(unsigned)answered & abd_bit(peer)) != 0) {
            note_time(a, r, peer);
        }
    }
    a->pace.hedge.late = true;
    hedge_window(&a->pace.hedge, a->now_ns);
}

void abd_pace_note_full(struct abd *a, uint8_t peer)
{
    enum { FULL_MS = 1000 };

    CHECK(peer < a->config.members_n);
    if (!abd_has_plant(a, ABD_PLANT_KEEPS_FULL_PARTNER)) {
        a->pace.full |= abd_bit(peer);
        a->pace.full_until_ns[peer] = a->now_ns + FULL_MS * ABD_MS;
    }
}

/* Means do not show a stalled disk: its node still answers reads, and a hedge ends the wait for a
 * write before its time is known. */
NOINLINE void abd_pace_note_stall(struct abd *a, const struct abd_round *r)
{
    enum { KIND_STALL = 1 }; /* No comparison of means ends such an ejection. */
    const uint8_t late = r->first & r->outstanding & a->quorum.voters;
    const uint64_t waited_ns = a->now_ns - r->began_ns;

    if (a->disk == NULL || abd_set_n(late) != 1 || waited_ns < HEDGE_MAX_NS ||
        abd_has_plant(a, ABD_PLANT_KEEPS_STALLED_PARTNER) ||
        abd_has_plant(a, ABD_PLANT_KEEPS_SLOW)) {
        return;
    }
    a->pace.stalled = late;
    outliers_eject(&a->pace.outliers, a->pace.peers, (uint32_t)__builtin_ctz(late),
                   (struct excess){waited_ns, waited_ns, KIND_STALL}, a->now_ns);
}

/* Leaves the avoided ones out, unless a majority needs them. */
static uint8_t without(const struct abd *a, uint8_t set, uint8_t avoided)
{
    const uint8_t rest = set & (uint8_t)~avoided;

    return rest != 0 && abd_is_quorum(a->quorum, rest | a->self_bit) ? rest : set;
}

static NOINLINE uint8_t without_outliers(struct abd *a, uint8_t up)
{
    struct abd_pace *p = &a->pace;

    outliers_advance(&p->outliers, p->peers, a->now_ns);
    for (uint8_t peer = 0; p->full >> peer != 0; peer++) {
        if (p->full_until_ns[peer] <= a->now_ns) {
            p->full &= (uint8_t)~abd_bit(peer);
        }
    }
    p->stalled &= (uint8_t)p->outliers.ejected;
    up = without(a, without(a, up, p->full), p->stalled);
    return (uint8_t)outliers_prefer(&p->outliers, p->peers, up, a->quorum.need - 1U);
}

uint8_t abd_pace_preferred(struct abd *a)
{
    uint8_t up = a->up & a->quorum.voters;

    return (a->pace.outliers.ejected | a->pace.far | a->pace.full) == 0 ? up
                                                                        : without_outliers(a, up);
}
