/*
 * CLI-51, ONCE-22: a batch has steps of two clients. One of them gives up while the commit is under
 * way, so the gateway withdraws the commit. If that has not happened, the gateway runs the patient
 * client's step again, under a new name.
 *
 * The commit is one named write at three replicas. Replica 0 has accepted its plan, and its request
 * may reach the others at any time, also after the withdrawal. The write happens if a majority
 * accepts the plan. Replica 0 coordinates the withdrawal.
 *
 * The patient step must run exactly once. And if the write has not left replica 0 and all replicas
 * answer, the withdrawal must prevent it.
 *
 * Broken on purpose:
 *   NO_INQUIRY    the gateway assumes that a withdrawn commit has not happened
 *   NO_PROMISE    a replica that has answered the withdrawal still accepts the first attempt
 *   ONE_SUFFICES  a single replica without the plan counts as proof that the write is dead
 *   FIRST_QUORUM  the first majority decides, although replica 0 alone has the plan
 *   WITNESS       fails if a withdrawn commit can turn out to have happened
 */

bool has_plan[3] = {true, false, false};
bool has_promised[3];
bool is_withdrawn, has_happened, has_left;
byte reruns;

#define ACCEPTED (has_plan[0] + has_plan[1] + has_plan[2])

active [2] proctype first_attempt()
{
    byte to = 1 + _pid;

    if
    :: d_step {
#ifndef NO_PROMISE
           !has_promised[to] ->
#endif
           has_plan[to] = true;
           has_left = true;
           has_happened = has_happened || ACCEPTED >= 2
       }
    :: skip /* The datagram is lost. */
    fi
}

active proctype gateway()
{
    byte answers = 1, without_plan = 0, from = 1;
    bool all_answer;

    if
    :: all_answer = true
    :: all_answer = false
    fi;
#ifdef NO_INQUIRY
    reruns++;
#else
    has_promised[0] = true;
    do
    :: from <= 2 ->
       if
       :: d_step {
              has_promised[from] = true;
              answers++;
              without_plan = without_plan + !has_plan[from]
          }
       :: !all_answer && answers + 2 - from >= 2 -> skip /* It is down, and the wait runs out. */
       fi;
#ifdef FIRST_QUORUM
       from = (answers >= 2 -> 3 : from + 1)
#else
       from++
#endif
    :: else -> break
    od;
    if
#ifdef ONE_SUFFICES
    :: without_plan >= 1 ->
#else
    :: without_plan >= 2 ->
#endif
       reruns++ /* The verdict is "refused". */
    :: else ->
       assert(has_left || !all_answer);
       has_happened = true; /* ONCE-7: the plan may have been chosen, so it is carried out. */
#ifdef WITNESS
       assert(false)
#endif
    fi;
#endif
    is_withdrawn = true
}

active proctype judge()
{
    is_withdrawn -> assert(has_happened + reruns == 1)
}
