// SPDX-License-Identifier: Apache-2.0
/*
 * MEM-33: one stream copies keys at a time, so that the next one finds the values here. Only speed
 * depends on which one that is.
 */
#include "trusted/copy/copy_internal.h"

enum { SLOW_FACTOR = 4, SMOOTH = 4 };

/* Pages queue behind each other, so a stream that leads answers later than one that waits. */
static const uint64_t SLOW_MARGIN_NS = UINT64_C(50000000);
/* A stream that was slow once is tried again when the lead has stalled for four times this. */
static const uint64_t ANSWER_MAX_NS = UINT64_C(500000000);

static bool can_lead(const struct copy_stream *s)
{
    return s->wanted && s->up && copy_is_by_ranges(s);
}

/* These two return a place, or NODES_MAX for none. */
static unsigned leader(const struct copy *c)
{
    unsigned i = 0;

    while (i < NODES_MAX && !(c->streams[i].leads && can_lead(&c->streams[i]))) {
        i++;
    }
    return i;
}

/* Equally fast streams take turns. */
static unsigned successor(const struct copy *c, unsigned lead)
{
    unsigned best = NODES_MAX;

    for (unsigned k = 1; k <= NODES_MAX; k++) {
        unsigned i = (lead + k) % NODES_MAX;

        if (i != lead && can_lead(&c->streams[i]) &&
            (best == NODES_MAX || c->streams[i].answer_ns < c->streams[best].answer_ns)) {
            best = i;
        }
    }
    return best;
}

static void set_answer_time(struct copy_stream *s, uint64_t ns)
{
    s->answer_ns = ns < ANSWER_MAX_NS ? ns : ANSWER_MAX_NS;
}

static void hand_over(struct copy *c, unsigned lead, uint64_t now_ns)
{
    unsigned next = successor(c, lead);

    for (unsigned i = 0; i < NODES_MAX && next != NODES_MAX; i++) {
        c->streams[i].leads = i == next;
    }
    if (next != NODES_MAX) {
        c->streams[next].progress_ns = now_ns;
    }
}

uint64_t copy_lead_deadline(const struct copy *c)
{
    unsigned lead = leader(c), next = successor(c, lead);
    uint64_t slow_ns;

    if (next == NODES_MAX) {
        return UINT64_MAX;
    }
    slow_ns = SLOW_FACTOR * c->streams[next].answer_ns + SLOW_MARGIN_NS;
    return lead == NODES_MAX || c->streams[lead].answer_ns > slow_ns
               ? 0
               : c->streams[lead].progress_ns + slow_ns;
}

void copy_lead_review(struct copy *c, uint64_t now_ns)
{
    unsigned lead = leader(c);

    if (now_ns < copy_lead_deadline(c)) {
        return;
    }
    if (lead != NODES_MAX && now_ns - c->streams[lead].progress_ns > c->streams[lead].answer_ns) {
        set_answer_time(&c->streams[lead], now_ns - c->streams[lead].progress_ns);
    }
    hand_over(c, lead, now_ns);
}

void copy_lead_yield(struct copy *c, struct copy_stream *s, uint64_t now_ns)
{
    s->answer_ns = ANSWER_MAX_NS;
    if (s->leads) {
        hand_over(c, (unsigned)(s - c->streams), now_ns);
    }
}

void copy_lead_note_answer(struct copy_stream *s, uint64_t took_ns)
{
    bool is_first = s->phase == COPY_GC;

    s->rtt_ns = is_first || took_ns < s->rtt_ns ? took_ns : s->rtt_ns;
    set_answer_time(s, is_first ? took_ns : (s->answer_ns * (SMOOTH - 1) + took_ns) / SMOOTH);
}
