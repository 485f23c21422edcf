/* SPDX-License-Identifier: Apache-2.0 */
/*
 * COL-14, COL-15: the end of a round of collection among three voters, from the second DRAIN on.
 * Ballot 1 is the leader's SEAL. Two further ballots may begin at any time, and a message that was
 * sent may arrive at any time or never. Once, a voter is replaced by a member that copies from the
 * other two. It must not happen that one member finishes and another goes back; avocado.pml shows
 * that this is what keeps a read-modify-write. tests/abd/test_abd_collect_loss.c checks progress.
 */
#define N 3
#define ALL 7
#define BIT(i) (1 << (i))

mtype = { unsealed, sealed, finished, went_back };

mtype state[N] = unsealed;
byte promised[N], accepted[N];
byte drained;                        /* The members that have said yes to the second DRAIN. */
byte promises[4], best[4], votes[4]; /* By ballot. */
mtype proposal[4];
byte lowest = 1; /* Lower ballots are of the former configuration. */
bool has_finished, has_gone_back;

#define ANY(s) (state[0] == s || state[1] == s || state[2] == s)
#define MAJORITY(set) (set == 3 || set >= 5)
#define TAKES_PART(b) (state[_pid] == sealed && b >= lowest)

#ifdef IGNORES_PROMISE
#define MAY_ACCEPT(b) (b > accepted[_pid])
#else
#define MAY_ACCEPT(b) (b >= promised[_pid])
#endif
#ifdef IGNORES_ACCEPTED
#define CHOICE(b) went_back
#else
#define CHOICE(b) (best[b] == 0 -> went_back : proposal[best[b]])
#endif
#ifdef UNSEALS_ALONE
#define MAY_GO_BACK (state[_pid] == unsealed || (state[_pid] == sealed && accepted[_pid] == 0))
#else
#define MAY_GO_BACK (state[_pid] == unsealed)
#endif

inline conclude(i, outcome)
{
    state[i] = outcome;
    promised[i] = 0;
    accepted[i] = 0;
    has_finished = has_finished || outcome == finished;
    has_gone_back = has_gone_back || outcome == went_back;
#ifdef WITNESS
    assert(!(has_finished && lowest == 3 && votes[1] != ALL && MAJORITY(votes[3])));
#endif
    assert(!(has_finished && has_gone_back))
}

#define PROMISE(b)                                                                                 \
    d_step {                                                                                       \
        TAKES_PART(b) && b > promised[_pid] -> promised[_pid] = b;                                 \
        promises[b] = promises[b] | BIT(_pid);                                                     \
        best[b] = (accepted[_pid] > best[b] -> accepted[_pid] : best[b])                           \
    }
#define PROPOSE(b) d_step { proposal[b] == 0 && MAJORITY(promises[b]) -> proposal[b] = CHOICE(b) }
#define ACCEPT(b)                                                                                  \
    d_step {                                                                                       \
        TAKES_PART(b) && proposal[b] != 0 && MAY_ACCEPT(b) -> promised[_pid] = b;                  \
        accepted[_pid] = b;                                                                        \
        votes[b] = votes[b] | BIT(_pid)                                                            \
    }
#define LEARN(b) d_step { TAKES_PART(b) && MAJORITY(votes[b]) -> conclude(_pid, proposal[b]) }

active [N] proctype member()
{
end:
    do
    :: d_step { MAY_GO_BACK -> conclude(_pid, went_back) }
    :: d_step { state[_pid] == unsealed -> state[_pid] = sealed; drained = drained | BIT(_pid) }
    :: d_step { drained == ALL && proposal[1] == 0 -> proposal[1] = finished }
    :: ACCEPT(1)
    :: d_step { TAKES_PART(1) && votes[1] == ALL -> conclude(_pid, finished) }
    :: PROMISE(2)
    :: PROPOSE(2)
    :: ACCEPT(2)
    :: LEARN(2)
    :: PROMISE(3)
    :: PROPOSE(3)
    :: ACCEPT(3)
    :: LEARN(3)
    :: d_step { state[_pid] == sealed && ANY(finished) -> conclude(_pid, finished) }
    :: d_step { state[_pid] == sealed && ANY(went_back) -> conclude(_pid, went_back) }
    od
}

/* Members that are not sealed go back with the configuration, and promises need not outlast it. */
active proctype replace_first()
{
end:
    d_step {
        !ANY(unsealed) && promises[3] == 0 ->
        lowest = 3;
        promised[0] = 0;
        promised[1] = 0;
        promised[2] = 0;
        state[0] = (state[1] == sealed -> state[2] : state[1]);
#ifdef OUTCOME_UNCOPIED
        accepted[0] = 0
#else
        accepted[0] = (accepted[1] > accepted[2] -> accepted[1] : accepted[2])
#endif
    }
}
