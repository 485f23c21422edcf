/* SPDX-License-Identifier: Apache-2.0 */
/*
 * STG-12 to STG-14, STG-17, STG-18: one staged commit in durable mode, with settlements, an
 * inquiry, the next write of its lane, the end of its name, and snapshots that leave out what a
 * replica has forgotten. The power fails at any moment. Any majority returns, each member from its
 * disk or still running.
 *
 * No message leaves before the flush (DUR-4), so a step and its flush are one here: a journal that
 * loses its unflushed tail is that of a replica which has not taken the step. The exceptions
 * are the partner's hint (STG-17), and its record of having applied the commit (STG-18). After a
 * hint, the home's record of that needs no flush either: a return finishes its decided note.
 *
 * After the return all sources must agree. They must have the commit if a client was told so or may
 * have read a part of it. They must not have it if it was refused or aborted.
 */
#define PLANT_WITNESS 1            /* fails if a return can finish a commit that was answered */
#define PLANT_UNLOGGED 2           /* STG-12: the partner does not record what it accepts */
#define PLANT_PARTNER_UNFLUSHED 3  /* STG-12: it answers before its flush */
#define PLANT_VERDICT_UNLOGGED 4   /* STG-12 */
/* The home flushes while it waits for the partner, and answers without a second flush. */
#define PLANT_ONE_FLUSH_KEPT 5     /* A return applies what the home has recorded. */
#define PLANT_ONE_FLUSH_DROPPED 6  /* A return ignores that. */
#define PLANT_APPLIES_ALONE 7      /* STG-13 */
#define PLANT_TOLD_BY_ANYBODY 8    /* STG-13: the verdict is enough to answer an inquiry */
#define PLANT_ABORT_RETURNS 9      /* STG-14 */
#define PLANT_ENDED_RETURNS 10     /* STG-14 */
#define PLANT_NOTES_UNCOPIED 11    /* STG-14: each source finishes only its own commits */
#define PLANT_DONE_UNMARKED 12     /* STG-14: only the note of the lane has the verdict "done" */
#define PLANT_HINT_IS_ANSWER 13    /* STG-17: the home applies the commit when it gets the hint */
#define PLANT_HINT_AFTER_PROMISE 14 /* STG-17: it records the results without accepting "done" */
#define PLANT_UNFLUSHED_COUNTS 15  /* STG-18: the home counts the partner before its flush */
#define PLANT_READY_UNFLUSHED 16   /* STG-18: the partner is ready for the end before its flush */
#define PLANT_AHEAD_AS_RESULTS 17  /* STG-17: on a hint the home records results, and not a note */

#define HOME 0
#define PARTNER 1
#define CLAIMS_MAX 3

#define STAGED 1
#define DECIDED 2
#define APPLIED 3

#define DONE 1
#define NOTHING 2

hidden byte plant, claims;
hidden byte i, scratch, set, greatest, best_results, has_ended, is_found, outcomes, on_disk;

/* What a replay finds. `results` is STAGED for an accepted commit, and DECIDED with its verdict. */
byte results[3];
byte applied; /* Sets of replicas are bits. */
bool is_written_ahead; /* The home has taken the hint. */
bool is_unflushed;     /* The partner has applied the commit, and its journal has it as accepted. */

byte stage[3], promised[3], accepted[3]; /* `accepted` is 1 + the claim of a plan. */
byte plan[CLAIMS_MAX + 1], claim, verdict;
byte spreaders, ready, ended;
byte passed; /* The next write of the lane has replaced their notes. */
bool is_begun, is_refused, is_answered_early;
bool has_hinted, is_flushing; /* The partner does nothing else during its first flush. */

c_code {
    \#include <stdlib.h>

    static void configure(void)
    {
        char *at = getenv("MODEL");

        plant = strtol(at, &at, 10);
        claims = strtol(at, &at, 10);
    }
}

#define HAS(set, r) (((set) >> (r)) & 1)
#define IS_MAJORITY(set) (((set) & ((set) - 1)) != 0)
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define RUNS(r) ((r) != PARTNER || !is_flushing)
#define HAS_NOTE(r) (!HAS(passed | ended, r) && RUNS(r))
#define OPEN ((stage[HOME] != 0) | (stage[PARTNER] != 0) << PARTNER)

