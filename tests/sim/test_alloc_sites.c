// SPDX-License-Identifier: Apache-2.0
/*
 * Fails every allocation site of a replica in turn (STORE-37). Trials without failures show which
 * of them reach a site; those then run again with that site failing, and must hold.
 *
 * usage: test_alloc_sites [TRIALS_PER_SITE [FILE:LINE]]    The second prints that site's runs.
 */
#include "common/check.h"
#include "sim/faults/aims.h"
#include "sim/faults/allocations.h"
#include "trusted/store/store.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { TRIALS_MAX = 200, PER_SITE_MAX = 16, OPS = 100 };

/* The linker defines them.
 * NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
extern const struct alloc_site __start_alloc_sites[], __stop_alloc_sites[];

/* These allocate only while a process starts, which it then refuses to do. */
static const char *const AT_START[] = {"replica_disk.c", "replica_replay.c", "replica_space.c"};
/* One site for each of these may stay unreached: the two that try again what has failed at another
 * site, and those for keys, roots and arenas that are larger than the simulator's. */
static const char *const RARE[] = {"store_index_page.c", "abd_pool.c", "abd_pool.c",
                                   "store_markers.c", "store_arena.c"};

enum { RARE_N = countof(RARE) };

/* Quorum reads of values that are too long for their usual answer. */
static void draw_long_reads(struct swarm *s, struct prng *p, enum level level)
{
    aim_find("answers")->draw(s, p, level);
    s->value_max = 80000;
    s->value_limit = 2 * s->value_max;
    s->answers_kept = s->rmw_chance = s->batch_chance = s->loss = s->partition = 0;
    s->get_chance = 600;
    s->clients_n = 2;
    s->ops_n = 30;
    s->looks = true;
    s->one_client = s->scattered = false;
}

/* Processes start under an eviction policy, in stores that never need it. */
static void draw_evictors(struct swarm *s, struct prng *p, enum level level)
{
    aim_find("votes")->draw(s, p, level);
    s->eviction = (struct eviction){.mode = EVICTION_VOLATILE_LRU};
}

static const struct aim long_reads = {"long-reads", "", true, .draw = draw_long_reads};
static const struct aim evictors = {"evictors", "", true, .draw = draw_evictors};

/* Trial 0 is a store alone; the others take these aims in turn. */
static const char *const WORLDS[] = {
    "allocations", "long-reads",     "evictors",     "greed",       "splits", "allocations",
    "caches",      "rights",         "allocations",  "answers",     "power",  "snapshots",
    "watches",     "channels",       "patches",      "forwarding",  "pages",  "restarts",
    "workers",     "worker-commits", "worker-reads", "worker-scans"};

enum { WORLDS_N = countof(WORLDS) };

static struct {
    unsigned trials[PER_SITE_MAX];
    unsigned n;
} reaching[ALLOC_SITES_MAX];

/* ---- a store alone: the simulator's clients have too few keys to page an index in and out ---- */

enum { KEY_LEN = 200, KEYS = 14000, LONG_KEYS = 100, LONG_VALUE = 30000, TRIES = 100 };

static struct bytes key_of(unsigned i, uint8_t to[static KEY_LEN])
{
    memset(to, 'x', KEY_LEN);
    (void)snprintf((char *)to, KEY_LEN, "%05u", i * 7919 % KEYS);
    return (struct bytes){to, KEY_LEN};
}

/* The first keys get long values, and every other one of them then a longer one, in the holes. */
static size_t value_len(unsigned i, uint64_t ts)
{
    if (i >= LONG_KEYS || ts == 1) {
        return i >= LONG_KEYS ? 1 : LONG_VALUE / 2;
    }
    return i % 4 == 0 ? LONG_VALUE : i % 2 * (LONG_VALUE / 2);
}

static void put(struct store *s, unsigned i, uint64_t ts)
{
    static uint8_t value[LONG_VALUE];
    const struct bytes v = {memset(value, (int)i, value_len(i, ts)), value_len(i, ts)};
    uint8_t key[KEY_LEN];
    bool applied;

    for (unsigned tries = 0;
         store_apply(s, key_of(i, key), (struct tag){ts, 1, 0}, false, v, &applied) != OK;
         tries++) {
        CHECK(tries < TRIES);
    }
    store_balance(s);
}

static void get(struct store *s, unsigned i)
{
    static uint8_t value[LONG_VALUE];
    uint8_t name[KEY_LEN];
    const struct bytes key = key_of(i, name), keys[2] = {key, key};
    struct store_entry e;

    store_prefetch(s, keys, 2);
    CHECK(store_read(s, key, (struct mbytes){value, sizeof(value)}, &e) == OK);
    CHECK(e.value_len == value_len(i, 2) &&
          (e.value_len == 0 || (value[0] == (uint8_t)i && value[e.value_len - 1] == (uint8_t)i)));
}

static bool store_holds(void)
{
    const struct run_spec spec = {.aim = aim_find("paged"), .seed = 1, .level = LEVEL_REPLICA};
    struct swarm swarm;
    struct run *r;
    struct store *s;
    bool has_held;

    swarm_draw(&swarm, &spec);
    swarm.arena_bytes = (size_t)8 << 20;
    r = run_begin(&spec, &swarm);
    r->world.now_ns++; /* Allocations fail from now on. */
    s = r->ops->store(r, 0, 0);
    store_limit(s, (uint64_t)LONG_KEYS * LONG_VALUE / 2);
    for (unsigned i = 0; i < 2 * LONG_KEYS; i++) {
        put(s, i % LONG_KEYS, 1 + i / LONG_KEYS);
    }
    for (unsigned i = LONG_KEYS; i < KEYS; i++) {
        put(s, i, 1);
    }
    for (unsigned i = 0; i < KEYS; i++) {
        get(s, i);
    }
    has_held = run_judge(r) == VERDICT_HELD;
    run_end(r);
    return has_held;
}

