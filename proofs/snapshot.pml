// SPDX-License-Identifier: Apache-2.0
/*
 * A snapshot by read views: docs/internals/protocol/snapshot.md. The keys X and R are in one part
 * with three replicas, Y is in another with one. A writer takes the steps of a transaction on X and
 * Y with the record R, clears the record, and then puts X and Y, one after the other. Each step
 * reaches replicas one at a time and ends at a majority; the third may get it at any later time.
 * There is no pause at all, for safety must not depend on it.
 *
 * To hold: the snapshot has both writes of the transaction or neither, not the second put without
 * the first, and every step that had ended before it began.
 */
#define X 0
#define R 1
#define Y 2
#define AT(replica, key) (2 * (replica) + (key) % 2)
#define PART(replica, key) (((replica) == 3) == ((key) == Y))

/* Tags of X and Y, and of R. */
#define OLD 0
#define INTENT 1
#define NEW 2
#define PUT 3
#define COMMITTED 1
#define CLEARED 2
#define NONE 9

#define CLOSED 0
#define OPEN 1
#define CONFIRMED 2
#define FAILED 3

byte held[8];        /* by AT */
byte logged[8] = NONE; /* the entry of the undo log that counts */
byte view[4];
byte ended[3];       /* by key: the tag of the last step that has ended */
byte must[3];        /* that, when the snapshot began */
byte got[3];
bool passed[3];

inline apply(replica, key, tag)
{
    if
    :: tag > held[AT(replica, key)] ->
#ifndef CONFIRMS_CHANGED
        view[replica] = (view[replica] == OPEN -> FAILED : view[replica]);
#endif
        if
#if defined(LAST_ENTRY)
        :: view[replica] == CONFIRMED && !passed[key] ->
#elif defined(LIVE_RECORDS)
        :: view[replica] == CONFIRMED && !passed[key] && logged[AT(replica, key)] == NONE && key != R ->
#else
        :: view[replica] == CONFIRMED && !passed[key] && logged[AT(replica, key)] == NONE ->
#endif
            logged[AT(replica, key)] = held[AT(replica, key)]
        :: else
        fi;
        held[AT(replica, key)] = tag
    :: else
    fi
}

inline write(key, tag)
{
    if
    :: key == Y -> d_step { apply(3, Y, tag); ended[Y] = tag }
    :: else ->
        atomic { select(first : 0 .. 2); apply(first, key, tag) }
        d_step { first = (first + 1) % 3; apply(first, key, tag); ended[key] = tag; first = 0 }
    fi
}

active proctype writer()
{
    byte first;

    write(X, INTENT); write(Y, INTENT); write(R, COMMITTED);
    write(Y, NEW); write(X, NEW); write(R, CLEARED);
    write(X, PUT); write(Y, PUT)
}

/* Lazy copies and anti-entropy. */
#define LATE(replica, key) :: d_step { held[AT(replica, key)] < ended[key] -> apply(replica, key, ended[key]) }
active proctype stragglers()
{
end:
    do
    LATE(0, X) LATE(1, X) LATE(2, X) LATE(0, R) LATE(1, R) LATE(2, R)
    od
}

#define SHOWS(replica, key) (logged[AT(replica, key)] == NONE -> held[AT(replica, key)] : logged[AT(replica, key)])
#define MAX(a, b) ((a) > (b) -> (a) : (b))

inline confirm(replica)
{
    view[replica] == OPEN -> view[replica] = CONFIRMED
}

/* The first entry is fixed once it exists, so reading both views in one step loses nothing. */
inline read(key)
{
#ifdef READS_ONE
    got[key] = SHOWS(0, key);
#else
    got[key] = MAX(SHOWS(0, key), SHOWS(1, key));
#endif
    passed[key] = true
}

#ifdef IGNORES_RECORDS
#define VALUE(key) (got[key] == INTENT -> OLD : got[key])
#else
#define VALUE(key) (got[key] == INTENT -> (got[R] == COMMITTED -> NEW : OLD) : got[key])
#endif

/* The replicas are alike, so any two of them stand for all majorities. An attempt that fails
 * blocks here. */
active proctype reader()
{
    d_step { must[X] = ended[X]; must[Y] = ended[Y]; must[R] = ended[R] }
    view[0] = OPEN;
    view[1] = OPEN;
#ifndef CONFIRMS_EARLY
    view[3] = OPEN;
#endif
end0: atomic { confirm(0) }
end1: atomic { confirm(1) }
#ifdef CONFIRMS_EARLY
    view[3] = OPEN;
#endif
end3: atomic { confirm(3) }
    d_step { read(R) }
    d_step { read(X) }
    d_step {
        got[Y] = SHOWS(3, Y);
        passed[Y] = true;
        assert((VALUE(X) == OLD) == (VALUE(Y) == OLD));
        assert(VALUE(Y) != PUT || VALUE(X) == PUT);
        assert(got[X] >= must[X] && got[Y] >= must[Y]);
        assert(must[R] == OLD || VALUE(X) != OLD);
#ifdef WITNESS
        assert(!(got[X] == INTENT && got[Y] == NEW && ended[Y] == PUT))
#endif
    }
}
