// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/contention.h"

#include "common/arithmetic.h"
#include "gateway/engine/chain.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/group.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/tables/contention_table.h"

enum { SHARED_MS = 2000, WRITER_MS = 1000, BUSY_TRIPS = 4 };                  /* FWD-1 */
enum { QUIET_COMMITS = 4, RIVALS_MAX = 16, TURN_TRIPS_MAX = 6 };              /* GW-38 */
enum { REQUESTS_CONFLICTS = 3, REQUESTS_AFTER_MS = 300, REQUESTS_MS = 4000 }; /* STG-19 */
enum { SHARED_CONFLICTS = 4, CROWD_STEPS = 4, QUICK_MARKS_MAX = 16 };         /* FWD-1 */
enum { SCRIPT_BYTES_HASHED = 256 };

void contention_fini(struct engine *e)
{
    memory_give(&e->memory, e->contention, SLOTS * sizeof(struct key_state));
}

/* ---- shared keys, FWD-1 ---- */

static bool is_script(const struct call *c)
{
    return (c->command->flags & COMMAND_OPENS) != 0 && c->command->keys == KEYS_COUNTED;
}

/* It stands for the keys that the script does not declare. */
static uint64_t hash_of_script(const struct call *c)
{
    const struct bytes text = c->argv[1];

    return siphash(c->session->engine->secret,
                   (struct bytes){text.p,
                                  text.n < SCRIPT_BYTES_HASHED ? text.n : SCRIPT_BYTES_HASHED}) +
           text.n;
}

static void mark(struct engine *e, const struct user *u, uint64_t hash)
{
    struct key_state *k = keep(e, hash);

    if (k != NULL) {
        k->shared_until_ms = e->now_ms + user_period_ms(u, SHARED_MS);
        e->shared_until_ms = greater(e->shared_until_ms, k->shared_until_ms);
    }
}

void contention_mark(const struct call *step, unsigned sharing)
{
    struct engine *e = step->session->engine;

    for (size_t i = 0; (sharing & SHARES_NAMED_KEY) != 0 && i < step->uses_n; i++) {
        mark(e, step->session->user, siphash(e->secret, step->uses[i].key));
    }
    if ((sharing & SHARES_BUSY_KEY) != 0 && step->uses_n > 0) {
        struct key_state *k = find(e, siphash(e->secret, step->uses->key));

        if (k != NULL) {
            e->busy_until_us = k->busy_until_us =
                e->now_us + BUSY_TRIPS * step->session->user->round_trip_us;
        }
    }
    if ((sharing & SHARES_UNDECLARED_KEY) != 0 && is_script(step)) {
        mark(e, step->session->user, hash_of_script(step));
    }
}

void contention_note_key(struct engine *e, struct user *u, struct bytes key)
{
    mark(e, u, siphash(e->secret, key));
    e->commands->forwarder->conflicted(u, e);
}

static bool is_marked(const struct engine *e, uint64_t hash)
{
    const struct key_state *k = find(e, hash);

    return k != NULL && e->now_ms < k->shared_until_ms;
}

bool contention_is_shared(const struct call *step)
{
    const struct engine *e = step->session->engine;

    /* A read of one key disturbs no writer. It is faster here, unless a chain holds the key. */
    if (!step->writes && step->has_one_key && !step->has_met_rival) {
        const struct key_state *k =
            e->now_us < e->busy_until_us ? find(e, siphash(e->secret, step->uses->key)) : NULL;

        return k != NULL && e->now_us < k->busy_until_us && !step->reads_in_zone;
    }
    if (step->is_direct && step->session->user->stages_single_keys &&
        contention_prefers_requests(step)) {
        return false;
    }
    for (size_t i = 0; i < step->uses_n; i++) {
        if (is_marked(e, siphash(e->secret, step->uses[i].key))) {
            return true;
        }
    }
    return is_script(step) && is_marked(e, hash_of_script(step));
}

static bool is_recent(const struct batch *b, uint64_t ms)
{
    return ms != 0 && b->engine->now_ms - ms < user_period_ms(b->user, WRITER_MS);
}

/* A script counts by the commands that it calls. Writes that could each go to the store by
 * themselves do not count, because the replicas order those without conflicts. */