/* ---- trials ---- */

static const struct aim *aim_of(unsigned trial)
{
    const char *name = WORLDS[trial % WORLDS_N];

    if (strcmp(name, long_reads.name) == 0) {
        return &long_reads;
    }
    return strcmp(name, evictors.name) == 0 ? &evictors : aim_find(name);
}

static bool holds(unsigned trial, const struct alloc_site *site, bool verbose)
{
    const struct run_spec spec = {.aim = aim_of(trial),
                                  .seed = trial,
                                  .level = LEVEL_REPLICA,
                                  .ops_n = OPS,
                                  .verbose = verbose};
    struct run_result result;

    allocations_force(site);
    if (trial == 0) {
        return store_holds();
    }
    run_once(&spec, &result);
    if (result.verdict != VERDICT_HELD) {
        (void)printf("seed %u of aim %s: %s\n", trial, spec.aim->name, result.why);
    }
    return result.verdict == VERDICT_HELD;
}

/* In a process of its own, so that a crash names its site and the other sites are still tried. */
static bool survives(unsigned trial, const struct alloc_site *site, bool verbose)
{
    int status = 0;
    pid_t child;

    (void)fflush(stdout);
    child = fork();
    if (child == 0) {
        const bool has_held = holds(trial, site, verbose) && allocations_met()->failed_n != 0;

        (void)fflush(stdout);
        _exit(has_held ? EXIT_SUCCESS : EXIT_FAILURE);
    }
    if (child < 0 || waitpid(child, &status, 0) != child || status != 0) {
        (void)printf("trial %u fails with %s:%d\n", trial, site->file, site->line);
        return false;
    }
    return true;
}

static bool counts(const struct alloc_site *site, const char *only)
{
    char name[256];

    (void)snprintf(name, sizeof(name), "%s:%d", site->file, site->line);
    for (size_t i = 0; i < countof(AT_START); i++) {
        if (strstr(name, AT_START[i]) != NULL) {
            return false;
        }
    }
    return strstr(name, only != NULL ? only : "trusted/") != NULL;
}

static bool is_excused(const struct alloc_site *site, bool used[static RARE_N])
{
    for (size_t i = 0; i < RARE_N; i++) {
        if (!used[i] && strstr(site->file, RARE[i]) != NULL) {
            used[i] = true;
            return true;
        }
    }
    return false;
}

/* An inline function has a site in each file that uses it, and some of those are the client's. */
static unsigned trials_of(const struct alloc_site *site)
{
    unsigned n = 0;

    for (const struct alloc_site *s = __start_alloc_sites; s < __stop_alloc_sites; s++) {
        if (s->line == site->line && strcmp(s->file, site->file) == 0) {
            n += reaching[s - __start_alloc_sites].n;
        }
    }
    return n;
}

/* Returns how many sites fewer than `trials_n` trials have reached. */
static unsigned count_missed(const char *only, unsigned trials_n, bool prints)
{
    bool used[RARE_N] = {0};
    unsigned missed = 0;

    for (const struct alloc_site *site = __start_alloc_sites; site < __stop_alloc_sites; site++) {
        if (counts(site, only) && trials_of(site) < trials_n) {
            missed += only != NULL || !is_excused(site, used);
            if (prints) {
                (void)printf("no trial reaches %s:%d\n", site->file, site->line);
            }
        }
    }
    return missed;
}

static bool find_trials(unsigned per_site, const char *only)
{
    unsigned trial = 0;

    for (; trial < TRIALS_MAX && count_missed(only, per_site, false) != 0; trial++) {
        if (!holds(trial, NULL, false)) {
            return false;
        }
        for (uint32_t i = 0; i < allocations_met()->reached_n; i++) {
            const size_t at = (size_t)(allocations_met()->reached[i] - __start_alloc_sites);

            if (reaching[at].n < per_site) {
                reaching[at].trials[reaching[at].n++] = trial;
            }
        }
    }
    (void)printf("%u trials without failures\n", trial);
    return count_missed(only, 1, true) == 0;
}

int main(int argc, char **argv)
{
    const unsigned long per_site = argc > 1 ? strtoul(argv[1], NULL, 10) : 1;
    const char *only = argc > 2 ? argv[2] : NULL;
    const size_t sites_n = (size_t)(__stop_alloc_sites - __start_alloc_sites);
    unsigned failed = 0, reached = 0;

    if (per_site - 1 >= PER_SITE_MAX || sites_n > ALLOC_SITES_MAX ||
        !find_trials((unsigned)per_site, only)) {
        return EXIT_FAILURE;
    }
    for (size_t at = 0; at < sites_n; at++) {
        const struct alloc_site *site = &__start_alloc_sites[at];

        for (unsigned i = 0; counts(site, only) && i < reaching[at].n; i++) {
            reached += i == 0;
            failed += !survives(reaching[at].trials[i], site, only != NULL);
        }
    }
    (void)printf("%u sites were failed in turn; %u runs did not hold\n", reached, failed);
    return failed == 0 && reached != 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
