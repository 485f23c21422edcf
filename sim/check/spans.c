// SPDX-License-Identifier: Apache-2.0
#include "sim/check/spans.h"

#include "sim/replicas.h"
#include "trusted/abd/abd_return.h"
#include "trusted/abd/stage/abd_span.h"
#include "trusted/replica/replica_internal.h"

static bool was_flushed(const struct flushed_spans *seen, const struct abd_span *s)
{
    for (uint32_t i = 0; i < seen->n; i++) {
        if (is_same_write(&seen->names[i], &s->name)) {
            return true;
        }
    }
    return seen->has_overflowed || s->is_of_return;
}

static bool has_stored_anything(const struct abd_span *s)
{
    for (const struct abd_branch *b = s->branches; b < s->branches + s->branches_n; b++) {
        if (b->applied_len != 0) {
            return true;
        }
    }
    return false;
}

static bool votes_before_its_flush(const struct abd_span *s)
{
    return s->op != NULL && s->op->stage != NULL && s->op->stage->state == STAGE_APPLIED &&
           s->record == RECORD_ACCEPTED && !s->is_flushed;
}

void spans_check_flush(struct run *r, uint8_t process, uint32_t shard, struct flushed_spans *seen)
{
    const struct replica *lead = shards_at(&replicas_of(r)->ends[process], shard);
    struct flushed_spans now = {0};

    for (uint32_t i = lead->first_group; i < lead->groups_end; i++) {
        const struct replica_group *g = lead->groups[i];

        for (const struct abd_span *s = g == NULL ? NULL : g->abd->once.stages.spans; s != NULL;
             s = s->next) {
            if (s->record == RECORD_NONE) {
                continue;
            }
            if (has_stored_anything(s) && !was_flushed(seen, s)) {
                run_fault(r, VERDICT_WRONG,
                          "process %u has stored a part of a commit that no disk of it has whole",
                          process);
            }
            if (votes_before_its_flush(s)) {
                run_fault(r, VERDICT_WRONG,
                          "process %u counts a commit as applied that a power cut would undo",
                          process);
            }
            if (now.n < SPANS_FLUSHED_MAX) {
                now.names[now.n++] = s->name;
            } else {
                now.has_overflowed = true;
            }
        }
    }
    *seen = now;
}

/* Whether `a` serves the group although `b` has not finished its return. */
static bool is_ahead(const struct replica *a, const struct replica *b, uint32_t group)
{
    const struct replica_group *serving = a->groups[group], *returning = b->groups[group];

    return a->members.epoch == b->members.epoch && serving != NULL && returning != NULL &&
           replica_spans_shards(serving) && replica_group_votes(serving) && !serving->is_paused &&
           returning->is_resuming && abd_return_has_commits(returning->abd);
}

void spans_check_return(struct run *r, uint8_t process)
{
    const struct end *e = &replicas_of(r)->ends[process];

    for (uint32_t i = 0; r->swarm.workers_n != 0 && i < e->threads * e->threads; i++) {
        const struct replica *a = shards_at(e, i / e->threads), *b = shards_at(e, i % e->threads);

        for (uint32_t group = a->first_group; group < a->groups_end; group++) {
            if (is_ahead(a, b, group)) {
                run_fault(r, VERDICT_WRONG,
                          "shard %u of process %u serves before shard %u has returned", a->shard,
                          process, b->shard);
            }
        }
    }
}
