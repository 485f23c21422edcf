// SPDX-License-Identifier: Apache-2.0
/* Times the answers of replicas, and ejects those that are slow (CLI-33). */
#include "client/core/core_internal.h"

uint32_t core_places_able(const struct core *c, uint32_t shard, uint32_t group)
{
    uint32_t able = 0;

    for (uint32_t left = c->map.at[group]; left != 0; left &= left - 1) {
        const struct session *s = core_session(c, (uint32_t)__builtin_ctz(left), shard);

        able |= s->up && !s->leaving ? left & ~(left - 1) : 0;
    }
    return able;
}

/* A coordinator that the user has named is not left for its speed. */
static bool may_eject(const struct core *c)
{
    return c->spill && !planted(c->plants, CORE_PLANT_KEEPS_SLOW);
}

void core_speed_note_failure(struct core *c, uint32_t place)
{
    const struct excess excess = {OUTLIER_EXCESS_NS, OUTLIER_EXCESS_NS, SPEED_KINDS};

    if (may_eject(c)) {
        outliers_eject(&c->speed.outliers, c->speed.peers, place, excess, c->now_ns);
    }
}

void core_speed_judge(struct core *c, const struct timed *what, uint64_t took_ns)
{
    const struct comparison k = {
        c->speed.times[what->kind], what->kind, core_places_able(c, what->shard, what->group),
        what->kind == SPEED_LOOK ? core_majority(c, what->group) : 1, c->now_ns};

    if (may_eject(c)) {
        outliers_judge(&c->speed.outliers, c->speed.peers, &k, what->place, took_ns);
    }
}

uint32_t core_speed_prefer(struct core *c, uint32_t places, uint32_t need)
{
    if (c->silence.avoided != 0 &&
        (uint32_t)__builtin_popcount(places & ~c->silence.avoided) >= need) {
        places &= ~c->silence.avoided; /* CLI-43: even an ejected replica is better. */
    }
    outliers_advance(&c->speed.outliers, c->speed.peers, c->now_ns);
    c->stall.last = core_stalled(c);
    if (c->stall.last != 0 && (uint32_t)__builtin_popcount(places & ~c->stall.last) >= need) {
        places &= ~c->stall.last; /* CLI-45: one that was ejected earlier may be fast again. */
    }
    return outliers_prefer(&c->speed.outliers, c->speed.peers, places, need);
}

/* Its round trip stands until the next probe, for most new sessions only bring new keys. */
void core_speed_forget(struct core *c, uint32_t place)
{
    struct peer_speed *p = &c->speed.peers[place];

    p->until_ns = p->length_ns = p->round_trip.window_ns = 0;
    c->speed.outliers.ejected &= ~(UINT32_C(1) << place);
    c->speed.probe_at_ns = c->speed.probe_pause_ns = 0;
    for (size_t kind = 0; kind < SPEED_KINDS; kind++) {
        c->speed.times[kind][place] = (struct answer_time){0};
    }
}

/* A request that has not left was due to leave at once. */
void core_speed_note_gap(struct core *c, uint64_t now_ns)
{
    uint64_t due_ns = c->speed.called_at == c->sent + 1 ? 0 : core_deadline(c);

    due_ns = due_ns > c->now_ns ? due_ns : c->now_ns;
    c->speed.absent_ns += now_ns > due_ns ? now_ns - due_ns : 0;
}
