// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/core/abd_core.h"

#include "common/check.h"

enum { NUMBER_SHIFT = 12, GENERATION_SHIFT = 16 };

static const uint64_t PLACE_BITS = (1U << NUMBER_SHIFT) - 1;
static const uint64_t NUMBER_BITS = (1U << GENERATION_SHIFT) - (1U << NUMBER_SHIFT);

_Static_assert(OPS_MAX == 1 << NUMBER_SHIFT && (int)BATCHES_MAX <= (int)OPS_MAX,
               "a place fits a cookie");

/* A table, because baseline x86-64 has no instruction that counts bits. */
#define SIZES_2(n) (n), (n) + 1, (n) + 1, (n) + 2
#define SIZES_4(n) SIZES_2(n), SIZES_2((n) + 1), SIZES_2((n) + 1), SIZES_2((n) + 2)
#define SIZES_6(n) SIZES_4(n), SIZES_4((n) + 1), SIZES_4((n) + 1), SIZES_4((n) + 2)
const uint8_t abd_set_sizes[256] = {SIZES_6(0), SIZES_6(1), SIZES_6(1), SIZES_6(2)};

/* ---- when ---- */

/*
 * There are thousands of operations, so they stand in one list for each alarm, in order of time.
 * Appending keeps that order: RETRY and TAIL have constant delays, and no HEDGE rings before an
 * earlier one. Only PAUSE is searched. Batches are few and stand in no list.
 */

static void enlist(struct abd *a, struct abd_round *r)
{
    struct abd_list *l = &a->alarms[r->alarm];
    uint16_t place = (uint16_t)(r->cookie & PLACE_BITS), before = l->tail;

    while (before != ABD_NONE && a->ops[before].round.due_at_ns > r->due_at_ns) {
        if (r->alarm == ABD_ALARM_PAUSE) {
            before = a->ops[before].round.prev;
        } else {
            r->due_at_ns = a->ops[before].round.due_at_ns;
        }
    }
    r->prev = before;
    r->next = before == ABD_NONE ? l->head : a->ops[before].round.next;
    *(r->next == ABD_NONE ? &l->tail : &a->ops[r->next].round.prev) = place;
    *(before == ABD_NONE ? &l->head : &a->ops[before].round.next) = place;
}

void abd_round_clear_alarm(struct abd *a, struct abd_round *r)
{
    if (r->alarm == ABD_ALARM_NONE) {
        return;
    }
    if (!abd_round_is_batch(r)) {
        struct abd_list *l = &a->alarms[r->alarm];

        *(r->prev == ABD_NONE ? &l->head : &a->ops[r->prev].round.next) = r->next;
        *(r->next == ABD_NONE ? &l->tail : &a->ops[r->next].round.prev) = r->prev;
    }
    r->alarm = ABD_ALARM_NONE;
}

void abd_round_set_alarm(struct abd *a, struct abd_round *r, enum abd_alarm alarm,
                         uint64_t after_ns)
{
    abd_round_clear_alarm(a, r);
    r->alarm = (uint8_t)alarm;
    r->due_at_ns = after_ns > ABD_NEVER - a->now_ns ? ABD_NEVER : a->now_ns + after_ns;
    if (!abd_round_is_batch(r)) {
        enlist(a, r);
    }
}

void abd_round_on_alarm(struct abd *a, struct abd_round *r, uint8_t answered)
{
    if (r->alarm == ABD_ALARM_HEDGE) {
        a->counters.hedges++;
        abd_pace_late(a, r, answered);
        r->wide = true;
    } else {
        r->failed = 0;
    }
    abd_round_clear_alarm(a, r);
}

/* ---- one round after another ---- */

/* After 2^47 generations cookies begin anew; no call lives that long. */
static uint64_t new_cookie(struct abd *a, uint64_t place)
{
    return (++a->generation << GENERATION_SHIFT & ~ABD_COOKIE_BATCH) | place;
}

void abd_round_open(struct abd *a, struct abd_round *r, uint64_t place)
{
    r->cookie = new_cookie(a, place);
    r->alarm = ABD_ALARM_NONE;
    r->outstanding = 0;
}

