/* SPDX-License-Identifier: Apache-2.0 */
/*
 * DUR-6, DUR-7, DUR-10 to DUR-13: three synchronous voters, one key, two writes, and any number of
 * power cuts. A write is a put that stands at one voter, or a proposal that one voter has accepted.
 * One host may set its disk back, once and to any earlier state. A mark is modelled as the version
 * that the disk held. Nodes return in any order and however late. Flush intervals are in
 * flush.pml; groups, collection and five voters are in the simulator's aim `returns`.
 */
mtype = {UP, OFF, PAUSED, OUT};

mtype state[3] = UP;
byte disk[3], accepted[3], minted;
byte complete;         /* the greatest version that was read from a majority */
byte former, missed;   /* versions up to `former` are from before the last return; 1 + the least
                          that a read has seen since */
/* Only node 0 is ever set back, so only its marks are kept. */
byte known, stored, answered, witnessed; /* witnessed: by node 2 */
byte ended;            /* 1 + where node 0's journal ended, if the last return has read it */
bool is_set_back, is_hidden, is_told, has_shown, is_kept[3];

#define MAX(a, b) (a > b -> a : b)
#define COUNT(s) ((state[0] == s) + (state[1] == s) + (state[2] == s))
#define SOURCE(i) (state[i] == PAUSED -> disk[i] : 0)

inline read(a, b)
{
    seen = MAX(disk[a], disk[b]);
    assert(seen >= complete || is_hidden);                    /* nothing is lost */
    assert(missed == 0 || seen < missed || seen > former);    /* nothing surfaces */
#ifdef WITNESS
    assert(!(is_told && is_hidden && seen < complete));
#endif
    disk[a] = seen; disk[b] = seen;
    complete = MAX(complete, seen);
    missed = (missed == 0 -> seen + 1 : missed);
    seen = 0
}

inline show_marks()
{
    if
    :: _pid == 2 ->
#ifndef WITNESS_IGNORED
        is_told = is_told || (ended != 0 && witnessed >= ended);
#endif
        has_shown = true;
        known = MAX(known, witnessed); stored = known
    :: else
    fi
}

inline end_at(i)
{
    if
    :: state[i] == PAUSED ->
#ifndef NO_COPY
        disk[i] = seen;
#endif
#ifndef KEEPS_PROPOSALS
        accepted[i] = 0;
#endif
        state[i] = UP
    :: else ->
#ifndef LATE_LOADS
        state[i] = OUT;
#endif
#ifndef LATE_ERASED
        is_kept[i] = true
#else
        skip
#endif
    fi
}

active [3] proctype voter()
{
    byte seen;
end:
    do
    :: d_step { state[_pid] == UP && minted < 2 -> minted++; disk[_pid] = minted }
    :: d_step { state[_pid] == UP && minted < 2 -> minted++; accepted[_pid] = minted }
    /* A helper finishes the proposal. */
    :: d_step { state[_pid] == UP && accepted[_pid] > disk[_pid] && COUNT(UP) >= 2 ->
           disk[_pid] = accepted[_pid]; accepted[_pid] = 0 }
    :: d_step { state[_pid] == UP && state[(_pid + 1) % 3] == UP -> read(_pid, (_pid + 1) % 3) }
    /* An heir loads its disk, and is refused if that ends below the known mark. */
    :: d_step { state[_pid] == OFF && (_pid != 0 || disk[0] >= known) ->
           show_marks();
           state[_pid] = (COUNT(UP) >= 2 -> UP : PAUSED) }
    /* A node that was left out starts empty, and copies from the others. */
    :: d_step { state[_pid] == OUT && COUNT(UP) == 2 ->
           show_marks();
           assert(is_kept[_pid] || disk[_pid] <= MAX(disk[(_pid + 1) % 3], disk[(_pid + 2) % 3]));
           disk[_pid] = MAX(disk[(_pid + 1) % 3], disk[(_pid + 2) % 3]);
           accepted[_pid] = 0; is_kept[_pid] = false; state[_pid] = UP }
    od
}

active proctype world()
{
    byte seen;
end:
    do
    :: d_step { state[0] == UP -> /* a report, and its answer */
           known = MAX(known, disk[0]); answered = MAX(answered, disk[0]);
#ifndef MARKS_UNSTORED
           stored = known
#endif
       }
    :: d_step { state[0] == UP && state[2] == UP && !is_set_back -> witnessed = disk[0] }
    :: d_step { known = stored; has_shown = false; /* the power fails */
           state[0] = (state[0] == OUT -> OUT : OFF);
           state[1] = (state[1] == OUT -> OUT : OFF);
           state[2] = (state[2] == OUT -> OUT : OFF) }
    :: atomic { state[0] == OFF && !is_set_back && disk[0] > 0 ->
           is_set_back = true;
           if :: disk[0]-- :: disk[0] = 0 fi;
           is_hidden = disk[0] >= answered }
    :: d_step { state[0] == PAUSED && disk[0] < known -> state[0] = OFF }
    /* The return ends with whoever is there, if that is a majority. */
    :: d_step { COUNT(PAUSED) >= 2 && (state[0] != PAUSED || disk[0] >= known) ->
           assert(state[0] != PAUSED || disk[0] >= answered);
           ended = (ended == 0 && is_set_back && state[0] == PAUSED -> disk[0] + 1 : ended);
           seen = MAX(SOURCE(0), MAX(SOURCE(1), SOURCE(2)));
           end_at(0); end_at(1); end_at(2);
           former = minted; missed = 0; seen = 0 }
    /* A loss that a witness could prove is told once that witness is back. */
    :: d_step { ended != 0 && witnessed >= ended && state[2] == UP && has_shown && !is_told ->
           assert(false) }
    od
}