inline apply(n)
{
    spreaders = spreaders | (stage[n] != 0) << n;
    stage[n] = (stage[n] != 0 -> APPLIED : 0);
    applied = applied | 1 << n;
    is_unflushed = is_unflushed && n != PARTNER;
    results[n] = 0
}

inline drop(n)
{
    stage[n] = 0;
    results[n] = 0
}

/* ONCE-7, as in stage.pml. */
#define MAY_CLAIM(q) (is_begun && claim < claims && HAS_NOTE(r) && HAS_NOTE(q))
inline settle(q)
{
    claim++;
    promised[r] = claim;
    promised[q] = claim;
    scratch = MAX(accepted[r], accepted[q]);
    plan[claim] = (scratch == 0 -> NOTHING : plan[scratch - 1]);
    accepted[r] = claim + 1
}

#define MAY_DECIDE(n) (plan[n] != 0 && HAS_NOTE(r) && promised[r] <= n && accepted[r] <= n)
inline decide(n)
{
    promised[r] = n;
    accepted[r] = n + 1;
    verdict = plan[n]
}

proctype replica(byte r)
{
    do
    :: d_step { MAY_CLAIM((r + 1) % 3); settle((r + 1) % 3) }
    :: d_step { MAY_CLAIM((r + 2) % 3); settle((r + 2) % 3) }
    :: d_step { MAY_DECIDE(1); decide(1) }
    :: d_step { MAY_DECIDE(2); decide(2) }
    :: d_step { MAY_DECIDE(3); decide(3) }
    :: d_step { /* STG-7 */
           RUNS(r) && stage[r] == STAGED && (verdict == DONE || HAS(passed, r));
           stage[r] = DECIDED;
           results[r] = (plant == PLANT_DONE_UNMARKED -> STAGED : DECIDED);
           spreaders = spreaders | 1 << r
       }
    :: d_step { RUNS(r) && stage[r] == STAGED && verdict == NOTHING; drop(r) }
    :: d_step { /* A SPREAD arrives, or the answer to one (STG-13). */
           RUNS(r) && !HAS(applied, r) &&
           ((spreaders & ~(1 << r)) != 0 ||
            (stage[r] == DECIDED && (applied != 0 || plant == PLANT_APPLIES_ALONE)));
           apply(r)
       }
    :: d_step { /* STG-18: the home says that it has applied the commit. */
           r == PARTNER && RUNS(r) && results[r] != 0 && stage[r] != 0 && HAS(applied, HOME);
           stage[r] = 0;
           is_unflushed = true
       }
    :: d_step { /* STG-8 */
           stage[r] >= DECIDED &&
           IS_MAJORITY(applied | (is_unflushed && plant == PLANT_UNFLUSHED_COUNTS) << PARTNER);
           drop(r)
       }
    :: d_step { /* STG-17: the hint arrives. */
           r == HOME && has_hinted && stage[r] == STAGED && !is_written_ahead &&
           (promised[r] == 0 || plant == PLANT_HINT_AFTER_PROMISE);
           accepted[r] = MAX(accepted[r], promised[r] == 0);
           is_written_ahead = true;
           results[r] = (plant == PLANT_AHEAD_AS_RESULTS -> 0 : DECIDED);
           if
           :: plant == PLANT_HINT_IS_ANSWER -> apply(r)
           :: else
           fi
       }
    :: d_step { HAS(applied, HOME) && HAS_NOTE(r); passed = passed | 1 << r } /* ONCE-1 */
    :: d_step { /* ONCE-10: the two others are ready. */
           is_begun && ready == 0 && (OPEN & ~(1 << r)) == 0 &&
           (r == PARTNER || !is_unflushed || plant == PLANT_READY_UNFLUSHED);
           ready = 7 & ~(1 << r)
       }
    :: d_step { RUNS(r) && ready != 0 && !HAS(ended, r); ended = ended | 1 << r } /* ONCE-11 */
    :: d_step { HAS(ended, r) && stage[r] != 0; drop(r) }
    :: d_step { /* The late flush. */
           plant == PLANT_PARTNER_UNFLUSHED && r == PARTNER && stage[r] == STAGED &&
           results[r] == 0;
           results[r] = STAGED
       }
    od
}

