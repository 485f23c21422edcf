// SPDX-License-Identifier: Apache-2.0
#include "common/check.h"
#include "os/options.h"
#include "sim/check/history_file.h"
#include "sim/faults/aims.h"
#include "sim/faults/plants.h"
#include "sim/scenario/scenario.h"
#include "sim/shrink.h"
#include "sim/spec.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

/* avocado-sim: the whole cluster, its attackers and its clock in one deterministic process. */

enum { EXIT_RARE_SUBJECT = 5, EXIT_USAGE = 64 };

struct options {
    uint64_t seeds;
    uint64_t twice; /* every so many seeds are run a second time */
    bool any_level, json, shrink, table;
    struct run_spec spec;
    const struct plant *plant;
    const char *scenario, *history, *plant_name, *aim_name;
    bool lists_faults;
    char wrong[80]; /* with --without */
};

struct totals {
    uint64_t seeds, twice, ops, unknown, failed, commits, events, undecided, transcript;
    struct reach_tally reach;
};

/* What is running, for the line that replays it. */
static struct {
    char text[SPEC_COMMAND_MAX];
} replay;

/* A CHECK that fails ends the process; before that it says which seed it was. */
void check_failed(const char *file, int line, const char *cond)
{
    (void)fflush(stdout);
    (void)fprintf(stderr, "CHECK(%s) failed at %s:%d. Replay: %s\n", cond, file, line, replay.text);
    _Exit(VERDICT_CHECK);
}

static void run_one(const struct options *o, uint64_t i, struct run_spec *spec,
                    struct run_result *ret)
{
    *spec = o->spec;
    spec->seed += i;
    if (o->any_level) {
        const bool is_default = spec->aim == nullptr && !spec->collects;

        spec->level = spec->seed % (is_default ? 8 : 2) == 0 ? LEVEL_PROTOCOL : LEVEL_REPLICA;
    }
    spec_command(spec, o->plant, replay.text);
    if (o->shrink) {
        run_apart(spec, i % o->twice == 0, ret);
    } else if (i % o->twice == 0) {
        run_twice(spec, ret);
    } else {
        run_once(spec, ret);
    }
}

/* ---- what it says ---- */

/* Runs without an aim have subjects too, unless an option chooses another kind of run. */
static const struct subject *subjects_of(const struct options *o)
{
    static const struct subject none[SUBJECTS_MAX];
    const struct run_spec *s = &o->spec;

    if (o->plant != nullptr || s->collects || s->groups != 0) {
        return none;
    }
    if (s->aim != nullptr) {
        return s->aim->subjects;
    }
    return o->any_level || s->level == LEVEL_REPLICA ? default_subjects : none;
}

/* Returns the exit code. */
static int check_subjects(const struct options *o, const struct totals *t)
{
    const struct subject *rare = reach_tally_find_rare(&t->reach, subjects_of(o));

    if (rare == nullptr) {
        return 0;
    }
    (void)fflush(stdout);
    (void)fprintf(stderr,
                  "avocado-sim: only %" PRIu64 " of %" PRIu64
                  " seeds reached '%s', and %u %% must. "
                  "So these runs say little about it; look for the draw that prevents it.\n",
                  t->reach.of[point_index(rare->point)].runs, t->seeds, rare->point, rare->percent);
    return EXIT_RARE_SUBJECT;
}

static void say_held(const struct options *o, const struct totals *t)
{
    if (o->plant != NULL) {
        (void)printf("planted bug %s NOT FOUND within %" PRIu64 " seeds\n", o->plant->name,
                     t->seeds);
        return;
    }
    (void)printf(
        "%" PRIu64 " seeds held (level %s): %" PRIu64 " operations, %" PRIu64
        " of unknown outcome, %" PRIu64 " refused, %" PRIu64 " transactions committed, %" PRIu64
        " events, %" PRIu64 " seeds undecided; %" PRIu64
        " seeds ran twice with equal transcripts; all transcripts %016" PRIx64 "\n",
        t->seeds, o->any_level ? "protocol and replica" : level_name(o->spec.level), t->ops,
        t->unknown, t->failed, t->commits, t->events, t->undecided, t->twice, t->transcript);
    if (t->seeds > 1) {
        reach_tally_print(&t->reach, subjects_of(o), stdout);
    }
}

