// SPDX-License-Identifier: Apache-2.0
/* The phases of an import from Redis, and of a check against it. */
#include "admin/redis/job.h"
#include "admin/redis/rehearsal.h"
#include "client/flush.h"
#include "os/clock.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

enum { TERMINAL_PERIOD_MS = 200, LOG_PERIOD_MS = 10000, WAIT_MS = 10 };
/* For so long after the switch, a writer that is still running is noticed. */
enum { QUIET_MS = 500 };
enum { COUNT_ATTEMPTS = 3, COUNT_PAUSE_MS = 150 };

static volatile sig_atomic_t is_interrupted;

static void on_signal(int number)
{
    (void)number;
    is_interrupted = 1;
}

bool redis_is_url(const char *operand)
{
    return word_has_prefix(word_of(operand), word_of("redis://")) ||
           word_has_prefix(word_of(operand), word_of("rediss://"));
}

/* ---- before anything is written ---- */

/* A comparison that is under way keeps the dates with which it has begun. */
static void follow_clocks(struct job *j)
{
    for (size_t i = 0; i < j->sources.n && j->follows && j->phase != VERIFYING; i++) {
        struct source *s = &j->sources.at[i];
        const int64_t by_ms = s->server.skew_ms - s->snapshot.skew_ms;

        if (by_ms != 0) {
            deadlines_shift(&j->deadlines, (uint16_t)i, by_ms);
            s->snapshot.skew_ms += by_ms;
            s->snapshot.field_skew_ms += by_ms;
        }
    }
}

static void serve_deadlines(struct job *j)
{
    if (j->phase < WRITING || j->is_released || j->child.is_waiting || j->replay.is_in_multi) {
        return;
    }
    follow_clocks(j);
    deadlines_serve(&j->deadlines);
    if (j->deadlines.has_lapsed) {
        j->deadlines.has_lapsed = false;
        j->has_lapsed = true;
        doubt_raise(&j->replay.doubt, "the import was held up while keys expired", 0);
    }
}

static void meanwhile(void *arg)
{
    struct job *j = arg;

    for (size_t i = 0; i < j->sources.n; i++) {
        primary_serve(&j->sources.at[i].server);
    }
    serve_deadlines(j);
    if (is_interrupted && (!j->follows || j->phase < CATCHING_UP)) {
        (void)outcome_fail(&j->outcome, AVO_UNAVAILABLE, "it was interrupted");
    }
    if (is_interrupted && j->switched_ms == 0) {
        j->switched_ms = clock_now_ms();
    }
    if (clock_now_ms() - j->shown_ms >= (j->is_terminal ? TERMINAL_PERIOD_MS : LOG_PERIOD_MS)) {
        j->show_progress(j);
    }
}

static void refuse_keys(void *arg, const struct bytes *keys, size_t n)
{
    if (n > 0) {
        (void)outcome_fail(arg, AVO_USAGE,
                           "the cluster has keys, such as '%s', which would mix with those of the "
                           "source; empty it with FLUSHALL, or add --merge",
                           excerpt_of(keys[0], 64).text);
    }
}

/* Repeated commands build on what their keys hold, and may flush them. */
static void require_empty_cluster(struct job *j)
{
    for (uint64_t db = 0; !j->options->merges && db < KEY_SPACE_DATABASES; db++) {
        child_select(&j->child, db);
        child_scan(&j->child, word_of("*"), refuse_keys, &j->outcome);
    }
}

static void prepare_replay(struct job *j)
{
    j->load.holds = true;
    if (!j->options->is_dry_run) { /* That first lists the keys that cannot be kept. */
        require_empty_cluster(j);
    }
    j->replay.why_no_flush = j->options->merges ? "with --merge would hit other keys too"
                             : j->sources.n > 1 ? "would hit the keys of the other primaries too"
                                                : NULL;
}

static bool would_follow(const struct job *j)
{
    return j->is_server && !j->is_check && !j->options->once && !j->options->scans;
}

