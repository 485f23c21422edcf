// SPDX-License-Identifier: Apache-2.0
/* GW-4: the steps of a connection start when those before them have ended. This file chooses how
 * many start together (GW-17), which decides the cost and never the result. */
#include "common/arithmetic.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/chain.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/group.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"
#include "gateway/engine/key_names.h"
#include "gateway/engine/overwrites.h"
#include "gateway/engine/ranges.h"

enum {
    /* A transaction takes the round trips of two reads, or of three writes. */
    READS_MIN = 3,
    WRITES_MIN = 4,
    /* What a key costs in a transaction is measured within these bounds, and holds for so long. */
    KEY_COST_NS_MIN = 12000,
    KEY_COST_NS_MAX = 48000,
    KEY_COST_MS = 10000,
    /* The cost is a commit's time beyond its round trips, while at least so many keys are busy. */
    KEY_COST_KEYS_MIN = 128,
    TRANSACTION_TRIPS_MAX = 6,
    PEAK_MS = 100,
    /* A session's window counts in these parts of a step. */
    PARTS = 8,
    READ_BYTES_WANTED = 8 << 20,
    PER_KEY_MAX = 128,
};

static void note_pipelining(struct session *s, bool is_pipelining)
{
    struct engine *e = s->engine;

    e->pipelines_n += (size_t)is_pipelining - (size_t)s->is_pipelining;
    s->is_pipelining = is_pipelining;
    /* Busy connections are not all here at once: their clients take turns at reading replies. */
    if (e->pipelines_n >= e->pipelines_peak || e->now_ms - e->peak_ms > PEAK_MS) {
        e->pipelines_peak = e->pipelines_n;
        e->peak_ms = e->now_ms;
    }
}

void pipeline_add(struct call *c)
{
    struct session *s = c->session;

    call_enter(c, CALL_READY);
    TAILQ_INSERT_TAIL(&s->ready, c, step_link);
    if (++s->steps_n == 1) {
        s->pieces.first = c->command;
        s->pieces.began_us = s->engine->now_us;
        return;
    }
    note_pipelining(s, true);
    if (s->running_n > 0) {
        pieces_note_late_step(s);
    }
}

/* ---- the window: how many steps may start together ---- */

static size_t window_of(const struct session *s)
{
    if (s->user->habits.pipeline == PIPELINE_SERIAL) {
        return 1;
    }
    return s->window == 0 ? batch_steps_max(s->user) : s->window / PARTS;
}

static void set_window(struct session *s, size_t parts)
{
    s->window = parts >= batch_steps_max(s->user) * PARTS ? 0 : parts < PARTS ? PARTS : parts;
}

static void limit_window(struct session *s, size_t step_bytes, size_t batch_bytes)
{
    if (step_bytes > batch_bytes / BATCH_STEPS_MAX && step_bytes * window_of(s) > batch_bytes) {
        set_window(s, batch_bytes / step_bytes * PARTS);
    }
}

/* The window doubles with each batch that commits. It grows slowly with single requests, which do
 * not show whether a batch would get through. Long values keep it small. */
void pipeline_end(struct call *c, size_t bytes_read)
{
    const size_t reply_bytes = buffer_length(&c->reply.buffer);
    const size_t bytes = bytes_read > reply_bytes ? bytes_read : reply_bytes;
    struct session *s = c->session;

    if (s->window != 0) {
        set_window(s, s->window + (c->state == CALL_DIRECT ? 1 : PARTS));
    }
    limit_window(s, bytes, READ_BYTES_WANTED);
    if (c->writes && s->user->stages_commits) { /* The new values have to fit into one commit. */
        limit_window(s, bytes_read, batch_bytes_max(s->user));
    }
    s->running_n--;
    s->last_batched = s->last_batched == c ? NULL : s->last_batched;
    if (--s->steps_n == 0) {
        note_pipelining(s, false);
    }
}

