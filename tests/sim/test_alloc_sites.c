// SPDX-License-Identifier: Apache-2.0
/*
 * Fails every allocation site of a replica in turn (STORE-37). Runs without failures show which
 * seeds reach a site; those seeds then run again with that site failing, and must hold.
 *
 * usage: test_alloc_sites [SEEDS_PER_SITE [FILE:LINE]]    The second prints that site's runs.
 */
#include "sim/faults/aims.h"
#include "sim/faults/allocations.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SEEDS = 60, PER_SITE_MAX = 16, OPS = 100 };

/* The linker defines them.
 * NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
extern const struct alloc_site __start_alloc_sites[], __stop_alloc_sites[];

/* These allocate only while a process starts, which it then refuses to do. */
static const char *const AT_START[] = {"replica_disk.c", "replica_replay.c", "replica_space.c"};

static struct {
    uint64_t seeds[PER_SITE_MAX];
    unsigned n;
} reaching[ALLOC_SITES_MAX];

static bool holds(uint64_t seed, const struct alloc_site *site, bool verbose)
{
    const struct run_spec spec = {.aim = aim_find("allocations"),
                                  .seed = seed,
                                  .level = LEVEL_REPLICA,
                                  .ops_n = OPS,
                                  .verbose = verbose};
    struct run_result result;

    allocations_force(site);
    run_once(&spec, &result);
    if (result.verdict != VERDICT_HELD) {
        (void)printf("seed %" PRIu64 ", %s:%d: %s\n", seed, site == NULL ? "no site" : site->file,
                     site == NULL ? 0 : site->line, result.why);
    }
    return result.verdict == VERDICT_HELD;
}

static bool find_seeds(unsigned per_site)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        if (!holds(seed, NULL, false)) {
            return false;
        }
        for (uint32_t i = 0; i < allocations_met()->reached_n; i++) {
            const size_t at = (size_t)(allocations_met()->reached[i] - __start_alloc_sites);

            if (reaching[at].n < per_site) {
                reaching[at].seeds[reaching[at].n++] = seed;
            }
        }
    }
    return true;
}

static bool counts(const struct alloc_site *site, const char *only)
{
    char name[256];

    (void)snprintf(name, sizeof(name), "%s:%d", site->file, site->line);
    for (size_t i = 0; i < sizeof(AT_START) / sizeof(AT_START[0]); i++) {
        if (strstr(name, AT_START[i]) != NULL) {
            return false;
        }
    }
    return strstr(name, only != NULL ? only : "trusted/") != NULL;
}

int main(int argc, char **argv)
{
    const unsigned long per_site = argc > 1 ? strtoul(argv[1], NULL, 10) : 1;
    const size_t sites_n = (size_t)(__stop_alloc_sites - __start_alloc_sites);
    unsigned failed = 0, reached = 0, missed = 0;

    if (per_site - 1 >= PER_SITE_MAX || sites_n > ALLOC_SITES_MAX ||
        !find_seeds((unsigned)per_site)) {
        return EXIT_FAILURE;
    }
    for (size_t at = 0; at < sites_n; at++) {
        const struct alloc_site *site = &__start_alloc_sites[at];

        if (!counts(site, argc > 2 ? argv[2] : NULL)) {
            continue;
        }
        reached += reaching[at].n > 0;
        if (reaching[at].n == 0) {
            (void)printf("no seed reaches %s:%d\n", site->file, site->line);
            missed++;
        }
        for (unsigned i = 0; i < reaching[at].n; i++) {
            failed +=
                !holds(reaching[at].seeds[i], site, argc > 2) || allocations_met()->failed_n == 0;
        }
    }
    (void)printf("%u sites were failed in turn, %u were not reached; %u runs did not hold\n",
                 reached, missed, failed);
    return failed == 0 && missed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