/* Returns whether the data may be written. */
static bool judge(struct job *j)
{
    j->phase = JUDGING;
    for (size_t i = 0; i < j->sources.n && load_judge(&j->load, &j->sources.at[i].snapshot); i++) {
        struct source *s = &j->sources.at[i];

        s->follow = (struct follow){.replay = &j->replay,
                                    .source = &s->server,
                                    .snapshot = &s->snapshot,
                                    .number = (uint16_t)i,
                                    .is_of_cluster = j->sources.is_cluster,
                                    .database = s->snapshot.stream_database,
                                    .offset = s->server.applied,
                                    .goal = INT64_MAX};
        if (s->snapshot.is_append_only && j->is_check) {
            (void)outcome_fail(&j->outcome, AVO_USAGE,
                               "an append-only file holds commands and no values to compare; start "
                               "a Redis on it, and name that");
        } else if (s->snapshot.is_append_only) {
            prepare_replay(j);
            follow_judge_file(&s->follow, &s->snapshot);
        }
        if (j->options->is_dry_run && would_follow(j)) {
            rehearsal_find_commands(&j->replay, &s->server, j->unrepeatable);
        }
        s->snapshot.read_n = 0;
    }
    if (!outcome_is_good(&j->outcome) ||
        (!j->options->skips_unsupported && j->findings.counts[FOUND_UNSUPPORTED] != 0)) {
        return false;
    }
    if (j->options->is_dry_run && (j->load.holds || would_follow(j))) {
        require_empty_cluster(j);
    }
    return !j->options->is_dry_run;
}

/* ---- following ---- */

/* The switch must reach what the source has by now. If that cannot be shown to be all, the source
 * counts as lost, and what has arrived is still written. */
static void set_last_goal(struct source *s)
{
    struct primary *p = &s->server;
    struct outcome why = {};

    if (lineage_await_primary(p, &why)) {
        s->follow.goal = p->info.offset;
        memcpy(s->keys_n, p->info.keys_n, sizeof(s->keys_n));
    } else if (p->lost[0] == '\0') {
        (void)snprintf(p->lost, sizeof(p->lost), "%.630s", why.why);
    }
}

/* Returns whether the source has more to give. */
static bool follow_one(struct job *j, struct source *s, bool *has_worked)
{
    struct follow *f = &s->follow;
    struct primary *p = &s->server;
    bool has_writes;

    if (f->goal == INT64_MAX && is_interrupted && p->lost[0] == '\0') {
        set_last_goal(s);
    }
    for (;;) {
        meanwhile(j);
        has_writes = follow_step(f);
        *has_worked |= has_writes;
        if (!j->replay.is_in_multi || !outcome_is_good(&j->outcome) ||
            (!has_writes && p->lost[0] != '\0')) {
            break;
        }
        link_wait(&p->stream, has_writes ? 0 : WAIT_MS);
    }
    if (j->replay.is_in_multi) {
        j->replay.is_in_multi = false;
        child_send(&j->child, WORDS(word_of("DISCARD")));
    }
    return p->applied < f->goal && (has_writes || p->lost[0] == '\0');
}

/* Follows each source up to its goal. Without one, the goal is what the source has done by the time
 * of the signal. Returns a source that was lost before, or NULL. */
static const struct primary *follow_all(struct job *j)
{
    size_t open_n = 1;

    while (open_n > 0 && outcome_is_good(&j->outcome)) {
        const char *doubt = j->replay.doubt.why;
        bool has_worked = false;

        open_n = 0;
        for (struct source *s = j->sources.at; s < j->sources.at + j->sources.n; s++) {
            if (follow_one(j, s, &has_worked)) {
                open_n++;
            } else if (s->server.applied < s->follow.goal) {
                return &s->server;
            }
        }
        if (j->replay.doubt.why != doubt && j->phase == FOLLOWING) {
            j->show_progress(j);
        }
        link_wait(&j->sources.at->server.stream, has_worked || open_n == 0 ? 0 : WAIT_MS);
    }
    serve_deadlines(j);
    return NULL;
}

/* ---- verifying ---- */

/* Finds the unsupported keys of snapshots that are newer than those which were written. */
static void judge_again(struct job *j)
{
    struct load again = {.child = &j->child, .findings = &j->findings};

    for (size_t i = 0; i < j->sources.n && load_judge(&again, &j->sources.at[i].snapshot); i++) {
    }
    buffer_clear(&again.large_keys);
}

