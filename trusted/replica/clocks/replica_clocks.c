// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/clocks/replica_clocks.h"

#include "common/check.h"
#include "trusted/replica/replica_internal.h"

enum {
    NS_PER_MS = 1000000,
    ROUNDING_MS = 2, /* Two dates were rounded, which must not end a key early. */
    /* Setting timers back costs a walk over the index, which a smaller correction is not worth. */
    SET_BACK_MS_MIN = 1000,
};

static uint64_t advance_of(int64_t now_ms, int64_t origin_ms)
{
    return now_ms > origin_ms ? (uint64_t)(now_ms - origin_ms) : 0;
}

void replica_tell_clocks(const struct replica *r, struct abd *abd)
{
    abd_set_skipped(abd, r->now_ns, r->clocks.skipped_ms);
    abd_set_date_offset(abd, r->clocks.now.date_ms);
}

static void tell_groups(const struct replica *r)
{
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL) {
            replica_tell_clocks(r, r->groups[i]->abd);
        }
        if (r->parents[i] != NULL) { /* A child will take its timers over (GROW-7). */
            replica_tell_clocks(r, r->parents[i]->abd);
        }
    }
}

static void move_timers(struct replica *r, uint64_t skipped_ms)
{
    r->clocks.skipped_ms = skipped_ms;
    if (!planted(r->plants, REPLICA_PLANT_CURSOR_OUTLASTS_SLEEP)) { /* CHK-2 */
        store_forget_changes(r->store);
    }
    r->groups_at_ns = r->now_ns; /* The next tick finds their new deadlines. */
    tell_groups(r);
}

/* The first reading. A journal may have left a lead, and an origin for the date. */
static void set_origin(struct replica_clocks *c)
{
    const int64_t without_downtime_ms = c->now.date_ms - (int64_t)c->skipped_ms;

    c->has_origin = true;
    c->origin.uptime_ms = c->now.uptime_ms;
    if (c->now.date_ms == 0) { /* No date upholds the lead, so the uptime does. */
        c->origin.uptime_ms -= (int64_t)c->skipped_ms;
        c->origin.date_ms = c->counts_downtime ? c->origin.date_ms : 0;
    } else if (c->origin.date_ms == 0 ||
               (!c->counts_downtime && without_downtime_ms > c->origin.date_ms)) {
        c->origin.date_ms = without_downtime_ms;
    }
}

void replica_set_clocks(struct replica *r, uint64_t now_ns, struct clock_offsets offsets)
{
    struct replica_clocks *c = &r->clocks;
    uint64_t skipped_ms;

    r->now_ns = now_ns;
    c->now = offsets;
    if (!c->has_origin) {
        set_origin(c);
    }
    tell_groups(r);
    skipped_ms = advance_of(offsets.uptime_ms, c->origin.uptime_ms);
    if (offsets.date_ms != 0 && c->origin.date_ms != 0) {
        skipped_ms = greater(skipped_ms, advance_of(offsets.date_ms, c->origin.date_ms));
    }
    if (planted(r->plants, ABD_PLANT_SLEEP_UNCOUNTED)) {
        return;
    }
    /* EXP-13: without the way back, the mistakes of one host after another would add up to a
     * majority of timers that have run out. */
    if (skipped_ms > c->skipped_ms || (skipped_ms + SET_BACK_MS_MIN <= c->skipped_ms &&
                                       !planted(r->plants, ABD_PLANT_WRONG_DATE_STAYS))) {
        move_timers(r, skipped_ms);
    }
}

uint64_t replica_date_lead_ms(const struct replica *r)
{
    const struct replica_clocks *c = &r->clocks;

    return c->skipped_ms - lesser(c->skipped_ms, advance_of(c->now.uptime_ms, c->origin.uptime_ms));
}

void replica_resume_clocks(struct replica *r, int64_t date_ms, uint64_t lead_ms,
                           bool counts_downtime)
{
    struct replica_clocks *c = &r->clocks;

    CHECK(!c->has_origin && c->skipped_ms == 0);
    c->counts_downtime = counts_downtime && !planted(r->plants, ABD_PLANT_DOWNTIME_UNCOUNTED);
    if (date_ms != 0) {
        c->origin.date_ms = date_ms - (int64_t)(r->now_ns / NS_PER_MS + lead_ms) + ROUNDING_MS;
    }
    if (lead_ms != 0) {
        move_timers(r, lead_ms);
    }
}
