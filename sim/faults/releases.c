// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/releases.h"

#include "common/check.h"
#include "sim/faults/plants.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"

static struct releases *releases_of(const struct run *r)
{
    return &replicas_of(r)->releases;
}

/* The level that brought each question. */
static uint32_t level_of(const struct run *r, enum peer_ask_kind kind)
{
    return kind == PEER_OFFER ? r->swarm.limits.offer_level : LEVEL_FLOOR;
}

static uint8_t draw_level(struct releases *s, uint32_t least, uint32_t most)
{
    return (uint8_t)(least + prng_below(&s->prng, most - least + 1));
}

uint32_t releases_open(struct run *r)
{
    struct releases *s = releases_of(r);
    const uint8_t level = r->swarm.upgrades ? r->swarm.first_level : LEVEL_NEWEST;

    s->prng.state = r->seed ^ 0x75706772616465;
    memset(s->installed, level, sizeof(s->installed));
    return level;
}

bool releases_admit(struct run *r, uint8_t host, uint32_t incarnation)
{
    const struct cluster *latest = register_latest(&replicas_of(r)->keeper.reg);
    struct releases *s = releases_of(r);
    uint8_t *installed = &s->installed[host];

    if (r->swarm.upgrades) {
        bool steps_back = !r->healed && latest->epoch > 1 && prng_chance(&s->prng, 1, 5);

        *installed = steps_back  ? draw_level(s, LEVEL_FLOOR, *installed)
                     : r->healed ? RELEASES_NEXT_LEVEL
                                 : draw_level(s, *installed, RELEASES_NEXT_LEVEL);
        trace_event(&r->trace, r->world.now_ns, "release", host, *installed, latest->level);
    }
    CHECK(incarnation < INCARNATIONS_MAX);
    s->knows[incarnation] = *installed;
    return levels_include((struct levels){LEVEL_FLOOR, *installed}, latest->level) ||
           r->plants == SIM_PLANT_JOINS_BELOW;
}

void releases_hear(struct run *r, uint32_t incarnation)
{
    releases_of(r)->said[incarnation] = releases_of(r)->knows[incarnation];
}

void releases_forget(struct run *r)
{
    memset(releases_of(r)->said, 0, sizeof(releases_of(r)->said));
}

bool releases_raise(struct run *r)
{
    struct config_register *reg = &replicas_of(r)->keeper.reg;
    struct releases *s = releases_of(r);
    uint32_t newest[CLUSTER_MAX] = {0};

    s->held = !r->healed && s->held != prng_chance(&s->prng, 1, s->held ? 4 : 16);
    if (!r->swarm.upgrades || s->held) {
        return false;
    }
    for (uint32_t i = 0; i < reg->current.members_n; i++) {
        bool overlooked =
            r->plants == SIM_PLANT_VOTERS_RAISE && (cluster_voters(&reg->current) >> i & 1) == 0;

        newest[i] = overlooked ? LEVEL_LIMIT : s->said[reg->current.members[i].incarnation];
    }
    if (!register_raise(reg, newest, RELEASES_NEXT_LEVEL)) {
        return false;
    }
    trace_event(&r->trace, r->world.now_ns, "level rises", reg->next.level, r->healed, 0);
    reach_mark("risen level");
    return true;
}

uint32_t releases_level(const struct run *r, const struct cluster *c, uint32_t incarnation)
{
    return r->plants == SIM_PLANT_MESSAGE_EARLY ? releases_of(r)->knows[incarnation] : c->level;
}

void releases_check(struct run *r, uint8_t process)
{
    const struct end *e = &replicas_of(r)->ends[process];
    uint32_t level = registrar_config(r, e->epoch)->level;
    uint32_t knows = releases_of(r)->knows[e->incarnation];

    if (level > knows) {
        run_fault(r, VERDICT_WRONG, "incarnation %u knows level %u and is a member at level %u",
                  e->incarnation, knows, level);
    }
    for (uint64_t kinds = replica_kinds_asked(e->replica); kinds != 0; kinds &= kinds - 1) {
        enum peer_ask_kind kind = (enum peer_ask_kind)__builtin_ctzll(kinds);

        if (level_of(r, kind) > level) {
            run_fault(
                r, VERDICT_WRONG,
                "incarnation %u, which knows level %u, was asked question %d of level %u in a "
                "cluster at level %u",
                e->incarnation, knows, (int)kind, level_of(r, kind), level);
        }
    }
}

bool releases_are_used(const struct run *r)
{
    const struct cluster *c = &replicas_of(r)->keeper.reg.current;

    for (uint32_t i = 0; i < c->members_n; i++) {
        if (releases_of(r)->knows[c->members[i].incarnation] <= c->level) {
            return true;
        }
    }
    return false;
}
