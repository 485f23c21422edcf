// SPDX-License-Identifier: Apache-2.0
/*
 * The CAS on a machine that works against it. A host that is drawn from a seed kills it at any
 * moment, keeps answers from being given, puts back and exchanges files and rows, and delays
 * questions, while processes join, members report and the owner changes who belongs to the cluster.
 * Whatever it does, no two processes may be told that they are the same member, and no two
 * configurations may have one epoch. If even the anchor is put back there can be two histories;
 * then whoever knows the one must never be served by the other. CAS-26
 *
 * What is on the disk need not be what was ever written: rows are exchanged, taken away and
 * doubled, and pages of several copies make one file, as if writes were torn, left out or done in
 * another order. And a second process may run on a copy while the first one serves.
 *
 * Each of the rules is also broken on purpose, and that must be noticed.
 * AVOCADO_CAS_SEEDS=N tries more seeds.
 */
#include "tests/cas/cas_world.h"
#include "tests/cas/host_disk.h"
#include "trusted/cas/store/cas_store_internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    SEEDS = 20,
    PLANT_SEEDS = 200, /* that may go by until a broken rule is noticed */
    STEPS = 16,
    COPIES = 4,
    NOW = COPIES, /* one more: what was there before the host did something */
    PEOPLE = 24,
    INCARNATIONS = 64,
    EPOCHS = 128,
    VERSIONS = 512,
};

enum cas_plant cas_plant;

/* Files are as good as on disk here: the host kills processes, and cuts no power. */
int fsync(int fd)
{
    (void)fd;
    return 0;
}

int fdatasync(int fildes)
{
    (void)fildes;
    return 0;
}

/* Nobody ends while we wait for him. */
int usleep(useconds_t useconds)
{
    (void)useconds;
    return 0;
}

/* What one history of the CAS has told people. */
struct line {
    bool is_held[INCARNATIONS], is_told[EPOCHS];
    uint8_t holder[INCARNATIONS][EVIDENCE_KEY_HASH_LEN];
    uint8_t epoch[EPOCHS][SHA256_LEN];
    char mark[VERSIONS][2 * CAS_MARK_LEN + 1];
};

/* Files as the host has kept them, and what had been told then. */
struct copy {
    bool is_there;
    struct line line;
};

struct person {
    struct process p;
    uint32_t node;
    bool has_place;
    uint64_t epoch, seen; /* the last answer */
    char mark[2 * CAS_MARK_LEN + 1];
};

/* A process that runs on a copy of the state at the same time. */
struct side {
    char path[96], anchor[96];
    struct cas_store *store;
    struct cas *cas;
    struct line line;
};

struct sim {
    struct cas_world w;
    struct side other;
    bool is_swapped; /* `w` has what began as `other` */
    uint64_t random;
    bool sets_anchor_back, is_mixed, is_over;
    struct line line;
    struct copy copy[NOW + 1];
    struct person person[PEOPLE];
    uint32_t people_n;
    char trouble[256]; /* what must never be */
};

static uint32_t draw(struct sim *s, uint32_t n)
{
    return disk_draw(&s->random, n);
}

static void trouble(struct sim *s, const char *what, unsigned long long n)
{
    if (s->trouble[0] == '\0') {
        (void)snprintf(s->trouble, sizeof(s->trouble), "%s %llu", what, n);
    }
}

/* A host can always destroy. A file whose pages never belonged together may show that late. */
static void does_not_start(struct sim *s, const char *what, unsigned long long n)
{
    s->is_over = s->is_mixed;
    if (!s->is_over) {
        trouble(s, what, n);
    }
}

/* ---- what people are told ---- */

static int64_t number(const struct sim *s, const char *key)
{
    return json_integer_value(json_object_get(s->w.answer, key));
}

static const char *text(const struct sim *s, const char *key)
{
    const char *t = json_string_value(json_object_get(s->w.answer, key));

    return t == NULL ? "" : t;
}

