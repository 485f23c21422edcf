// SPDX-License-Identifier: Apache-2.0
/*
 * Backups, restores and repairs of paged objects in the simulator, beside a gateway under load,
 * with power cuts, stalls and lost groups (KND-10, KND-12, KND-13, DUR-22, SNAP-10).
 *
 *     test_restores [SEEDS [FIRST_SEED]]
 */
#include "admin/objects/live_filter.h"
#include "admin/objects/object_check.h"
#include "admin/objects/object_restore.h"
#include "client/flush.h"
#include "common/check.h"
#include "sim/faults/replica_plants.h"
#include "tests/sim/restore_world.h"
#include "trusted/replica/replica.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

/* These bugs leave out a step of the commands. They share a word with enum tool_plant. */
enum { SKIPS_BARRIER = 100, SKIPS_REPAIR };
enum { SEARCH_SEEDS_MAX = 300, RESTORE_NS = 25000000 };

static uint64_t seeds_n = 4, first_seed = 1;

/* ---- the commands ---- */

struct backup {
    struct restore_world *world;
    struct record_spool objects, others;
};

static bool keep_record(void *backup, const struct stored_record *r)
{
    struct backup *b = backup;

    world_require(b->world,
                  memmem(r->value.p, r->value.n, WORLD_REMOVED_ELEMENT,
                         strlen(WORLD_REMOVED_ELEMENT)) == NULL,
                  "a backup holds a removed element");
    record_spool_add(stored_needs_spool(r) ? &b->objects : &b->others, r);
    return true;
}

static void refuse_broken(void *backup, const struct stored_record *root)
{
    (void)root;
    world_require(((struct backup *)backup)->world, false, "a backup finds a broken object");
}

static struct backup take_backup(struct restore_world *w)
{
    struct backup b = {.world = w};
    struct live_filter filter = {keep_record, refuse_broken, .context = &b};
    struct record_spool snapshot = {0};
    struct stored_record r;

    world_snapshot(&w->checker, &snapshot);
    for (uint64_t at = 0; record_spool_read(&snapshot, &at, &r);) {
        CHECK(live_filter_add(&filter, &r));
    }
    CHECK(live_filter_finish(&filter) && b.objects.n > 0);
    record_spool_clear(&filter.spool);
    record_spool_clear(&snapshot);
    return b;
}

static void restore_objects(struct backup *b, bool keeps_existing)
{
    struct object_restore r = {.keeps_existing = keeps_existing};

    world_require(b->world,
                  objects_restore(world_enter(&b->world->restorer), &b->objects, &r) == AVO_OK &&
                      r.broken_n == 0,
                  "a restore fails");
    b->world->restorer.interruption = NULL;
}

static void restore_others(struct backup *b)
{
    struct tool_client *t = world_enter(&b->world->restorer);
    struct stored_record r;

    for (uint64_t at = 0; record_spool_read(&b->others, &at, &r);) {
        struct avo_request put = {.op = AVO_PUT, .value = r.value.p, .value_len = r.value.n};

        put.kind = r.kind;
        world_require(b->world, tool_run(t, r.key, put, NULL) == AVO_OK, "a put fails");
    }
    world_require(b->world, t->plants == SKIPS_BARRIER || client_flush(t->client, 0) == AVO_OK,
                  "the flush barrier fails");
}

static void ignore_name(void *context, const struct stored_record *root)
{
    (void)context;
    (void)root;
}

static struct object_check run_check(struct restore_world *w, bool repairs)
{
    struct object_check c = {.broken = ignore_name};
    struct record_spool snapshot = {0};
    struct stored_record r;

    world_snapshot(&w->checker, &snapshot);
    for (uint64_t at = 0; record_spool_read(&snapshot, &at, &r);) {
        object_check_add(&c, &r);
    }
    CHECK(object_check_verify(&c, NULL) == AVO_OK);
    world_require(
        w, !repairs || object_check_repair(&c, &w->checker.tool, (struct bytes){0}) == AVO_OK,
        "a repair fails");
    record_spool_clear(&c.spool);
    record_spool_clear(&snapshot);
    return c;
}

/* ---- what happens in the middle of a restore ---- */

static void check_and_repair(struct restore_world *w)
{
    world_require(w, run_check(w, true).broken_n == 0, "an object is broken");
}

static void outlast_the_lease(struct restore_world *w)
{
    world_pass(w, UINT64_C(2) * WORLD_LEASE_MS);
    check_and_repair(w);
}

static void cut_power_and_check(struct restore_world *w)
{
    world_cut_power(w);
    world_require(w, run_check(w, false).broken_n == 0, "a power cut breaks an object");
}

/* ---- scenarios; each returns its first violation, or NULL ---- */

static const char *expect_everything(struct backup *b)
{
    struct restore_world *w = b->world;
    struct object_check last;

    world_set_load(w, false);
    outlast_the_lease(w);
    last = run_check(w, false);
    world_require(w, last.keys_n == WORLD_LISTS + WORLD_STRINGS, "a restored key is missing");
    world_require(w, last.unused_n == 0, "unused pages stay after a repair");
    world_require(w, world_read_lists(w) == WORLD_LISTS, "a restored list cannot be read");
    record_spool_clear(&b->objects);
    record_spool_clear(&b->others);
    world_close_lists(w);
    return w->violation;
}

