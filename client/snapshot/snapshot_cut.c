// SPDX-License-Identifier: Apache-2.0
/* Fixes the instant of a snapshot: opens views everywhere, and then confirms them (SNAP-3). */
#include "client/snapshot/snapshot_internal.h"

#include <stdlib.h>

enum {
    CONNECT_PATIENCES = 10, /* So long the first attempt waits for sessions with all voters. */
    /* These attempts succeed only with all who were asked, so that one of them may die later. */
    STRICT_ATTEMPTS = 2,
    RETRY_DOUBLINGS = 6,
};

/* ---- quorums ---- */

static bool agree(const struct snapshot_reader *s, const struct snapshot_part *p, uint32_t set)
{
    const struct source *v = &s->sources[p->first];

    for (uint32_t i = 0; i < p->n && !planted(s->config.plants, SNAPSHOT_PLANT_STRANGERS); i++) {
        for (uint32_t k = 0; k < i; k++) {
            if ((set >> i & set >> k & 1) != 0 &&
                !look_witnesses_agree(&v[i].witness, &v[k].witness)) {
                return false;
            }
        }
    }
    return true;
}

/* The largest set of sources (bits) that have done `step`, speak for one configuration, and are a
 * majority of it; 0 if there is none. */
static uint32_t quorum_of(const struct snapshot_reader *s, const struct snapshot_part *p,
                          uint8_t step)
{
    const struct source *v = &s->sources[p->first];
    uint32_t all = 0, best = 0;

    for (uint32_t i = 0; i < p->n; i++) {
        all |= (uint32_t)(!v[i].is_closed && v[i].done >= step) << i;
    }
    for (uint32_t set = all; set != 0; set = (set - 1) & all) {
        if (__builtin_popcount(set) > __builtin_popcount(best) &&
            __builtin_popcount(set) >= v[__builtin_ctz(set)].witness.majority && agree(s, p, set)) {
            best = set;
        }
    }
    return best;
}

/* A part without a quorum; NULL: all have one. */
static const struct snapshot_part *lacking_part(const struct snapshot_reader *s, uint8_t step)
{
    for (uint32_t i = 0; i < s->parts_n; i++) {
        if (quorum_of(s, &s->parts[i], step) == 0) {
            return &s->parts[i];
        }
    }
    return NULL;
}

/* Closes the views outside the quorums, and returns how many those are. */
static uint32_t keep_quorums(struct snapshot_reader *s, uint8_t step)
{
    uint32_t closed_n = 0;

    for (struct snapshot_part *p = s->parts; p < s->parts + s->parts_n; p++) {
        const uint32_t set = quorum_of(s, p, step);

        for (uint32_t i = 0; i < p->n; i++) {
            if ((set >> i & 1) == 0) {
                snapshot_close(s, &s->sources[p->first + i], ERR_UNAVAILABLE);
                closed_n++;
            } else {
                p->majority = s->sources[p->first + i].witness.majority;
            }
        }
    }
    return closed_n;
}

/* ---- attempts ---- */

static void retry(struct snapshot_reader *s, uint64_t now_ns, enum err why)
{
    uint64_t pause_ns = s->config.patience_ms * SNAPSHOT_MS / 4
                        << (s->attempt < RETRY_DOUBLINGS ? s->attempt : RETRY_DOUBLINGS);

    if (why == ERR_POLICY ||
        (why != OK && now_ns - s->began_ns >= s->config.timeout_ms * SNAPSHOT_MS)) {
        snapshot_fail(s, why);
        return;
    }
    snapshot_reader_stop(s);
    s->phase = SNAPSHOT_WAITING;
    s->due_ns = now_ns + pause_ns / 2 + prng_below(&s->prng, pause_ns / 2);
}

/* One source for each part at each voter that is connected. Returns whether that is all voters. */
static bool list_sources(struct snapshot_reader *s)
{
    const struct core *core = s->config.core;
    const uint32_t up = core_places_up(core);
    bool are_all_up = true;

    s->parts_n = s->sources_n = 0;
    s->listed_parts = core_parts(core);
    for (uint32_t i = 0; i < core_parts(core); i++) {
        struct snapshot_part *p = &s->parts[s->parts_n];

        if (!core_part(core, i, &p->shard, &p->group)) {
            continue;
        }
        p->first = s->sources_n;
        p->n = 0;
        for (uint32_t left = core_voters(core, p->group) & up; left != 0 && p->n < NODES_MAX;
             left &= left - 1) {
            s->sources[p->first + p->n++] = (struct source){.place = (uint8_t)__builtin_ctz(left),
                                                            .part = (uint16_t)s->parts_n};
        }
        are_all_up = are_all_up && (core_voters(core, p->group) & ~up) == 0;
        s->sources_n += p->n;
        s->parts_n++;
    }
    return are_all_up;
}