void pipeline_put_back(struct call *c)
{
    struct session *s = c->session;

    buffer_clear(&c->reply.buffer);
    c->is_withdrawn = false;
    call_enter(c, CALL_READY);
    if (planted(s->engine->plants, GATEWAY_PLANT_SPLIT_REORDERS)) {
        TAILQ_INSERT_TAIL(&s->ready, c, step_link);
    } else {
        TAILQ_INSERT_HEAD(&s->ready, c, step_link);
    }
    s->running_n--;
    s->last_batched = NULL;
    session_wake(s);
}

void pipeline_split(struct steps *steps)
{
    struct call *c;

    for (size_t n = 1; (c = TAILQ_LAST(steps, steps)) != NULL; n++) {
        struct session *s = c->session;

        TAILQ_REMOVE(steps, c, step_link);
        c->company = c->company == COMPANY_ANY ? COMPANY_OWN_CONNECTION : c->company;
        s->is_leaving = s->is_remote;
        pipeline_put_back(c);
        if (TAILQ_EMPTY(steps) || TAILQ_LAST(steps, steps)->session != s) {
            if (n > 1) {
                set_window(s, n / 4 * PARTS);
            }
            n = 0;
        }
    }
}

/* ---- which steps start together ---- */

static bool have_same_key(const struct call *a, const struct call *b)
{
    return a->has_one_key && b->has_one_key && is_same_key(a->uses->key, b->uses->key);
}

static bool are_reads(const struct call *a, const struct call *b)
{
    return !a->writes && !b->writes;
}

static bool are_transactions(const struct call *a, const struct call *b)
{
    return !a->has_one_key && !b->has_one_key;
}

static bool are_any(const struct call *a, const struct call *b)
{
    (void)a;
    (void)b;
    return true;
}

/* How many steps from the first on name only keys of one part, up to `most`. */
static size_t count_steps_in_part(const struct session *s, size_t most)
{
    uint32_t first_part = UINT32_MAX;
    size_t n = 0;

    for (const struct call *c = TAILQ_FIRST(&s->ready); c != NULL && n < most;
         c = TAILQ_NEXT(c, step_link), n++) {
        for (size_t i = 0; i < c->uses_n; i++) {
            const uint32_t part =
                partitioning_part_of(&s->user->parts, key_in_store(c->uses[i].key));

            if (first_part != UINT32_MAX && part != first_part) {
                return n;
            }
            first_part = part;
        }
    }
    return n;
}

/* The first step, and those behind it that are `alike` and fit into one batch with it. The batch
 * has at most `steps_max` steps and `keys_max` keys. */
static struct sequence measure_within(const struct session *s,
                                      bool (*alike)(const struct call *first, const struct call *c),
                                      size_t steps_max, size_t keys_max)
{
    const struct call *first = TAILQ_FIRST(&s->ready), *c = first;
    const bool is_alone = first->company == COMPANY_NONE || s->step_wait.is_granted;
    const size_t window = is_alone ? 1 : lesser(window_of(s), steps_max);
    struct sequence q = {0};

    do {
        q.n++;
        q.keys_n += c->has_one_key && q.n > 1 && have_same_key(first, c) ? 0 : c->uses_n;
        q.bytes += c->writes ? c->request_bytes : 0;
        q.writes |= c->writes;
        c = TAILQ_NEXT(c, step_link);
    } while (c != NULL && q.n < window && alike(first, c) && c->company != COMPANY_NONE &&
             q.keys_n + c->uses_n <= keys_max &&
             q.bytes + c->request_bytes <= batch_bytes_max(s->user));
    return q;
}

/* The same for a batch that commits with intents. */
static struct sequence measure_across_parts(const struct session *s,
                                            bool (*alike)(const struct call *first,
                                                          const struct call *c))
{
    struct sequence q = measure_within(s, alike, BATCH_COPIES_MAX, BATCH_COPIES_MAX);

    q.spans_parts = true;
    return q;
}

static uint64_t key_cost_ns(const struct engine *e, const struct user *u)
{
    return u->key_cost_ns > KEY_COST_NS_MIN && e->now_ms - u->key_cost_ms < KEY_COST_MS
               ? u->key_cost_ns
               : KEY_COST_NS_MIN;
}

