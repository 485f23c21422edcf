// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_clock.h"

#include "common/arithmetic.h"

enum {
    DAY_S = 86400,
    KEEP_S = 60, /* commits that follow sooner do without it */
    SMALL_PART =
        24, /* of a certificate's life: who renews at half of it is not hurt by such a step */
    SMALL_MIN_S = 2,          /* readings are whole seconds */
    OUTAGE_PART = 8,          /* of a certificate's life: a longer silence is an outage */
    OUTAGE_MIN_S = 6,         /* several polls of the members */
    STATEMENT_S = 30 * DAY_S, /* for so long a vendor's statement about a TCB holds */
};

/* By the clock that nobody sets; without one the other's word counts, forward. */
static uint64_t passed(const struct cas_clock *c, uint64_t wall_s, uint64_t up_s)
{
    if (!c->is_running) {
        return 0;
    }
    if (up_s != 0 && c->up_s != 0) {
        return up_s > c->up_s ? up_s - c->up_s : 0;
    }
    return wall_s > c->wall_s ? wall_s - c->wall_s : 0;
}

/* A small step ahead is followed at once. A large one may be a mistake that is put right soon, and
 * would end certificates whose holders had no chance to renew them. So only that lead is followed
 * which the clock has kept for the life of a certificate: all in use were dated with it. */
static void follow(struct cas_clock *c, uint64_t passed_s, uint64_t life_s)
{
    uint64_t small_s = life_s / SMALL_PART < SMALL_MIN_S ? SMALL_MIN_S : life_s / SMALL_PART;
    uint64_t lead_s = c->wall_s > c->time_s ? c->wall_s - c->time_s : 0;

    c->ahead_s = c->lead_s == 0 ? 0 : c->ahead_s + passed_s;
    c->lead_s = c->lead_s == 0 || lead_s < c->lead_s ? lead_s : c->lead_s;
    if (c->time_s == 0 || c->up_s == 0 || lead_s <= small_s) {
        c->time_s += lead_s;
        c->lead_s = 0;
    } else if (c->ahead_s >= life_s) {
        c->time_s += c->lead_s;
        c->lead_s = 0;
    }
}

static bool is_out_of_reach(const struct cas_clock *c, uint64_t life_s)
{
    return c->reached_s != 0 && c->up_s != 0 &&
           c->steady_s > c->reached_s + greater(life_s / OUTAGE_PART, OUTAGE_MIN_S);
}

void cas_clock_note_reached(struct cas_clock *c)
{
    c->reached_s = c->steady_s;
}

void cas_clock_read(struct cas_clock *c, uint64_t wall_s, uint64_t up_s, uint64_t life_s)
{
    uint64_t passed_s;

    if (wall_s > UINT32_MAX) { /* no certificate can be dated so; it stands still for us */
        wall_s = c->is_running ? c->wall_s : c->time_s;
    }
    passed_s = passed(c, wall_s, up_s);
    c->first_s = c->is_running ? c->first_s : wall_s;
    c->steady_s = c->is_running ? c->steady_s + passed_s : wall_s;
    c->is_running = true;
    c->wall_s = wall_s;
    c->up_s = up_s;
    /* Nobody can renew during an outage. Afterwards its length counts as a step of the clock. */
    if (is_out_of_reach(c, life_s)) {
        c->lead_s = 0;
        return;
    }
    c->time_s += c->time_s == 0 ? 0 : passed_s;
    follow(c, passed_s, life_s);
}

void cas_clock_witness(struct cas_clock *c, uint64_t told_s)
{
    if (told_s <= c->time_s || told_s > UINT32_MAX) {
        return;
    }
    if (told_s - c->time_s >= c->lead_s) { /* we may have followed that lead before the restart */
        c->lead_s = 0;
    }
    c->time_s = told_s;
}

uint64_t cas_clock_dated(const struct cas_clock *c)
{
    return c->wall_s > c->time_s ? c->wall_s : c->time_s;
}

uint64_t cas_clock_floor(const struct cas_clock *c, enum attest_kind kind, uint64_t max_age_s)
{
    uint64_t signed_s = c->vendor[kind].signed_s;
    uint64_t holds_s = max_age_s != 0 && max_age_s < STATEMENT_S ? max_age_s : STATEMENT_S;
    uint64_t floor_s = (signed_s > c->born_s ? signed_s : c->born_s) + holds_s + DAY_S;

    if (c->wall_s >= c->time_s) { /* the clock may have stepped ahead by mistake */
        return c->time_s;
    }
    /* Or we are ahead of the true time, for the clock was for long. Then what ends the vendor's
     * statements that we have seen is as far as we insist on it: the next ones are good, and nobody
     * stays locked out. */
    floor_s = floor_s < c->time_s ? floor_s : c->time_s;
    return floor_s > c->wall_s ? floor_s : c->wall_s;
}

void cas_clock_learn(struct cas_clock *c, const struct attest_verdict *v)
{
    struct cas_vendor *vendor = &c->vendor[v->kind];

    if (v->valid_from_s > vendor->signed_s) {
        vendor->signed_s = v->valid_from_s;
        c->has_news = true;
    }
    if (v->tcb_evaluation > vendor->evaluation) {
        vendor->evaluation = v->tcb_evaluation;
        c->has_news = true;
    }
}

bool cas_clock_is_due(const struct cas_clock *c)
{
    return c->has_news || c->time_s >= c->kept_s + KEEP_S;
}

void cas_clock_kept(struct cas_clock *c)
{
    c->kept_s = c->time_s;
    c->has_news = false;
}