/* Cancels are carried out before calls, so a call of this very step is simply not made. */
static NOINLINE void cancel_call(struct abd_out *out, uint8_t peer, uint64_t cookie)
{
    for (uint32_t i = 0; i < out->calls_n; i++) {
        if (out->calls[i].peer == peer && out->calls[i].cookie == cookie) {
            out->calls[i] = out->calls[--out->calls_n];
            return;
        }
    }
    CHECK(out->cancels_n < ABD_CANCELS_MAX);
    out->cancels[out->cancels_n++] = (struct abd_cancel){.peer = peer, .cookie = cookie};
}

static NOINLINE void cancel_calls(struct abd_round *r, struct abd_out *out)
{
    for (; r->outstanding != 0; r->outstanding &= (uint8_t)(r->outstanding - 1)) {
        cancel_call(out, (uint8_t)__builtin_ctz(r->outstanding), r->cookie);
    }
}

void abd_round_cancel(struct abd_round *r, struct abd_out *out)
{
    if (r->outstanding != 0) {
        cancel_calls(r, out);
    }
}

void abd_round_next(struct abd *a, struct abd_round *r, struct abd_out *out)
{
    abd_round_cancel(r, out);
    abd_round_clear_alarm(a, r);
    if ((r->cookie & NUMBER_BITS) == NUMBER_BITS) {
        r->cookie = new_cookie(a, r->cookie & (ABD_COOKIE_BATCH | PLACE_BITS));
    } else {
        r->cookie += 1U << NUMBER_SHIFT;
    }
    r->failed = r->asked = r->repeated = r->first = 0;
    r->began_ns = a->now_ns;
}

/* ---- whom to ask ---- */

/* Takes up to `need` of the set, beginning with whose turn it is. Returns how many are wanting. */
static uint8_t choose_among(struct abd *a, uint8_t set, uint8_t need, uint8_t *chosen)
{
    uint8_t peer = a->rotor;

    for (uint8_t i = 0; need > 0 && i < a->config.members_n; i++) {
        bool first = *chosen == 0;

        if ((set & abd_bit(peer)) != 0) {
            *chosen |= abd_bit(peer);
            need--;
        }
        peer = (uint8_t)(peer + 1 < a->config.members_n ? peer + 1 : 0);
        a->rotor_next = first ? peer : a->rotor_next;
    }
    return need;
}

/* Rounds that begin at one moment ask the same peers, so that their questions share datagrams. */
static void take_turns(struct abd *a)
{
    if (a->now_ns != a->turn_at_ns || a->turn_n == ABD_TURN) {
        a->turn_at_ns = a->now_ns;
        a->turn_n = 0;
        a->rotor = a->rotor_next;
    }
    a->turn_n++;
}

void abd_round_narrow(struct abd *a, struct abd_round *r, uint8_t chosen)
{
    r->chosen = chosen;
    r->wide = a->config.hedge_ns == 0;
    if (!r->wide && chosen != 0) {
        abd_round_set_alarm(a, r, ABD_ALARM_HEDGE, abd_pace_patience(a, chosen));
    }
}

static NOINLINE void choose_by_turns(struct abd *a, struct abd_round *r, uint8_t need, uint8_t up,
                                     uint8_t preferred)
{
    uint8_t chosen = 0;

    take_turns(a);
    need = choose_among(a, preferred, need, &chosen);
    need = choose_among(a, up & (uint8_t)~preferred, need, &chosen);
    if (need == 0) {
        abd_round_narrow(a, r, chosen);
    } else {
        abd_round_widen(a, r);
    }
}

/* ABD-24: the next place after this replica's, in a ring. The set is not empty. */
static uint8_t partner_among(const struct abd *a, unsigned set)
{
    unsigned later = set & ~(a->self_bit - 1U);

    return (uint8_t)__builtin_ctz(later != 0 ? later : set);
}

bool abd_partner(struct abd *a, uint8_t *ret_place)
{
    uint8_t preferred = abd_pace_preferred(a);

    *ret_place = preferred == 0 ? 0 : partner_among(a, preferred);
    return preferred != 0;
}

