/* SPDX-License-Identifier: Apache-2.0 */
/*
 * GW-75 and TXN-34: a flush deletes two keys one by one, behind a barrier. A transaction that writes
 * both keys may be admitted before the barrier, and land at any later time. A reader reads both keys
 * at one instant. The keys are registers, and all voters have the barrier.
 *
 * To hold: nobody sees half of the transaction or of the flush. A transaction that is admitted after
 * a reader has seen the flush survives it.
 *
 * Broken on purpose:
 *   READS_PASS   the barrier stops only writes
 *   ONE_PASS     the flush does not look for writes that were under way
 *   LIFTS_EARLY  the barrier goes before the last pass
 *   WITNESS      fails if the flush can delete a transaction that has landed behind its barrier
 */

#define OLD 1
#define NEW 2

byte key[2] = OLD; /* 0: absent */
bool is_barred, was_seen_empty, must_survive, has_landed_late;

active proctype flush()
{
    bool has_found, is_there;
    byte i;

    is_barred = true;
    do
    :: has_found = false;
       for (i : 0 .. 1) {
           is_there = key[i] != 0;
           if
           :: is_there -> atomic { assert(!must_survive || key[i] != NEW); key[i] = 0 }; has_found = true
           :: else
           fi
       }
#ifdef LIFTS_EARLY
       is_barred = false;
#endif
#ifdef ONE_PASS
       break
#else
       if
       :: !has_found -> break
       :: else
       fi
#endif
    od;
#ifdef WITNESS
    assert(!(has_landed_late && key[0] == 0));
#endif
    is_barred = false
}

active proctype writer()
{
    atomic {
        !is_barred;
        must_survive = was_seen_empty
    }
    atomic { key[0] = NEW; key[1] = NEW; has_landed_late = is_barred }
}

active proctype reader()
{
    atomic {
#ifndef READS_PASS
        !is_barred;
#endif
        assert(key[0] == key[1]);
        was_seen_empty = key[0] == 0
    }
}
