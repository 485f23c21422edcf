// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/scaling.h"

#include "common/arithmetic.h"

enum {
    WHOLE = 1000, /* Demands and shares count in thousandths. */
    /* One thread is fully used at this share of its time, or at this backlog. */
    BUSY_PERCENT = 70,
    BACKLOG = 8,
    /* Below this, a backlog is only that of clients that send at the same moment. */
    BUSY_PERCENT_MIN = 3,
    /* Threads are given back only if fewer could also carry so much more than the present load. */
    RESERVE_PERCENT = 150,
    HIGH_PERIODS = 2,
    LOW_PERIODS = 32,
    LIGHT_PERIODS = 4, /* One thread answers a light load sooner, so that change comes quickly. */
    SILENT_MS = 5000,  /* Idle threads cost nothing, and the next burst finds them ready. */
    FIRST_ENGINE_SHARE = 400,
    /* The division of the threads follows about so much recent work. Nearly idle periods consist of
     * the engines' background work, and so count for little. */
    SHARE_MS = 100,
    /* A missing I/O thread can halve the rate, while one engine more gains little. */
    ENGINES_PERCENT_MAX = 75,
    GAIN_PERCENT_MIN = 10, /* for the busiest thread, or the division stays */
    /* Engines may be a little busier, because each further one makes the nodes work more. */
    ENGINE_WEIGHT_PERCENT = 80,
};

static uint64_t demand(const struct scaling_sample *sample, const struct scaling_load *load)
{
    const uint64_t busy_ns = sample->engines.busy_ns + sample->io.busy_ns;
    const uint64_t by_time = load->busy_ns * WHOLE * 100 / BUSY_PERCENT / sample->period_ns;

    if (busy_ns * 100 < sample->period_ns * BUSY_PERCENT_MIN) {
        return by_time;
    }
    return greater(by_time, (uint64_t)load->backlog * WHOLE / BACKLOG);
}

static uint64_t threads_for(uint64_t demand)
{
    return greater(1, (demand + WHOLE - 1) / WHOLE);
}

/* The number of threads for this percentage of the sample's load. One connection gains nothing. */
static uint32_t wanted(const struct scaling *s, const struct scaling_sample *sample,
                       uint32_t percent)
{
    const uint64_t io = demand(sample, &sample->io) * percent / 100;
    const uint64_t engines = demand(sample, &sample->engines) * percent / 100;
    const uint64_t most = lesser(s->threads_max, 2 * (uint64_t)sample->connections_n);

    if (sample->connections_n <= 1 || io + engines <= WHOLE) {
        return 1;
    }
    return (uint32_t)lesser(most, threads_for(engines) + threads_for(io));
}

static uint32_t count_threads(struct scaling *s, const struct scaling_sample *sample)
{
    const uint32_t present = s->engines_n + s->io_n;
    const uint32_t n = wanted(s, sample, 100), ample = wanted(s, sample, RESERVE_PERCENT);

    s->high_periods = n > present ? s->high_periods + 1 : 0;
    s->light_periods = ample == 1 ? s->light_periods + 1 : 0;
    s->low_peak = (uint32_t)greater(s->low_periods == 0 ? 0 : s->low_peak, ample);
    s->low_periods = ample < present ? s->low_periods + 1 : 0;
    if (s->high_periods >= HIGH_PERIODS) {
        return n;
    }
    if (s->light_periods >= LIGHT_PERIODS) {
        return 1;
    }
    return s->low_periods >= LOW_PERIODS ? s->low_peak : present;
}

static void note_work(struct scaling *s, const struct scaling_sample *sample)
{
    const uint64_t share_ns = SHARE_MS * UINT64_C(1000000);
    const uint64_t work_ns = sample->engines.work_ns + sample->io.work_ns;
    const uint64_t kept = WHOLE - lesser(work_ns, share_ns / 2) * WHOLE / share_ns;

    s->engines_work_ns = s->engines_work_ns * kept / WHOLE + sample->engines.work_ns;
    s->io_work_ns = s->io_work_ns * kept / WHOLE + sample->io.work_ns;
}

/* The recent work of the busiest thread, if so many of n threads had been engines. */
static uint64_t busiest_ns(const struct scaling *s, uint32_t n, uint32_t engines_n)
{
    return greater(s->engines_work_ns * ENGINE_WEIGHT_PERCENT / 100 / engines_n,
                   s->io_work_ns / (n - engines_n));
}

/* How many of n threads are engines, so that the busiest has the least work. */
static uint32_t count_engines(const struct scaling *s, uint32_t n)
{
    uint32_t best = 1;

    if (s->engines_work_ns + s->io_work_ns == 0) {
        return (uint32_t)greater(1, (n * FIRST_ENGINE_SHARE + WHOLE / 2) / WHOLE);
    }
    for (uint32_t engines_n = 2; engines_n * 100 <= n * ENGINES_PERCENT_MAX; engines_n++) {
        if (busiest_ns(s, n, engines_n) < busiest_ns(s, n, best)) {
            best = engines_n;
        }
    }
    if (n > 1 && n == s->engines_n + s->io_n &&
        busiest_ns(s, n, best) * 100 > busiest_ns(s, n, s->engines_n) * (100 - GAIN_PERCENT_MIN)) {
        return s->engines_n;
    }
    return best;
}

static bool decide(struct scaling *s, uint32_t n, uint32_t engines_n)
{
    if (n != s->engines_n + s->io_n) {
        s->high_periods = s->low_periods = 0;
    } else if (engines_n == s->engines_n) {
        return false;
    }
    s->engines_n = engines_n;
    s->io_n = n - engines_n;
    return true;
}

bool scaling_step(struct scaling *s, const struct scaling_sample *sample)
{
    uint32_t n;

    if (sample->connections_n == 0 || sample->period_ns == 0) {
        s->silent_ns += sample->period_ns;
        return s->silent_ns >= SILENT_MS * UINT64_C(1000000) && decide(s, 1, 1);
    }
    s->silent_ns = 0;
    n = count_threads(s, sample);
    /* I/O threads come first, because they keep batches and datagrams full. */
    if (s->io_n == 0) {
        return decide(s, n, 1);
    }
    note_work(s, sample);
    return decide(s, n, sample->needs_one_engine ? 1 : count_engines(s, n));
}

void scaling_init(struct scaling *s, uint32_t threads_max, bool uses_all)
{
    *s = (struct scaling){.threads_max = threads_max, .engines_n = 1};
    if (uses_all) {
        (void)decide(s, threads_max, count_engines(s, threads_max));
    }
}