static void say_failed(const struct options *o, const struct run_spec *spec,
                       const struct run_result *bad)
{
    (void)printf("%s at seed %" PRIu64 ": %s.%s Replay: %s\n", verdict_name(bad->verdict),
                 spec->seed, bad->why, o->plant != NULL ? " Planted bug found." : "", replay.text);
}

static void say_json(const struct options *o, const struct totals *t, const struct run_spec *spec,
                     const struct run_result *bad)
{
    char transcript[17];
    json_t *j;

    (void)snprintf(transcript, sizeof(transcript), "%016" PRIx64, t->transcript);
    j = json_pack("{s:b, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:s, s:s?}", "held", bad == NULL,
                  "seeds", (json_int_t)t->seeds, "twice", (json_int_t)t->twice, "operations",
                  (json_int_t)t->ops, "unknown", (json_int_t)t->unknown, "refused",
                  (json_int_t)t->failed, "commits", (json_int_t)t->commits, "undecided",
                  (json_int_t)t->undecided, "events", (json_int_t)t->events, "transcript",
                  transcript, "plant", o->plant != NULL ? o->plant->name : NULL);
    CHECK(j != NULL);
    (void)json_object_set_new(j, "reached", reach_tally_json(&t->reach, subjects_of(o)));
    if (bad != NULL) {
        (void)json_object_set_new(j, "verdict", json_string(verdict_name(bad->verdict)));
        (void)json_object_set_new(j, "seed", json_integer((json_int_t)spec->seed));
        (void)json_object_set_new(j, "why", json_string(bad->why));
        (void)json_object_set_new(j, "replay", json_string(replay.text));
    }
    (void)json_dumpf(j, stdout, JSON_COMPACT);
    (void)putchar('\n');
    json_decref(j);
}

/* ---- running ---- */

static void count(struct totals *t, const struct options *o, uint64_t i, const struct run_result *r)
{
    struct prng mix = {.state = t->transcript ^ r->hash};

    t->seeds++;
    t->twice += i % o->twice == 0;
    t->ops += r->ops_n;
    t->unknown += r->unknown_n;
    t->failed += r->failed_n;
    t->commits += r->commits_n;
    t->events += r->events;
    t->undecided += r->undecided;
    t->transcript = prng_u64(&mix);
    reach_tally_add(&t->reach, reach_counts());
}

static int run_all(const struct options *o)
{
    struct totals t = {0};

    for (uint64_t i = 0; i < o->seeds; i++) {
        struct run_result result;
        struct run_spec spec;

        run_one(o, i, &spec, &result);
        count(&t, o, i, &result);
        if (o->spec.verbose) {
            (void)printf("seed %" PRIu64 " level %s: %s; %u operations, transcript %016" PRIx64
                         "\n",
                         spec.seed, level_name(spec.level), verdict_name(result.verdict),
                         result.ops_n, result.hash);
        }
        if (result.verdict == VERDICT_HELD) {
            continue;
        }
        if (o->shrink) {
            shrink(&spec, result.verdict, result.why);
            spec_command(&spec, o->plant, replay.text);
        }
        if (o->json) {
            say_json(o, &t, &spec, &result);
        } else {
            say_failed(o, &spec, &result);
        }
        return o->plant != NULL && result.verdict == VERDICT_NOT_LIVE ? VERDICT_WRONG
                                                                      : (int)result.verdict;
    }
    if (o->json) {
        say_json(o, &t, NULL, NULL);
    } else {
        say_held(o, &t);
    }
    return check_subjects(o, &t);
}

