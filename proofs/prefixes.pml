/*
 * CHK-12 to CHK-14 and SRCH-4: a gateway mirrors one key of a prefix from three replicas, and
 * searches again and again. Two versions reach the replicas in any order, by plain copies or by a
 * staged commit. A read may ask any majority. Replicas forget names, and the gateway changes its
 * members. Each search must find a version at least as new as the last that was acknowledged before
 * it began.
 *
 * Broken on purpose:
 *   SETTLES_EARLY  any read closes the key, whatever the members have shown
 *   HOLDS_UNNAMED  a replica does not show a key for being held
 *   OVERRUN        it forgets a name without noting that
 *   SWAPS_MEMBERS  a new member begins with a cursor, and lists nothing
 *   JOINS_PASS     a search relies on answers from before it
 *   WITNESS        fails if a search can find the last version without a read
 */

#define N 3
#define LAST 2
#define UNKNOWN (LAST + 1)

byte stored[N], held[N]; /* `held` is above `stored` while a commit holds the key. */
bit named[N];            /* since the gateway's cursor */
bit forgot[N];
byte acknowledged;

#define HAS(r, v) (stored[r] >= v || held[r] >= v)
#define IS_HELD(r) (held[r] > stored[r])
#define COUNT(v) (HAS(0, v) + HAS(1, v) + HAS(2, v))

inline store(r, v)
{
    if
    :: stored[r] < v -> stored[r] = v; named[r] = 1
    :: else
    fi
}

active proctype writers()
{
    byte r;

end:
    do
    :: atomic {
        select(r : 0 .. 2);
        if
        :: store(r, 1)
        :: COUNT(LAST) >= 2 -> store(r, LAST)
        :: held[r] == 0 && stored[r] < LAST ->
            held[r] = LAST;
#ifndef HOLDS_UNNAMED
            named[r] = 1
#endif
        :: named[r] ->
            named[r] = 0;
#ifndef OVERRUN
            forgot[r] = 1
#endif
        :: acknowledged < 1 && (stored[0] >= 1) + (stored[1] >= 1) + (stored[2] >= 1) >= 2 ->
            acknowledged = 1
        :: COUNT(LAST) >= 2 -> acknowledged = LAST
        fi;
        r = 0
    }
    od
}

#define MEMBER(i) ((left_out + 1 + i) % N)

active proctype gateway()
{
    byte left_out, version, due, i, a, b;
    byte shown[2];
    bool is_listed, is_open, has_read;

end:
    do
    :: atomic { /* Another majority is asked from now on. */
        select(left_out : 0 .. 2);
#ifdef SWAPS_MEMBERS
        named[MEMBER(0)] = 0;
        named[MEMBER(1)] = 0
#else
        is_listed = false
#endif
    }
    ::
#ifndef JOINS_PASS
        due = acknowledged;
#endif
pass:
        for (i : 0 .. 1) {
            atomic {
                a = MEMBER(i);
                if
                :: is_listed && forgot[a] -> is_listed = false; goto pass
                :: else
                fi;
                if
                :: !is_listed || named[a] ->
                    if
                    :: !is_open -> shown[0] = version; shown[1] = version; is_open = true
                    :: else
                    fi;
#ifdef HOLDS_UNNAMED
                    shown[i] = stored[a]
#else
                    shown[i] = (IS_HELD(a) -> UNKNOWN : stored[a])
#endif
                :: else
                fi;
                named[a] = 0;
                forgot[a] = 0
            }
        }
#ifdef JOINS_PASS
        due = acknowledged;
#endif
        atomic {
            is_listed = true;
            is_open = is_open && !(shown[0] == version && shown[1] == version);
            has_read = is_open
        }
        if
        :: is_open ->
            atomic { /* A linearizable read: it waits for holds, and writes back. */
                select(a : 0 .. 2);
                b = (a + 1) % N;
                !IS_HELD(a) && !IS_HELD(b);
                version = (stored[a] > stored[b] -> stored[a] : stored[b]);
                store(a, version);
                store(b, version);
#ifdef SETTLES_EARLY
                is_open = false
#else
                is_open = !(shown[0] == version && shown[1] == version)
#endif
            }
        :: else
        fi;
        assert(version >= due);
#ifdef WITNESS
        assert(has_read || version < LAST)
#endif
    od
}