void contention_note_use(const struct call *c)
{
    const struct batch *b = c->batch;
    const struct session *s = c->session;
    const bool writes =
        (c->command->flags & COMMAND_WRITE) != 0 && b->purpose != PURPOSE_SAVES_REQUESTS;

    for (size_t i = 0; i < c->keys.n && !is_script(c); i++) {
        const struct copy *copy = copy_of(call_cell(c, i));
        struct key_state *k = s->is_remote && writes ? keep(b->engine, copy->lock->node.hash)
                                                     : find(b->engine, copy->lock->node.hash);

        if (k == NULL) {
            continue;
        }
        if (b->chain.is_link && b->chain.reading_links_n == 0 && copy->origin == COPY_NAMED) {
            b->evaluation->step->sharing |= SHARES_BUSY_KEY;
            k->busy_until_us = b->engine->now_us + BUSY_TRIPS * b->user->round_trip_us;
        }
        if (writes) {
            k->other_written_ms = k->writer == s->origin ? k->other_written_ms : k->written_ms;
            k->writer = s->origin;
            k->written_ms = b->engine->now_ms;
        }
        if (is_recent(b, k->writer == s->origin ? k->other_written_ms : k->written_ms)) {
            b->evaluation->step->sharing |=
                copy->origin == COPY_NAMED ? SHARES_NAMED_KEY : SHARES_UNDECLARED_KEY;
        }
    }
}

/* ---- rivals that do not forward, GW-38 ---- */

static bool has_undeclared_keys(const struct batch *b)
{
    const struct copy *k = b->copies;

    while (k != NULL && k->origin != COPY_OPENED) {
        k = k->next;
    }
    return k != NULL;
}

/* Plain reads and writes of many keys scale with the gateways, and must not gather at one. */
static bool gains_by_forwarding(const struct batch *b)
{
    if (b->purpose == PURPOSE_ATOMIC) {
        return b->writes || b->history.conflicts > 1;
    }
    return b->purpose == PURPOSE_KEEPS_ORDER && b->writes && b->copies_n == 1;
}

static void back_off(struct batch *b)
{
    struct engine *e = b->engine;
    const struct plan next = attempt_plan(b);
    uint64_t rivals = 1;

    for (const struct copy *copy = b->copies; copy != NULL; copy = copy->next) {
        struct key_state *k = find(e, copy->lock->node.hash);

        if (k != NULL) {
            k->quiet_left = k->quiet_left > 2 ? k->quiet_left : 2;
            rivals = k->rivals > rivals ? k->rivals : rivals;
        }
    }
    if (plan_is_optimistic(&next)) {
        b->resume_us =
            e->now_us +
            prng_below(&e->prng, b->history.conflicts * rivals * b->user->round_trip_us + 1);
        /* A commit that was declined at once has met a write that is still under way. */
        b->resume_us = greater(b->resume_us, b->attempt.began_us + b->user->round_trip_us);
    }
}

/* The table of suspects is small, so keys that conflict by chance displace each other before they
 * are marked. A batch of several keys counts once, because it does not know which was the cause. */
static bool keeps_conflicting(const struct batch *b, uint64_t hash)
{
    struct engine *e = b->engine;
    struct suspect *s = &e->suspects[hash % ENGINE_SUSPECTS];
    const uint32_t attempt =
        (uint32_t)(b->number << 8) + (b->copies_n == 1 ? (uint32_t)b->history.conflicts : 0);

    if (s->hash != hash || e->now_ms - s->since_ms > user_period_ms(b->user, SHARED_MS)) {
        *s = (struct suspect){hash, e->now_ms, attempt, 1};
    } else if (s->last_attempt != attempt) {
        s->last_attempt = attempt;
        s->conflicts_n++;
    }
    return s->conflicts_n >= SHARED_CONFLICTS;
}

/* A few needless marks cost little, and a hot key gains by an early one. But on an extra engine
 * each of them would drive connections away. */
static bool may_mark_quickly(struct engine *e)
{
    if (e->now_ms - e->quick_marks_ms > SHARED_MS) {
        e->quick_marks_ms = e->now_ms;
        e->quick_marks_n = 0;
    }
    return !engine_is_extra(e) && e->quick_marks_n++ < QUICK_MARKS_MAX;
}