/* How many seeds each plant needs, on each level where it can be seen; 0: not found. */
static uint64_t seeds_until_found(const struct options *o, const struct plant *plant,
                                  enum level level)
{
    struct options one = *o;

    one.plant = plant;
    one.any_level = false;
    one.spec.plants = plant->machines;
    one.spec.client_plants = plant->client;
    one.spec.level = level;
    one.twice = UINT64_MAX;
    for (uint64_t i = 0; i < o->seeds; i++) {
        struct run_result result;
        struct run_spec spec;

        run_one(&one, i, &spec, &result);
        if (result.verdict != VERDICT_HELD) {
            return i + 1;
        }
    }
    return 0;
}

static int plants_table(const struct options *o)
{
    int code = 0;

    (void)printf("%-24s %-9s %s\n", "plant", "level", "found within (seeds)");
    for (size_t i = 0; i < plants_n; i++) {
        for (int level = LEVEL_PROTOCOL; level <= LEVEL_REPLICA; level++) {
            uint64_t n;

            if (level == LEVEL_PROTOCOL ? !plants[i].protocol : !plants[i].replica) {
                continue;
            }
            n = seeds_until_found(o, &plants[i], (enum level)level);
            (void)printf("%-24s %-9s ", plants[i].name, level_name((enum level)level));
            (void)(n != 0 ? printf("%" PRIu64 "\n", n)
                          : printf("NOT FOUND in %" PRIu64 "\n", o->seeds));
            (void)fflush(stdout);
            code |= n == 0;
        }
    }
    return code;
}

/* ---- the command line ---- */

static const char usage[] =
    "usage: avocado-sim --seed S [--seeds N] [--ops M] [--level protocol|replica]\n"
    "                   [--plant BUG] [--without FAULTS] [--clients C] [--keys K]\n"
    "                   [--aim NAME] [--groups G] [--collect] [--shrink] [--twice T]\n"
    "                   [-v] [--json]\n"
    "       avocado-sim --plants-table [--seed S] [--seeds N] [--groups G] [--collect]\n"
    "       avocado-sim --scenario FILE [--plant BUG] [-v]\n"
    "       avocado-sim --check-history FILE\n";
static const char notes[] =
    "exit: 0 every seed held, 1 not linearizable, 2 not live, 3 internal check,\n"
    "      4 not deterministic, 5 the aim seldom reached its subject, 64 usage\n";

static void list_plants(void)
{
    for (size_t i = 0; i < plants_n; i++) {
        (void)printf("%-18s %s%s\n", plants[i].name, plants[i].text,
                     !plants[i].replica    ? " (level protocol)"
                     : !plants[i].protocol ? " (level replica)"
                                           : "");
    }
}

/* The exit code. */
static int check_history(const char *path)
{
    struct history_file h;

    if (history_file_check(path, &h) != 0) {
        (void)fprintf(stderr, "avocado-sim: %s: %s\n", path, h.why);
        return EXIT_USAGE;
    }
    if (h.has_txns && h.verdict == LINEAR_YES) {
        (void)printf("strictly serializable: %zu transactions (%zu committed) on %zu keys\n",
                     h.ops_n, h.committed_n, h.keys_n);
        return VERDICT_HELD;
    }
    if (h.has_txns && h.verdict == LINEAR_NO) {
        (void)printf("NOT STRICTLY SERIALIZABLE (Tn is line n): %s\n", h.why);
        return VERDICT_WRONG;
    }
    if (h.verdict == LINEAR_YES) {
        (void)printf("linearizable: %zu operations on %zu keys\n", h.ops_n, h.keys_n);
        return VERDICT_HELD;
    }
    (void)printf("%s: %s\n", h.verdict == LINEAR_NO ? "NOT LINEARIZABLE" : "undecided", h.why);
    return h.verdict == LINEAR_NO ? VERDICT_WRONG : VERDICT_CHECK;
}

