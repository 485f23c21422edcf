// SPDX-License-Identifier: Apache-2.0
/* GW-61: some client libraries write each command of a pipeline separately. The first command would
 * then start alone, and the others would need a second round trip. So a connection remembers how
 * its last such pipeline began, and the next one that begins alike waits briefly for the rest. */
#include "gateway/engine/internal.h"

enum {
    WAITS_PER_ROUND_TRIP = 4,
    SKIPS_AFTER_VAIN_WAIT = 16,
};

static uint64_t deadline_us(const struct session *s)
{
    return s->pieces.began_us + s->user->round_trip_us / WAITS_PER_ROUND_TRIP;
}

void pieces_note_late_step(struct session *s)
{
    struct pieces *p = &s->pieces;

    if (s->engine->now_us >= deadline_us(s) || s->is_remote || s->is_internal ||
        !s->user->stages_commits || s->user->habits.pipeline != PIPELINE_ORDERED) {
        return;
    }
    if (p->skips > 0) {
        p->skips--;
        return;
    }
    p->expected_first = p->first;
    p->expected_n = s->steps_n;
}

void pieces_end_wait(struct session *s)
{
    if (s->pieces.until_us != 0) {
        TAILQ_REMOVE(&s->engine->awaiting_pieces, s, pieces.link);
        s->pieces.until_us = 0;
    }
}

bool pieces_are_expected(struct session *s)
{
    struct engine *e = s->engine;
    struct pieces *p = &s->pieces;

    if (s->steps_n >= p->expected_n) {
        pieces_end_wait(s);
    } else if (p->until_us == 0 && p->first == p->expected_first && p->began_us == e->now_us &&
               deadline_us(s) > e->now_us) {
        p->present_n = s->steps_n;
        p->until_us = deadline_us(s);
        TAILQ_INSERT_TAIL(&e->awaiting_pieces, s, pieces.link);
        engine_wake_at(e, (p->until_us + 999) / 1000);
    }
    return p->until_us != 0;
}

void pieces_run_timers(struct engine *e)
{
    struct session *s;

    while ((s = TAILQ_FIRST(&e->awaiting_pieces)) != NULL && s->pieces.until_us <= e->now_us) {
        if (s->steps_n <= s->pieces.present_n) {
            s->pieces.skips = SKIPS_AFTER_VAIN_WAIT;
        }
        s->pieces.expected_n = s->steps_n;
        pieces_end_wait(s);
        session_wake(s);
    }
    if (s != NULL) {
        engine_wake_at(e, (s->pieces.until_us + 999) / 1000);
    }
}
