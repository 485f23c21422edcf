// SPDX-License-Identifier: Apache-2.0
#include "gateway/forward/internal.h"

enum {
    PATIENCE_MS = 30, /* FWD-8 */
    PATIENCE_TRIPS = 8,
    SEARCH_US = 2000, /* FWD-1 */
    SEARCH_TRIPS = 3,
    TICK_MS = 4,
    IDLE_TICK_MS = 1000,
    CLOCK_STEP_MS_MAX = 10,
};

/* ---- what the parts share ---- */

enum err relay_call_start(struct forwarding *f, uint32_t place, struct bytes request,
                          struct relay_call *call)
{
    const enum err err = f->engine->relay_driver->call(f->user, place, request, call);

    call->is_pending = err == OK;
    return err;
}

void relay_call_cancel(struct forwarding *f, struct relay_call *call)
{
    if (call->is_pending) {
        f->engine->relay_driver->cancel(f->user, call);
        call->is_pending = false;
    }
}

void relay_call_end(struct relay_call *call, enum err status, struct bytes answer)
{
    call->is_pending = false;
    call->done(call, status, answer);
}

void control_call_start(struct forwarding *f, uint32_t place, const struct tunnel_request *m,
                        struct control_call *call)
{
    struct writer w = {.to = {call->body, sizeof(call->body)}};
    enum err err;

    relay_call_cancel(f, &call->call);
    tunnel_request_encode(&w, m);
    err = relay_call_start(f, place, (struct bytes){call->body, w.len}, &call->call);
    if (err != OK) {
        call->call.done(&call->call, err, (struct bytes){0});
    }
}

uint64_t forwarding_patience_ms(const struct forwarding *f)
{
    return PATIENCE_MS + PATIENCE_TRIPS * f->user->round_trip_us / 1000;
}

uint64_t forwarding_search_us(const struct forwarding *f)
{
    return SEARCH_US + SEARCH_TRIPS * f->user->round_trip_us;
}

uint64_t forwarding_draw(struct forwarding *f)
{
    const uint64_t seed[] = {++f->engine->tunnel_ids_drawn, (uint64_t)f->engine->unix_us, 0};
    const uint64_t id =
        siphash(f->engine->secret, (struct bytes){(const uint8_t *)seed, sizeof(seed)});

    return id + (id == 0);
}

void forwarding_tick_soon(struct forwarding *f)
{
    engine_wake_at(f->engine, f->engine->now_ms + TICK_MS);
}

static void read_clock(struct forwarding *f)
{
    const uint64_t step_ms = f->engine->now_ms - f->clock_read_ms;

    f->clock_ms += step_ms < CLOCK_STEP_MS_MAX ? step_ms : CLOCK_STEP_MS_MAX;
    f->clock_read_ms = f->engine->now_ms;
}

/* ---- events ---- */

/* FWD-3: a user joins its pool at its first conflict. */
static void note_conflict(struct user *u, struct engine *e)
{
    struct forwarding *f = u->forwarding;

    if (!u->may_forward) {
        return;
    }
    if (f == NULL) {
        if ((f = memory_take(&e->memory, sizeof(*f))) == NULL) {
            return;
        }
        memset(f, 0, sizeof(*f));
        f->engine = e;
        f->user = u;
        f->clock_read_ms = f->clock_ms = e->now_ms;
        TAILQ_INIT(&f->due);
        TAILQ_INIT(&f->commits);
        TAILQ_INIT(&f->woken_remotes);
        u->forwarding = f;
        e->forwardings_n++;
    }
    pool_stay(f);
    pool_refresh(f);
}

void forwarding_receive(struct user *u, uint32_t place, struct bytes push)
{
    struct forwarding *f = u->forwarding;
    struct tunnel_request m;
    struct tunnel *t;

    if (f == NULL || tunnel_request_decode(push, &m) != OK) {
        return;
    }
    read_clock(f);
    for (t = LIST_FIRST(&f->tunnels); t != NULL && t->id != m.tunnel; t = LIST_NEXT(t, link)) {
    }
    if (m.op == TUNNEL_SEND && t != NULL && t->place == place) { /* FWD-5 */
        tunnel_receive(t, m.message);
    } else if (m.op == TUNNEL_OPEN && t == NULL && m.member.id == f->pool.self.id &&
               pool_label_equal(m.label, f->pool.label) && pool_is_current(f)) {
        executor_accept(f, m.tunnel, place);
    }
}

/* The user's rights have changed, or it may not forward any more. */
static void end_membership(struct forwarding *f)
{
    struct tunnel *t;

    pool_leave(f);
    LIST_FOREACH (t, &f->tunnels, link) {
        if (t->is_incoming) {
            tunnel_wake(t);
        } else {
            recovery_close((struct outgoing *)t);
        }
    }
}

