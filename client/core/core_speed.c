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

void core_speed_eject(struct core *c, uint32_t place, struct excess excess)
{
    /* A coordinator that the user has named is not left for its speed. */
    if (c->spill && !planted(c->plants, CORE_PLANT_KEEPS_SLOW)) {
        outliers_eject(&c->speed.outliers, c->speed.ejections, place, excess, c->now_ns);
    }
}

void core_speed_judge(struct core *c, const struct timed *what, uint64_t took_ns)
{
    struct speed *s = &c->speed;
    struct answer_time *times = s->times[what->kind];
    uint32_t others = core_places_able(c, what->shard, what->group) & ~(UINT32_C(1) << what->place);
    uint32_t voters_n = (uint32_t)__builtin_popcount(c->map.at[what->group]);
    uint32_t need = what->kind == SPEED_LOOK ? voters_n / 2 + 1 : 1;
    struct excess excess =
        answer_time_judge(&times[what->place], took_ns,
                          answer_time_best(times, s->ejections, others, need, c->now_ns));

    if (excess.sum_ns != 0) {
        core_speed_eject(c, what->place, excess);
    }
}

uint32_t core_speed_prefer(struct core *c, uint32_t places, uint32_t need)
{
    outliers_advance(&c->speed.outliers, c->speed.ejections, c->now_ns);
    return outliers_prefer(&c->speed.outliers, c->speed.ejections, places, need);
}

void core_speed_forget(struct core *c, uint32_t place)
{
    c->speed.ejections[place] = (struct ejection){0};
    c->speed.outliers.ejected &= ~(UINT32_C(1) << place);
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
