// SPDX-License-Identifier: Apache-2.0
#include "trusted/collateral/collateral_keeper.h"

#include "os/clock.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum {
    ROUND_S = 5,
    RENEW_S = 12 * 3600,
    HURRY_S = 300, /* between renewals that refused provers bring about */
    RETRY_MIN_S = 2,
    RETRY_MAX_S = 900,
    CHIP_TRIES = 8,          /* until a request that the vendor denies is withdrawn */
    STACK_BYTES = 512 << 10, /* the CAS locks all of its memory */
};

struct entry {
    struct collateral_set set;
    uint64_t stamp, inspected_s;
    struct collateral_dates dates; /* zero: missing or damaged */
    uint64_t tried_s, warned_s;
    uint32_t failures;
    struct explain trouble; /* of the last fetch, or else of the files; empty: none */
};

struct pause {
    uint64_t from_s, length_s;
};

struct collateral_keeper {
    struct collateral_keeper_options o;
    pthread_t thread;
    atomic_bool stop;
    atomic_uint hurry; /* bit (1 << enum attest_kind) */
    /* The thread's own. */
    struct collateral_fetcher fetcher;
    struct pause intel_pause, amd_pause;
    /* Only the thread writes entries, under the lock. */
    pthread_mutex_t lock;
    pthread_cond_t wake;
    bool is_woken;
    struct entry *entries;
    size_t entries_n;
};

static uint64_t clock_s(void)
{
    return (uint64_t)time(NULL);
}

/* A clock that was set back ends every wait. */
static bool has_passed(uint64_t from_s, uint64_t length_s)
{
    uint64_t now_s = clock_s();

    return now_s < from_s || now_s - from_s >= length_s;
}

static uint64_t days_left(uint64_t until_s, uint64_t now_s)
{
    return until_s > now_s ? (until_s - now_s) / COLLATERAL_DAY_S : 0;
}

static const struct entry *find(const struct collateral_keeper *k, const struct collateral_set *set)
{
    for (size_t i = 0; i < k->entries_n; i++) {
        if (strcmp(k->entries[i].set.name, set->name) == 0) {
            return &k->entries[i];
        }
    }
    return NULL;
}

/* ---- the thread ---- */

/* Also when nothing seems changed: a chip depends on its product, and Gramine has no file times. */
static void inspect(const struct collateral_keeper *k, struct entry *e)
{
    uint64_t stamp = collateral_stamp(k->o.dir, &e->set);
    struct explain flaw = {{0}};

    if (stamp == e->stamp &&
        !has_passed(e->inspected_s, e->dates.until_s == 0 ? ROUND_S : RETRY_MAX_S)) {
        return;
    }
    e->stamp = stamp;
    e->inspected_s = clock_s();
    (void)collateral_inspect(&k->fetcher.folder, &e->set, &e->dates, &flaw);
    if (e->failures == 0) {
        e->trouble = flaw;
    }
}

static void survey(struct collateral_keeper *k)
{
    struct collateral_set *sets;
    size_t n = collateral_list(k->o.dir, &sets);
    struct entry *next = calloc(n + 1, sizeof(*next));

    if (next != NULL) {
        for (size_t i = 0; i < n; i++) {
            const struct entry *known = find(k, &sets[i]);

            if (known != NULL) {
                next[i] = *known;
            }
            next[i].set = sets[i];
            inspect(k, &next[i]);
        }
        (void)pthread_mutex_lock(&k->lock);
        free(k->entries);
        k->entries = next;
        k->entries_n = n;
        (void)pthread_mutex_unlock(&k->lock);
    }
    free(sets);
}

static bool is_due(const struct entry *e, bool hurries)
{
    uint64_t wait_s = hurries ? HURRY_S : RENEW_S;

    if (e->failures > 0 || e->dates.until_s == 0) {
        wait_s = (uint64_t)RETRY_MIN_S << (e->failures < 16 ? e->failures : 16);
        wait_s = wait_s < RETRY_MAX_S ? wait_s : RETRY_MAX_S;
    }
    return !collateral_is_settled(&e->set, &e->dates, clock_s()) && has_passed(e->tried_s, wait_s);
}