void pipeline_note_transaction(const struct batch *b)
{
    const struct engine *e = b->engine;
    struct user *u = b->user;
    const uint64_t due_us = b->made_us + TRANSACTION_TRIPS_MAX * u->round_trip_us;

    if (b->attempt.locked_n >= KEY_COST_KEYS_MIN && b->steps_n >= WRITES_MIN) {
        const uint64_t ns =
            e->now_us > due_us ? (e->now_us - due_us) * 1000 / b->attempt.locked_n : 0;

        u->key_cost_ns =
            (15 * key_cost_ns(e, u) + (ns < KEY_COST_NS_MAX ? ns : KEY_COST_NS_MAX)) / 16;
        u->key_cost_ms = e->now_ms;
    }
}

/* Writes that go one at a time wait for the network, and a transaction takes more of the replicas'
 * time. So one is worth its cost unless other pipelines fill the waiting time anyway. */
static bool are_round_trips_filled(const struct session *s)
{
    const struct user *u = s->user;
    const uint64_t others = s->engine->pipelines_peak - (s->engine->pipelines_peak > 0);
    /* A write goes to the nearest replica and on to a majority, and takes half more under load. */
    const uint64_t write_ns = (u->nearest_us + u->round_trip_us) * 1500;

    return others * KEY_COST_NS_MIN > u->round_trip_us * 1000 ||
           others * key_cost_ns(s->engine, u) > write_ns;
}

/* How many steps from the first on a staged commit can carry, as far as their parts decide that. */
static size_t count_stageable(const struct session *s)
{
    const struct call *first = TAILQ_FIRST(&s->ready);

    if (!s->user->stages_commits) {
        return 0;
    }
    if (!partitioning_is_divided(&s->user->parts) ||
        (first->has_one_key && (s->steps_n == 1 || s->user->habits.pipeline == PIPELINE_PER_KEY))) {
        return SIZE_MAX;
    }
    return count_steps_in_part(s, window_of(s));
}

/* Whether a transaction across parts is faster than `trips` rounds like the shorter sequence. */
static bool saves_time(const struct sequence *longer, const struct sequence *shorter, size_t trips)
{
    return longer->n >= (shorter->spans_parts ? shorter->n + trips - 1 : shorter->n * trips);
}

/* Reads that go by themselves need neither locks nor validation (GW-67), in whichever parts their
 * keys lie. Writes behind them then take one more round trip, so that has to be short. */
static bool choose_reads(const struct session *s, struct sequence *ret)
{
    enum { BEFORE_WRITE_MIN = 8 };
    const struct user *u = s->user;

    if (!u->reads_atomically || TAILQ_FIRST(&s->ready)->writes ||
        u->habits.pipeline == PIPELINE_PER_KEY) {
        return false;
    }
    *ret = measure_within(s, are_reads, BATCH_STEPS_MAX, batch_steps_max(u));
    ret->spans_parts =
        partitioning_is_divided(&u->parts) && count_steps_in_part(s, ret->n) < ret->n;
    return ret->n == s->steps_n || (ret->n >= BEFORE_WRITE_MIN && u->has_near_majorities);
}

static struct sequence choose_batch(const struct session *s)
{
    const struct call *first = TAILQ_FIRST(&s->ready);
    const bool is_per_key = s->user->habits.pipeline == PIPELINE_PER_KEY;
    const size_t stageable_n = count_stageable(s);
    bool (*const alike)(const struct call *, const struct call *) =
        first->has_one_key ? have_same_key : are_transactions;
    struct sequence q, more;

    if (stageable_n == 0) {
        q = measure_across_parts(s, alike);
    } else { /* They take one round trip together, and cost less too. */
        q = measure_within(s, is_per_key ? alike : are_any, stageable_n, batch_steps_max(s->user));
    }
    if (q.n == s->steps_n || q.n < stageable_n || is_per_key) {
        return q;
    }
    if (!first->writes) {
        more = measure_across_parts(s, are_reads);
        q = saves_time(&more, &q, READS_MIN) ? more : q;
    }
    if (!are_round_trips_filled(s)) {
        more = measure_across_parts(s, are_any);
        q = saves_time(&more, &q, WRITES_MIN) ? more : q;
    }
    return q;
}

static struct sequence choose(const struct session *s)
{
    struct sequence reads;

