/*
 * The wait queue of one list at one gateway (BLK-2 to BLK-4, BLK-9), over an atomic store. Other
 * gateways push and pop. Local batches of the key run one at a time: a waiter's attempt, or any other
 * command that reads the list. A watch reports, at any later time, that the version has changed, and
 * whether the key is absent. A near replica may still have a version that was read earlier.
 *
 * Broken on purpose:
 *   ANY_READ_COUNTS   a read that began before the last notification ends the due state
 *   WATCH_FROM_NOW    the watch begins at the version that the key has when it is opened
 *   SERVED_ENDS_DUE   a waiter that is served ends the due state although elements are left
 *   WRITES_BLIND      a pop commits without its condition
 *   ANY_NEAR_READ     a near read counts although the watch has reported another version
 *   WITNESS           fails if all waiters can be served after they have waited
 */

#define WAITERS 3
#define PUSHES 4

byte length, version, pushed, taken;
byte arrived, waiting, served_after_waiting;
bool is_due, has_watch, has_changed_since_read, is_running;
byte watched, near_version; /* The list was empty at `near_version`. */

active proctype others()
{
end:
    do
    :: atomic { pushed < PUSHES -> pushed++; length++; version++ }
    :: atomic { length > 0 -> length--; taken++; version++ }
    od
}

active proctype watch()
{
end:
    do
    :: atomic { has_watch && watched != version ->
           watched = version;
           is_due = is_due || length > 0;
           has_changed_since_read = has_changed_since_read || length > 0
       }
    od
}

inline note_empty()
{
    near_version = seen_version;
    if
    :: !has_watch ->
       has_watch = true;
       is_due = false;
#ifdef WATCH_FROM_NOW
       watched = version
#else
       watched = seen_version
#endif
#ifdef ANY_READ_COUNTS
    :: else -> is_due = false
#else
    :: else -> is_due = has_changed_since_read
#endif
    fi
}

active proctype gateway()
{
    byte seen_length, seen_version;
    bool pops;

end:
    do
    :: atomic {
           if
           :: arrived < WAITERS -> arrived++; pops = waiting == 0; waiting++
           :: waiting > 0 && (is_due || !has_watch) -> pops = true
           :: waiting > 0 -> pops = false
           fi;
           is_running = true;
           has_changed_since_read = false
       }
       if
       :: atomic { seen_length = length; seen_version = version }
#ifdef ANY_NEAR_READ
       :: atomic { has_watch -> seen_version = near_version }
#else
       :: atomic { has_watch && near_version == watched -> seen_version = near_version }
#endif
       fi;
       if
#ifdef WRITES_BLIND
       :: atomic { pops && seen_length > 0 ->
#else
       :: atomic { pops && seen_length > 0 && seen_version != version -> is_due = true; seen_length = 1 }
       :: atomic { pops && seen_length > 0 && seen_version == version ->
#endif
              seen_length--;
              length = seen_length;
              version++;
              taken++;
              waiting--;
              served_after_waiting = served_after_waiting + has_watch;
              assert(taken + length == pushed)
          }
       :: else
       fi;
       atomic {
           if
           :: waiting == 0 -> has_watch = false; is_due = false
#ifdef SERVED_ENDS_DUE
           :: waiting > 0 && seen_length > 0 && pops -> seen_version = version; note_empty()
           :: waiting > 0 && seen_length > 0 && !pops -> is_due = true
#else
           :: waiting > 0 && seen_length > 0 -> is_due = true
#endif
           :: waiting > 0 && seen_length == 0 -> note_empty()
           fi;
           seen_length = 0;
           seen_version = 0;
           is_running = false
       }
    od
}

/* An element lies there, and nothing will make a waiter run. */
active proctype judge()
{
end:
#ifdef WITNESS
    atomic { served_after_waiting == WAITERS -> assert(false) }
#else
    atomic { waiting > 0 && length > 0 && !is_running && !is_due && has_watch && watched == version ->
        assert(false)
    }
#endif
}