/* Two of one kind are what may never be. */
static void hear(struct sim *s, struct person *x)
{
    const char *cluster = text(s, "cluster");
    uint64_t epoch = (uint64_t)number(s, "epoch"), version = (uint64_t)number(s, "state_version");
    uint32_t incarnation = (uint32_t)number(s, "incarnation");
    uint8_t hash[SHA256_LEN];

    if (s->w.status != 200 || cluster[0] == '\0') {
        return;
    }
    assert_true(epoch < EPOCHS && version < VERSIONS && incarnation < INCARNATIONS);
    sha256(&(struct bytes){(const uint8_t *)cluster, strlen(cluster)}, 1, hash);
    if (s->line.is_told[epoch] && memcmp(s->line.epoch[epoch], hash, sizeof(hash)) != 0) {
        trouble(s, "two configurations of epoch", epoch);
    }
    s->line.is_told[epoch] = true;
    memcpy(s->line.epoch[epoch], hash, sizeof(hash));
    (void)snprintf(s->line.mark[version], sizeof(s->line.mark[0]), "%s", text(s, "state_mark"));
    if (x == NULL) {
        return;
    }
    x->epoch = epoch;
    x->seen = version;
    (void)snprintf(x->mark, sizeof(x->mark), "%s", text(s, "state_mark"));
    if (incarnation == 0) {
        return;
    }
    if (s->line.is_held[incarnation] &&
        memcmp(s->line.holder[incarnation], x->p.key_hash, sizeof(x->p.key_hash)) != 0) {
        trouble(s, "two processes have incarnation", incarnation);
    }
    s->line.is_held[incarnation] = true;
    memcpy(s->line.holder[incarnation], x->p.key_hash, sizeof(x->p.key_hash));
    x->has_place = true;
    process_use_certificate(&x->p, &s->w);
}

/* ---- what people do ---- */

static void join(struct sim *s, struct person *x)
{
    struct software_body body = world_challenged(&s->w, &x->p, &x->p);

    world_join(&s->w, &x->p, x->node, &body);
    hear(s, x);
}

static void join_new(struct sim *s, uint32_t node)
{
    if (s->people_n < PEOPLE) {
        struct person *x = &s->person[s->people_n++];

        *x = (struct person){.p = process_new(), .node = node};
        join(s, x);
    }
}

/* Whoever has no place asks again: the first answer may never have come. */
static void join_again(struct sim *s)
{
    for (uint32_t i = 0; i < s->people_n; i++) {
        if (!s->person[i].has_place) {
            join(s, &s->person[i]);
        }
    }
}

static void report(struct sim *s)
{
    struct person *x = s->people_n == 0 ? NULL : &s->person[draw(s, s->people_n)];
    char query[160];
    bool knows;

    if (x == NULL || !x->has_place) {
        return;
    }
    knows = strcmp(s->line.mark[x->seen], x->mark) == 0;
    (void)snprintf(query, sizeof(query), "seen=%llu&mark=%s", (unsigned long long)x->seen, x->mark);
    s->w.query = query;
    world_ask(&s->w, &x->p, "POST", "/v1/report",
              json_pack("{s:I,s:[i]}", "installed", (json_int_t)x->epoch, "copied", 0));
    s->w.query = NULL;
    if (knows == (strcmp(world_code(&s->w), "ROLLED_BACK") == 0)) {
        trouble(s,
                knows ? "an acknowledged state is gone: version" : "served on another history than",
                x->seen);
    }
    hear(s, x);
}

static void order(struct sim *s)
{
    struct process owner = {.key = s->w.owner, .cert = s->w.owner_cert};
    char address[32];

    if (draw(s, 2) == 0) {
        world_ask(&s->w, &owner, "POST", "/v1/member",
                  json_pack("{s:s,s:i}", "do", "lost", "incarnation", 1 + (int)draw(s, 6)));
    } else {
        (void)snprintf(address, sizeof(address), "192.0.2.%u", 1 + draw(s, 5));
        world_ask(&s->w, &owner, "POST", "/v1/member",
                  json_pack("{s:s,s:i,s:s,s:i,s:i}", "do", "add", "node", 0, "address", address,
                            "control_port", 7900, "data_port", 7950));
    }
    hear(s, NULL);
}

static void somebody_asks(struct sim *s)
{
    switch (draw(s, 6)) {
    case 0:
        join_new(s, 1 + draw(s, WORLD_NODES));
        return;
    case 1:
        join_again(s);
        return;
    case 2:
        order(s);
        return;
    default:
        report(s);
    }
}

/* ---- what the host does ---- */

static void name_copy(const struct sim *s, uint32_t i, const char *suffix, char to[static 128])
{
    (void)snprintf(to, 128, "%s/copy%u%s", s->w.dir, i, suffix);
}