static void compare_with_snapshots(struct job *j)
{
    j->phase = VERIFYING;
    j->forbids_extra = j->is_server && !j->options->merges && (j->is_check || j->follows);
    j->verify.remembers_keys = j->forbids_extra || (j->is_check && !j->options->merges);
    j->verify.done_n = 0;
    for (size_t i = 0; i < j->sources.n; i++) {
        verify_snapshot(&j->verify, &j->sources.at[i].snapshot);
    }
    if (j->verify.remembers_keys) {
        verify_find_extra(&j->verify);
    }
    key_set_clear(&j->verify.seen);
    j->is_verified = true;
}

/* A server is read anew if its first snapshot was not of one instant. */
static void verify_after_writing(struct job *j)
{
    bool is_outdated = false;

    j->phase = VERIFYING;
    for (size_t i = 0; i < j->sources.n; i++) {
        is_outdated |= j->sources.at[i].server.is_scanned;
    }
    if (is_outdated) {
        sources_fetch(&j->sources, false);
        judge_again(j);
    }
    compare_with_snapshots(j);
}

static bool has_differences(const struct job *j)
{
    const uint64_t *n = j->findings.counts;

    return n[FOUND_MISSING] + n[FOUND_DIFFERENT] + n[FOUND_EXTRA] > 0;
}

/* Brings the cluster to the instant of a new snapshot, and compares the two. Later writes wait in
 * the backlog. Returns a source that was lost, or NULL. */
static const struct primary *verify_while_following(struct job *j)
{
    const uint64_t requested_ms = clock_now_ms();
    const struct primary *lost;

    j->is_verified = false;
    if (!sources_fetch_again(&j->sources)) {
        doubt_raise(&j->replay.doubt, "the source has sent no second snapshot", 0);
        return NULL;
    }
    lost = follow_all(j);
    if (lost == NULL && outcome_is_good(&j->outcome)) {
        if (j->replay.doubt.until_ms <= requested_ms) {
            j->replay.doubt = (struct doubt){};
        }
        judge_again(j);
        compare_with_snapshots(j);
        /* A gateway takes longer to count for the first time, so that happens before the pause. */
        verify_count_keys(&j->verify, (int64_t[KEY_SPACE_DATABASES]){0});
    }
    for (size_t i = 0; i < j->sources.n; i++) {
        snapshot_discard(&j->sources.at[i].snapshot);
        j->sources.at[i].follow.goal = INT64_MAX;
    }
    return lost;
}

static void serve_sources_until(struct job *j, uint64_t until_ms)
{
    while (clock_now_ms() < until_ms && outcome_is_good(&j->outcome)) {
        meanwhile(j);
        link_wait(&j->child.link, WAIT_MS);
    }
}

/* No key has expired in the cluster yet, so it must have exactly as many as the sources. */
static bool counts_agree(struct job *j)
{
    int64_t wanted[KEY_SPACE_DATABASES] = {0}, found[KEY_SPACE_DATABASES];

    for (size_t i = 0; i < j->sources.n; i++) {
        for (size_t database = 0; database < KEY_SPACE_DATABASES; database++) {
            wanted[database] += j->sources.at[i].keys_n[database];
        }
    }
    for (int i = 0; i < COUNT_ATTEMPTS && outcome_is_good(&j->outcome); i++) {
        verify_count_keys(&j->verify, found);
        if (memcmp(found, wanted, sizeof(found)) == 0) {
            return true;
        }
        serve_sources_until(j, clock_now_ms() + COUNT_PAUSE_MS);
    }
    return false;
}

static void count_evicted(struct job *j)
{
    const int64_t evicted = j->evicted_before < 0 ? -1 : child_evicted_keys(&j->child);

    j->evicted_n = evicted > j->evicted_before ? (uint64_t)(evicted - j->evicted_before) : 0;
}

/* Returns why the switch must compare all data, or NULL. */
static const char *find_doubt(struct job *j)
{
    const bool can_count = !j->options->merges && j->findings.counts[FOUND_UNSUPPORTED] == 0;

    if (j->replay.doubt.why != NULL || j->options->skips_verification) {
        return j->replay.doubt.why;
    }
    if (!j->is_verified) {
        return "it was asked for before the verification";
    }
    for (size_t i = 0; i < j->sources.n; i++) {
        if (j->sources.at[i].server.info.is_writable_replica) {
            return "the source is a replica that takes writes of its own";
        }
    }
    count_evicted(j);
    if (j->evicted_n > 0 || (j->evicted_before < 0 && !can_count)) {
        return "the cluster may have evicted keys";
    }
    return can_count && !counts_agree(j) ? "the numbers of keys differ" : NULL;
}