/* Whether several connections have met at the batch's keys, and not by chance. */
static bool is_crowded(const struct batch *b)
{
    return b->writes && b->purpose == PURPOSE_ATOMIC && b->steps_n >= CROWD_STEPS * b->copies_n &&
           TAILQ_FIRST(&b->steps)->session != TAILQ_LAST(&b->steps, steps)->session;
}

void contention_note_crowd(const struct batch *b)
{
    const struct call *c;

    if (is_crowded(b)) {
        group_note_busy_key(b->engine);
        TAILQ_FOREACH (c, &b->steps, step_link) {
            group_note_shared_key(c->session);
        }
    }
}

static void suspect(const struct batch *b, uint64_t hash)
{
    /* Chance rarely strikes one key twice in a row, and a third attempt would begin to hold it. */
    const bool has_lost_twice =
        b->copies_n == 1 && b->history.conflicts > 1 && !engine_is_extra(b->engine);

    if (is_marked(b->engine, hash) || is_crowded(b) || has_lost_twice ||
        keeps_conflicting(b, hash)) {
        mark(b->engine, b->user, hash);
        group_note_busy_key(b->engine);
    } else if (may_mark_quickly(b->engine)) {
        mark(b->engine, b->user, hash);
    }
}

static void mark_steps(const struct batch *b)
{
    const bool has_undeclared = has_undeclared_keys(b);
    struct call *c;

    TAILQ_FOREACH (c, &b->steps, step_link) {
        c->has_met_rival = true;
        for (size_t i = 0; i < c->uses_n; i++) {
            suspect(b, siphash(b->engine->secret, c->uses[i].key));
        }
        if (has_undeclared && is_script(c)) {
            suspect(b, hash_of_script(c));
        }
    }
    b->engine->commands->forwarder->conflicted(b->user, b->engine);
}

/* ---- keys whose writes go as single requests, STG-19 ---- */

/* Requests of one gateway make the commits of the others fail. So all try commits again at the same
 * moment, by their wall clocks. */
static void prefer_requests(const struct copy *copy)
{
    struct engine *e = copy->batch->engine;
    struct key_state *k = keep(e, copy->lock->node.hash);

    if (k == NULL) {
        return;
    }
    k->puts_until_ms = e->now_ms + REQUESTS_MS - (uint64_t)e->unix_us / 1000 % REQUESTS_MS;
    if (copy->need != NEED_NOTHING) {
        k->updates_until_ms = k->puts_until_ms;
    }
}

bool contention_prefers_requests(const struct call *step)
{
    const struct engine *e = step->session->engine;
    const struct key_state *k = find(e, siphash(e->secret, step->uses->key));

    return k != NULL &&
           e->now_ms < (step->uses->need == NEED_NOTHING ? k->puts_until_ms : k->updates_until_ms);
}

static bool could_be_requests(const struct batch *b)
{
    const struct call *c = TAILQ_FIRST(&b->steps);

    if (!b->user->stages_single_keys || !b->writes || b->copies_n != 1 || b->objects != NULL) {
        return false;
    }
    while (c != NULL && c->is_direct) {
        c = TAILQ_NEXT(c, step_link);
    }
    return c == NULL;
}

/* Plain puts run side by side, so a blind write gives up at once. Other writes wait for the
 * gateways to find their executor. They do not lock the key against read-modify-writes, with which
 * the replicas can combine them. Against puts, which change the timestamp, only a fence helps. */
static bool gives_up_commits(struct batch *b)
{
    struct plan_history *h = &b->history;
    const bool has_met_put = h->lost_ts != b->copies->cell.version.ts;

    if (b->copies->need == NEED_NOTHING) {
        return true;
    }
    h->lost_ts = b->copies->cell.version.ts;
    if (has_met_put || h->conflicts != REQUESTS_CONFLICTS) {
        return false;
    }
    if (b->engine->now_ms - b->began_ms >=
            user_period_ms(b->user, REQUESTS_AFTER_MS) + 8 * b->user->round_trip_us / 1000 ||
        TAILQ_FIRST(&b->steps)->route == ROUTE_LOCAL) {
        return true;
    }
    h->conflicts--;
    return false;
}

/* ---- conflicts ---- */

