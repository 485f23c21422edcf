// SPDX-License-Identifier: Apache-2.0
/* For how long a stage waits for the other replica before it settles the commit (STG-7). */
#include "common/check.h"
#include "trusted/abd/abd_disk.h"
#include "trusted/abd/stage/abd_stage.h"

enum {
    PATIENCE_NS_PER_BYTE = 100,
    LONGEST_NS_MAX = 150000000,
    /* SPC-11: the partner's flush and the home's may each wait for one that is running. */
    FLUSHES = 4,
    FLUSH_MS_MAX = 2000,
};

/* The commits that a lost replica was part of take long, and so do those that wait for their keys.
 * A single estimate would carry that over to the next stages, which then hold their keys several
 * times as long before they are settled. */
static uint64_t *longest_ns_of(struct abd *a, const struct abd_stage *s)
{
    CHECK((unsigned)s->role < STAGE_ROLES_N && s->other < NODES_MAX);
    return &a->once.stages.longest_ns[s->role][s->other];
}

/* SPC-12: a stall of either disk says nothing about the next commit, whose keys would be held for
 * twice as long at the next stall. If all replicas are slow, the settlement shows that too. */
static uint64_t duration_without_stalls(const struct abd *a, const struct abd_stage *s)
{
    const struct abd_disk_speed speed = a->disk->speed(a->disk_ctx);
    const uint64_t took_ns = a->now_ns - greater(s->staged_ns, s->timed_out_ns);

    return took_ns - lesser(took_ns, speed.latest_ns - lesser(speed.latest_ns, speed.usual_ns));
}

void abd_stage_note_duration(struct abd *a, const struct abd_stage *s)
{
    uint64_t *longest_ns = longest_ns_of(a, s);
    uint64_t took_ns = a->now_ns - s->staged_ns;

    if (a->disk != NULL) {
        took_ns = duration_without_stalls(a, s);
    }
    *longest_ns -= *longest_ns / 8;
    raise_to(longest_ns, lesser(took_ns, LONGEST_NS_MAX));
}

/* Along a path, the replica that is nearest to a silent one gives up first. It then avoids that
 * one, and those before it get an answer, and so blame nobody. */
void abd_stage_await_other_replica(struct abd *a, struct abd_op *op)
{
    const uint64_t further_hops = greater(op->stage->route.hops_left, 1) - 1;

    abd_round_set_alarm(a, &op->round, ABD_ALARM_STUCK,
                        abd_stuck_ns(a) + further_hops * abd_stuck_ns(a) / 2 +
                            2 * *longest_ns_of(a, op->stage) +
                            (uint64_t)PATIENCE_NS_PER_BYTE * op->vote.value_len);
}

/* A settlement needs this disk too, and several times as many flushes as the commit. */
bool abd_stage_is_late_for_disks(const struct abd *a, const struct abd_op *op)
{
    const uint64_t flush_ns = a->disk == NULL ? 0 : a->disk->speed(a->disk_ctx).latest_ns;

    return a->now_ns - op->stage->staged_ns < FLUSHES * lesser(flush_ns, FLUSH_MS_MAX * ABD_MS) &&
           !abd_has_plant(a, ABD_PLANT_SHORT_PAUSES);
}