/* ---- writing ---- */

/* Returns a source that was lost before the switch, or NULL. */
static const struct primary *follow_until_switch(struct job *j)
{
    const struct primary *lost = NULL;

    j->phase = CATCHING_UP;
    if (!j->options->skips_verification && !is_interrupted) {
        lost = verify_while_following(j);
    }
    if (lost != NULL || has_differences(j)) {
        return lost;
    }
    j->phase = FOLLOWING;
    j->show_progress(j);
    lost = follow_all(j);
    if (lost == NULL && outcome_is_good(&j->outcome)) {
        j->why_compared_again = find_doubt(j);
    }
    if (j->why_compared_again != NULL) {
        lost = verify_while_following(j);
    }
    return lost;
}

/* The stream may lag, so the server is asked how far it has come. */
static void confirm_source(struct job *j, struct source *s)
{
    struct primary *p = &s->server;
    struct outcome why = {};

    if (lineage_await_primary(p, &why)) {
        const struct late_window window = {p->info.offset, lineage_top(p)->info.latest_ms};

        while (p->received < window.offset && p->lost[0] == '\0' && outcome_is_good(&j->outcome)) {
            link_wait(&p->stream, WAIT_MS);
            meanwhile(j);
        }
        j->late_n += follow_count_late_writes(&s->follow, window);
        if (j->late_n > 0) {
            return;
        }
        if (p->received < window.offset) {
            (void)outcome_fail(&why, AVO_UNAVAILABLE, "%s", p->lost);
        } else if (lineage_await_peers(p, j->switched_ms, &why)) {
            return;
        }
    }
    (void)outcome_fail(&j->outcome, why.status, "%s", why.why);
}

/* Makes sure that no write was made elsewhere, or after the last one that was copied. */
static void confirm_sources(struct job *j, uint64_t quiet_until_ms)
{
    serve_sources_until(j, quiet_until_ms);
    for (size_t i = 0; i < j->sources.n && outcome_is_good(&j->outcome); i++) {
        confirm_source(j, &j->sources.at[i]);
    }
    if (j->late_n == 0) {
        sources_check_slots(&j->sources);
    }
    if (j->why_compared_again != NULL && !j->is_verified && outcome_is_good(&j->outcome)) {
        j->phase = VERIFYING;
        (void)outcome_fail(&j->outcome, AVO_UNAVAILABLE,
                           "the source sends no snapshot to compare with; see its log");
    }
}

static void write_snapshots(struct job *j)
{
    j->phase = WRITING;
    j->deadlines.is_loading = true;
    for (size_t i = 0; i < j->sources.n && outcome_is_good(&j->outcome); i++) {
        j->deadlines.source = (uint16_t)i;
        if (load_write(&j->load, &j->sources.at[i].snapshot) && j->load.holds) {
            snapshot_discard(&j->sources.at[i].snapshot);
        }
    }
    j->deadlines.is_loading = false;
}

static void write_all(struct job *j)
{
    const uint64_t generation = avo_generation(j->child.client);
    const struct primary *lost = NULL;
    enum avo_status status;
    uint64_t quiet_until_ms;

    write_snapshots(j);
    if (j->follows && outcome_is_good(&j->outcome)) {
        lost = follow_until_switch(j);
    } else if (j->load.holds) {
        for (j->phase = REPLAYING; follow_step(&j->sources.at->follow);) {
            meanwhile(j);
        }
    }
    quiet_until_ms = clock_now_ms() + QUIET_MS;
    if (j->load.holds) {
        j->phase = RELEASING;
        follow_clocks(j);
        deadlines_release_all(&j->deadlines);
        j->is_released = true;
    }
    /* Strings are plain writes, which a durable cluster acknowledges before they reach its disks.
     */
    if (child_drain(&j->child) && (status = client_flush(j->child.client, generation)) != AVO_OK) {
        (void)outcome_fail(&j->outcome, status, "the cluster has not confirmed the writes: %s",
                           avo_last_error(j->child.client));
    }
    if (!j->follows && j->has_lapsed) { /* Nothing can be compared with an append-only file. */
        (void)outcome_fail(&j->outcome, AVO_UNAVAILABLE, "the replay may have lost keys");
    }
    j->is_complete = outcome_is_good(&j->outcome);
    if (lost != NULL) {
        (void)outcome_fail(&j->outcome, AVO_UNAVAILABLE, "%s", lost->lost);
    }
    if (j->follows && !has_differences(j)) {
        confirm_sources(j, quiet_until_ms);
    }
}

