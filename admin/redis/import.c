// SPDX-License-Identifier: Apache-2.0
/* The phases of an import from Redis, and of a check against it. */
#include "admin/redis/hold.h"
#include "admin/redis/job.h"
#include "client/flush.h"
#include "os/clock.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

enum { TERMINAL_PERIOD_MS = 200, LOG_PERIOD_MS = 10000, WAIT_MS = 10 };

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

static void meanwhile(void *arg)
{
    struct job *j = arg;

    for (size_t i = 0; i < j->sources.n; i++) {
        primary_serve(&j->sources.at[i].server);
    }
    if (is_interrupted && (!j->follows || j->phase < FOLLOWING)) {
        (void)outcome_fail(&j->outcome, AVO_UNAVAILABLE, "it was interrupted");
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
static void prepare_replay(struct job *j)
{
    j->load.holds = true;
    for (uint64_t db = 0;
         !j->options->merges && !j->options->is_dry_run && db < KEY_SPACE_DATABASES; db++) {
        child_select(&j->child, db);
        child_scan(&j->child, word_of("*"), refuse_keys, &j->outcome);
    }
    j->replay.why_no_flush = j->options->merges ? "with --merge would hit other keys too"
                             : j->sources.n > 1 ? "would hit the keys of the other primaries too"
                                                : NULL;
}

/* Returns whether the data may be written. */
static bool judge(struct job *j)
{
    j->phase = JUDGING;
    for (size_t i = 0; i < j->sources.n && load_judge(&j->load, &j->sources.at[i].snapshot); i++) {
        struct source *s = &j->sources.at[i];

        s->follow = (struct follow){.replay = &j->replay,
                                    .source = &s->server,
                                    .database = s->snapshot.stream_database,
                                    .offset = s->server.applied,
                                    .goal = INT64_MAX,
                                    .skips_functions = i > 0};
        if (s->snapshot.is_append_only && j->is_check) {
            (void)outcome_fail(&j->outcome, AVO_USAGE,
                               "an append-only file holds commands and no values to compare; start "
                               "a Redis on it, and name that");
        } else if (s->snapshot.is_append_only) {
            prepare_replay(j);
            follow_judge_file(&s->follow, &s->snapshot);
        }
        s->snapshot.read_n = 0;
    }
    return outcome_is_good(&j->outcome) && !j->options->is_dry_run &&
           (j->options->skips_unsupported || j->findings.counts[FOUND_UNSUPPORTED] == 0);
}

/* ---- following ---- */

/* Returns whether the source has more to give. */
static bool follow_one(struct job *j, struct follow *f, bool *has_worked)
{
    struct primary *p = f->source;
    bool has_writes;

    if (f->goal == INT64_MAX && is_interrupted && p->stream.broken == NULL &&
        primary_ask_offset(p)) {
        f->goal = p->newest;
    }
    for (;;) {
        meanwhile(j);
        has_writes = follow_step(f);
        *has_worked |= has_writes;
        if (!f->is_in_multi || !outcome_is_good(&j->outcome) ||
            (!has_writes && p->lost[0] != '\0')) {
            break;
        }
        link_wait(&p->stream, has_writes ? 0 : WAIT_MS);
    }
    if (f->is_in_multi) {
        f->is_in_multi = false;
        child_send(&j->child, WORDS(word_of("DISCARD")));
    }
    return p->applied < f->goal && (has_writes || p->lost[0] == '\0');
}

/* Until the signal, and then up to what each source has done by that time. Returns a source that
 * was lost before, or NULL. */
static const struct primary *follow_all(struct job *j)
{
    size_t open_n = 1;

    j->phase = FOLLOWING;
    j->show_progress(j);
    while (open_n > 0 && outcome_is_good(&j->outcome)) {
        bool has_worked = false;

        open_n = 0;
        for (struct source *s = j->sources.at; s < j->sources.at + j->sources.n; s++) {
            if (follow_one(j, &s->follow, &has_worked)) {
                open_n++;
            } else if (s->server.applied < s->follow.goal) {
                return &s->server;
            }
        }
        link_wait(&j->sources.at->server.stream, has_worked ? 0 : WAIT_MS);
    }
    return NULL;
}

/* ---- writing and verifying ---- */

static void write_all(struct job *j)
{
    const uint64_t generation = avo_generation(j->child.client);
    const struct primary *lost = NULL;
    enum avo_status status;

    j->phase = WRITING;
    for (size_t i = 0; i < j->sources.n && load_write(&j->load, &j->sources.at[i].snapshot); i++) {
        if (j->load.holds) {
            snapshot_discard(&j->sources.at[i].snapshot);
        }
    }
    if (j->follows && outcome_is_good(&j->outcome)) {
        lost = follow_all(j);
    } else if (j->load.holds) {
        for (j->phase = REPLAYING; follow_step(&j->sources.at->follow);) {
            meanwhile(j);
        }
    }
    if (j->load.holds) {
        j->phase = RELEASING;
        hold_release(&j->child, j->load.held | j->replay.held);
    }
    /* Strings are plain writes, which a durable cluster acknowledges before they reach its disks.
     */
    if (child_drain(&j->child) && (status = client_flush(j->child.client, generation)) != AVO_OK) {
        (void)outcome_fail(&j->outcome, status, "the cluster has not confirmed the writes: %s",
                           avo_last_error(j->child.client));
    }
    j->is_complete = outcome_is_good(&j->outcome);
    if (lost != NULL) {
        (void)outcome_fail(&j->outcome, AVO_UNAVAILABLE, "the source is lost: %s", lost->lost);
    }
    for (size_t i = 0; i < j->sources.n && j->follows && outcome_is_good(&j->outcome); i++) {
        j->late_n += follow_count_late_writes(&j->sources.at[i].follow);
    }
}

/* A server is read anew if its first snapshot is outdated, or was not of one instant. */
static void refresh_snapshots(struct job *j)
{
    struct load again = {.child = &j->child, .findings = &j->findings};
    bool is_needed = j->follows;

    for (size_t i = 0; i < j->sources.n; i++) {
        is_needed |= j->sources.at[i].server.is_scanned;
    }
    if (is_needed) {
        sources_fetch(&j->sources, false);
        for (size_t i = 0; i < j->sources.n && load_judge(&again, &j->sources.at[i].snapshot);
             i++) {
        }
    }
    buffer_clear(&again.large_keys);
}

static void verify_all(struct job *j)
{
    j->phase = VERIFYING;
    if (!j->is_check) {
        refresh_snapshots(j);
    }
    j->forbids_extra = j->is_server && !j->options->merges && (j->is_check || j->follows);
    j->verify.remembers_keys = j->forbids_extra || (j->is_check && !j->options->merges);
    for (size_t i = 0; i < j->sources.n; i++) {
        verify_snapshot(&j->verify, &j->sources.at[i].snapshot);
    }
    if (j->verify.remembers_keys) {
        verify_find_extra(&j->verify);
    }
    j->is_verified = true;
}

/* Nothing can be compared with an append-only file, so there any eviction counts as a loss. */
static void import(struct job *j)
{
    const bool verifies = !j->options->skips_verification,
               is_log = j->sources.at->snapshot.is_append_only;
    const int64_t evicted_before = verifies ? child_evicted_keys(&j->child) : 0;
    int64_t evicted;

    if (evicted_before < 0 && is_log) {
        (void)outcome_fail(&j->outcome, AVO_REFUSED,
                           "the cluster may evict keys, and this client cannot see whether it "
                           "does; use one with the right 'status'");
    }
    if (outcome_is_good(&j->outcome)) {
        write_all(j);
    }
    if (!verifies || !outcome_is_good(&j->outcome)) {
        return;
    }
    if (!is_log) {
        verify_all(j);
    }
    evicted = evicted_before < 0 ? evicted_before : child_evicted_keys(&j->child);
    j->evicted_n = evicted > evicted_before ? (uint64_t)(evicted - evicted_before) : 0;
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
        /* Release 0.3 asked for one such import of each primary, and no write may run twice. */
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
        verify_all(j);
    } else if (may_write) {
        import(j);
    }
}

static void init_job(struct job *j, const char *operand)
{
    const struct redis_options *o = j->options;

    j->is_server = redis_is_url(operand);
    j->is_terminal = isatty(STDERR_FILENO);
    j->follows = j->is_server && !j->is_check && !o->once && !o->scans && !o->is_dry_run;
    j->began_ms = j->shown_ms = clock_now_ms();
    outcome_init(&j->outcome);
    j->child.meanwhile = meanwhile;
    j->child.arg = j;
    j->findings.outcome = &j->outcome;
    j->findings.list = j->cli->json ? json_array() : NULL;
    j->sources.child = j->load.child = j->replay.child = j->verify.child = &j->child;
    j->load.findings = j->replay.findings = j->verify.findings = &j->findings;
    j->replay.skips_unsupported = o->skips_unsupported;
}

void job_free(struct job *j)
{
    sources_close(&j->sources);
    buffer_clear(&j->load.large_keys);
    key_set_clear(&j->findings.unsupported);
    key_set_clear(&j->replay.known_commands);
    key_set_clear(&j->verify.seen);
    json_decref(j->findings.list);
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