/* Runs `serve` for every user that has a state. */
static void for_each_user(struct engine *e, void (*serve)(struct forwarding *f))
{
    const struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        if (u->forwarding != NULL) {
            read_clock(u->forwarding);
            serve(u->forwarding);
        }
    }
}

/* Tunnels stay due until they are flushed, so that the records of a whole turn share messages. */
static void serve_user(struct forwarding *f)
{
    if (f->pool.self.id != 0 && !pool_is_current(f)) {
        end_membership(f);
    }
    for (struct tunnel *t = TAILQ_FIRST(&f->due), *next; t != NULL; t = next) {
        const bool lives = t->is_incoming ? executor_serve((struct incoming *)t)
                                          : sender_serve((struct outgoing *)t);

        next = TAILQ_NEXT(t, due_link);
        if (!lives && t->is_incoming) {
            executor_free((struct incoming *)t);
        } else if (!lives) {
            sender_free((struct outgoing *)t);
        }
    }
    sender_follow_pool(f);
    commits_withdraw_orphans(f);
    executor_advance_remotes(f);
}

static bool has_steps(const struct tunnel *t)
{
    return t->is_incoming ? !LIST_EMPTY(&((const struct incoming *)t)->remotes)
                          : !TAILQ_EMPTY(&((const struct outgoing *)t)->sequences);
}

static bool needs_ticks(const struct tunnel *t)
{
    if (tunnel_has_work(t) || has_steps(t)) {
        return true;
    }
    return !t->is_incoming && ((const struct outgoing *)t)->state != OUTGOING_OPEN;
}

static void flush_user(struct forwarding *f)
{
    struct tunnel *t;

    while ((t = TAILQ_FIRST(&f->due)) != NULL) {
        tunnel_flush(t);
        TAILQ_REMOVE(&f->due, t, due_link);
        t->is_due = false;
        if (needs_ticks(t)) {
            forwarding_tick_soon(f);
        }
    }
}

static void tick_user(struct forwarding *f)
{
    struct tunnel *t;

    pool_tick(f);
    LIST_FOREACH (t, &f->tunnels, link) {
        tunnel_tick(t, has_steps(t));
    }
    if (!LIST_EMPTY(&f->tunnels)) {
        engine_wake_at(f->engine, f->engine->now_ms + IDLE_TICK_MS);
    }
}

static void serve(struct engine *e)
{
    for_each_user(e, serve_user);
}

static void flush(struct engine *e)
{
    for_each_user(e, flush_user);
}

static void tick(struct engine *e)
{
    if (e->forwardings_n > 0) {
        for_each_user(e, tick_user);
    }
}

bool forwarding_has_work(const struct engine *e)
{
    const struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        for (const struct tunnel *t = u->forwarding == NULL ? NULL
                                                            : LIST_FIRST(&u->forwarding->tunnels);
             t != NULL; t = LIST_NEXT(t, link)) {
            if (t->is_incoming && needs_ticks(t)) {
                return true;
            }
        }
    }
    return false;
}

/* Steps hold references to the user, so only idle tunnels are left. */
static void end_user(struct engine *e, struct user *u)
{
    struct forwarding *f = u->forwarding;
    struct tunnel *t;

    if (f == NULL) {
        return;
    }
    while (!LIST_EMPTY(&f->ended_ledgers)) {
        lease_free(LIST_FIRST(&f->ended_ledgers));
    }
    while ((t = LIST_FIRST(&f->tunnels)) != NULL) {
        if (t->is_incoming) {
            executor_free((struct incoming *)t);
        } else {
            sender_free((struct outgoing *)t);
        }
    }
    pool_fini(f);
    memory_give(&e->memory, f, sizeof(*f));
    u->forwarding = NULL;
    e->forwardings_n--;
}

const struct forwarder forwarder = {.conflicted = note_conflict,
                                    .serve = serve,
                                    .flush = flush,
                                    .searches_until_us = sender_searches_until_us,
                                    .may_forward = sender_may_forward,
                                    .may_accompany = sender_may_accompany,
                                    .may_continue = sender_may_continue,
                                    .forward = sender_forward,
                                    .recall = sender_recall,
                                    .withdraw = recovery_withdraw,
                                    .woken = executor_wake,
                                    .may_evaluate = executor_may_evaluate,
                                    .prepare = commits_prepare,
                                    .concluded = commits_conclude,
                                    .finished = executor_finish_step};

const struct family forwarding_family = {.tick = tick, .end_user = end_user};