static void keep(struct sim *s, uint32_t i)
{
    char path[128];

    name_copy(s, i, "", path);
    disk_copy(s->w.path, path);
    name_copy(s, i, ".anchor", path);
    disk_copy(s->w.anchor, path);
    s->copy[i].is_there = true;
    s->copy[i].line = s->line;
}

static void put_back(struct sim *s, uint32_t i, bool anchor)
{
    char path[128];

    name_copy(s, i, "", path);
    disk_copy(path, s->w.path);
    if (anchor) {
        name_copy(s, i, ".anchor", path);
        disk_copy(path, s->w.anchor);
        s->line = s->copy[i].line;
    }
}

static void stop(struct sim *s)
{
    cas_free(s->w.cas);
    cas_store_close(s->w.store);
    s->w.cas = NULL;
    s->w.store = NULL;
}

static bool start(struct sim *s)
{
    const struct cas_store_options o = {s->w.path, s->w.anchor, &s->w.key, false};
    struct explain why = {0};

    if (cas_store_open(&o, &s->w.store, &why) != OK) {
        s->w.store = NULL;
        return false;
    }
    if (cas_load(s->w.store, &s->w.cas, &why) != OK) {
        cas_store_close(s->w.store);
        s->w.store = NULL;
        return false;
    }
    return true;
}

/* It starts, if need be on the files that were there before the host touched them. */
static bool start_on_something(struct sim *s)
{
    if (start(s)) {
        return true;
    }
    put_back(s, NOW, true);
    if (start(s)) {
        return true;
    }
    does_not_start(s, "it does not start on what it wrote: copy", NOW);
    return false;
}

static void tamper(struct sim *s, uint32_t i)
{
    char path[128];

    name_copy(s, i, "", path);
    stop(s);
    keep(s, NOW);
    if (!s->copy[i].is_there) {
        return;
    }
    if (s->sets_anchor_back) {
        put_back(s, i, true);
    } else if (draw(s, 3) == 0) {
        put_back(s, i, false);
    } else if (draw(s, 4) == 0) {
        disk_mix_pages(s->w.path, path, &s->random);
        s->is_mixed = true;
    } else {
        disk_change_rows(s->w.path, path, &s->random);
    }
}

/* A question whose answer is never given: its commit is on disk, and the anchor is not. The host
 * goes on from there or from before, lets somebody want the same, and then brings in the other
 * copy. */
static void use_what_nobody_heard_of(struct sim *s)
{
    uint32_t before = draw(s, COPIES), after = (before + 1) % COPIES,
             node = 1 + draw(s, WORLD_NODES);
    bool joins = draw(s, 2) == 0, goes_on = draw(s, 2) == 0;
    char path[128];

    (void)snprintf(path, sizeof(path), "%s.new", s->w.anchor);
    keep(s, before);
    assert_int_equal(mkdir(path, 0700), 0);
    joins ? join_new(s, node) : order(s);
    assert_int_equal(rmdir(path), 0);
    stop(s);
    keep(s, after);
    if (!goes_on) {
        put_back(s, before, false);
    }
    keep(s, NOW);
    if (!start_on_something(s)) {
        return;
    }
    if (goes_on) {
        join_again(s);
    } else {
        joins ? join_new(s, node) : order(s);
    }
    tamper(s, goes_on ? before : after);
    if (start_on_something(s)) {
        joins ? join_new(s, node) : report(s);
        join_again(s);
    }
}

static void swap_sides(struct sim *s)
{
    struct side here = {.store = s->w.store, .cas = s->w.cas, .line = s->line};

    memcpy(here.path, s->w.path, sizeof(here.path));
    memcpy(here.anchor, s->w.anchor, sizeof(here.anchor));
    memcpy(s->w.path, s->other.path, sizeof(here.path));
    memcpy(s->w.anchor, s->other.anchor, sizeof(here.anchor));
    s->w.store = s->other.store;
    s->w.cas = s->other.cas;
    if (s->sets_anchor_back) { /* else there is one history, whoever tells it */
        s->line = s->other.line;
    }
    s->other = here;
    s->is_swapped = !s->is_swapped;
}

/* Beside the same anchor no other process may run; where the host has copied that, too, another
 * history begins. */
