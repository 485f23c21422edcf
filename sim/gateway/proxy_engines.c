// SPDX-License-Identifier: Apache-2.0
/* Joins two proxies into one gateway with two engines, in the place of gateway/server/threads.c.
 * Their turns are events of their own, so a pause needs no waiting. */
#include "common/arithmetic.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/group.h"
#include "sim/gateway/proxy_internal.h"
#include "sim/grow.h"

static void pause_nothing(struct engine_group *g)
{
    (void)g;
}

static void follow_nothing(struct session *s)
{
    (void)s;
}

struct proxy *proxy_of_session(struct proxy *p, size_t session)
{
    return p->extra != NULL && p->sessions[session].engine == &p->extra->engine ? p->extra : p;
}

static void pause_group(struct proxy *p)
{
    const uint64_t now_ns =
        greater(p->run->world.now_ns, greater(p->system.now_ns, p->extra->system.now_ns));

    p->extra->skew_us = p->skew_us;
    proxy_read_clock(p->extra, now_ns);
    proxy_read_clock(p, now_ns);
    group_pause(&p->engine);
}

static void move_and_resume(struct proxy *p)
{
    struct user *twin = &p->extra->user.user;

    group_move_sessions(p->engine.group, follow_nothing);
    twin->takes_connections = twin->replicas != 0;
    group_resume(p->engine.group);
    group_note_memory(&p->extra->engine);
    group_note_memory(&p->engine);
}

static void wake_if_needed(struct proxy *p)
{
    if (!TAILQ_EMPTY(&p->engine.woken)) {
        proxy_wake_at(p, 0);
    }
}

void proxy_share(struct proxy *p)
{
    pause_group(p);
    move_and_resume(p);
    wake_if_needed(p);
    wake_if_needed(p->extra);
}

void proxy_add_engine(struct proxy *p, struct proxy *extra)
{
    struct engine_group *g = zeroed(1, sizeof(*g));

    CHECK(extra->config.sessions_n == 0);
    g->pause = pause_nothing;
    g->has_no_stays = true;
    p->extra = extra;
    extra->main = p;
    extra->user.user.original = &p->user.user;
    extra->user.keeps_commands = true;
    CHECK(dates_provide(&p->engine));
    group_add(g, &p->engine, 0);
    group_add(g, &extra->engine, 1);
    proxy_share(p);
}

static void plan_move(struct proxy *p, struct session *s)
{
    if (s->engine != &p->engine) {
        session_plan_move(s, &p->engine);
    } else if (session_may_leave(s)) {
        session_plan_move(s, &p->extra->engine);
    }
}

void proxy_move_session(struct proxy *p, size_t session)
{
    proxy_share(p);
    pause_group(p);
    plan_move(p, &p->sessions[session]);
    proxy_share(p);
}

bool proxy_is_at_extra_engine(const struct proxy *p, size_t session)
{
    return p->sessions[session].engine != &p->engine;
}

void proxy_end_group_turn(struct proxy *p)
{
    if (p->main != NULL) {
        /* The main one also draws the moves, which must be able to come at any moment. */
        if (p->engine.has_ready_mover || p->engine.has_first_notice ||
            prng_chance(&p->prng, p->main->config.move_chance, 1000)) {
            p->engine.has_first_notice = false;
            proxy_wake_at(p->main, 0);
        }
        return;
    }
    if (prng_chance(&p->prng, p->config.move_chance, 1000)) {
        proxy_move_session(p, prng_below(&p->prng, p->config.sessions_n));
    } else if (p->engine.group->is_paused || p->engine.has_ready_mover ||
               p->extra->engine.has_ready_mover) {
        proxy_share(p);
    }
}

void proxy_return_sessions(struct proxy *extra)
{
    struct proxy *p = extra->main;
    struct session *s;

    pause_group(p);
    LIST_FOREACH (s, &extra->engine.sessions, link) {
        session_stop(s);
        session_plan_move(s, &p->engine);
    }
    for (size_t i = 0; i < p->config.sessions_n; i++) {
        session_stop(&p->sessions[i]); /* None may leave for the extra engine any more. */
    }
    move_and_resume(p);
    proxy_read_clock(extra, extra->system.now_ns);
}

void proxy_leave_group(struct proxy *extra)
{
    group_pause(&extra->main->engine);
    group_remove(&extra->engine);
    group_resume(extra->engine.group);
    extra->main->extra = NULL;
}
