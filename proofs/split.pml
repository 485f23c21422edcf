/*
 * A group of three members is split in two (docs/internals/protocol/growth.md). Each member goes
 * over at a time of its own. Meanwhile one read-modify-write of a key is proposed before the split
 * and one after it, and a client scans both halves of the slots.
 *
 * Broken on purpose:
 *   DROPS_PROPOSALS  a child does not take over what its parent has accepted (GROW-7)
 *   ANSWERS_EARLY    a child answers before it has taken over (GROW-7)
 *   PARENT_SERVES    a parent still accepts proposals after the split (GROW-7)
 *   KEEPS_SESSIONS   a member does not close its clients' connections (GROW-9)
 *   USES_OLDER       a client that knows of the split uses a member that has not split (GROW-9)
 *   WITNESS          fails if both proposals can be decided, and a scan can end after the split
 */

#define N 3
#define BOTH_HALVES 3

mtype = { WHOLE, RETIRED, SPLIT };
mtype state[N] = WHOLE;
byte parent[N], child[N]; /* the accepted value: 1 or 2 */
byte first, second;       /* what each proposer has seen decided */
bool has_session[N];

active [N] proctype member()
{
    atomic {
        state[_pid] = RETIRED;
#ifndef KEEPS_SESSIONS
        has_session[_pid] = false
#endif
    }
    atomic { /* Memory for the child may come much later. */
#ifndef DROPS_PROPOSALS
        child[_pid] = (child[_pid] == 0 -> parent[_pid] : child[_pid]);
#endif
        state[_pid] = SPLIT
    }
}

#ifdef PARENT_SERVES
#define PARENT_ANSWERS(i) true
#else
#define PARENT_ANSWERS(i) (state[i] == WHOLE)
#endif
#ifdef ANSWERS_EARLY
#define CHILD_ANSWERS(i) (state[i] != WHOLE)
#else
#define CHILD_ANSWERS(i) (state[i] == SPLIT)
#endif

inline choose_majority()
{
    if
    :: a = 0; b = 1
    :: a = 0; b = 2
    :: a = 1; b = 2
    fi
}

active proctype proposer_before()
{
    byte a, b;

    atomic { choose_majority() }
end_a: atomic { PARENT_ANSWERS(a) -> parent[a] = 1 }
end_b: atomic { PARENT_ANSWERS(b) -> parent[b] = 1; first = 1; assert(second != 2) }
}

/* Its ballot is above all of the epoch before, so no promise is needed from there. */
active proctype proposer_after()
{
    byte a, b, value = 2;

    atomic { choose_majority() }
    atomic { CHILD_ANSWERS(a) -> value = (child[a] != 0 -> child[a] : value) }
    atomic { CHILD_ANSWERS(b) -> value = (child[b] != 0 -> child[b] : value) }
    atomic { child[a] = value; child[b] = value; second = value; assert(first == 0 || value == 1) }
}

/* A client scans `parts` parts. */
active proctype client()
{
    byte parts = 1, part, seen, got, i;

    do
    :: part == parts -> break
    :: part < parts -> atomic {
        if
        :: i = 0
        :: i = 1
        fi;
        if
        :: !has_session[i] && state[i] != WHOLE && parts == 1 ->
            parts = 2; part = 0; seen = 0; has_session[0] = false; has_session[1] = false;
            has_session[i] = true
#ifdef USES_OLDER
        :: !has_session[i] && (state[i] == WHOLE || parts == 2) -> has_session[i] = true
#else
        :: !has_session[i] && (state[i] == WHOLE) == (parts == 1) -> has_session[i] = true
#endif
        :: has_session[i] && state[i] != RETIRED ->
            got = (state[i] == WHOLE -> BOTH_HALVES : 1 << part);
            assert((seen & got) == 0);
            seen = seen | got;
            part++
        :: else
        fi;
        got = 0; i = 0
    }
    od;
    assert(seen == BOTH_HALVES);
#ifdef WITNESS
    assert(!(parts == 2 && first == 1 && second == 1))
#endif
}