/* OPTIONS_RUN, or the exit code. */
static int set_plant(struct options *o, const char *name)
{
    if (strcmp(name, "help") == 0) {
        list_plants();
        return 0;
    }
    o->plant = plant_find(name);
    if (o->plant == NULL) {
        (void)fprintf(stderr, "avocado-sim: no plant '%s'; --plant help lists them\n", name);
        return EXIT_USAGE;
    }
    o->spec.plants = o->plant->machines;
    o->spec.client_plants = o->plant->client;
    return OPTIONS_RUN;
}

/* OPTIONS_RUN, or the exit code. */
static int set_aim(struct options *o, const char *name)
{
    if (strcmp(name, "help") == 0) {
        for (size_t i = 0; i < aims_n; i++) {
            (void)printf("%-11s %s%s\n", aims[i].name, aims[i].text,
                         aims[i].needs_replicas ? " (level replica)" : "");
        }
        return 0;
    }
    o->spec.aim = aim_find(name);
    if (o->spec.aim == NULL) {
        (void)fprintf(stderr, "avocado-sim: no aim '%s'; --aim help lists them\n", name);
        return EXIT_USAGE;
    }
    return OPTIONS_RUN;
}

/* Returns false, and says why, if other options contradict the aim. */
static bool follow_aim(struct options *o)
{
    const struct aim *aim = o->spec.aim;

    if (aim == NULL || aim->draw == NULL) {
        return true;
    }
    if (o->spec.collects || o->spec.groups != 0 || o->scenario != NULL || o->table) {
        (void)fputs("avocado-sim: an aim draws its own runs; use it without --collect, --groups, "
                    "--scenario and --plants-table\n",
                    stderr);
        return false;
    }
    if (aim->needs_replicas && !o->any_level && o->spec.level != LEVEL_REPLICA) {
        (void)fprintf(stderr, "avocado-sim: the aim %s needs --level replica\n", aim->name);
        return false;
    }
    if (aim->needs_replicas) {
        o->any_level = false;
        o->spec.level = LEVEL_REPLICA;
    }
    return true;
}

static const char *take_without(void *ctx, const char *names)
{
    struct options *o = ctx;
    char bad[32];

    o->lists_faults = o->lists_faults || strcmp(names, "help") == 0;
    if (o->lists_faults || spec_without(names, &o->spec.without, bad)) {
        return NULL;
    }
    (void)snprintf(o->wrong, sizeof(o->wrong), "no fault '%s'; --without help lists them", bad);
    return o->wrong;
}

/* The exit code. */
static int tell_scenario(const struct options *o)
{
    char why[SCENARIO_WHY_MAX];
    int code;

    if (strcmp(o->scenario, "help") == 0) {
        scenario_help(stdout);
        return 0;
    }
    (void)snprintf(replay.text, sizeof(replay.text), "avocado-sim --scenario %.200s%s%s",
                   o->scenario, o->plant != NULL ? " --plant " : "",
                   o->plant != NULL ? o->plant->name : "");
    code = scenario_run(o->scenario, &o->spec, why);
    (void)fprintf(code == VERDICT_USAGE ? stderr : stdout, "%s%s\n",
                  code == VERDICT_HELD    ? "held: "
                  : code == VERDICT_WRONG ? "WRONG: "
                                          : "avocado-sim: ",
                  why);
    return code;
}

