// SPDX-License-Identifier: Apache-2.0
/*
 * One rider of a convoy at three replicas: RMW-23 to RMW-25 of docs/internals/protocol/rmw.md. The convoy is
 * evaluated up to three times, and the rider is repeated twice. That a named write has one verdict
 * is shown by once.pml, so the fate of a convoy, and a new attempt, are single steps here.
 *
 * To hold: the rider takes effect at most once, and whoever is told that it was done hears the
 * answer of the evaluation that was carried out. Answers are the numbers of the evaluations.
 */
#define OPEN 0
#define DONE 1
#define NOTHING 2
#define ALONE 9 /* the plan and the answer of a new attempt */

byte promised[3], plan[3], convoy[3];
byte fate[4];
bool lane_goes_on[4];
byte effect;

inline take_effect(answer) { assert(effect == 0); effect = answer }
inline choose(me) { if :: peer = (me + 1) % 3 :: peer = (me + 2) % 3 fi }
inline take_plan(r)
{
    if
    :: writes && promised[r] == 0 ->
#ifdef FIRST_PLAN_STAYS
        plan[r] = (plan[r] == 0 -> n : plan[r]);
#else
        plan[r] = n;
#endif
        convoy[r] = name
    :: !writes
    fi
}

active proctype carrier()
{
    byte n, name = 1, peer;
    bool writes;
again:
    n++;
    if
    :: writes = true
    ::
#ifndef KEEPS_NAME
        name = name + writes;
#endif
        writes = false
    fi;
    atomic { take_plan(0); choose(0) }
    if :: n < 3 -> goto again :: true fi;
#ifndef UNPLANNED
    atomic { take_plan(peer) }
#endif
    if
    :: n < 3 -> goto again
    :: atomic { fate[name] == OPEN -> fate[name] = DONE; if :: writes -> take_effect(n) :: else fi }
#ifdef LANE_AFTER_FAILURE
    :: true
#endif
    fi;
    lane_goes_on[name] = true
}

inline promise(r)
{
    promised[r] < claim; promised[r] = claim;
    if :: plan[r] > best -> best = plan[r]; name = convoy[r] :: else fi
}

active [2] proctype repetition()
{
    byte me = _pid, claim, peer, best, name;
    atomic { claim = promised[me] + 1; promise(me); choose(me) }
    atomic { promise(peer) }
    atomic {
#ifndef UNSETTLED
        fate[name] = (fate[name] == OPEN -> NOTHING : fate[name]);
#endif
        if
        :: best == ALONE || fate[name] == DONE || lane_goes_on[name] -> assert(effect == best); goto out
        :: else
        fi
    }
    atomic {
        promised[me] == claim && promised[peer] == claim;
        plan[me] = ALONE; plan[peer] = ALONE; take_effect(ALONE)
    }
out:
    skip
}
