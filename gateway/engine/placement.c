// SPDX-License-Identifier: Apache-2.0
/* Which engine of a group a connection belongs at, and how it moves there. */
#include "gateway/engine/group.h"

#include "common/arithmetic.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/claims.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"
#include "gateway/engine/transaction.h"

enum {
    /* A connection that has needed the main engine stays there for so long. The time doubles
     * whenever it has to return soon after it has left. */
    STAY_MS = 100,
    STAY_DOUBLINGS_MAX = 6,
    SOON_MS = 2000,
    RETRY_MS = 2,
};

static struct engine *main_engine(const struct engine *e)
{
    return e->group->engines[0];
}

/* ---- marks on keys ---- */

static uint16_t mark_slot(const struct engine *e, struct bytes name)
{
    return (uint16_t)(siphash(e->shared->secret, name) % KEY_MARK_SLOTS);
}

static void set_mark(struct key_marks *marks, uint16_t slot, bool is_on)
{
    if (is_on) {
        atomic_fetch_add(&marks->counts[slot], 1);
        atomic_fetch_add(&marks->total, 1);
    } else {
        atomic_fetch_sub(&marks->counts[slot], 1);
        atomic_fetch_sub(&marks->total, 1);
    }
}

static bool writes_marked_key(const struct call *c, const struct key_marks *marks)
{
    if (atomic_load(&marks->total) == 0 || (c->command->flags & COMMAND_WRITE) == 0) {
        return false;
    }
    for (size_t i = 0; i < c->keys.n; i++) {
        if (atomic_load(&marks->counts[mark_slot(c->session->engine, call_key(c, i))]) != 0) {
            return true;
        }
    }
    return false;
}

void group_note_awaited(struct engine *e, struct bytes stored_key, bool is_awaited)
{
    set_mark(&e->group->awaited, mark_slot(e, key_name(stored_key)), is_awaited);
}

void group_note_claim(const struct engine *e, const uint64_t *hash, bool is_claimed)
{
    struct key_claims *claims =
        e->group == nullptr ? nullptr : &e->group->claims[engine_is_extra(e)];

    if (claims != nullptr && hash != nullptr) {
        set_mark(&claims->named, (uint16_t)(*hash % KEY_MARK_SLOTS), is_claimed);
    } else if (claims != nullptr) {
        atomic_fetch_add(&claims->of_all_keys, is_claimed ? 1 : UINT32_MAX);
    }
}

/* A leftover names its keys before it ceases to claim all of them. */
static bool has_claim(const struct key_claims *claims, const uint64_t *hash, bool or_any_key)
{
    if (hash != nullptr) {
        return atomic_load(&claims->named.counts[*hash % KEY_MARK_SLOTS]) != 0;
    }
    return atomic_load(&claims->of_all_keys) != 0 ||
           (or_any_key && atomic_load(&claims->named.total) != 0);
}

/* A leftover starts nothing at an extra engine, so no two engines wait for each other. */
bool group_has_claim_elsewhere(const struct engine *e, const uint64_t *hash, bool or_any_key)
{
    return engine_has_company(e) && !planted(e->plants, GATEWAY_PLANT_CLAIMS_UNMARKED) &&
           (has_claim(&e->group->claims[1], hash, or_any_key) ||
            (engine_is_extra(e) && has_claim(&e->group->claims[0], hash, or_any_key)));
}

/* ---- planning a move ---- */

bool session_may_leave(const struct session *s)
{
    const bool has_pushes = !LIST_EMPTY(&s->subscriptions) || s->tracking != NULL ||
                            s->is_redirect_target || s->is_monitor || s->held.length > 0 ||
                            s->backlog.shared_n > 0 || s->lag.is_full;

    return s->user != NULL && !s->has_input_ended && !s->leftover.has_left &&
           s->last_words == NULL && !has_pushes && s->barrier == NULL &&
           s->transaction.multi.watches_n == 0 && s->engine->now_ms >= s->placement.stays_until_ms;
}