static void run_copy_beside(struct sim *s)
{
    (void)snprintf(s->other.path, sizeof(s->other.path), "%s/beside", s->w.dir);
    memcpy(s->other.anchor, s->w.anchor, sizeof(s->other.anchor));
    disk_copy(s->w.path, s->other.path);
    if (s->sets_anchor_back) {
        (void)snprintf(s->other.anchor, sizeof(s->other.anchor), "%s/beside.anchor", s->w.dir);
        disk_copy(s->w.anchor, s->other.anchor);
    }
    s->other.line = s->line;
    swap_sides(s);
    if (!start(s)) {
        swap_sides(s);
    }
}

static void end_copy_beside(struct sim *s)
{
    if (s->is_swapped) {
        swap_sides(s);
    }
    if (s->other.cas != NULL) {
        swap_sides(s);
        stop(s);
        swap_sides(s);
    }
    if (s->other.path[0] != '\0') {
        (void)unlink(s->other.path);
    }
    if (s->sets_anchor_back) {
        (void)unlink(s->other.anchor);
    }
}

static void host_acts(struct sim *s)
{
    if (s->other.cas != NULL) { /* both serve, and the host says whom a question reaches */
        swap_sides(s);
    } else if (draw(s, 4) == 0) {
        run_copy_beside(s);
    } else if (draw(s, 3) == 0) {
        keep(s, draw(s, COPIES));
    } else if (!s->sets_anchor_back && draw(s, 2) == 0) {
        use_what_nobody_heard_of(s);
    } else {
        tamper(s, draw(s, COPIES));
        (void)start_on_something(s);
    }
}

/* ---- runs ---- */

/* A CAS that ended because somebody knew better, or because its disk failed, is started again. */
static void restart_if_broken(struct sim *s)
{
    struct explain why = {0};

    if (cas_is_broken(s->w.cas, &why)) {
        stop(s);
        if (!start(s)) {
            does_not_start(s, "it does not start again after an alarm: step", 1);
        }
    }
}

/* True: something happened that must not. */
static bool run(struct sim *s, uint64_t seed, bool sets_anchor_back, bool loud)
{
    bool found;

    *s = (struct sim){.random = seed, .sets_anchor_back = sets_anchor_back};
    world_start(&s->w);
    for (int i = 0; i < STEPS && s->trouble[0] == '\0' && !s->is_over; i++) {
        if (draw(s, 3) == 0) {
            host_acts(s);
        } else {
            somebody_asks(s);
        }
        if (s->trouble[0] == '\0') {
            restart_if_broken(s);
        }
        s->w.now_s += draw(s, 4) == 0 ? CAS_SILENT_POLLS * CAS_POLL_S + 1 : 1;
    }
    found = s->trouble[0] != '\0';
    if (found && loud) {
        (void)fprintf(stderr, "seed %llu: %s\n", (unsigned long long)seed, s->trouble);
    }
    end_copy_beside(s);
    for (uint32_t i = 0; i < s->people_n; i++) {
        process_end(&s->person[i].p);
    }
    for (uint32_t i = 0; i <= NOW; i++) {
        char path[128];

        name_copy(s, i, "", path);
        (void)unlink(path);
        name_copy(s, i, ".anchor", path);
        (void)unlink(path);
    }
    world_end(&s->w);
    return found;
}

static struct sim sim;

static void test_nothing_happens_twice(void **state)
{
    const char *more = getenv("AVOCADO_CAS_SEEDS");
    uint64_t seeds = more == NULL ? SEEDS : strtoull(more, NULL, 10);

    (void)state;
    cas_plant = CAS_PLANT_NONE;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        assert_false(run(&sim, seed, false, true));
        assert_false(run(&sim, seed, true, true));
    }
}

/* Each rule is needed, and the host that is drawn here finds out. */
static void test_broken_rules_are_noticed(void **state)
{
    (void)state;
    for (cas_plant = CAS_PLANT_NONE + 1; cas_plant < CAS_PLANTS_N; cas_plant++) {
        uint64_t seed = 1;

        while (seed <= PLANT_SEEDS && !run(&sim, seed, cas_plant == CAS_PLANT_SEEN_NUMBER, false)) {
            seed++;
        }
        (void)printf("plant %d: seed %llu: %s\n", (int)cas_plant, (unsigned long long)seed,
                     sim.trouble);
        assert_true(seed <= PLANT_SEEDS);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nothing_happens_twice),
        cmocka_unit_test(test_broken_rules_are_noticed),
    };

    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