static void begin_attempt(struct snapshot_reader *s, uint64_t now_ns)
{
    struct source *room =
        reallocarray(s->sources, (size_t)core_parts(s->config.core) * NODES_MAX, sizeof(*room));

    if (room == NULL) {
        snapshot_fail(s, ERR_FULL);
        return;
    }
    s->sources = room;
    if (!list_sources(s) &&
        now_ns - s->began_ns < s->config.patience_ms * SNAPSHOT_MS * CONNECT_PATIENCES) {
        s->due_ns = now_ns + 2 * SNAPSHOT_MS;
        return;
    }
    s->attempt++;
    s->phase = SNAPSHOT_OPENING;
    s->opened_ns = now_ns;
    s->due_ns = UINT64_MAX;
    for (uint32_t i = 0; i < s->sources_n; i++) {
        snapshot_ask(s, &s->sources[i], &(struct view_request){.step = VIEW_OPEN});
    }
}

/* Every view that goes on has answered OPEN before the first CONFIRM leaves. */
static void end_step(struct snapshot_reader *s, uint64_t now_ns, uint8_t step)
{
    if (keep_quorums(s, step) != 0 && s->attempt <= STRICT_ATTEMPTS) {
        retry(s, now_ns, OK);
        return;
    }
    s->phase = step == VIEW_OPEN ? SNAPSHOT_CONFIRMING : SNAPSHOT_READING;
    s->due_ns = UINT64_MAX;
    for (uint32_t i = 0; i < s->sources_n && step == VIEW_OPEN; i++) {
        if (!s->sources[i].is_closed && s->sources[i].done == VIEW_OPEN &&
            !s->sources[i].is_asked) {
            snapshot_ask(s, &s->sources[i], &(struct view_request){.step = VIEW_CONFIRM});
        }
    }
}

static bool awaits_answers(const struct snapshot_reader *s, uint32_t first, uint32_t n)
{
    for (uint32_t i = first; i < first + n; i++) {
        if (s->sources[i].is_asked) {
            return true;
        }
    }
    return false;
}

static void judge_step(struct snapshot_reader *s, uint64_t now_ns, uint8_t step)
{
    const struct snapshot_part *lacking = lacking_part(s, step);

    if (lacking != NULL) {
        s->due_ns = UINT64_MAX;
        if (!awaits_answers(s, lacking->first, lacking->n)) {
            retry(s, now_ns, snapshot_blame(s, lacking));
        }
    } else if (!awaits_answers(s, 0, s->sources_n) || s->due_ns <= now_ns) {
        end_step(s, now_ns, step);
    } else if (s->due_ns == UINT64_MAX) {
        s->due_ns = now_ns + s->config.patience_ms * SNAPSHOT_MS;
    }
}

uint64_t snapshot_cut_tick(struct snapshot_reader *s, uint64_t now_ns)
{
    if (s->phase == SNAPSHOT_WAITING && s->due_ns <= now_ns) {
        begin_attempt(s, now_ns);
    }
    if (s->phase == SNAPSHOT_OPENING && s->listed_parts != core_parts(s->config.core)) {
        retry(s, now_ns, OK); /* GROW-9: its views may be of a fraction of the keys. */
    }
    if (s->phase == SNAPSHOT_OPENING) {
        judge_step(s, now_ns, VIEW_OPEN);
    }
    if (s->phase == SNAPSHOT_CONFIRMING) {
        judge_step(s, now_ns, VIEW_CONFIRM);
    }
    return s->phase == SNAPSHOT_STOPPED ? UINT64_MAX : s->due_ns;
}

enum err snapshot_cut_answer(struct snapshot_reader *s, struct source *v, struct bytes body)
{
    v->done++;
    TRY(look_witness_decode(&body, &v->witness));
    v->witness.gc = 0; /* At one instant no replica is in another life of a key than the others. */
    if (v->done == VIEW_OPEN && planted(s->config.plants, SNAPSHOT_PLANT_CONFIRMS_EARLY)) {
        snapshot_ask(s, v, &(struct view_request){.step = VIEW_CONFIRM});
    }
    return body.n == 0 ? OK : ERR_MALFORMED;
}
