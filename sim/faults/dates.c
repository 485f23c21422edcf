// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/dates.h"

#include "sim/pick.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"
#include "trusted/replica/clocks/replica_clocks.h"
#include "trusted/replica/replica_internal.h"

enum { DAY_MS = 86400000, TICKS_PER_FAULT = 60 };
static const int64_t FIRST_DATE_MS = INT64_C(20000) * DAY_MS;

bool dates_are_used(const struct run *r)
{
    return r->swarm.durable && r->swarm.ttl_ms_max != 0 &&
           prng_chance(&(struct prng){~r->seed}, 1, 2);
}

static struct host_date *date_of(const struct run *r, uint8_t process)
{
    return &replicas_of(r)->dates.of[replicas_of(r)->ends[process].host];
}

static bool may_lie(const struct run *r, uint8_t process)
{
    const struct end *e = &replicas_of(r)->ends[process];

    return !r->healed && r->swarm.txn.clients_n == 0 &&
           e->host + r->swarm.true_clocks_n < r->swarm.hosts_n;
}

static void tell(struct run *r, uint8_t process, int64_t error_ms)
{
    const int64_t slept_ms = date_of(r, process)->slept_ms;
    const struct clock_offsets offsets = {slept_ms, FIRST_DATE_MS + slept_ms + error_ms};

    for (uint32_t s = 0; s < replicas_of(r)->ends[process].threads; s++) {
        replica_set_clocks(shards_at(&replicas_of(r)->ends[process], s), replicas_clock(r, process),
                           offsets);
    }
}

/* Makes a right date wrong, and a wrong one right. A key may stay longer by the error, so that is
 * small. */
static void set_date(struct host_date *d, struct prng *p)
{
    const int64_t error_ms = (int64_t)PICK(p, 200, 1200);

    d->was_wrong = true;
    if (d->error_ms != 0) {
        d->error_ms = 0;
    } else {
        d->error_ms = prng_chance(p, 1, 3) ? -error_ms : error_ms;
    }
}

void dates_boot(struct run *r, uint8_t process)
{
    struct prng *p = &r->faults;

    if (!dates_are_used(r)) {
        return;
    }
    if (may_lie(r, process) && prng_chance(p, 1, 8)) {
        set_date(date_of(r, process), p);
    }
    tell(r, process, date_of(r, process)->error_ms);
}

void dates_set(struct run *r, uint8_t process, int64_t start_ms)
{
    const int64_t lead_ms = (int64_t)(replicas_clock(r, process) - r->world.now_ns) / 1000000;

    CHECK(!dates_are_used(r));
    tell(r, process, start_ms - lead_ms - FIRST_DATE_MS);
}

void dates_disturb(struct run *r, uint8_t process)
{
    struct prng *p = &r->faults;
    struct host_date *d = date_of(r, process);
    struct timers before;

    if (!dates_are_used(r) || !may_lie(r, process) || !prng_chance(p, 1, TICKS_PER_FAULT)) {
        return;
    }
    timers_read(r, process, &before);
    if (d->error_ms != 0 || prng_chance(p, 1, 8)) {
        set_date(d, p);
    } else if (prng_chance(p, 1, 4)) {
        tell(r, process, DAY_MS); /* A mistake that is corrected at once must leave no trace. */
    } else {
        d->slept_ms += (int64_t)PICK(p, 60, 60, 500, DAY_MS);
    }
    trace_event(&r->trace, r->world.now_ns, "date", process, (uint64_t)d->slept_ms,
                (uint64_t)d->error_ms);
    reach_mark("wrong clock");
    tell(r, process, d->error_ms);
    if (!d->was_wrong) {
        timers_judge_ends(r, process, &before, &before);
    }
}