void session_plan_move(struct session *s, struct engine *to)
{
    CHECK(engine_is_extra(s->engine) != engine_is_extra(to));
    if (s->placement.destination == NULL) {
        place_enter(s, engine_is_extra(to) ? PLACE_LEAVING : PLACE_RETURNING);
        LIST_INSERT_HEAD(&s->engine->movers, s, placement.link);
        session_wake(s);
    }
    s->placement.destination = to;
}

static void end_move(struct session *s, const struct engine *at)
{
    place_enter(s, engine_is_extra(at) ? PLACE_AT_EXTRA : PLACE_AT_MAIN);
    LIST_REMOVE(s, placement.link);
    s->placement.destination = NULL;
}

static void cancel_move(struct session *s)
{
    if (s->placement.destination != NULL) {
        end_move(s, s->engine);
    }
}

void group_cancel_moves_to(const struct engine *e)
{
    for (struct session *s = LIST_FIRST(&main_engine(e)->movers), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, placement.link);
        if (s->placement.destination == e) {
            cancel_move(s);
            session_wake(s);
        }
    }
}

static void stay(struct session *s, uint64_t ms)
{
    if (!s->engine->group->has_no_stays) {
        s->placement.stays_until_ms = greater(s->placement.stays_until_ms, s->engine->now_ms + ms);
    }
}

/* The first return is free, because it may only fetch a script. */
void session_require_main_engine(struct session *s)
{
    struct placement *p = &s->placement;

    if (!engine_is_extra(s->engine)) {
        cancel_move(s);
        stay(s, STAY_MS);
        return;
    }
    if (p->state == PLACE_RETURNING) {
        return;
    }
    if (s->engine->now_ms - p->moved_ms > SOON_MS) {
        p->returns_n = 0;
    }
    stay(s, p->returns_n == 0 ? 0 : (uint64_t)STAY_MS << p->returns_n);
    p->returns_n = (uint8_t)lesser(p->returns_n + 1U, STAY_DOUBLINGS_MAX);
    session_plan_move(s, main_engine(s->engine));
}

void group_note_shared_key(struct session *s)
{
    if (!s->is_internal && !s->is_remote) {
        session_require_main_engine(s);
    }
}

void session_summon(struct session *s)
{
    CHECK(s->engine->group->is_paused);
    session_plan_move(s, main_engine(s->engine));
    s->placement.stays_until_ms = greater(s->placement.stays_until_ms, s->engine->now_ms + SOON_MS);
}

bool call_return_to_main(struct call *c)
{
    if (!engine_is_extra(c->session->engine)) {
        return false;
    }
    CHECK(c->is_on_copies && !c->session->is_internal);
    session_require_main_engine(c->session);
    attempt_postpone(c->batch, RESOURCE_SLOT, 0);
    return true;
}

void batch_return_to_main(struct batch *b)
{
    const struct call *c;

    CHECK(engine_is_extra(b->engine));
    TAILQ_FOREACH (c, &b->steps, step_link) {
        group_note_shared_key(c->session);
    }
    batch_clear_failure(b);
    attempt_postpone(b, RESOURCE_SLOT, 0);
}

/* Further attempts would hold the keys against the main engine, which can forward. */
bool batch_yields_to_main(struct batch *b)
{
    const bool yields = engine_is_extra(b->engine) && b->writes && b->history.conflicts > 1 &&
                        !b->has_effects && !TAILQ_FIRST(&b->steps)->session->is_internal;

    if (yields) {
        batch_return_to_main(b);
    }
    return yields;
}

/* ---- which engine runs a command, GW-69 ---- */

static bool runs_anywhere(const struct command *command)
{
    if (command->keys != KEYS_NONE) {
        return (command->flags & (COMMAND_ALONE | COMMAND_BLOCKING)) == 0;
    }
    if ((command->flags & COMMAND_EARLY) != 0 || command->run == cmd_exec) {
        return true;
    }
    /* These are SELECT and TIME. */
    return (command->flags & (COMMAND_IN_SCRIPT | COMMAND_PUBSUB)) == COMMAND_IN_SCRIPT &&
           (command->categories & CAT_FAST) != 0;
}