static const char *interrupt_restores(uint64_t seed, unsigned plants,
                                      void (*interruption)(struct restore_world *w))
{
    const bool is_durable = interruption == cut_power_and_check;
    struct restore_world w;
    struct backup backup;

    world_open_lists(&w, seed, is_durable, plants);
    world_set_load(&w, true);
    backup = take_backup(&w);
    world_set_load(&w, false);
    world_flush_all(&w);
    for (int i = 0; i < 2; i++) {
        world_set_load(&w, prng_chance(&w.prng, 1, 2));
        w.restorer.interruption = interruption;
        w.restorer.interrupt_at_ns = w.run->world.now_ns + prng_below(&w.prng, RESTORE_NS);
        restore_objects(&backup, prng_chance(&w.prng, 1, 3));
    }
    restore_others(&backup);
    if (is_durable) {
        world_cut_power(&w);
    }
    return expect_everything(&backup);
}

static const char *power_cuts(uint64_t seed, unsigned plants)
{
    return interrupt_restores(seed, plants, cut_power_and_check);
}

static const char *repairs(uint64_t seed, unsigned plants)
{
    return interrupt_restores(seed, plants, check_and_repair);
}

static const char *stalls(uint64_t seed, unsigned plants)
{
    return interrupt_restores(seed, plants, outlast_the_lease);
}

/* With an even seed nobody repairs, and the restore meets the broken objects. */
static const char *lost_groups(uint64_t seed, unsigned plants)
{
    struct restore_world w;
    struct backup backup;

    world_open_lists(&w, seed, false, plants);
    world_set_load(&w, true);
    backup = take_backup(&w);
    world_set_load(&w, false);
    world_lose_groups(&w);
    if (seed % 2 != 0) {
        struct object_check after;

        (void)run_check(&w, plants != SKIPS_REPAIR);
        after = run_check(&w, false);
        world_require(&w, after.broken_n + after.unused_n == 0, "a loss leaves parts of objects");
        world_set_load(&w, true);
    }
    restore_objects(&backup, true);
    restore_others(&backup);
    return expect_everything(&backup);
}

static void read_slowly(struct restore_world *w)
{
    world_pass(w, 1500);
    w->restorer.interruption = read_slowly;
    w->restorer.interrupt_at_ns = w->run->world.now_ns + 1000000;
}

static void flush_and_read_slowly(struct restore_world *w)
{
    world_flush_all(w);
    read_slowly(w);
}

/* SNAP-10: the sweep frees a large list that a slow backup still has to read. */
static const char *slow_backups(uint64_t seed, unsigned plants)
{
    struct restore_world w;
    struct record_spool records = {0};

    world_open_lists(&w, seed, false, plants);
    proxy_set_sweep(w.gateway, 100);
    world_write_large_list(&w, 800);
    w.restorer.interruption = flush_and_read_slowly;
    w.restorer.interrupt_at_ns = w.run->world.now_ns + 3000000;
    world_require(&w, world_try_snapshot(&w.restorer, &records), "a backup loses its snapshot");
    world_require(&w, w.restorer.interruption == read_slowly, "the backup ends before the flush");
    record_spool_clear(&records);
    world_close_lists(&w);
    return w.violation;
}

/* ---- tests ---- */

struct search {
    const char *(*scenario)(uint64_t seed, unsigned plants);
    unsigned plants;
};

static void holds(void **state)
{
    const struct search *s = *state;

    for (uint64_t seed = first_seed; seed < first_seed + seeds_n; seed++) {
        const char *violation = s->scenario(seed, 0);

        if (violation != NULL) {
            fail_msg("seed %" PRIu64 ": %s", seed, violation);
        }
    }
}

static void finds_bug(void **state)
{
    const struct search *s = *state;

    for (uint64_t seed = 1; seed <= SEARCH_SEEDS_MAX; seed++) {
        const char *violation = s->scenario(seed, s->plants);

        if (violation != NULL) {
            print_message("seed %" PRIu64 ": %s\n", seed, violation);
            assert_null(s->scenario(seed, 0));
            return;
        }
    }
    fail_msg("the injected bug was not found");
}

// clang-format off
#define HOLDS(scenario) {#scenario, holds, NULL, NULL, &(struct search){scenario, 0}}
#define FINDS(scenario, bug) {#bug, finds_bug, NULL, NULL, &(struct search){scenario, bug}}
// clang-format on

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        HOLDS(repairs),
        HOLDS(stalls),
        HOLDS(power_cuts),
        HOLDS(lost_groups),
        FINDS(slow_backups, REPLICA_PLANT_VIEW_DELAYS_NOTHING),
        FINDS(repairs, TOOL_PLANT_ROOT_FIRST),
        FINDS(repairs, TOOL_PLANT_FREES_STAGED),
        FINDS(stalls, TOOL_PLANT_IGNORES_LOST_LEASE),
        FINDS(power_cuts, TOOL_PLANT_PLAIN_PAGES),
        FINDS(power_cuts, SKIPS_BARRIER),
        FINDS(lost_groups, TOOL_PLANT_KEEPS_BROKEN),
        FINDS(lost_groups, SKIPS_REPAIR),
    };

    seeds_n = argc > 1 ? strtoull(argv[1], NULL, 10) : seeds_n;
    first_seed = argc > 2 ? strtoull(argv[2], NULL, 10) : first_seed;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
