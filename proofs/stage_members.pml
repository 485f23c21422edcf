/* SPDX-License-Identifier: Apache-2.0 */
/*
 * STG-1, STG-10, STG-20 and GROW-13: one staged commit, while four nodes go through any number of
 * configurations with two to four voters (MEM-6). A node that loses its vote may lose its memory
 * too. The name may end, and the group may be split. All members go over to a configuration in one
 * step; avocado.pml has members that lag.
 *
 * Once any replica has applied the commit, it may have been answered or read. From then on every
 * majority must have a member that has applied it or holds its keys, and no verdict may abort it.
 * Once a voter has applied it, every majority must also have it on a disk.
 */
#define PLANT_WITNESS 1          /* fails if a stage can be settled after a vote has moved */
#define PLANT_ANY_MAJORITY 2     /* STG-1: commits are staged among four voters too */
#define PLANT_COPIED 3           /* STG-10: a replica with an old stage is copied from */
#define PLANT_DROPPED_BY_EPOCH 4 /* STG-10: a change of configuration ends the stages */
#define PLANT_OLD_ANSWERS 5      /* STG-10: members without a vote count for the end of a stage */
#define PLANT_NOTES_UNCOPIED 6   /* ONCE-12 */
#define PLANT_SPLITS_OPEN 7      /* GROW-13: a voter reports although it has an open stage */
#define PLANT_STAGES_ANNOUNCED 8 /* GROW-13: commits are staged after the announcement */
#define PLANT_APPLIED_COPIED 9   /* STG-20: its rule for copies holds for any number of voters */
#define PLANT_ALONE_AT_ONCE 10   /* STG-20: one of two voters applies any decided commit alone */
#define PLANT_FULL_WITNESS 11    /* fails if a successor can copy while a voter lacks the commit */

#define NODES 4
#define NOBODY 4
#define CLAIMS_MAX 3

#define STAGED 1
#define DECIDED 2
#define APPLIED 3

#define DONE 1
#define NOTHING 2

hidden byte plant, claims, has_end, has_split, i, scratch;

/* Sets of nodes are bits. */
byte voters = 7, copied, reported;
bool is_settled = true, is_announced, is_split;
byte copier = NOBODY, sources; /* One member copies at a time. */

byte home = NOBODY, partner = NOBODY;
bool is_begun, is_old; /* The commit began in an earlier configuration. */
bool have_voters_changed; /* since it began */
bool is_stage_sent, is_answer_sent, is_late;
byte stage[NODES], applied;

byte accepted[NODES];      /* 1 + the claim of a plan */
byte promised;             /* a claim above 0; only the latest claim is ever pursued */
byte old_notes, new_notes; /* by the configuration in which a node made its note */
byte plan[CLAIMS_MAX + 1], claim, acceptors, verdict;
bool is_proposed;

bool is_seen, is_aborted;

c_code {
    \#include <stdlib.h>

    static void configure(void)
    {
        char *at = getenv("MODEL");

        plant = strtol(at, &at, 10);
        claims = strtol(at, &at, 10);
        has_end = strtol(at, &at, 10);
        has_split = strtol(at, &at, 10);
    }
}

#define HAS(set, r) (((set) >> (r)) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3))
#define IS_MAJORITY(set) (2 * COUNT((set) & voters) > COUNT(voters))
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define VOTES(r) HAS(voters, r)
#define HOLDS(r) (stage[r] == STAGED || stage[r] == DECIDED)
#define OPEN ((stage[0] != 0) | (stage[1] != 0) << 1 | (stage[2] != 0) << 2 | (stage[3] != 0) << 3)
#define SPREADERS ((stage[0] >= DECIDED) | (stage[1] >= DECIDED) << 1 | (stage[3] >= DECIDED) << 3)
/* The home, which is node 0, records nothing before the decision. */
#define ON_DISK (applied | SPREADERS | (OPEN & ~1))
/* STG-13, STG-20 */
#define MAY_APPLY(r) \
    ((SPREADERS & ~(1 << r)) != 0 || \
     (stage[r] == DECIDED && \
      (IS_MAJORITY(applied | 1 << r) || \
       (COUNT(voters) == 2 && (have_voters_changed || plant == PLANT_ALONE_AT_ONCE)))))