static bool needs_main_engine(const struct call *c)
{
    const struct engine *e = c->session->engine;

    if (planted(e->plants, GATEWAY_PLANT_EXTRA_RUNS_ALL)) {
        return false;
    }
    return !runs_anywhere(c->command) || writes_marked_key(c, &e->group->awaited);
}

/* GW-71: commands for administrators read or change what all engines have. */
static void pause_for_command(const struct call *c)
{
    if ((c->command->categories & (CAT_ADMIN | CAT_DANGEROUS)) != 0 && !call_is_step(c) &&
        c->session->user != NULL) {
        group_pause(c->session->engine);
    }
}

static bool must_wait(struct call *c)
{
    return c->row->family->awaits_session != NULL && c->row->family->awaits_session(c);
}

bool group_may_dispatch(struct call *c)
{
    struct session *s = c->session;
    struct engine *e = s->engine;

    if (s->is_internal || c->state != CALL_RECEIVED || c->command == NULL) {
        return true;
    }
    if (needs_main_engine(c) || (engine_is_extra(e) && !group_has_room_for_notices(c))) {
        session_require_main_engine(s);
    }
    /* A connection leaves the main engine only between two transactions. */
    if (s->placement.state == PLACE_RETURNING ||
        (s->placement.destination != NULL && !s->transaction.is_open && !c->is_spliced)) {
        return false;
    }
    if (must_wait(c)) {
        s->placement.is_waiting = e->has_group_waits = true;
        engine_wake_at(e, e->now_ms + RETRY_MS);
        return false;
    }
    pause_for_command(c);
    return true;
}

bool group_may_run_nested(struct call *c)
{
    if (needs_main_engine(c)) {
        if (call_return_to_main(c)) {
            return false;
        }
        stay(c->session, STAY_MS);
    }
    pause_for_command(c);
    return true;
}

bool group_may_write_opened(struct call *c, struct bytes name)
{
    const struct engine *e = c->session->engine;

    return c->session->is_internal || planted(e->plants, GATEWAY_PLANT_EXTRA_RUNS_ALL) ||
           atomic_load(&e->group->awaited.counts[mark_slot(e, name)]) == 0 ||
           !call_return_to_main(c);
}

void group_retry_waits(struct engine *e)
{
    struct session *s;

    e->has_group_waits = false;
    LIST_FOREACH (s, &e->sessions, link) {
        if (s->placement.is_waiting) {
            s->placement.is_waiting = false;
            session_wake(s);
        }
    }
}

/* ---- moving, GW-70 ---- */

/* Steps that have not started can return to the main engine. Those that were dispatched there may
 * need it, so a session leaves only when it has none. */
static bool is_ready_to_move(const struct session *s)
{
    if (s->placement.state == PLACE_RETURNING) {
        return s->running_n == 0;
    }
    return s->started_n == 0 && s->forwarded == NULL && !s->transaction.is_open &&
           s->awaited_n == 0;
}

void group_note_advance(struct session *s)
{
    if (s->placement.destination != NULL && is_ready_to_move(s)) {
        s->engine->has_ready_mover = true;
    }
}

void group_forget_session(struct session *s)
{
    cancel_move(s);
}

struct user *group_find_twin(const struct engine *e, const struct user *original)
{
    struct user *u = LIST_FIRST(&e->users);

    while (u != NULL && u->original != original) {
        u = LIST_NEXT(u, link);
    }
    return u;
}

static void detach(struct session *s)
{
    struct engine *e = s->engine;
    struct call *c;

    TAILQ_FOREACH (c, &s->ready, step_link) {
    }
    admission_end_request(s);
    admission_end_step(s);
    pieces_end_wait(s);
    claims_forget(s);
    end_move(s, s->placement.destination);
    if (s->is_woken) {
        TAILQ_REMOVE(&e->woken, s, woken_link);
        s->is_woken = false;
    }
    LIST_REMOVE(s, link);
    e->pipelines_n -= s->is_pipelining;
    e->allocator.used -= s->memory.used;
}