/* OPTIONS_RUN, or the exit code. */
static int parse(int argc, char **argv, struct options *o)
{
    struct run_spec *s = &o->spec;
    bool has_level = false;
    const struct option_spec specs[] = {
        {"seed", "S", "first seed (default 1)", OPTION_NUMBER, &s->seed, 0, UINT64_MAX / 2, NULL},
        {"seeds", "N", "how many seeds (default 1)", OPTION_NUMBER, &o->seeds, 0, UINT32_MAX, NULL},
        U32_OPTION("ops", "M", &s->ops_n, 1, 1000000, "operations of each seed (default 150)"),
        {"level", "protocol|replica",
         "abd and store, or whole replicas and their datagrams. Default: protocol for every eighth "
         "seed, and with --aim or --collect for every second",
         OPTION_CHOICE, &s->level, 0, 0, &has_level},
        TEXT_OPTION("aim", "NAME", &o->aim_name,
                    "every run aims at one rare thing; 'help' lists the aims. Default: most seeds "
                    "draw the aim 'deployed'"),
        TEXT_OPTION("plant", "BUG", &o->plant_name,
                    "switch a bug on; 'help' lists them. Exit 1: found"),
        CALL_OPTION("without", "FAULTS", take_without, o,
                    "faults that stay off though the seed drew them, with commas between; 'help' "
                    "lists them"),
        U32_OPTION("clients", "C", &s->clients_max, 1, 1000, "at most so many"),
        U32_OPTION("keys", "K", &s->keys_max, 1, 1000, "at most so many"),
        U32_OPTION("groups", "G", &s->groups, 1, SIM_GROUPS_MAX,
                   "level replica: so many groups of slots (1 to 4), each at three of up to "
                   "seven nodes"),
        FLAG_OPTION("collect", &s->collects,
                    "every run is about deletes, read-modify-writes and the collection of "
                    "tombstones over links that break"),
        FLAG_OPTION("shrink", &o->shrink,
                    "make a failing seed as small as it still fails before it is reported"),
        {"twice", "T", "run every T-th seed twice and compare transcripts (default 1: all)",
         OPTION_NUMBER, &o->twice, 1, UINT32_MAX, NULL},
        FLAG_OPTION("verbose", &s->verbose, "print the transcript; also -v"),
        FLAG_OPTION("plants-table", &o->table,
                    "within how many seeds each plant is found; at most N (default 500)"),
        TEXT_OPTION("scenario", "FILE", &o->scenario,
                    "does what the file says, step by step; 'help' lists the steps"),
        TEXT_OPTION("check-history", "FILE", &o->history,
                    "judge what avocado-bench --history recorded"),
        FLAG_OPTION("json", &o->json, "one JSON object instead of text"),
        {0},
    };
    const struct program program = {usage, notes, specs, .letters = "vh", .usage_code = EXIT_USAGE};
    int code = options_of_program(&program, argc, argv);

    o->any_level = !has_level;
    if (code == OPTIONS_RUN && o->lists_faults) {
        for (size_t i = 0; i < traits_n; i++) {
            (void)puts(traits[i].name);
        }
        return 0;
    }
    code = code == OPTIONS_RUN && o->plant_name != NULL ? set_plant(o, o->plant_name) : code;
    code = code == OPTIONS_RUN && o->aim_name != NULL ? set_aim(o, o->aim_name) : code;
    return code == OPTIONS_RUN && o->history != NULL ? check_history(o->history) : code;
}

int main(int argc, char **argv)
{
    struct options o = {.twice = 1, .spec = {.seed = 1, .ops_n = 150, .level = LEVEL_PROTOCOL}};
    int code = parse(argc, argv, &o);

    if (code != OPTIONS_RUN) {
        return code;
    }
    if (!follow_aim(&o)) {
        return EXIT_USAGE;
    }
    if (o.seeds == 0) {
        o.seeds = o.table ? 500 : 1;
    }
    if (o.scenario != NULL) {
        return tell_scenario(&o);
    }
    if (o.table) {
        return plants_table(&o);
    }
    if (o.plant != NULL && o.any_level && !(o.plant->protocol && o.plant->replica)) {
        o.any_level = false;
        o.spec.level = o.plant->protocol ? LEVEL_PROTOCOL : LEVEL_REPLICA;
    }
    return run_all(&o);
}