void contention_note_conflict(struct batch *b)
{
    if (batch_has_lone_puts(b)) { /* A busy key must not keep failing the writes of other keys. */
        for (const struct copy *copy = b->copies; copy != NULL; copy = copy->next) {
            if (keeps_conflicting(b, copy->lock->node.hash)) {
                prefer_requests(copy);
            }
        }
        return;
    }
    if (could_be_requests(b) && gives_up_commits(b)) {
        prefer_requests(b->copies);
        b->purpose = PURPOSE_SAVES_REQUESTS; /* GW-19 splits it. */
        return;
    }
    if (b->attempt.has_local_rival || b->ranges != NULL || !gains_by_forwarding(b)) {
        return;
    }
    mark_steps(b);
    if (b->writes) {
        back_off(b);
    }
}

/* The version that was read, or that of the key's tombstone. Zero: it has neither. */
static struct avo_tag last_version(const struct cell *cell)
{
    return cell->existed ? cell->version : cell->tombstone;
}

/* About how many commits others have made since this gateway's last one. */
static uint32_t foreign_commits(const struct key_state *k, const struct cell *cell)
{
    const struct avo_tag read = last_version(cell);
    const uint32_t versions = read.rmwc - k->version.rmwc;

    if (read.writer == 0 || k->own_versions == 0) {
        return 0;
    }
    if (read.ts != k->version.ts) {
        return 1;
    }
    return versions <= k->own_versions ? 0 : (versions - 1) / k->own_versions;
}

/* Returns true if another gateway has written the key since this one's last commit. */
static bool leave_turn_to_rivals(const struct batch *b, struct key_state *k,
                                 const struct cell *cell)
{
    const uint64_t now_us = b->engine->now_us, trip_us = b->user->round_trip_us;
    const uint64_t took_us = now_us - b->attempt.began_us, most_us = TURN_TRIPS_MAX * trip_us;
    const uint32_t foreign = foreign_commits(k, cell);

    k->quiet_left = foreign > 0 ? QUIET_COMMITS : k->quiet_left - 1;
    k->rivals = (uint8_t)(foreign < RIVALS_MAX ? foreign : RIVALS_MAX);
    k->version = last_version(cell);
    k->own_versions = b->plan.is_transaction && !batch_may_stage(b) ? 2 : 1;
    if (k->version.writer == 0 || k->quiet_left == 0) {
        k->own_versions = 0;
    }
    if (k->quiet_left > 0 && !b->history.is_long) {
        /* A rival's replica learns of the commit up to a round trip later, as ours will of its. */
        k->resume_us = now_us + 2 * trip_us + (took_us < most_us ? took_us : most_us);
    }
    return foreign > 0;
}

/* STG-61: replicas refuse a link while another writer waits. That one's commit will fail for the
 * chain's writes, so it needs a turn for its next attempt. */
void contention_note_refused_link(const struct batch *b)
{
    for (const struct copy *copy = b->copies; copy != NULL; copy = copy->next) {
        const bool is_busy = TAILQ_FIRST(&copy->lock->holders) != copy ||
                             TAILQ_NEXT(copy, lock_link) != NULL ||
                             !TAILQ_EMPTY(&copy->lock->waiters);
        struct key_state *k = is_busy && copy->origin == COPY_NAMED && copy->cell.has_new_value
                                  ? keep(b->engine, copy->lock->node.hash)
                                  : NULL;

        if (k != NULL) {
            k->quiet_left = QUIET_COMMITS;
        }
    }
}

bool contention_is_busy(const struct batch *b)
{
    const struct key_state *k =
        b->copies == NULL ? NULL : find(b->engine, b->copies->lock->node.hash);

    return k != NULL && b->engine->now_us < k->busy_until_us;
}

bool contention_has_rivals(const struct batch *b)
{
    for (const struct copy *copy = b->copies; copy != NULL; copy = copy->next) {
        const struct key_state *k = find(b->engine, copy->lock->node.hash);

        if (k != NULL && k->quiet_left > 0) {
            return true;
        }
    }
    return false;
}

void contention_forget_rivals(struct engine *e)
{
    for (size_t i = 0; e->contention != NULL && i < SLOTS; i++) {
        e->contention[i].quiet_left = e->contention[i].own_versions = 0;
        e->contention[i].resume_us = 0;
    }
    e->are_batches_due = true;
}

/* ---- commits ---- */

