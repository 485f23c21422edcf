/*
 * JOB-2, JOB-3, JOB-5 and STG-40 to STG-47: one replica's part in a commit whose keys lie in two
 * shards, with a third shard as the lead. The models stage*.pml treat the check of a commit as one
 * step, and its results as one record. This model shows that the shards of a node behave like that.
 *
 * The commit reads key 0, and writes keys 1 and 2. Keys 0 and 1 lie in shard 0, and key 2 lies in
 * shard 1. This replica is the partner, so it does not hold key 0. A client overwrites key 0 and then
 * reads the other two keys in either order. Each shard flushes at any time, the lead's journal may be
 * replaced by a snapshot, and the power may fail twice.
 *
 * Broken on purpose:
 *   ONE_BY_ONE       the tasks of one step reach their shards at different times (JOB-2)
 *   RECEIVES_FIRST   a shard takes a datagram before the tasks in its inbox (JOB-3)
 *   UNFLUSHED        the lead answers before its record is flushed (JOB-5)
 *   APPLIES_EARLY    branches apply the commit before the lead has flushed it (STG-45)
 *   LEAVES_SNAPSHOT  a snapshot of the lead's journal omits the record (STG-45)
 *   ERASES_EARLY     the record ends before the branches have flushed their results (STG-46)
 *   RESUMES_ALONE    after a power cut, a shard serves before the lead has applied its note (STG-47)
 *   WITNESS          fails if a return from disks can complete a commit that one shard had lost
 */

#define NONE 0
#define CHECK 1
#define APPLY 2
#define FLUSH 3

byte inbox[2];
byte away;                 /* tasks that have not come back */
bool stored[2], flushed[2]; /* whether the written key of each shard has the commit's value */
bool held[2];
bool note, flushed_note; /* the whole commit, in the lead's memory and in its journal */
bool is_overwritten;     /* key 0 */
bool has_conflict, is_answered, is_paused, was_torn;
byte phase, cuts;
bool has_seen_new, has_seen_old_after_put;

#define IDLE 0
#define CHECKING 1
#define ACCEPTED 2
#define APPLYING 3
#define FLUSHING 4
#define ENDED 5
#define RETURNING 6

inline run_task(shard)
{
    if
    :: inbox[shard] == CHECK ->
       has_conflict = has_conflict || (shard == 0 && is_overwritten);
       held[shard] = true
    :: inbox[shard] == APPLY -> stored[shard] = true; held[shard] = false
    :: inbox[shard] == FLUSH -> flushed[shard] = stored[shard]
    fi;
    inbox[shard] = NONE;
    away--
}

inline post(step, next_phase)
{
    inbox[0] = step;
    inbox[1] = step;
    away = 2;
    phase = next_phase
}

active[2] proctype worker()
{
end:
    do
    :: d_step { inbox[_pid] != NONE; run_task(_pid) }
    :: d_step { flushed[_pid] != stored[_pid]; flushed[_pid] = stored[_pid] }
    od
}

#ifdef UNFLUSHED
#define MAY_ANSWER true
#else
#define MAY_ANSWER flushed_note
#endif
#ifdef APPLIES_EARLY
#define MAY_APPLY true
#else
#define MAY_APPLY flushed_note
#endif

active proctype lead()
{
end:
    do
#ifdef ONE_BY_ONE
    :: d_step { phase == IDLE && away == 0; inbox[0] = CHECK; away = 2 }
    :: d_step { phase == IDLE && away != 0; inbox[1] = CHECK; phase = CHECKING }
#else
    :: d_step { phase == IDLE; post(CHECK, CHECKING) }
#endif
    :: d_step {
           phase == CHECKING && away == 0 && has_conflict;
           held[0] = false; held[1] = false; phase = ENDED
       }
    :: d_step {
           phase == CHECKING && away == 0 && !has_conflict;
           /* The commit read the old key 0, so it precedes the put and the reads that follow it. */
           assert(!has_seen_old_after_put);
           note = true; phase = ACCEPTED
       }
    :: d_step { phase == ACCEPTED && MAY_ANSWER && !is_answered; is_answered = true }
    :: d_step { phase == ACCEPTED && MAY_APPLY; post(APPLY, APPLYING) }
    :: d_step { phase == RETURNING; was_torn = stored[0] != stored[1]; post(APPLY, APPLYING) }
#ifdef ERASES_EARLY
    :: d_step { phase == APPLYING && away == 0; phase = FLUSHING; is_paused = false }
#else
    :: d_step { phase == APPLYING && away == 0; post(FLUSH, FLUSHING); is_paused = false }
#endif
    :: d_step { phase == FLUSHING && away == 0; note = false; phase = ENDED }
    :: d_step { flushed_note != note; flushed_note = note }
#ifdef LEAVES_SNAPSHOT
    :: d_step { phase == APPLYING && note; note = false; flushed_note = false }
#endif
    od
}

active proctype power()
{
end:
    do
    :: d_step {
           cuts < 2 && phase != IDLE;
           cuts++;
           inbox[0] = NONE; inbox[1] = NONE; away = 0;
           held[0] = false; held[1] = false;
           stored[0] = flushed[0]; stored[1] = flushed[1];
           note = flushed_note;
           phase = (note -> RETURNING : ENDED);
#ifndef RESUMES_ALONE
           is_paused = note
#endif
       }
    od
}

#ifdef RECEIVES_FIRST
#define TAKES_DATAGRAM(shard) (!is_paused)
#else
#define TAKES_DATAGRAM(shard) (!is_paused && inbox[shard] == NONE)
#endif

inline get(shard)
{
    d_step {
        TAKES_DATAGRAM(shard) && !held[shard];
        assert(stored[shard] || !(has_seen_new || is_answered));
#ifdef WITNESS
        assert(!was_torn);
#endif
        has_seen_new = has_seen_new || stored[shard];
        has_seen_old_after_put = has_seen_old_after_put || (is_overwritten && !stored[shard])
    }
}

active proctype client()
{
end:
    do
    :: d_step { TAKES_DATAGRAM(0) && !is_overwritten; is_overwritten = true }
    :: get(0)
    :: get(1)
    od
}
