/*
 * COL-16, STG-55: a commit has written a key, and a later delete has reached every member. Stages of
 * the commit are still open, and a member that gets its SPREAD may open a further one as a helper.
 * Meanwhile the leader collects the tombstone. The commit's value must never come back.
 *
 * A SPREAD can arrive at any time and any number of times, also after its stage has closed. Each
 * round has a greater stamp than the one before, and ends at the first refusal.
 *
 * Broken on purpose:
 *   NO_REFUSAL  a member lists although it has given its stamp to an older commit
 *   WHILE_OPEN  it refuses only while that helper's stage is open
 *   WITNESS     fails if a tombstone can be dropped after a round was refused
 */

#define MEMBERS 3
#define ROUNDS 2

bool is_dropped[MEMBERS];
byte stamp[MEMBERS], gc[MEMBERS], stamp_of_older_work[MEMBERS];
bool is_open[MEMBERS] = {true, false, false};
byte stamp_of_stage[MEMBERS];
bool is_sent[ROUNDS + 1]; /* a SPREAD with this stamp */

active [MEMBERS] proctype member()
{
    byte asked;

end:
    do
    :: d_step { is_open[_pid] -> is_sent[stamp_of_stage[_pid]] = true }
    :: d_step { /* The stage applies the commit. A tombstone would have the greater tag. */
           is_open[_pid] ->
           assert(!is_dropped[_pid]);
           is_open[_pid] = false;
           stamp_of_stage[_pid] = 0
       }
    :: atomic {
           select(asked : 0 .. ROUNDS);
           if
           :: is_sent[asked] && asked >= gc[_pid] ->
               assert(!is_dropped[_pid]);
               if
               :: !is_open[_pid] ->
                   is_open[_pid] = true;
                   stamp_of_stage[_pid] = stamp[_pid];
                   stamp_of_older_work[_pid] = (asked != stamp[_pid] -> stamp[_pid] : stamp_of_older_work[_pid])
               :: skip
               fi
           :: else
           fi;
           asked = 0
       }
    od
}

#if defined(NO_REFUSAL)
#define REFUSES(m) false
#elif defined(WHILE_OPEN)
#define REFUSES(m) (stamp_of_older_work[m] == round && is_open[m])
#else
#define REFUSES(m) (stamp_of_older_work[m] == round)
#endif

#define IS_DRAINED(m) (!is_open[m] || stamp_of_stage[m] == round)

active proctype leader()
{
    byte round, m;

    for (round : 1 .. ROUNDS) {
        for (m : 0 .. MEMBERS - 1) {
            stamp[m] = round
        }
        for (m : 0 .. MEMBERS - 1) {
end_drain:  IS_DRAINED(m)
        }
        for (m : 0 .. MEMBERS - 1) {
            if
            :: atomic { REFUSES(m) -> goto next_round }
            :: atomic { !REFUSES(m) -> gc[m] = round }
            fi
        }
        for (m : 0 .. MEMBERS - 1) {
            is_dropped[m] = true
        }
#ifdef WITNESS
        assert(round == 1);
#endif
        break;
next_round:
        skip
    }
}
