// SPDX-License-Identifier: Apache-2.0
/*
 * QRM-38: a member's timeouts count by a clock of its own, which runs slower while the members are
 * slow. With fixed timeouts, members that lack processor time depose a working leader and close
 * working connections, and the elections and handshakes then take the little time that they have.
 */
#include "trusted/cas/group/cas_group_internal.h"

#include "common/arithmetic.h"
#include "common/check.h"

enum {
    NORMAL_DELAY_MS = 200, /* Up to this round trip the clock runs at full speed. */
    SLOWDOWN_MAX = 16,
    DELAY_MAX_MS = SLOWDOWN_MAX * NORMAL_DELAY_MS,
    DECAY_SHARE = 8,               /* A faster answer closes this part of the gap. */
    STEP_MAX_MS = 2 * CAS_TICK_MS, /* that one event advances the clock */
    BACKOFFS_MAX = 2,
};

/* The clock runs at NORMAL_DELAY_MS divided by this. */
static uint32_t group_delay_ms(const struct cas_group *g)
{
    uint64_t delay_ms = NORMAL_DELAY_MS;

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        if (g->c->seats.at[i].id.hex[0] != '\0') {
            delay_ms = greater(delay_ms, g->pace.delay_ms[i]);
        }
    }
    CHECK(delay_ms <= DELAY_MAX_MS);
    return (uint32_t)delay_ms;
}

/* A process that did not run could not hear anybody, so that time is nobody else's silence. */
void pace_advance(struct cas_group *g, struct cas_now now)
{
    struct group_pace *p = &g->pace;
    const uint32_t delay_ms = group_delay_ms(g);
    const uint64_t elapsed_ms = now.ms - lesser(now.ms, p->real_ms);
    const uint64_t scaled = elapsed_ms * NORMAL_DELAY_MS + p->fraction;

    p->real_ms += elapsed_ms;
    p->fraction = scaled % delay_ms;
    g->now.ms += lesser(scaled / delay_ms, STEP_MAX_MS);
    g->now.unix_s = now.unix_s;
}

/* Only answers tell how slow the others are. So a member without a leader waits longer after each
 * timeout, until it gets one. */
uint32_t pace_note_sent(struct cas_group *g, unsigned lane, uint32_t timeout_ms)
{
    struct group_pace *p = &g->pace;
    const uint32_t backoffs = cas_group_is_led(g) ? 0 : p->lane[lane].timeouts_n;
    const uint64_t delay_ms = greater(group_delay_ms(g), (uint64_t)NORMAL_DELAY_MS << backoffs);

    p->lane[lane].sent_ms = p->real_ms;
    p->lane[lane].timeout_ms = (uint32_t)(timeout_ms * delay_ms / NORMAL_DELAY_MS);
    return p->lane[lane].timeout_ms;
}

/* One late answer at most doubles the delay, and a member that is gone has none. Neither should
 * postpone the next election for long. */
static uint32_t next_delay_ms(uint32_t delay_ms, uint64_t took_ms, bool is_answered)
{
    if (!is_answered) {
        return delay_ms / 2;
    }
    if (took_ms < delay_ms) {
        return delay_ms - (uint32_t)(delay_ms - took_ms) / DECAY_SHARE;
    }
    return (uint32_t)lesser(lesser(took_ms, 2 * greater(delay_ms, NORMAL_DELAY_MS)), DELAY_MAX_MS);
}

void pace_note_answer(struct cas_group *g, unsigned lane, bool is_answered)
{
    struct group_pace *p = &g->pace;
    const uint64_t took_ms = p->real_ms - p->lane[lane].sent_ms;
    const bool has_timed_out = !is_answered && took_ms >= p->lane[lane].timeout_ms;

    p->lane[lane].timeouts_n =
        has_timed_out ? (uint32_t)lesser(p->lane[lane].timeouts_n + 1, BACKOFFS_MAX) : 0;
    if (lane < CAS_SEATS_MAX) { /* The other lanes carry requests, which wait for a quorum. */
        p->delay_ms[lane] = next_delay_ms(p->delay_ms[lane], took_ms, is_answered);
    }
}

void pace_tell(const struct cas_group *g, json_t *push)
{
    field_set_unsigned(push, "delay_ms", group_delay_ms(g));
}

void pace_follow(struct cas_group *g, const json_t *push)
{
    const int leader = cas_seats_find(&g->c->seats, &g->leader);

    if (leader != CAS_NO_SEAT) {
        memset(g->pace.delay_ms, 0, sizeof(g->pace.delay_ms));
        g->pace.delay_ms[leader] = (uint32_t)lesser(field_unsigned(push, "delay_ms"), DELAY_MAX_MS);
    }
}