static enum err renew(struct collateral_keeper *k, struct entry *e, struct pause *pause)
{
    uint64_t before_s = e->dates.until_s;
    char until[32];
    enum err err;

    e->tried_s = clock_s();
    err = collateral_fetch(&k->fetcher, &e->set, e->tried_s, &e->trouble);
    *pause = (struct pause){clock_s(), k->fetcher.retry_after_s};
    e->failures = err == OK ? 0 : e->failures + 1;
    if (k->fetcher.early_trouble.text[0] != '\0' && !atomic_load(&k->stop)) {
        k->o.log("warning", "no early statements for %s, so a demotion will not be announced: %s",
                 e->set.name, k->fetcher.early_trouble.text);
    }
    if (err == OK) {
        e->stamp = 0;
        inspect(k, e);
        if (e->dates.until_s != before_s) {
            k->o.log("info", "collateral %s holds until %s", e->set.name,
                     attest_time_format(e->dates.until_s, until));
        }
    } else if (e->failures == 1 && !atomic_load(&k->stop)) {
        k->o.log("warning", "collateral %s cannot be fetched: %s", e->set.name, e->trouble.text);
    } else if (e->failures >= CHIP_TRIES && err != ERR_UNAVAILABLE) {
        collateral_withdraw(k->o.dir, &e->set);
    }
    return err;
}

static void warn(const struct collateral_keeper *k, struct entry *e)
{
    uint64_t days = days_left(e->dates.until_s, clock_s());

    if (e->dates.until_s != 0 && days < COLLATERAL_WARN_DAYS &&
        has_passed(e->warned_s, COLLATERAL_DAY_S)) {
        e->warned_s = clock_s();
        k->o.log("warning", "collateral %s has %llu days left: %s", e->set.name,
                 (unsigned long long)days,
                 e->failures > 0 ? e->trouble.text : "renew it with 'avocado attest fetch'");
    }
}

static void make_round(struct collateral_keeper *k)
{
    unsigned hurry = atomic_exchange(&k->hurry, 0);
    bool skips_chips = false; /* a silent KDS would hold the round up for each of them */

    survey(k);
    for (size_t i = 0; i < k->entries_n && !atomic_load(&k->stop); i++) {
        struct entry e = k->entries[i];
        struct pause *pause = e.set.kind == ATTEST_SNP ? &k->amd_pause : &k->intel_pause;

        if (!skips_chips && collateral_source(&k->o.sources, e.set.kind) != NULL &&
            has_passed(pause->from_s, pause->length_s) &&
            is_due(&e, (hurry >> e.set.kind & 1) != 0)) {
            skips_chips = renew(k, &e, pause) == ERR_UNAVAILABLE && e.set.scope == COLLATERAL_CHIP;
        }
        warn(k, &e);
        (void)pthread_mutex_lock(&k->lock);
        k->entries[i] = e;
        (void)pthread_mutex_unlock(&k->lock);
    }
}

static void *run(void *arg)
{
    struct collateral_keeper *k = arg;
    struct timespec until;

    while (!atomic_load(&k->stop)) {
        make_round(k);
        until = clock_timespec(clock_now_ns());
        until.tv_sec += ROUND_S;
        (void)pthread_mutex_lock(&k->lock);
        if (!k->is_woken) {
            (void)pthread_cond_clockwait(&k->wake, &k->lock, CLOCK_MONOTONIC, &until);
        }
        k->is_woken = false;
        (void)pthread_mutex_unlock(&k->lock);
    }
    return NULL;
}

/* ---- life ---- */

static void wake(struct collateral_keeper *k)
{
    (void)pthread_mutex_lock(&k->lock);
    k->is_woken = true;
    (void)pthread_cond_signal(&k->wake);
    (void)pthread_mutex_unlock(&k->lock);
}

static enum err start_thread(struct collateral_keeper *k, struct explain *why)
{
    pthread_attr_t attributes;
    sigset_t all;
    int code;

