// SPDX-License-Identifier: Apache-2.0
/*
 * RING-15: on many SGX processors each reading of a clock is an exit. The linker therefore sends
 * the gateway's calls of clock_gettime here, those of its libavocado included. The host sets the
 * system's clocks as well, so it gains nothing by this.
 */
#include "gateway/rings/internal.h"
#include "os/clock.h"

enum {
    SYNC_NS = 100000000, /* The system is asked when the host is so far from its last answer, */
    STALE_READS_MAX = 1 << 20, /* or when the host's time stands still. */
};

static _Thread_local struct {
    const volatile struct ring_host *host;
    uint64_t synced_wall_ns, synced_monotonic_ns;
    uint64_t wall_ns;
    uint32_t stale_reads;
} clocks __attribute__((tls_model("initial-exec")));

/* Times pass between threads, so all of them share one monotonic clock. */
static _Atomic uint64_t latest_ns;

int system_clock_gettime(clockid_t clock, struct timespec *ret) __asm__("__real_clock_gettime");
int host_clock_gettime(clockid_t clock, struct timespec *ret) __asm__("__wrap_clock_gettime");

void host_clock_follow(const volatile struct ring_host *host)
{
    clocks.host = host;
}

void host_clock_resync(void)
{
    clocks.stale_reads = STALE_READS_MAX;
}

static uint64_t system_ns(clockid_t clock)
{
    struct timespec t = {0};

    (void)system_clock_gettime(clock, &t);
    return (uint64_t)t.tv_sec * 1000000000U + (uint64_t)t.tv_nsec;
}

/* Returns the monotonic time. */
static uint64_t advance(void)
{
    const uint64_t host_ns = clocks.host->now_ns;
    uint64_t monotonic_ns, known_ns = atomic_load(&latest_ns);

    if (clocks.host->naps == 0 || ++clocks.stale_reads > STALE_READS_MAX ||
        host_ns - clocks.synced_wall_ns + SYNC_NS > UINT64_C(2) * SYNC_NS) {
        clocks.synced_monotonic_ns = system_ns(CLOCK_MONOTONIC);
        clocks.synced_wall_ns = clocks.wall_ns = system_ns(CLOCK_REALTIME);
        clocks.stale_reads = 0;
    } else if (host_ns > clocks.wall_ns) {
        clocks.wall_ns = host_ns;
        clocks.stale_reads = 0;
    }
    monotonic_ns = clocks.synced_monotonic_ns + (clocks.wall_ns - clocks.synced_wall_ns);
    while (monotonic_ns > known_ns &&
           !atomic_compare_exchange_weak(&latest_ns, &known_ns, monotonic_ns)) {
    }
    return monotonic_ns > known_ns ? monotonic_ns : known_ns;
}

__attribute__((used)) int host_clock_gettime(clockid_t clock, struct timespec *ret)
{
    uint64_t monotonic_ns;

    if (clocks.host == NULL ||
        (clock != CLOCK_REALTIME && clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_COARSE)) {
        return system_clock_gettime(clock, ret);
    }
    monotonic_ns = advance();
    *ret = clock_timespec(clock == CLOCK_REALTIME ? clocks.wall_ns : monotonic_ns);
    return 0;
}
