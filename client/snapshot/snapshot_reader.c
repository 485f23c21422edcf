// SPDX-License-Identifier: Apache-2.0
#include "client/snapshot/snapshot_internal.h"

#include <stdcountof.h>
#include <stdlib.h>

enum {
    STEP_TIMEOUT_MS = 2000,
    /* `which` is attempt | step | part | place */
    PART_SHIFT = 5,
    STEP_SHIFT = PART_SHIFT + 9,
    ATTEMPT_SHIFT = STEP_SHIFT + 3,
};

_Static_assert(CLUSTER_MAX <= 1 << PART_SHIFT && PARTS_MAX <= 1 << (STEP_SHIFT - PART_SHIFT),
               "both fit");

static uint32_t attempt_bits(uint32_t attempt)
{
    return attempt << ATTEMPT_SHIFT >> ATTEMPT_SHIFT;
}

static bool submit(struct snapshot_reader *s, uint32_t attempt, uint32_t part, uint32_t place,
                   struct view_request *m)
{
    uint8_t body[VIEW_REQUEST_MAX];
    struct core_request q = {.op = CLIENT_VIEW,
                             .timeout_ms = STEP_TIMEOUT_MS,
                             .shard = s->parts[part].shard,
                             .group = s->parts[part].group,
                             .place = place};
    bool is_sent;

    if (m->step == VIEW_READ) {
        q.timeout_ms = s->config.timeout_ms < CLIENT_TIMEOUT_MS_MAX ? s->config.timeout_ms
                                                                    : CLIENT_TIMEOUT_MS_MAX;
    }
    m->id = s->config.id + attempt_bits(attempt);
    m->flags = s->config.flags;
    m->low = s->config.low;
    m->high = s->config.high;
    q.value = (struct bytes){body, view_request_encode(m, body)};
    is_sent = s->config.submit(s->config.owner, &q,
                               attempt << ATTEMPT_SHIFT | (uint32_t)m->step << STEP_SHIFT |
                                   part << PART_SHIFT | place);
    s->calls_n += is_sent;
    return is_sent;
}

void snapshot_ask(struct snapshot_reader *s, struct source *v, struct view_request *m)
{
    v->is_asked = submit(s, s->attempt, v->part, v->place, m);
    if (!v->is_asked) {
        snapshot_close(s, v, ERR_UNAVAILABLE);
    }
}

void snapshot_close(struct snapshot_reader *s, struct source *v, enum err failure)
{
    if (v->is_closed) {
        return;
    }
    v->is_closed = true;
    v->is_asked = false;
    v->failure = failure;
    if (v->done != 0) {
        (void)submit(s, s->attempt, v->part, v->place, &(struct view_request){.step = VIEW_CLOSE});
    }
}

void snapshot_reader_stop(struct snapshot_reader *s)
{
    for (uint32_t i = 0; i < s->sources_n; i++) {
        snapshot_close(s, &s->sources[i], OK);
    }
    s->phase = SNAPSHOT_STOPPED;
}

void snapshot_fail(struct snapshot_reader *s, enum err err)
{
    if (s->phase != SNAPSHOT_STOPPED) {
        s->failure.err = err;
        s->failure.was_fixed = s->phase == SNAPSHOT_READING;
        snapshot_reader_stop(s);
    }
}

enum err snapshot_blame(const struct snapshot_reader *s, const struct snapshot_part *p)
{
    static const enum err reasons[] = {ERR_POLICY,         ERR_INTEGRITY, ERR_BUSY,
                                       ERR_ENCLAVE_MEMORY, ERR_CONFLICT,  ERR_NOT_FOUND};

    for (size_t i = 0; i < countof(reasons); i++) {
        for (uint32_t k = 0; k < p->n; k++) {
            if (s->sources[p->first + k].failure == reasons[i]) {
                return reasons[i];
            }
        }
    }
    return ERR_UNAVAILABLE;
}

/* ---- completions ---- */