    (void)pthread_mutex_init(&k->lock, NULL);
    (void)pthread_cond_init(&k->wake, NULL);
    (void)sigfillset(&all);
    (void)pthread_attr_init(&attributes);
    (void)pthread_attr_setsigmask_np(&attributes, &all);
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    code = pthread_create(&k->thread, &attributes, run, k);
    (void)pthread_attr_destroy(&attributes);
    if (code != 0) {
        explain(why, "the thread that keeps collateral cannot be started: %s", strerror(code));
        return ERR_UNAVAILABLE;
    }
    return OK;
}

static enum err open_sources(struct collateral_keeper *k, struct explain *why)
{
    const struct vendor_http_options http = {.ca_file = k->o.sources.vendor_ca, .stop = &k->stop};

    (void)mkdir(k->o.dir, 0777);
    if (access(k->o.dir, W_OK | X_OK) != 0) {
        explain(why, "--collateral %s is no folder to fetch into: %s", k->o.dir, strerror(errno));
        return ERR_USAGE;
    }
    return vendor_http_open(&http, &k->fetcher.http, why);
}

enum err collateral_keeper_start(const struct collateral_keeper_options *o,
                                 struct collateral_keeper **ret, struct explain *why)
{
    bool has_dir = o->dir != NULL && o->dir[0] != '\0';
    bool fetches = o->sources.pcs != NULL || o->sources.kds != NULL;
    struct collateral_keeper *k;
    enum err err;

    *ret = NULL;
    TRY(collateral_sources_check(&o->sources, why));
    if (!has_dir && fetches) {
        explain(why, "--pcs and --kds need --collateral, the folder to fetch into");
        return ERR_USAGE;
    }
    if (!has_dir) {
        return OK;
    }
    k = calloc(1, sizeof(*k));
    if (k == NULL) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    k->o = *o;
    k->fetcher = (struct collateral_fetcher){.folder = {.dir = o->dir}, .sources = o->sources};
    err = fetches ? open_sources(k, why) : OK;
    err = err == OK ? start_thread(k, why) : err;
    if (err != OK) {
        vendor_http_close(k->fetcher.http);
        free(k);
        return err;
    }
    *ret = k;
    return OK;
}

void collateral_keeper_stop(struct collateral_keeper *k)
{
    if (k == NULL) {
        return;
    }
    atomic_store(&k->stop, true);
    wake(k);
    (void)pthread_join(k->thread, NULL);
    vendor_http_close(k->fetcher.http);
    free(k->entries);
    free(k);
}

const char *collateral_keeper_dir(const struct collateral_keeper *k)
{
    return k == NULL ? NULL : k->o.dir;
}

/* ---- what the CAS asks ---- */

/* The set that could mend a verdict which falls short; NULL if there is none. */
static const struct collateral_set *needed(const struct collateral_found *f,
                                           const struct attest_verdict *v)
{
    bool doubts_chip = !v->signature_verifies || attest_has_failed(v, ATTEST_RULE_EXPIRED);

    /* Fetching a chip brings its product along. */
    if (f->chip.scope != COLLATERAL_NONE && !f->has_chip && doubts_chip) {
        return attest_has_failed(v, ATTEST_RULE_MEASUREMENT) ? NULL : &f->chip;
    }
    return f->shared.scope != COLLATERAL_NONE && (v->signature_verifies || !f->has_shared)
               ? &f->shared
               : NULL;
}

static void tell_progress(struct collateral_keeper *k, const struct collateral_set *set,
                          struct explain *to)
{
    const struct entry *e;

    (void)pthread_mutex_lock(&k->lock);
    e = find(k, set);
    if (e != NULL && e->failures > 0) {
        explain(to, "the CAS keeps trying to fetch collateral %.26s: %s", set->name,
                e->trouble.text);
    } else {
        explain(to, "the CAS is fetching collateral %.26s", set->name);
    }
    (void)pthread_mutex_unlock(&k->lock);
}