/* STG-20 */
#define ALLOWS_COPY(r) \
    (stage[r] >= DECIDED && (COUNT(voters) == 2 || plant == PLANT_APPLIED_COPIED) && \
     (stage[r] == APPLIED || COUNT(applied & (voters | 1 << copier)) >= 2))
/* What is left then is a completed write, or nothing. */
#define IS_OVER (is_begun && OPEN == 0 && !is_stage_sent && (!is_seen || IS_MAJORITY(applied)))
#define MAY_STAGE(r) \
    (VOTES(r) && (COUNT(voters) <= 3 || plant == PLANT_ANY_MAJORITY) && !is_late && !is_split && \
     (!is_announced || plant == PLANT_STAGES_ANNOUNCED))

inline judge()
{
    assert(!is_seen || !(is_aborted || IS_MAJORITY(~(applied | OPEN))));
    assert((applied & voters) == 0 || !IS_MAJORITY(~ON_DISK))
}

inline need_note(r)
{
    new_notes = new_notes | ((claims != 0) << r & ~old_notes)
}

inline apply(r)
{
    assert(plant != PLANT_WITNESS || !is_old || stage[r] != DECIDED || VOTES(1) || !VOTES(3));
    stage[r] = (stage[r] != 0 -> APPLIED : 0);
    applied = applied | 1 << r;
    is_seen = true;
    judge()
}

/* Every message of the former configuration is lost, and each stage sends its SPREAD again. */
inline go_over()
{
    is_old = is_begun;
    is_stage_sent = false; is_answer_sent = false; is_proposed = false;
    home = NOBODY; partner = NOBODY; promised = 0; /* They mattered for the claim 0. */
    acceptors = 0; verdict = 0;
    old_notes = old_notes | new_notes; new_notes = 0;
    copier = NOBODY; sources = 0; copied = 0; reported = 0;
    for (i : 0 .. NODES - 1) {
        stage[i] = (VOTES(i) && !is_split && plant != PLANT_DROPPED_BY_EPOCH -> stage[i] : 0)
    }
    judge()
}

/* ONCE-7: these voters promise a new claim. Any of them may then be the first to accept. */
#define MAY_CLAIM(set) \
    (is_begun && claim < claims && !is_split && ((set) & ~voters) == 0 && \
     COUNT(set) == COUNT(voters) / 2 + 1)
inline settle(set)
{
    d_step {
        MAY_CLAIM(set);
        claim++;
        scratch = 0;
        for (i : 0 .. NODES - 1) {
            if
            :: HAS(set, i) -> need_note(i); scratch = MAX(scratch, accepted[i])
            :: else
            fi
        }
        plan[claim] = (scratch == 0 -> NOTHING : plan[scratch - 1]);
        promised = promised | set * !is_old;
        is_proposed = true;
        acceptors = 0
    }
}

inline begin_with(q)
{
    d_step {
        !is_begun && q != r && VOTES(q) && MAY_STAGE(r);
        is_begun = true; is_stage_sent = true;
        home = r; partner = q;
        need_note(r);
        plan[0] = DONE;
        stage[r] = STAGED
    }
}

inline take_vote(is_lost)
{
    d_step {
        VOTES(r) && is_settled && COUNT(voters) > 2 && !is_split;
        voters = voters & ~(1 << r); is_settled = COUNT(voters) % 2;
        have_voters_changed = is_begun;
        go_over();
        if
        :: is_lost ->
            applied = applied & ~(1 << r); old_notes = old_notes & ~(1 << r); accepted[r] = 0
        :: else
        fi
    }
}

