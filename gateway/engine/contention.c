// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/contention.h"

#include "common/arithmetic.h"
#include "common/level.h"
#include "common/reached.h"
#include "gateway/engine/chain.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/group.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/tables/contention_table.h"

enum { SHARED_MS = 2000, WRITER_MS = 1000, BUSY_TRIPS = 4 };      /* FWD-1 */
enum { QUIET_COMMITS = 4, RIVALS_MAX = 16, TURN_TRIPS_MAX = 6 };  /* GW-38 */
enum { REQUESTS_MS = 4000, SEARCH_US = 30000, SEARCH_TRIPS = 8 }; /* STG-19 */
enum { CROWD_STEPS = 4 };                                         /* GW-72 */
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

static void expect_forwarding(struct engine *e, const struct user *u)
{
    e->shared_until_ms = greater(e->shared_until_ms, e->now_ms + user_period_ms(u, SHARED_MS));
}

static void note_shared(struct engine *e, const struct user *u, uint64_t hash)
{
    struct key_state *k = keep(e, hash);

    if (k != NULL) {
        k->shared_until_ms = e->now_ms + user_period_ms(u, SHARED_MS);
        expect_forwarding(e, u);
    }
}

static uint32_t bit_of_use(size_t i)
{
    return UINT32_C(1) << lesser(i, 31);
}

void contention_note_reply(const struct call *step)
{
    struct engine *e = step->session->engine;
    const unsigned sharing = step->sharing;

    for (size_t i = 0; step->shared_uses != 0 && i < step->uses_n; i++) {
        if ((step->shared_uses & bit_of_use(i)) != 0) {
            note_shared(e, step->session->user, siphash(e->secret, step->uses[i].key));
        }
    }
    if ((sharing & SHARES_BUSY_KEY) != 0 && step->uses_n > 0) {
        struct key_state *k = find(e, siphash(e->secret, step->uses->key));

        if (k != NULL) {
            e->busy_until_us = k->busy_until_us =
                e->now_us + BUSY_TRIPS * step->session->user->round_trip_us;
        }
    }
    if ((sharing & SHARES_UNDECLARED_KEY) != 0 && is_script(step)) {
        note_shared(e, step->session->user, hash_of_script(step));
    }
}

void contention_note_key(struct engine *e, struct user *u, struct bytes key)
{
    note_shared(e, u, siphash(e->secret, key));
    e->commands->forwarder->conflicted(u, e);
}

static bool is_shared(const struct engine *e, uint64_t hash)
{
    const struct key_state *k = find(e, hash);

    return k != NULL && e->now_ms < k->shared_until_ms;
}

void contention_note_flag(struct batch *b, struct bytes key)
{
    struct engine *e = b->engine;

    if (b->user->may_forward && !is_shared(e, siphash(e->secret, key)) && !b->has_effects &&
        batch_count_remote_steps(b) == 0) {
        REACHED("flagged key");
        contention_note_key(e, b->user, key);
        group_note_busy_key(e);
        if (is_shared(e, siphash(e->secret, key))) { /* There may be no memory for that. */
            b->attempt.has_found_executor = true;
            batch_interrupt(b);
        }
    }
}

bool contention_is_contended(const struct engine *e, uint64_t hash)
{
    const struct key_state *k = find(e, hash);

    return k != NULL && (k->quiet_left > 0 || e->now_ms < k->shared_until_ms);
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
    if (step->is_direct && step->writes && contention_prefers_requests(step)) {
        return false;
    }
    for (size_t i = 0; i < step->uses_n; i++) {
        if (is_shared(e, siphash(e->secret, step->uses[i].key))) {
            return true;
        }
    }
    return step->has_met_rival || (is_script(step) && is_shared(e, hash_of_script(step)));
}

static bool is_within(const struct batch *b, uint64_t at_ms, uint64_t period_ms)
{
    return at_ms != 0 && b->engine->now_ms - at_ms < user_period_ms(b->user, period_ms);
}

bool contention_announces(const struct copy *copy)
{
    const struct batch *b = copy->batch;
    const struct key_state *k = find(b->engine, copy->lock->node.hash);

    return k != NULL && is_within(b, k->met_ms, WRITER_MS) && b->plan.is_transaction &&
           b->user->level >= LEVEL_0_9 && !batch_has_plant(b, GATEWAY_PLANT_ANNOUNCES_NOTHING);
}

/* A key that only passes from one gateway to another, as a job does, is not shared. */
static void note_writer(const struct batch *b, struct key_state *k, uint64_t writer)
{
    if (k->writer != writer && k->has_writer) {
        k->met_ms = is_within(b, k->handed_over_ms, SHARED_MS) ? b->engine->now_ms : k->met_ms;
        k->handed_over_ms = b->engine->now_ms;
    }
    k->writer = writer;
    k->has_writer = true;
}