bool collateral_keeper_notice(struct collateral_keeper *k, const struct collateral_found *found,
                              struct bytes evidence, const struct attest_verdict *v,
                              struct explain *advice)
{
    const struct collateral_set *set = collateral_falls_short(v) ? needed(found, v) : NULL;
    bool fetches = k != NULL && collateral_source(&k->o.sources, v->kind) != NULL;

    advice->text[0] = '\0';
    if (k == NULL || attest_has_failed(v, ATTEST_RULE_NO_POLICY_FOR_KIND)) {
        return false;
    }
    /* A prover that brought its own files is judged by the vendor's newest from now on. */
    if (fetches && v->accepted && !found->has_shared && found->shared.scope != COLLATERAL_NONE) {
        (void)collateral_request(k->o.dir, &found->shared, evidence, NULL);
    }
    if (set == NULL || collateral_request(k->o.dir, set, evidence, advice) != OK) {
        return false;
    }
    if (v->signature_verifies) {
        (void)atomic_fetch_or(&k->hurry, 1U << v->kind);
    }
    wake(k);
    if (fetches) {
        tell_progress(k, set, advice);
    } else {
        explain(advice,
                "%.26s comes in seconds with --pcs; else run 'avocado attest fetch' on the CAS's "
                "collateral folder",
                set->name);
    }
    return fetches;
}

json_t *collateral_keeper_attach(struct collateral_keeper *k, const struct evidence *e)
{
    struct attest_input in = {.kind = e->kind,
                              .evidence = evidence_bytes(e),
                              .collateral = e->collateral,
                              .now_s = clock_s()};
    struct attest_verdict *v = k == NULL || e->kind == ATTEST_SOFTWARE ? NULL : malloc(sizeof(*v));
    struct collateral_found found;
    struct evidence whole = *e;
    struct explain advice;
    json_t *json;

    if (v == NULL) {
        return evidence_to_json(e);
    }
    attest_roots_vendor(e->kind, &in.roots);
    collateral_find(k->o.dir, &in, &found);
    collateral_verify(&found, &in, v);
    (void)collateral_keeper_notice(k, &found, in.evidence, v, &advice);
    whole.collateral = in.collateral;
    json = evidence_to_json(&whole);
    collateral_found_free(&found);
    free(v);
    return json;
}

void collateral_keeper_prepare(struct collateral_keeper *k, const struct evidence_source *own)
{
    static const uint8_t no_data[EVIDENCE_REPORT_DATA_LEN];
    struct explain why;
    struct evidence e;

    if (k != NULL && own != NULL && own->kind != ATTEST_SOFTWARE &&
        evidence_make(own, no_data, &e, &why) == OK) {
        json_decref(collateral_keeper_attach(k, &e));
        evidence_free(&e);
    }
}

void collateral_keeper_describe(struct collateral_keeper *k, uint64_t now_s, json_t *to)
{
    const struct entry *first = NULL, *troubled = NULL;
    json_int_t missing = 0;

    if (k == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&k->lock);
    for (size_t i = 0; i < k->entries_n; i++) {
        const struct entry *e = &k->entries[i];

        if (e->dates.until_s == 0) {
            missing++;
        } else if (first == NULL || e->dates.until_s < first->dates.until_s) {
            first = e;
        }
        troubled = troubled == NULL && e->trouble.text[0] != '\0' ? e : troubled;
    }
    (void)json_object_set_new(to, "collateral_missing", json_integer(missing));
    if (first != NULL) {
        (void)json_object_set_new(to, "collateral_until",
                                  json_integer((json_int_t)first->dates.until_s));
        (void)json_object_set_new(to, "collateral_days_left",
                                  json_integer((json_int_t)days_left(first->dates.until_s, now_s)));
    }
    if (troubled != NULL) {
        (void)json_object_set_new(
            to, "collateral_trouble",
            json_sprintf("%.26s: %s", troubled->set.name, troubled->trouble.text));
    }
    (void)pthread_mutex_unlock(&k->lock);
    wake(k); /* whoever watches sees a copied folder at the next look */
}