/* Nothing can be compared with an append-only file, so there any eviction counts as a loss. */
static void import(struct job *j)
{
    const bool verifies = !j->options->skips_verification,
               is_log = j->sources.at->snapshot.is_append_only;
    bool must_compare;

    j->evicted_before = verifies ? child_evicted_keys(&j->child) : 0;
    if (j->evicted_before < 0 && is_log) {
        (void)outcome_fail(&j->outcome, AVO_REFUSED,
                           "the cluster may evict keys, and this client cannot see whether it "
                           "does; use one with the right 'status'");
    }
    if (outcome_is_good(&j->outcome)) {
        write_all(j);
    }
    if (!outcome_is_good(&j->outcome) || j->late_n > 0) {
        return;
    }
    must_compare = verifies && !is_log && !j->follows;
    if (must_compare) {
        verify_after_writing(j);
    }
    if (verifies && (must_compare || is_log || has_differences(j))) {
        count_evicted(j);
    }
}

static void run(struct job *j, const char *operand, struct primary *seed)
{
    /* The second signal ends the process. */
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
    bool may_write;

    (void)signal(SIGPIPE, SIG_IGN);
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    if (j->is_server) {
        seed->meanwhile = meanwhile;
        seed->arg = j;
        /* Each primary may have an import of its own, and no write may run twice. */
        sources_open_servers(&j->sources, seed,
                             j->follows && j->options->merges && !j->options->wants_all_primaries);
        if (j->follows) {
            prepare_replay(j);
        }
        sources_fetch(&j->sources, j->follows);
    } else {
        sources_open_file(&j->sources, operand);
    }
    may_write = judge(j);
    if (j->is_check) {
        compare_with_snapshots(j);
    } else if (may_write) {
        import(j);
    }
}

static void init_job(struct job *j, const char *operand)
{
    const struct redis_options *o = j->options;

    j->is_server = redis_is_url(operand);
    j->is_terminal = isatty(STDERR_FILENO);
    j->follows = would_follow(j) && !o->is_dry_run;
    j->began_ms = j->shown_ms = clock_now_ms();
    outcome_init(&j->outcome);
    j->child.meanwhile = meanwhile;
    j->child.arg = j;
    j->findings.outcome = &j->outcome;
    j->findings.list = j->cli->json ? json_array() : NULL;
    j->sources.child = j->load.child = j->replay.child = j->verify.child = &j->child;
    j->load.findings = j->replay.findings = j->verify.findings = &j->findings;
    deadlines_init(&j->deadlines, &j->child);
    j->verify.deadlines = j->load.deadlines = j->replay.deadlines = &j->deadlines;
    j->unrepeatable = json_object();
    j->findings.skips_unsupported = o->skips_unsupported;
}

void job_free(struct job *j)
{
    sources_close(&j->sources);
    buffer_clear(&j->load.large_keys);
    key_set_clear(&j->findings.unsupported);
    key_set_clear(&j->replay.known_commands);
    key_set_clear(&j->verify.seen);
    deadlines_clear(&j->deadlines);
    json_decref(j->findings.list);
    json_decref(j->unrepeatable);
    free(j);
}

bool job_run(struct job *j, const char *operand, int *ret_exit)
{
    struct primary seed = {0};
    bool has_outcome = true;

    init_job(j, operand);
    if (!j->is_server || primary_init(&seed, operand, j->options, &j->outcome)) {
        has_outcome = child_start(&j->child, j->cli, &j->outcome, ret_exit);
        if (has_outcome) {
            run(j, operand, &seed);
            child_stop(&j->child);
        }
    }
    primary_close(&seed);
    return has_outcome;
}
