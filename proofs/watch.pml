/*
 * A watch of one key, or of a prefix with one key (docs/internals/protocol/watch.md). Two writes
 * reach the three replicas one by one, and may stop anywhere. The client never reaches replica 2 in
 * some runs, and may lose a subscription. After an event the application reads through any majority.
 * When nothing more can happen, it must have read what a majority holds.
 *
 * Broken on purpose:
 *   NO_FIRST_NOTICE  a new subscription of a key is not told what the replica holds (WCH-2)
 *   TRUSTS_ONE       one notice makes an event (WCH-3)
 *   NO_PROBE         a notice that stays alone is not followed up (WCH-3)
 *   PROBES_ANYWHERE  the probe need not include the replica of the notice (WCH-3)
 *   NO_RESCAN        a prefix is not read again when its majority has had a gap (WCH-5)
 *   NO_SYNC          there is no anti-entropy, on which a prefix relies in one case (WCH-5)
 *   WITNESS          fails if the second write can be seen after a lost subscription
 */

#define N 3
#define NONE 9
#define MAX(a, b) (a > b -> a : b)
#define COUNT(a) (a[0] + a[1] + a[2])
#define HELD_BY_MAJORITY(v) ((held[0] >= v) + (held[1] >= v) + (held[2] >= v) >= 2)
#ifdef PROBES_ANYWHERE
#define PROBE_MAY_OMIT(r, other) true
#else
#define PROBE_MAY_OMIT(r, other) (r != other)
#endif

byte held[N];
bool is_subscribed[N], is_queued[N], in_base[N];
byte in_flight[N] = NONE, hint[N] = NONE;
byte agreed = NONE, shown, seen, found, losses;
bool is_prefix, reaches_all, has_started, needs_rescan, must_read;

inline store(at, tag)
{
    if
    :: held[at] < tag -> held[at] = tag; is_queued[at] = is_subscribed[at]
    :: else
    fi
}

/* A read with its write-back. */
inline read(a, b)
{
    found = MAX(held[a], held[b]);
    store(a, found);
    store(b, found)
}

inline confirm(state)
{
    must_read = must_read || state != shown;
    shown = state
}

inline forget(whose, what)
{
    hint[whose] = (hint[whose] == what -> NONE : hint[whose])
}

inline hear(r, v)
{
    hint[r] = (v == agreed -> NONE : v);
    if
#ifdef TRUSTS_ONE
    :: v != agreed ->
#else
    :: (hint[0] == v) + (hint[1] == v) + (hint[2] == v) >= 2 ->
#endif
        agreed = v; confirm(v); forget(0, v); forget(1, v); forget(2, v)
    :: else
    fi
}

inline subscribe(r)
{
    is_subscribed[r] = true;
#ifndef NO_FIRST_NOTICE
    is_queued[r] = !is_prefix
#endif
}

inline lose(r)
{
    losses++;
    is_subscribed[r] = false; is_queued[r] = false; in_base[r] = false;
    in_flight[r] = NONE; hint[r] = NONE;
#ifndef NO_RESCAN
    needs_rescan = is_prefix && COUNT(in_base) < 2
#endif
}

inline probe(r)
{
    hint[r] = NONE;
    if
    :: PROBE_MAY_OMIT(r, 0) -> read(1, 2)
    :: PROBE_MAY_OMIT(r, 1) -> read(0, 2)
    :: PROBE_MAY_OMIT(r, 2) -> read(0, 1)
    fi;
    confirm(found); found = 0
}

/* One replica, and the client's dealings with it. */
active [N] proctype replica()
{
    has_started;
end:
    do
    :: atomic { !is_subscribed[_pid] && (_pid != 2 || reaches_all) -> subscribe(_pid) }
    :: atomic {
        is_queued[_pid] && in_flight[_pid] == NONE ->
        is_queued[_pid] = false; in_flight[_pid] = held[_pid]
    }
    :: atomic { in_flight[_pid] != NONE -> hear(_pid, in_flight[_pid]); in_flight[_pid] = NONE }
#ifndef NO_PROBE
    :: atomic { hint[_pid] != NONE -> probe(_pid) }
#endif
#ifndef NO_SYNC
    :: atomic { /* A watch of one key must do without it. */
        is_prefix && held[_pid] < MAX(held[(_pid + 1) % N], held[(_pid + 2) % N]) ->
        found = MAX(held[(_pid + 1) % N], held[(_pid + 2) % N]); store(_pid, found); found = 0
    }
#endif
    od
}

active proctype application()
{
    atomic {
        if :: is_prefix = true; needs_rescan = true :: skip fi;
        if :: reaches_all = true :: skip fi;
        has_started = true
    }
end:
    do
    :: atomic {
        needs_rescan && COUNT(is_subscribed) >= 2 ->
        in_base[0] = is_subscribed[0]; in_base[1] = is_subscribed[1]; in_base[2] = is_subscribed[2];
        needs_rescan = false; agreed = NONE; shown = NONE; must_read = true
    }
    :: atomic {
        must_read ->
        if :: read(0, 1) :: read(0, 2) :: read(1, 2) fi;
        assert(found >= seen);
        seen = found; found = 0; must_read = false
    }
    od
}

/* Writes and losses may happen, but need not. */
active proctype world()
{
    byte r, v = 1;

    has_started;
    do
    :: atomic {
        if :: r = 0 :: r = 1 :: r = 2 fi;
        if
        :: store(r, v)
        :: is_subscribed[r] && losses < 1 -> lose(r)
        :: v = 2
        fi;
        r = 0
    }
    :: break
    od;
    timeout;
    assert(!HELD_BY_MAJORITY(seen + 1));
#ifdef WITNESS
    assert(!(seen == 2 && losses == 1))
#endif
}