static enum err outcome_of(const struct core_completion *done)
{
    uint8_t outcome = done->value.n == 0 ? ERR_MALFORMED : done->value.p[0];

    if (done->status != OK) {
        return done->status == ERR_POLICY ? ERR_POLICY : ERR_UNAVAILABLE;
    }
    return outcome == ERR_LOST   ? ERR_INTEGRITY
           : outcome == ERR_FULL ? ERR_BUSY
           : outcome < ERR_N     ? (enum err)outcome
                                 : ERR_MALFORMED;
}

/* The source that waits for this completion; NULL: none. */
static struct source *asker_of(struct snapshot_reader *s, uint32_t which)
{
    const struct snapshot_part *p = &s->parts[which % (1U << STEP_SHIFT) >> PART_SHIFT];

    for (uint32_t i = 0; i < p->n && which >> ATTEMPT_SHIFT == attempt_bits(s->attempt); i++) {
        struct source *v = &s->sources[p->first + i];

        if (v->place == which % (1U << PART_SHIFT) && v->is_asked) {
            return v;
        }
    }
    return NULL;
}

void snapshot_reader_complete(struct snapshot_reader *s, uint64_t now_ns, uint32_t which,
                              const struct core_completion *done)
{
    const uint32_t step = which % (1U << ATTEMPT_SHIFT) >> STEP_SHIFT;
    struct source *v = asker_of(s, which);
    enum err err = outcome_of(done);

    s->calls_n--;
    s->failure.lacks |= done->lacks;
    if (v == NULL) {
        if (step == VIEW_OPEN && err == OK) { /* It came too late, and pauses its replica. */
            (void)submit(s, which >> ATTEMPT_SHIFT, which % (1U << STEP_SHIFT) >> PART_SHIFT,
                         which % (1U << PART_SHIFT), &(struct view_request){.step = VIEW_CLOSE});
        }
        return;
    }
    v->is_asked = false;
    if (err == OK) {
        const struct bytes body = {done->value.p + 1, done->value.n - 1};

        v->heard_ns = now_ns;
        err = step == VIEW_READ ? snapshot_merge_answer(s, now_ns, v, body)
                                : snapshot_cut_answer(s, v, body);
    } else if (step == VIEW_READ && err == ERR_UNAVAILABLE &&
               now_ns - v->heard_ns < s->config.timeout_ms * SNAPSHOT_MS) {
        return; /* READ may be repeated. */
    }
    if (err != OK) {
        snapshot_close(s, v, err);
    }
}

uint64_t snapshot_reader_tick(struct snapshot_reader *s, uint64_t now_ns)
{
    uint64_t due_ns = s->phase < SNAPSHOT_READING ? snapshot_cut_tick(s, now_ns) : UINT64_MAX;

    return s->phase == SNAPSHOT_READING ? snapshot_merge_tick(s, now_ns) : due_ns;
}

/* ---- life ---- */

struct snapshot_reader *snapshot_reader_new(const struct snapshot_reader_config *c, uint64_t now_ns)
{
    struct snapshot_reader *s = calloc(1, sizeof(*s));

    if (s != NULL) {
        s->config = *c;
        s->prng.state = c->id;
        s->began_ns = s->due_ns = now_ns;
        s->queue.is_down = (c->flags & VIEW_DOWN) != 0;
        s->queue.spill = c->spill;
    }
    return s;
}

void snapshot_reader_free(struct snapshot_reader *s)
{
    if (s != NULL) {
        snapshot_queue_clear(&s->queue);
        free(s->sources);
        free(s->tickets);
        free(s->value);
        free(s);
    }
}

bool snapshot_reader_is_idle(const struct snapshot_reader *s)
{
    return s->calls_n == 0;
}

struct snapshot_failure snapshot_reader_failure(const struct snapshot_reader *s)
{
    return s->failure;
}

bool snapshot_reader_is_fixed(const struct snapshot_reader *s, uint64_t *ret_after_ns)
{
    *ret_after_ns = s->opened_ns;
    return s->phase == SNAPSHOT_READING || s->failure.was_fixed;
}
