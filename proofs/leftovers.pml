/* SPDX-License-Identifier: Apache-2.0 */
/*
 * GW-58, GW-73, GW-76 and GW-77: a client sends a write and leaves. It may then write the key again,
 * at the same gateway or at another. The first write may have been sent, and be held up by a stall.
 * The key is a register, and a note has arrived when its write is acknowledged.
 *
 * To hold: the leftover runs unless there is a note. It undoes no write of its own gateway, and
 * none of another that was acknowledged before its inquiry. Once it is late, it undoes none at all.
 *
 * Broken on purpose:
 *   NO_CLAIM       the next command at the same gateway does not wait
 *   NO_INQUIRY     the leftover does not ask for notes
 *   NO_WITHDRAWAL  a write that is held up completes when the stall ends
 *   NO_HOLD        a late leftover does not hold its key from before its inquiry
 *   DROPS_ALL      no leftover runs
 *   WITNESS        fails if a prompt leftover can undo a write between its inquiry and its commit
 */

bool has_left, is_claimed, has_note, has_run, is_late, is_holding;
bool is_acknowledged, is_protected;

inline commit()
{
    atomic {
        assert(!is_protected && !(is_late && is_acknowledged));
#ifdef WITNESS
        assert(!is_acknowledged);
#endif
        has_run = true
    }
}

active proctype gateway()
{
    bool is_held_up, is_superseded;

    if
    :: commit()
    :: is_held_up = true
    :: skip
    fi;
    atomic { has_left = true; is_claimed = true };
#ifdef NO_WITHDRAWAL
    if
    :: is_held_up -> atomic { is_protected = is_acknowledged; commit() }
    :: else
    fi;
#endif
    if
    :: !has_run ->
       is_late = is_held_up;
#ifndef NO_HOLD
       is_holding = is_late;
#endif
       atomic {
           is_protected = is_acknowledged;
#ifdef DROPS_ALL
           is_superseded = true
#elif !defined(NO_INQUIRY)
           is_superseded = has_note
#endif
       }
       if
       :: !is_superseded -> commit()
       :: else -> assert(has_note)
       fi
    :: else
    fi;
    is_holding = false;
    is_claimed = false
}

active proctype client()
{
    has_left;
    if
    :: true ->
#ifndef NO_CLAIM
       !is_claimed;
#endif
       atomic { has_note = true; is_acknowledged = true; is_protected = true }
    :: true -> atomic { !is_holding; has_note = true; is_acknowledged = true }
    :: true
    fi
}