static void note_shared_use(struct call *step, const struct copy *copy)
{
    if (copy->origin != COPY_NAMED) {
        step->sharing |= SHARES_UNDECLARED_KEY;
        return;
    }
    for (size_t i = 0; i < step->uses_n && (step->shared_uses & bit_of_use(SIZE_MAX)) == 0; i++) {
        step->shared_uses |= step->uses[i].cell == &copy->cell ? bit_of_use(i) : 0;
    }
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
            note_writer(b, k, s->origin);
        }
        if (is_within(b, k->met_ms, WRITER_MS)) {
            note_shared_use(b->evaluation->step, copy);
        }
    }
}

/* ---- rivals that do not forward, GW-38 ---- */

/* Plain reads and writes of many keys scale with the gateways, and must not gather at one. */
static bool gains_by_forwarding(const struct batch *b)
{
    if (b->purpose == PURPOSE_ATOMIC) {
        return b->writes || b->history.conflicts > 1;
    }
    return b->purpose == PURPOSE_KEEPS_ORDER && b->writes && b->copies_n == 1;
}

static void back_off(struct batch *b, bool needs_executor)
{
    struct engine *e = b->engine;
    const struct plan next = attempt_plan(b);
    uint64_t rivals = 1;

    for (const struct copy *copy = b->copies; copy != NULL; copy = copy->next) {
        const bool may_be_cause =
            copy->origin != COPY_SCRATCH && (needs_executor || b->copies_n == 1);
        struct key_state *k =
            may_be_cause ? keep(e, copy->lock->node.hash) : find(e, copy->lock->node.hash);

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

/* FWD-1: the executor then tells which of their keys are shared. */
static void send_to_executor(const struct batch *b)
{
    struct call *c;

    TAILQ_FOREACH (c, &b->steps, step_link) {
        c->has_met_rival = true;
    }
    expect_forwarding(b->engine, b->user);
    group_note_busy_key(b->engine);
    b->engine->commands->forwarder->conflicted(b->user, b->engine);
}

/* ---- keys whose puts and increments go as single requests, STG-19 ---- */

/* Requests of one gateway make the commits of the others fail. So all try commits again at the same
 * moment, by their wall clocks. */
static void prefer_requests(const struct copy *copy)
{
    struct engine *e = copy->batch->engine;
    struct key_state *k = keep(e, copy->lock->node.hash);

    if (k != NULL) {
        k->requests_until_ms = e->now_ms + REQUESTS_MS - (uint64_t)e->unix_us / 1000 % REQUESTS_MS;
    }
}

bool contention_prefers_requests(const struct call *step)
{
    const struct engine *e = step->session->engine;
    const struct key_state *k =
        e->contention == NULL ? NULL : find(e, siphash(e->secret, step->uses->key));

    return k != NULL && e->now_ms < k->requests_until_ms;
}

static bool could_be_requests(const struct batch *b)
{
    const struct call *c = TAILQ_FIRST(&b->steps);

    if (!b->writes || b->copies_n != 1 || b->objects != NULL) {
        return false;
    }
    while (c != NULL && c->is_direct) {
        c = TAILQ_NEXT(c, step_link);
    }
    return c == NULL;
}

/* Plain puts run side by side, so they give up at once. Increments first give the gateways time to
 * find their executor, unless that has returned them. Meanwhile they do not hold the key against
 * the increments of other clients. */
static bool gives_up_commits(struct batch *b)
{
    const struct call *first = TAILQ_FIRST(&b->steps);

    if (b->copies->need == NEED_NOTHING || first->route == ROUTE_LOCAL) {
        return true;
    }
    b->history.conflicts = (unsigned)lesser(b->history.conflicts, 2);
    return first->has_met_rival &&
           b->engine->now_us - first->began_us >= SEARCH_US + SEARCH_TRIPS * b->user->round_trip_us;
}

/* ---- conflicts ---- */

void contention_note_conflict(struct batch *b)
{
    /* Random keys collide now and then. A pipeline has many of them, and a step that is forwarded
     * keeps all connections on the main engine (GW-72). Both wait for a second conflict. */
    const bool is_cheap = (b->steps_n == 1 || b->copies_n == 1) && !engine_has_company(b->engine);
    const bool needs_executor = b->history.conflicts > 1 || is_crowded(b) || is_cheap;

    if (b->is_merged) {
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
    if (needs_executor) {
        send_to_executor(b);
    }
    if (b->writes) {
        back_off(b, needs_executor);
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

    for (const struct copy *copy = b->copies; copy != NULL && b->writes; copy = copy->next) {
        const bool has_changed = copy->cell.has_new_value || copy->cell.has_new_ttl;
        struct key_state *k = find(b->engine, copy->lock->node.hash);

        if (k != NULL && k->quiet_left > 0 && has_changed) {
            /* Taking turns avoids conflicts, but the rival may be the executor. */
            if (leave_turn_to_rivals(b, k, &copy->cell) && copy->origin == COPY_NAMED) {
                contention_note_key(b->engine, b->user, copy->lock->key);
            }
        } else if (k != NULL && k->quiet_left > 0) {
            k->quiet_left--; /* A key that is only read would otherwise prevent chains for good. */
        }
        if (has_changed && gap_us > 0) {
            leave_gap(b, copy->lock, gap_us);
        }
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