    return choose_reads(s, &reads) ? reads : choose_batch(s);
}

/* With `pipeline: per-key` a step of one key waits only for those that may name it too. */
static bool may_overtake(const struct session *s, const struct call *c)
{
    if (planted(s->engine->plants, GATEWAY_PLANT_OVERTAKES)) {
        return true;
    }
    if (s->user->habits.pipeline != PIPELINE_PER_KEY || !c->has_one_key ||
        s->running_n >= PER_KEY_MAX || s->is_remote) {
        return false;
    }
    for (const struct call *e = STAILQ_FIRST(&s->calls); e != c; e = STAILQ_NEXT(e, link)) {
        if (e->state != CALL_RUNNING && !call_is_answered(e) &&
            (!e->has_one_key || have_same_key(c, e))) {
            return false;
        }
    }
    return true;
}

/* ---- starting ---- */

void pipeline_take(struct call *c, enum call_state state)
{
    TAILQ_REMOVE(&c->session->ready, c, step_link);
    c->session->running_n++;
    c->session->last_batched = state == CALL_BATCHED ? c : NULL;
    call_enter(c, state);
    if (state == CALL_FORWARDED) {
        overwrites_note_forwarding(c->session);
    }
}

static void run_alone(struct call *c, bool may_run)
{
    struct engine *e = c->session->engine;

    pipeline_take(c, CALL_DIRECT);
    for (size_t i = 0; c->writes && e->now_ms < e->queue_signs_until_ms && i < c->uses_n; i++) {
        blocker_of(c)->key_written_alone(e, siphash(e->secret, c->uses[i].key));
    }
    if (may_run && c->writes && c->session->leftover.has_left) {
        overwrites_run_alone(c);
    } else if (may_run) {
        c->command->run(c);
    }
    call_settle(c);
}

void pipeline_refuse(struct session *s, enum avo_status status)
{
    struct call *c = TAILQ_FIRST(&s->ready);

    admission_end_step(s);
    if (c != NULL) {
        call_fail(c, status);
        run_alone(c, false);
    }
}

/* A step that has left a batch of its own, for conflicts or a full store, goes as a request. */
bool step_prefers_commit(const struct call *c)
{
    const struct user *u = c->session->user;

    if (!c->writes || !c->is_direct || c->company == COMPANY_NONE) {
        return false;
    }
    const bool is_better = c->uses->need != NEED_NOTHING
                               ? u->stages_commits
                               : u->stages_puts && c->request_bytes <= batch_bytes_max(u) / 2;

    return is_better && !contention_prefers_requests(c);
}

/* Whether a write that needs no batch has to let one go first. */
static bool batch_is_ahead(struct call *c)
{
    const struct engine *e = c->session->engine;
    const struct lock *l;
    const struct copy *k;

    if (!LIST_EMPTY(&e->range_locks) && ranges_lock_key(e, c->uses->key)) {
        return true;
    }
    if (e->locks.table.n == 0) {
        return false;
    }
    l = locks_find(&e->locks, c->uses->key, siphash(e->secret, c->uses->key));
    if (l == NULL) {
        return false;
    }
    /* Such writes do not queue behind each other, or a busy key would never return to them. */
    TAILQ_FOREACH (k, &l->waiters, lock_link) {
        if (k->batch->purpose != PURPOSE_SAVES_REQUESTS) {
            return true;
        }
    }
    return !TAILQ_EMPTY(&l->holders) &&
           TAILQ_FIRST(&l->holders)->batch->purpose != PURPOSE_SAVES_REQUESTS;
}

static bool may_write_alone(struct call *c)
{
    return !c->session->is_remote && /* FWD-16: its reply has to be stored. */
           !step_prefers_commit(c) &&
           (c->company != COMPANY_ANY || (!batch_is_ahead(c) && !c->session->leftover.has_left));
}

bool step_goes_to_executor(struct call *c)
{
    return contention_is_shared(c) && forwarder_of(c)->may_forward(c);
}

