/*
 * CHK-3 to CHK-7: a gateway reads two keys at a majority of three replicas. It has
 * cursors from any earlier time, and copies of what the replicas stored then. Each replica answers
 * each key at a time of its own, as different shards do. Writes reach the replicas in any order, by
 * plain copies or by staged commits. What the read returns must have been the state of the majority
 * at some instant of its own. A version belongs to that state once a majority stores it or holds
 * its key for it.
 *
 * With ORDERED (CHK-7), keys that have changed count if the near replicas confirm them.
 *
 * Broken on purpose:
 *   ALWAYS_SAME    a replica says that the gateway's copy is current
 *   PASSES_HOLDS   it does not wait for the commits that held a key before the read
 *   OVERRUN        it forgets a change without noting that
 *   TRUSTS_RECENT  a key that has changed since the cursor counts like any other
 *   ONCE           the near replicas are not asked again
 *   TOGETHER       the far replica is asked together with the near ones
 *   HIDES_WAIT     its answer counts as one instant although it has passed a hold
 *   WITNESS        fails if a read can return a version that was written
 */

#if defined(ONCE) || defined(TOGETHER) || defined(HIDES_WAIT)
#define ORDERED
#endif
#define N 3
#define ASKED (2 * (N / 2 + 1)) /* the places of the keys at the majority that is asked */
#define FAR (ASKED - 2)

/* Replica r has key k at 2 * r + k. `staged` is above `stored` while a commit holds the key. */
bit stored[2 * N], staged[2 * N];
bit changed[2 * N]; /* since the gateway's cursor */
bit major[2];
bool is_reading;
byte states; /* that there have been since the read began */

#define STATE (1 << (2 * major[0] + major[1]))
#define SUM(k) (staged[k] + staged[k + 2] + staged[k + 4])
#define IS_HELD(at) (staged[at] > stored[at])

active proctype writers()
{
    byte at;

end:
    do
    :: atomic {
           select (at : 0 .. 2 * N - 1);
           if
           :: !staged[at] && at < ASKED -> staged[at] = 1 /* Only the holds that are met matter. */
           :: !stored[at] -> staged[at] = 1; stored[at] = 1; changed[at] = (at < ASKED)
#ifdef OVERRUN
           :: changed[at] = 0
#endif
           :: skip
           fi;
           at = at % 2;
           major[at] = (SUM(at) > N / 2);
           states = (is_reading -> states | STATE : 0);
           at = 0
       }
    od
}

bit copy[ASKED], was_held[ASKED], is_answered[ASKED];
bit got[2];
bool has_recent_key;

/* A read waits for the commits that held a key before it arrived, and passes later ones. */
#ifdef PASSES_HOLDS
#define MAY_ANSWER(at) true
#else
#define MAY_ANSWER(at) (!was_held[at] || !IS_HELD(at))
#endif
#ifdef ALWAYS_SAME
#define IS_SAME(at) true
#else
#define IS_SAME(at) (!changed[at])
#endif
#define SHOWN(at) (IS_SAME(at) -> copy[at] : stored[at])

/* The read fails unless all replicas show the version that it will return. */
#define AGREES(at) (MAY_ANSWER(at) && !is_answered[at] && SHOWN(at) == got[(at) % 2])

inline answer(at)
{
    AGREES(at) ->
    is_answered[at] = 1;
    has_recent_key = has_recent_key || !IS_SAME(at);
    changed[at] = 0;
    copy[at] = 0;
    was_held[at] = 0
}

inline answer_all(count)
{
    for (left : 1 .. count) {
        atomic { select (at : 0 .. count - 1); answer(at); at = 0 }
    }
}

active proctype reader()
{
    byte at, left;

    for (at : 0 .. ASKED - 1) {
        d_step { copy[at] = stored[at]; changed[at] = 0 }
    }
    atomic {
        for (at : 0 .. ASKED - 1) {
            was_held[at] = IS_HELD(at)
        }
        is_reading = true;
        states = STATE;
        select (at : 0 .. 3);
        got[0] = at / 2;
        got[1] = at % 2;
        at = 0
    }
#if defined(ORDERED) && !defined(TOGETHER)
    answer_all(FAR);
    atomic {
#ifdef HIDES_WAIT
        AGREES(FAR + 1) && AGREES(FAR) ->
#else
        AGREES(FAR + 1) && AGREES(FAR) && !IS_HELD(FAR) && !IS_HELD(FAR + 1) ->
#endif
        answer(FAR);
        answer(FAR + 1)
    }
#else
    answer_all(ASKED);
#endif
#if defined(ORDERED) && !defined(ONCE)
    for (at : 0 .. FAR - 1) {
        !has_recent_key || (!changed[at] && !IS_HELD(at))
    }
#elif !defined(ORDERED) && !defined(TRUSTS_RECENT)
    !has_recent_key;
#endif
#ifdef WITNESS
    assert(got[0] == 0);
#endif
    assert((states >> (2 * got[0] + got[1])) & 1)
}