proctype node(byte r) provided (!IS_OVER)
{
    do
    /* The nodes are alike, so one home and two partners are enough. */
    :: r == 0 && !is_begun -> if :: begin_with(1) :: begin_with(3) fi
    :: d_step {
           is_stage_sent && r == partner && MAY_STAGE(r) && !HAS(promised, r);
           is_stage_sent = false; is_answer_sent = true;
           need_note(r);
           accepted[r] = 1;
           stage[r] = STAGED
       }
    :: d_step {
           is_answer_sent && r == home && stage[r] == STAGED && !HAS(promised, r) && !is_late;
           accepted[r] = 1;
           apply(r)
       }
    :: d_step {
           is_proposed && VOTES(r) && !HAS(acceptors, r) && !IS_MAJORITY(acceptors);
           need_note(r);
           promised = promised | !is_old << r; accepted[r] = claim + 1;
           acceptors = acceptors | 1 << r;
           verdict = (IS_MAJORITY(acceptors) -> plan[claim] : verdict);
           is_aborted = is_aborted || verdict == NOTHING;
           judge()
       }
    :: d_step { stage[r] == STAGED && verdict == DONE; stage[r] = DECIDED }
    :: d_step { stage[r] == STAGED && verdict == NOTHING; stage[r] = 0; judge() }
    :: d_step { MAY_APPLY(r) && (!HAS(applied, r) || HOLDS(r)); apply(r) }
    :: d_step { /* STG-8 */
           stage[r] >= DECIDED &&
           (IS_MAJORITY(applied) || (plant == PLANT_OLD_ANSWERS && COUNT(applied) >= 2));
           stage[r] = 0;
           judge()
       }
    :: d_step { /* ONCE-11. The fetch of STG-8 is for reads under way, which stage.pml has. */
           stage[r] != 0 && is_late && IS_MAJORITY(~OPEN);
           assert(!is_seen || COUNT(voters) != 3 || IS_MAJORITY(applied));
           stage[r] = 0;
           judge()
       }

    /* MEM-7. A voter counts itself as a source, whatever stages it has. */
    :: d_step {
           copier == NOBODY && !HAS(copied, r) && !is_split && (!VOTES(r) || !is_settled);
           copier = r; sources = 1 << r & voters
       }
    :: d_step {
           copier != NOBODY && VOTES(r) && !HAS(sources, r) &&
           (stage[r] == 0 || !is_old || ALLOWS_COPY(r) || plant == PLANT_COPIED);
           assert(plant != PLANT_FULL_WITNESS || !is_old || stage[r] == 0 || IS_MAJORITY(applied));
           applied = applied | HAS(applied, r) << copier;
           if
           :: HAS(old_notes, r) && plant != PLANT_NOTES_UNCOPIED ->
               old_notes = old_notes | (1 << copier & ~new_notes);
               accepted[copier] = MAX(accepted[copier], accepted[r])
           :: else
           fi;
           sources = sources | 1 << r;
           if
           :: IS_MAJORITY(sources) -> copied = copied | 1 << copier; copier = NOBODY; sources = 0
           :: else
           fi;
           is_settled = is_settled || IS_MAJORITY(copied)
       }

    /* MEM-6 */
    :: d_step {
           !VOTES(r) && HAS(copied, r);
           voters = voters | 1 << r; is_settled = COUNT(voters) % 2;
           have_voters_changed = is_begun;
           go_over()
       }
    :: take_vote(false)
    :: take_vote(true)

    :: d_step { /* GROW-13 */
           is_announced && VOTES(r) && COUNT(voters) % 2 && !HAS(reported, r) && !is_split &&
           (stage[r] == 0 || plant == PLANT_SPLITS_OPEN);
           reported = reported | 1 << r
       }
    od
}

proctype world() provided (!IS_OVER)
{
    do
    :: settle(3) :: settle(5) :: settle(6) :: settle(9) :: settle(10) :: settle(12)
    :: settle(7) :: settle(11) :: settle(13) :: settle(14)
    :: d_step { has_end && is_begun && !is_late; is_late = true }
    :: d_step { has_split && !is_announced && COUNT(voters) == 3; is_announced = true; go_over() }
    :: d_step { reported == voters; is_split = true; go_over() }
    od
}

init
{
    atomic {
        c_code { configure(); };
        run world(); run node(0); run node(1); run node(2); run node(3)
    }
}