void abd_round_choose(struct abd *a, struct abd_round *r, struct abd_quorum q)
{
    uint8_t need = (uint8_t)(q.need - ((q.voters & a->self_bit) != 0));
    uint8_t up = q.voters & a->up, preferred = up & abd_pace_preferred(a);

    if (a->config.has_partner && need == 1 && preferred != 0) {
        abd_round_narrow(a, r, abd_bit(partner_among(a, preferred)));
    } else {
        choose_by_turns(a, r, need, up, preferred);
    }
}

void abd_round_widen(struct abd *a, struct abd_round *r)
{
    r->wide = true;
    if (r->alarm == ABD_ALARM_HEDGE) {
        abd_round_clear_alarm(a, r);
    }
}

uint8_t abd_round_awaited(struct abd *a, struct abd_round *r, struct abd_quorum q, uint8_t answered)
{
    if (!r->wide && (r->chosen & ~(unsigned)(answered | a->up)) != 0) {
        abd_round_widen(a, r); /* ABD-15: one of the chosen has gone down. */
    }
    return (r->wide ? q.voters : r->chosen) & (uint8_t)~answered;
}

struct abd_call *abd_round_call(struct abd *a, struct abd_round *r, uint8_t wanted,
                                struct abd_out *out)
{
    struct abd_call *first = out->calls + out->calls_n;
    uint8_t set = (uint8_t)(wanted & a->up & ~(unsigned)(r->failed | r->outstanding));

    r->outstanding |= set;
    r->repeated |= r->asked & set;
    r->asked |= set;
    r->first |= a->now_ns == r->began_ns ? set : 0;
    for (; set != 0; set &= (uint8_t)(set - 1)) {
        CHECK(out->calls_n < ABD_CALLS_MAX);
        out->calls[out->calls_n].peer = (uint8_t)__builtin_ctz(set);
        out->calls[out->calls_n++].cookie = r->cookie;
    }
    return first;
}

FLATTEN struct abd_call *abd_round_ask_one(struct abd *a, struct abd_round *r, uint8_t peer,
                                           struct abd_out *out)
{
    struct abd_call *c;

    abd_round_next(a, r, out);
    r->outstanding = r->asked = r->first = abd_bit(peer);
    abd_round_narrow(a, r, abd_bit(peer));
    CHECK(out->calls_n < ABD_CALLS_MAX);
    c = &out->calls[out->calls_n++];
    c->peer = peer;
    c->cookie = r->cookie;
    return c;
}

struct abd_call *abd_round_ask_partner(struct abd *a, struct abd_round *r, struct abd_out *out)
{
    return abd_round_ask_one(a, r, partner_among(a, abd_pace_preferred(a)), out);
}

/* ---- what comes back ---- */

bool abd_round_call_ended(struct abd *a, struct abd_round *r, const struct abd_in *in,
                          struct abd_out *out)
{
    uint8_t bit = abd_bit(in->peer);

    if (r->cookie != in->cookie || (r->outstanding & bit) == 0) {
        return false;
    }
    r->outstanding &= (uint8_t)~bit;
    if (in->kind != ABD_IN_ANSWER) {
        return true;
    }
    if (in->answer->kind == PEER_REFUSED && in->answer->err == ERR_CLOSED) {
        abd_peer_leaves(a, in->peer);
    }
    if ((r->repeated & bit) != 0) {
        /* This may be the late answer to a call that had failed; its successor ends here then. */
        cancel_call(out, in->peer, in->cookie);
    }
    if (!abd_round_is_tail(r)) {
        abd_pace_answered(a, r, in->peer);
        if ((r->first & bit) == 0 && in->answer->kind != PEER_REFUSED) {
            abd_pace_note_stall(a, r);
        }
    }
    return true;
}

void abd_round_no_vote(struct abd *a, struct abd_round *r, uint8_t bit)
{
    r->failed |= bit;
    abd_round_widen(a, r);
    if ((a->up & bit) != 0 && r->alarm != ABD_ALARM_RETRY) {
        abd_round_set_alarm(a, r, ABD_ALARM_RETRY, ABD_RETRY_NS);
    }
}