/* Each engine has its own table of commands. */
static void find_row(struct call *c)
{
    if (c->row != NULL) {
        c->row = command_find(&c->session->engine->table, c->argv, c->argc);
    }
}

static void find_queued_rows(struct multi *m)
{
    struct call *c;

    TAILQ_FOREACH (c, &m->queued, step_link) {
        find_row(c);
    }
}

static void attach(struct session *s, struct engine *e)
{
    struct call *c;

    s->engine = e;
    s->memory.allocator = &e->allocator;
    e->allocator.used += s->memory.used;
    e->allocator.limit = greater(e->allocator.limit, e->allocator.used);
    e->pipelines_n += s->is_pipelining;
    LIST_INSERT_HEAD(&e->sessions, s, link);
    STAILQ_FOREACH (c, &s->calls, link) {
        find_row(c);
        if (c->multi != NULL) {
            find_queued_rows(c->multi);
        }
    }
    find_queued_rows(&s->transaction.multi);
    s->placement.moved_ms = e->now_ms;
    session_wake(s);
}

/* The original goes on counting a connection that is at its twin. */
static void change_user(struct session *s, struct user *to)
{
    if (to->original != NULL) {
        to->references++;
        to->connections_n++;
    } else {
        s->user->references--;
        s->user->connections_n--;
    }
    if (s->peer_user == s->user) {
        s->peer_user = to;
    }
    s->user = to;
}

/* Returns the user as which the session goes on, or NULL if it cannot move after all. */
static struct user *user_at_destination(const struct session *s)
{
    struct user *twin;

    if (s->placement.state == PLACE_RETURNING) {
        return s->user->original;
    }
    twin = group_find_twin(s->placement.destination, s->user);
    if (twin == NULL || !twin->takes_connections || group_needs_one_engine(s->engine->group)) {
        return NULL;
    }
    return session_may_leave(s) ? twin : NULL;
}

static bool try_move(struct session *s)
{
    struct engine *to = s->placement.destination;
    struct user *user = user_at_destination(s);

    if (user == NULL) {
        cancel_move(s);
        session_wake(s);
        return false;
    }
    if (!is_ready_to_move(s)) {
        return false;
    }
    CHECK(s->running_n == 0 && s->last_batched == NULL && s->forwarded == NULL);
    CHECK(s->barrier == NULL || s->barrier->state == CALL_READY);
    CHECK(to->now_us >= s->engine->now_us);
    if (planted(to->plants, GATEWAY_PLANT_MOVE_REORDERS) && !TAILQ_EMPTY(&s->ready)) {
        struct call *first = TAILQ_FIRST(&s->ready);

        TAILQ_REMOVE(&s->ready, first, step_link);
        TAILQ_INSERT_TAIL(&s->ready, first, step_link);
    }
    detach(s);
    change_user(s, user);
    attach(s, to);
    if (s->leftover.has_left) {
        claims_update(s);
    }
    return true;
}

void group_move_sessions(struct engine_group *g, void (*moved)(struct session *s))
{
    CHECK(g->engines[0] != nullptr && (g->is_paused || g->extras_n == 0));
    (void)group_take_notices(g->engines[0]); /* A connection must not overtake its own. */
    for (size_t i = 0; i < GATEWAY_THREADS_MAX; i++) {
        struct engine *e = g->engines[i];

        if (e == NULL) {
            continue;
        }
        for (struct session *s = LIST_FIRST(&e->movers), *next; s != NULL; s = next) {
            next = LIST_NEXT(s, placement.link);
            if (try_move(s)) {
                g->engines[0]->counters.connections_moved++;
                moved(s);
            }
        }
        e->has_ready_mover = false;
    }
}