static bool names_key(const struct call *step, struct bytes key)
{
    enum { KEYS_COMPARED = 8 };

    for (size_t i = 0; i < lesser(step->uses_n, KEYS_COMPARED); i++) {
        if (bytes_equal(step->uses[i].key, key)) {
            return true;
        }
    }
    return false;
}

/* FWD-1: where commits need intents, the busiest gateway may win every conflict, and starve the
 * others. So it also looks for their commits, at a key that its own connections share. */
static bool finds_foreign_commit(const struct batch *b)
{
    const struct call *first = TAILQ_FIRST(&b->steps), *last = TAILQ_LAST(&b->steps, steps);
    const struct copy *copy = b->copies;
    struct key_state *k;
    bool has_found;

    if (!b->writes || !b->plan.is_transaction || batch_may_stage(b) || engine_is_extra(b->engine) ||
        b->purpose != PURPOSE_ATOMIC || b->steps_n < CROWD_STEPS ||
        first->session == last->session || batch_count_remote_steps(b) > 0) {
        return false;
    }
    while (copy != NULL && !(copy->cell.has_new_value && names_key(first, copy->lock->key) &&
                             names_key(last, copy->lock->key))) {
        copy = copy->next;
    }
    k = copy == NULL ? NULL : keep(b->engine, copy->lock->node.hash);
    if (k == NULL || k->quiet_left > 0) {
        return false;
    }
    has_found = foreign_commits(k, &copy->cell) > 0;
    k->version = copy->cell.version;
    k->own_versions = copy->cell.existed ? 2 : 0;
    return has_found;
}

/* GW-39. It concerns only a key that several connections write. */
static void leave_gap(const struct batch *b, const struct lock *l, uint64_t gap_us)
{
    const struct copy *next = TAILQ_FIRST(&l->waiters);
    const struct batch *last = next == NULL ? b : next->batch;
    struct key_state *k;

    if (TAILQ_FIRST(&b->steps)->session == TAILQ_LAST(&last->steps, steps)->session) {
        return;
    }
    k = next == NULL ? find(b->engine, l->node.hash) : keep(b->engine, l->node.hash);
    if (k != NULL) {
        k->resume_us = greater(k->resume_us, b->engine->now_us + gap_us);
    }
}

void contention_note_commit(const struct batch *b)
{
    const uint64_t gap_us = b->writes ? chain_gap_us(b) : 0;
    bool has_rival = finds_foreign_commit(b);

    for (const struct copy *copy = b->copies; copy != NULL && b->writes; copy = copy->next) {
        const bool has_changed = copy->cell.has_new_value || copy->cell.has_new_ttl;
        struct key_state *k = find(b->engine, copy->lock->node.hash);

        if (k != NULL && k->quiet_left > 0 && has_changed) {
            has_rival |= leave_turn_to_rivals(b, k, &copy->cell);
        } else if (k != NULL && k->quiet_left > 0) {
            k->quiet_left--; /* A key that is only read would otherwise prevent chains for good. */
        }
        if (has_changed && gap_us > 0) {
            leave_gap(b, copy->lock, gap_us);
        }
    }
    if (has_rival) { /* Taking turns avoids conflicts, but the rival may be the executor. */
        mark_steps(b);
    }
}

/* FWD-1: an attempt would only disturb the executor that is about to be found. */
static uint64_t executor_expected_us(const struct batch *b)
{
    const struct engine *e = b->engine;
    const bool has_shared_keys = b->user->forwarding != NULL && e->now_ms < e->shared_until_ms;
    const struct call *c = has_shared_keys ? TAILQ_FIRST(&b->steps) : NULL;

    while (c != NULL && (c->route == ROUTE_LOCAL || !contention_is_shared(c))) {
        c = TAILQ_NEXT(c, step_link);
    }
    return c == NULL ? 0 : e->commands->forwarder->searches_until_us(c);
}

uint64_t contention_resume_us(const struct batch *b)
{
    uint64_t resume_us = greater(executor_expected_us(b), b->resume_us);

    for (const struct copy *copy = b->copies;
         copy != NULL && b->writes && b->history.conflicts == 0; copy = copy->next) {
        struct key_state *k = find(b->engine, copy->lock->node.hash);

        if (k != NULL) {
            resume_us = greater(resume_us, k->resume_us);
        }
    }
    return resume_us;
}
