// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_CORE_ABD_ROUND_H
#define TRUSTED_ABD_CORE_ABD_ROUND_H

/*
 * A round of questions to the other members: whom to ask, whom next, when again, and when to let
 * go (ABD-8, 14, 15, 16). An operation on one key and a batch each have one, and use it again
 * for each of their phases. What is asked and what the answers mean is the owner's business.
 */

#include "trusted/abd/core/abd_vote.h"

/* What a round waits for besides answers: at most one of these at a time. */
enum abd_alarm {
    ABD_ALARM_HEDGE = 0, /* It has asked as few peers as it needs; the others follow. */
    ABD_ALARM_RETRY,     /* A call failed though the peer is up; it is made again. */
    ABD_ALARM_TAIL,      /* The client has its answer; the calls that are left are given up. */
    ABD_ALARM_PAUSE,     /* A read-modify-write starts, or starts again; a long offer is hedged. */
    ABD_ALARM_STUCK,     /* Only a peer that may be dead can resolve its doubt (ONCE-21). */
    ABD_ALARMS_N,
    ABD_ALARM_NONE = ABD_ALARMS_N,
};

struct abd_round {
    uint64_t cookie; /* [ABD_COOKIE_BATCH] | generation << 16 | number of the round << 12 | place */
    uint64_t began_ns;   /* ABD_NEVER: its answers are not timed. */
    uint64_t due_at_ns;  /* When its alarm rings. */
    uint16_t prev, next; /* Places of its neighbours among the operations with this alarm. */
    uint8_t alarm;
    uint8_t outstanding; /* The transport holds calls to these, and borrows their bytes. */
    uint8_t asked;       /* These were asked in this round, whatever became of it. */
    uint8_t repeated;    /* These were asked more than once. */
    uint8_t first;       /* These were asked when the round began. */
    uint8_t chosen;      /* Only these are asked until the round is wide. */
    uint8_t failed;      /* These are not asked before the retry, or before they come up. */
    bool wide;
};

static inline bool abd_round_is_batch(const struct abd_round *r)
{
    return (r->cookie & ABD_COOKIE_BATCH) != 0;
}

static inline bool abd_round_is_tail(const struct abd_round *r)
{
    return r->alarm == ABD_ALARM_TAIL;
}

/* Gives a new owner its round. `place` has ABD_COOKIE_BATCH set for a batch. */
void abd_round_open(struct abd *a, struct abd_round *r, uint64_t place);
/* ABD-8: begins the next round under another cookie, so that late answers are ignored. */
void abd_round_next(struct abd *a, struct abd_round *r, struct abd_out *out);
/* Takes back the calls that are outstanding. */
void abd_round_cancel(struct abd_round *r, struct abd_out *out);

void abd_round_set_alarm(struct abd *a, struct abd_round *r, enum abd_alarm alarm,
                         uint64_t after_ns);
void abd_round_clear_alarm(struct abd *a, struct abd_round *r);
/* HEDGE or RETRY has rung, and more peers may be asked now. */
void abd_round_on_alarm(struct abd *a, struct abd_round *r, uint8_t answered);

/* ABD-15: begins with as many peers as the quorum needs: the fast ones, by turns. */
void abd_round_choose(struct abd *a, struct abd_round *r, struct abd_quorum q);
/* Begins with these peers. */
void abd_round_narrow(struct abd *a, struct abd_round *r, uint8_t chosen);
/* From now on all voters are asked. */
void abd_round_widen(struct abd *a, struct abd_round *r);
/* Returns the voters whose answers the round waits for. */
uint8_t abd_round_awaited(struct abd *a, struct abd_round *r, struct abd_quorum q,
                          uint8_t answered);
/* Calls those of `wanted` that can be called now. Returns the first of the new calls, which reach
 * to the end of out->calls; the owner fills in their questions. */
struct abd_call *abd_round_call(struct abd *a, struct abd_round *r, uint8_t wanted,
                                struct abd_out *out);

/* The next round begins with this peer alone, which is up. Returns the call to fill in. Not for a
 * replica that asks everybody at once (hedge_ns 0). */
struct abd_call *abd_round_ask_one(struct abd *a, struct abd_round *r, uint8_t peer,
                                   struct abd_out *out);
/* The same with the partner (ABD-24), when all members vote and are up. */
struct abd_call *abd_round_ask_partner(struct abd *a, struct abd_round *r, struct abd_out *out);

/* A call was answered or has failed. Returns false if it was not outstanding (ABD-8). */
bool abd_round_call_ended(struct abd *a, struct abd_round *r, const struct abd_in *in,
                          struct abd_out *out);
/* ABD-16: that call brought no vote, so the others are asked, and this peer again later. */
void abd_round_no_vote(struct abd *a, struct abd_round *r, uint8_t bit);

#endif
