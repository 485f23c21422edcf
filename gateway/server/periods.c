// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/periods.h"

#include "common/arithmetic.h"
#include "os/clock.h"

enum {
    /* A period lasts until the gateway has served enough requests to tell its load by. Under a
     * heavy load that is soon, and threads are then added quickly. */
    PERIOD_US = 20000,
    PERIOD_US_MAX = 50000,
    PERIOD_REQUESTS = 256,
    PERIOD_REQUESTS_MAX = 1024,
    SHUFFLE_PERIOD_US = 4000,
    /* After so many periods it checks a new distribution, and then ever more rarely. */
    CHECK_PERIODS = 2,
};

static struct thread_load take_load(struct thread *t)
{
    const struct thread_load before = t->sampled;

    t->sampled =
        (struct thread_load){atomic_load(&t->busy_ns), atomic_load(&t->served),
                             atomic_load(&t->served_squares), atomic_load(&t->connections)};
    return (struct thread_load){t->sampled.busy_ns - before.busy_ns,
                                t->sampled.served - before.served,
                                t->sampled.served_squares - before.served_squares,
                                t->sampled.connections - before.connections};
}

/* Reading a processor clock takes a system call, which an enclave cannot afford. */
static uint64_t take_work_ns(struct thread *t, uint64_t busy_ns)
{
    const uint64_t before_ns = t->sampled_cpu_ns;
    clockid_t clock;

    if (t->all->io_n == 0 || t->all->main->rings != NULL ||
        pthread_getcpuclockid(t->id, &clock) != 0) {
        t->sampled_cpu_ns = 0;
        return busy_ns;
    }
    t->sampled_cpu_ns = greater(before_ns, clock_read_ns(clock));
    return before_ns == 0 ? 0 : t->sampled_cpu_ns - before_ns;
}

static struct scaling_sample take_sample(struct threads *all)
{
    struct scaling_sample sample = {.period_ns =
                                        (all->main->engine.now_us - all->period_began_us) * 1000,
                                    .needs_one_engine = group_needs_one_engine(&all->group)};

    for (size_t i = 0; i < all->main->options.threads; i++) {
        struct scaling_load *kind = i < all->engines_n ? &sample.engines : &sample.io;
        struct thread_load load;

        if (all->slots[i] == NULL) {
            continue;
        }
        load = take_load(all->slots[i]);
        kind->busy_ns += load.busy_ns;
        kind->work_ns += take_work_ns(all->slots[i], load.busy_ns);
        if (load.served_squares > load.served && load.served > 0) {
            kind->backlog += (uint32_t)(load.served_squares / load.served - 1);
        }
        sample.connections_n += (uint32_t)load.connections;
    }
    return sample;
}

static bool is_spread(const struct threads *all)
{
    return all->engines_n + all->io_n > 1;
}

static uint64_t period_end_us(const struct threads *all)
{
    if (all->main->options.scaling == SCALING_SHUFFLE) {
        return all->period_began_us + SHUFFLE_PERIOD_US;
    }
    return all->period_began_us + (all->is_unsettled ? PERIOD_US : PERIOD_US_MAX);
}

static bool is_over(const struct threads *all)
{
    const uint64_t now_us = all->main->engine.now_us;
    const struct thread *own = all->slots[0];
    /* The main engine's requests stand for those of the others, whose counters are far away. */
    const uint64_t requests_n = (atomic_load(&own->served) - own->sampled.served) * all->engines_n;

    return now_us >= period_end_us(all) || requests_n >= PERIOD_REQUESTS_MAX ||
           (requests_n >= PERIOD_REQUESTS && now_us >= all->period_began_us + PERIOD_US);
}

static bool needs_balance(const struct threads *all, const struct scaling_sample *sample)
{
    const struct gateway *g = all->main;

    if (all->is_unsettled || (g->is_ending && all->running_n > 0)) {
        return true;
    }
    if (!is_spread(all) || sample->connections_n == 0) {
        return false;
    }
    return g->options.scaling == SCALING_SHUFFLE ||
           atomic_load(&all->period) - all->balanced_period >= all->check_periods ||
           sample->connections_n > all->balanced_connections_n * 2 ||
           sample->needs_one_engine != all->was_one_engine_needed;
}

static void end_period(struct threads *all)
{
    const struct gateway *g = all->main;
    const struct scaling_sample sample = take_sample(all);

    atomic_fetch_add(&all->period, 1);
    all->period_began_us = g->engine.now_us;
    if (g->options.scaling == SCALING_AUTO && scaling_step(&all->scaling, &sample)) {
        all->check_periods = CHECK_PERIODS;
    } else if (needs_balance(all, &sample)) {
        all->check_periods = (uint32_t)lesser(2 * (uint64_t)all->check_periods, UINT16_MAX);
    } else {
        return;
    }
    if (sample.connections_n > all->balanced_connections_n * 2) {
        all->check_periods = CHECK_PERIODS;
    }
    all->is_balance_due = true;
    all->balanced_period = atomic_load(&all->period);
    all->balanced_connections_n = sample.connections_n;
    all->was_one_engine_needed = sample.needs_one_engine;
}

void periods_begin(struct threads *all)
{
    all->check_periods = CHECK_PERIODS;
    all->period_began_us = all->main->engine.now_us;
}

void periods_advance(struct threads *all)
{
    if (is_over(all)) {
        end_period(all);
    }
}

uint64_t periods_due_ms(const struct threads *all)
{
    const struct gateway *g = all->main;

    if (all->is_unsettled || (g->is_ending && all->running_n > 0) ||
        (is_spread(all) && g->options.scaling != SCALING_ALL)) {
        return period_end_us(all) / 1000 + 1;
    }
    return UINT64_MAX;
}