/* GW-69: connections that keep meeting at a key gather at the main engine, which may forward. */
static bool returns_for_shared_key(struct session *s, const struct sequence *q)
{
    const struct call *c = TAILQ_FIRST(&s->ready);

    for (size_t i = 0; i < q->n; i++, c = TAILQ_NEXT(c, step_link)) {
        if (contention_is_shared(c)) {
            group_note_shared_key(s);
            break;
        }
    }
    return s->placement.state == PLACE_RETURNING;
}

/* FWD-1: forwards the first steps if one of them is for the executor. Otherwise the sequence ends
 * before any such step, which then goes first the next time. */
static NOINLINE bool forward(struct session *s, struct sequence *q)
{
    struct call *c = TAILQ_FIRST(&s->ready);
    const struct call *shared;
    size_t shared_at = 0, n = 0;

    if (engine_is_extra(s->engine)) {
        return returns_for_shared_key(s, q);
    }
    for (; shared_at < q->n && !step_goes_to_executor(c); shared_at++) {
        c = TAILQ_NEXT(c, step_link);
    }
    if (shared_at == q->n) {
        return false;
    }
    shared = c;
    if (engine_has_company(s->engine)) {
        group_note_shared_key(s);
    }
    for (c = TAILQ_FIRST(&s->ready);
         n < q->n && (n == shared_at || forwarder_of(c)->may_accompany(c)); n++) {
        c = TAILQ_NEXT(c, step_link);
    }
    if (n <= shared_at) {
        q->n = shared_at;
        return false;
    }
    c = TAILQ_FIRST(&s->ready);
    if (forwarder_of(c)->forward(shared, n)) {
        return true;
    }
    q->n = 1;
    c->route = ROUTE_LOCAL;
    return false;
}

/* GW-4: a step need not wait for the earlier ones if it can take its place behind them, in a batch
 * that has not started or at the executor. Otherwise it would miss a turn at its key. */
static NOINLINE bool follow(struct session *s, struct call *c)
{
    const bool is_shared =
        s->engine->now_ms < s->engine->shared_until_ms && step_goes_to_executor(c);
    struct sequence q = {1, c->uses_n, c->writes ? c->request_bytes : 0, c->writes, false};

    if (s->user->habits.pipeline != PIPELINE_ORDERED || s->window != 0 || s->is_leaving ||
        s->step_wait.is_granted || s->is_stopped || s->last_words != NULL ||
        c->ends_at <= s->doomed_up_to) {
        return false;
    }
    if (s->forwarded == NULL) {
        q.spans_parts = partitioning_is_divided(&s->user->parts) && count_steps_in_part(s, 1) == 0;
        return !is_shared && batch_add_behind(s->last_batched, &q);
    }
    if (!is_shared || !forwarder_of(c)->may_continue(c)) {
        return false;
    }
    q = choose(s);
    return forward(s, &q);
}

bool pipeline_start(struct session *s)
{
    struct call *c = TAILQ_FIRST(&s->ready);
    struct sequence q;

    if (c == NULL || s->placement.state == PLACE_RETURNING) {
        return false;
    }
    if (s->running_n > 0 && !may_overtake(s, c)) {
        return (s->forwarded != NULL ||
                (s->last_batched != NULL && s->last_batched->batch->state == BATCH_WAITING)) &&
               follow(s, c);
    }
    c->is_skipped = s->is_leaving;
    if (s->is_leaving || !step_is_still_allowed(c) || !call_may_take_effect(c)) {
        admission_end_step(s);
        run_alone(c, false);
        return true;
    }
    if ((s->pieces.expected_n > 1 && pieces_are_expected(s)) || !admission_may_start(s)) {
        return false;
    }
    q = choose(s);
    admission_take_slots(s->user, q.keys_n, q.bytes);
    if (s->engine->now_ms < s->engine->shared_until_ms && forward(s, &q)) {
        return true;
    }
    if (s->engine->now_us < s->engine->chains_until_us && !q.writes && chain_takes_reads(s, &q)) {
        q.writes = true;
        batch_add(s, &q);
    } else if (q.n == 1 && c->is_direct && (!c->writes || may_write_alone(c))) {
        run_alone(c, true);
    } else if (q.writes || !reader_add(s, &q)) {
        batch_add(s, &q);
    }
    return true;
}
