/* SPDX-License-Identifier: Apache-2.0
 *
 * Intents whose record is gone (TXN-19), and the end of steps (TXN-20). Keys and records are atomic
 * registers. An owner makes two attempts on two keys under record 0. A PLACE of the first may come
 * late, and the record may be cleared whenever TXN-12 allows. Record 1 never exists.
 *
 * Readers may not write. The cheat asks for every proof that it can get, and uses each at any time.
 */

#define ATTEMPT(n) (1 << (n))

byte intent[2];  /* The number of the attempt; 0: none. */
byte number;     /* of the record */
bit committed, gone;
byte decided;    /* The attempts that have committed. */
byte stray;      /* The key + 1 of a PLACE of attempt 1 that is still on its way. */
bit ended;       /* The end of that PLACE has passed. */

/* The attempts for which somebody holds a proof that the keys' replicas accept. */
byte may_abort, may_commit;

inline ask_record(name, n) {
    if
    :: name == 0 && !gone ->
        if
        :: number < n -> number = n; committed = 0
        :: else
        fi;
        if
        :: number == n && committed -> may_commit = may_commit | ATTEMPT(n)
        :: else -> may_abort = may_abort | ATTEMPT(n)
        fi
#ifdef PROOF_OF_ANY_RECORD
    :: name == 1 -> may_abort = may_abort | ATTEMPT(n)
#endif
#ifndef NO_PROOF
    :: name == 0 && gone -> may_abort = may_abort | ATTEMPT(n)
#endif
    :: else
    fi
}

inline settle(k) {
    if
    :: intent[k] != 0 && (may_commit & ATTEMPT(intent[k])) -> intent[k] = 0
#ifdef READERS_FORCE
    :: intent[k] != 0 ->
#elif defined(PROOF_OF_ANY_NUMBER)
    :: intent[k] != 0 && may_abort != 0 ->
#else
    :: intent[k] != 0 && (may_abort & ATTEMPT(intent[k])) ->
#endif
        assert(!(decided & ATTEMPT(intent[k])));
        intent[k] = 0
    :: else
    fi
}

active proctype Owner() {
    byte n;

    for (n : 1 .. 2) {
        d_step { intent[0] == 0 -> intent[0] = n };
        if
        :: n == 1 -> stray = 2; may_abort = may_abort | ATTEMPT(1)
        :: d_step { intent[1] == 0 -> intent[1] = n };
           d_step {
               if
               :: !gone && number < n -> number = n; committed = 1; decided = decided | ATTEMPT(n)
               :: else
               fi
           }
        fi;
        intent[0] != n && intent[1] != n /* TXN-11. It may also die here. */
    }
}

active proctype Network() {
    do
    :: d_step {
#ifndef ENDLESS
           !ended &&
#endif
           stray != 0 && intent[stray - 1] == 0 -> assert(!ended); intent[stray - 1] = 1; stray = 0
       }
    :: d_step { stray != 0 -> ended = 1 }
    od
}

/* TXN-12 */
active proctype Sweep() {
    byte listed;

    listed = number;
    intent[0] == 0;
    intent[1] == 0;
    d_step { number == listed -> gone = 1 }
}

active proctype Cheat() {
    do
    :: d_step { intent[0] != 0 -> ask_record(0, intent[0]) }
    :: d_step { intent[1] != 0 -> ask_record(0, intent[1]) }
    :: d_step { intent[0] != 0 -> ask_record(1, intent[0]) }
    :: d_step { settle(0) }
    :: d_step { settle(1) }
    od
}

/* Whatever intent it meets is gone after its two steps, unless the same attempt places it again. */
active proctype Reader() {
    byte met;
    bit k;

    select (k : 0 .. 1);
    d_step { intent[k] != 0 -> met = intent[k] };
    d_step { ask_record(0, met) };
    d_step {
#ifdef WITNESS
        assert(!(gone && intent[k] == met));
#endif
        settle(k);
        assert(intent[k] != met)
    }
}