proctype attempt()
{
    d_step {
        is_begun = true;
        plan[0] = DONE;
        stage[HOME] = STAGED;
        results[HOME] = (plant == PLANT_ONE_FLUSH_KEPT -> STAGED : 0)
    };
    if
    :: d_step {
           promised[PARTNER] == 0 && !HAS(ready | ended, PARTNER);
           accepted[PARTNER] = 1;
           stage[PARTNER] = STAGED;
           has_hinted = true;
           is_flushing = true
       };
       d_step {
           is_flushing = false;
           results[PARTNER] =
               (plant == PLANT_UNLOGGED || plant == PLANT_PARTNER_UNFLUSHED -> 0 : STAGED)
       };
       d_step {
           stage[HOME] == STAGED && promised[HOME] == 0;
           accepted[HOME] = 1;
           if
           :: plant == PLANT_ONE_FLUSH_KEPT || plant == PLANT_ONE_FLUSH_DROPPED ->
               is_answered_early = true
           :: else -> apply(HOME)
           fi
       }
    :: is_refused = true;
       d_step { stage[HOME] == STAGED; drop(HOME) }
    fi
}

/* Whoever has applied the commit may answer its client, an inquiry, or a read of one key. Results
 * that are replayed from a journal are copied key by key, and their source may fail halfway. */
#define MAY_BE_SEEN \
    (applied != 0 || is_answered_early || (plant == PLANT_TOLD_BY_ANYBODY && verdict == DONE) || \
     (plant == PLANT_AHEAD_AS_RESULTS && is_written_ahead))
/* `fresh` sources still run, or have just taken a snapshot. They know whether the name has ended
 * there, and lack a note that they have dropped. An older journal has the note and not the end. */
#define RECORDED_CLAIM(n, fresh) \
    (accepted[n] == 0 || (HAS(fresh, n) && HAS(passed | ended, n)) || plant == PLANT_VERDICT_UNLOGGED -> \
     0 : accepted[n] - 1)
#define FINISHES(found) \
    (found == DECIDED || (found != 0 && (!has_ended || plant == PLANT_ENDED_RETURNS) && \
                          (plan[greatest] != NOTHING || plant == PLANT_ABORT_RETURNS)))

/* DUR-10, STG-14. It changes nothing, so that the search goes on as if the power had stayed. */
inline come_back(sources, fresh)
{
    on_disk = applied | (is_written_ahead && plant == PLANT_AHEAD_AS_RESULTS) << HOME;
    is_found = (on_disk & sources) != 0 || (is_unflushed && HAS(fresh, PARTNER));
    has_ended = (ended & fresh) != 0;
    greatest = 0; best_results = 0; outcomes = 0;
    for (i : 0 .. 2) {
        best_results = MAX(best_results, HAS(sources, i) * results[i]);
        greatest = MAX(greatest, HAS(sources, i) * RECORDED_CLAIM(i, fresh))
    }
    assert(plant != PLANT_WITNESS || is_found || !MAY_BE_SEEN);
    for (i : 0 .. 2) {
        scratch = (plant == PLANT_NOTES_UNCOPIED -> results[i] : best_results);
        outcomes = outcomes | HAS(sources, i) << (is_found || FINISHES(scratch))
    }
    assert(outcomes != 3);
    assert(outcomes == 2 || !MAY_BE_SEEN);
    assert(outcomes == 1 || !(verdict == NOTHING || is_refused))
}

init
{
    atomic {
        c_code { configure(); };
        run attempt(); run replica(0); run replica(1); run replica(2)
    };
    do
    :: d_step {
           is_begun;
           for (set : 0 .. 63) {
               if
               :: IS_MAJORITY(set / 8) && (set % 8 & ~(set / 8)) == 0 -> come_back(set / 8, set % 8)
               :: else
               fi
           };
           skip
       }
    od
}
