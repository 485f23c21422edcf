/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A cluster that already has two parts is split again, while a client commits two keys (STG-32,
 * GROW-13). Four slots lie in two parts before the split, and in four after it. The two parts
 * stand for two groups, or for two workers of one group. Each of the commit's two voters goes over
 * to a configuration at its own time. stage_members.pml has the changes of members within a part.
 *
 * Broken on purpose:
 *   ONE_PART_REPORTS  a voter is ready for the split as soon as one of its parts is (GROW-13)
 *   STAGES_ANNOUNCED  only a cluster with one part stops staging at the announcement (GROW-13)
 *   FOREIGN_KEYS      a home stages keys that the split has given to another part (STG-32)
 *   ASKS_BY_ITEM      an inquiry goes to the part of the commit's keys, not of its commit key
 *   WITNESS           fails if an inquiry after the split can learn of a commit before it
 */

#define HOME 0
#define PARTNER 1
#define ANNOUNCED 1
#define SPLIT 2

#define DONE 1
#define NOTHING 2

/* A part is named by its first slot, as in its commit key. */
#define PART(slot, epoch) (epoch == SPLIT -> slot : slot & 2)

byte issued, epoch[2];
bool is_ready[2];

byte first, second, commit_slot; /* the slots of the two keys, and of the commit key */
bool is_sent, is_open[2], is_applied[2];
byte staged_epoch;
byte verdict[4]; /* by the slot of the key under which it is kept; it moves with that slot */

#ifdef STAGES_ANNOUNCED
#define MAY_STAGE(r) true
#else
#define MAY_STAGE(r) (epoch[r] != ANNOUNCED)
#endif
#define HAS_KEYS(r) (PART(first, epoch[r]) == commit_slot && PART(second, epoch[r]) == commit_slot)
#define IS_IDLE(r, part) (!is_open[r] || commit_slot != part)
#define ARE_CONNECTED (epoch[HOME] == epoch[PARTNER])

active [2] proctype voter()
{
end: do
    :: atomic {
           epoch[_pid] < issued ->
           epoch[_pid]++;
           assert(epoch[_pid] != SPLIT || !is_open[_pid]) /* The children would not hold its keys. */
       }
#ifdef ONE_PART_REPORTS
    :: atomic { epoch[_pid] == ANNOUNCED && (IS_IDLE(_pid, 0) || IS_IDLE(_pid, 2)) ->
#else
    :: atomic { epoch[_pid] == ANNOUNCED && IS_IDLE(_pid, 0) && IS_IDLE(_pid, 2) ->
#endif
           is_ready[_pid] = true
       }
    :: atomic {
           is_open[_pid] && verdict[commit_slot] == DONE ->
           assert(HAS_KEYS(_pid));
           is_applied[_pid] = true
       }
    :: atomic {
           is_open[_pid] && ARE_CONNECTED &&
           (verdict[commit_slot] == NOTHING || (is_applied[HOME] && is_applied[PARTNER])) ->
           is_open[_pid] = false
       }
    od
}

active proctype cas()
{
    issued = ANNOUNCED;
end: atomic { is_ready[HOME] && is_ready[PARTNER] -> issued = SPLIT }
}

active proctype commit()
{
end_home: atomic {
#ifdef FOREIGN_KEYS
        is_sent && MAY_STAGE(HOME) ->
#else
        is_sent && MAY_STAGE(HOME) && HAS_KEYS(HOME) ->
#endif
        is_open[HOME] = true;
        staged_epoch = epoch[HOME]
    }
end_partner: atomic { epoch[PARTNER] == staged_epoch -> is_open[PARTNER] = true }
end_verdict: atomic { ARE_CONNECTED && verdict[commit_slot] == 0 -> verdict[commit_slot] = DONE }
}

active proctype client()
{
    byte asked;

    atomic {
        select(first : 0 .. 3);
        commit_slot = PART(first, 0);
        if
        :: second = first
        :: second = first ^ 1
        fi;
        is_sent = true
    }
    atomic { /* It gets no answer, and inquires. */
        ARE_CONNECTED ->
#ifdef ASKS_BY_ITEM
        asked = PART(first, epoch[HOME]);
#else
        asked = commit_slot;
#endif
        verdict[asked] = (verdict[asked] == 0 -> NOTHING : verdict[asked]);
#ifdef WITNESS
        assert(!(epoch[HOME] == SPLIT && staged_epoch == 0 && verdict[asked] == DONE))
#endif
    }
    assert(verdict[asked] == DONE || !(is_applied[HOME] || is_applied[PARTNER]))
}
