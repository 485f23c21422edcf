/* SPDX-License-Identifier: Apache-2.0
 *
 * A design that is not built (ADR 200): every write is a read-modify-write, so that an intent is a
 * lock. A transaction then need not validate the keys that it writes. It may also *stage* its record
 * beside its PLACEs, as in CockroachDB's parallel commits, and is committed as soon as the record
 * and all intents stand.
 *
 * Keys and the record are atomic registers. The transaction has read x and y and writes both, and it
 * may have read z too. Another client puts x or z, and then gets y. Whoever meets an intent resolves
 * it, and a third client may do so at any time. Any process may stop for good.
 *
 * To hold: the transaction has one outcome, which is the one that its owner reports. If it commits,
 * it has a place in the order: it cannot have missed the put while the later get has missed it.
 */
#define X 0
#define Y 1
#define Z 2

mtype = { OPEN, STAGED, COMMITTED, ABORTED };

mtype record = OPEN;
bool has_intent[2];
bool is_changed[3];   /* The key has lost the version that the transaction read. */
bool is_prevented[2]; /* An inquiry (ONCE-7) has barred the key's PLACE. */
bool y_is_new;

bool is_staging, reads_z;
byte placed_n, ended_n; /* the owner's answers to PLACE and to the staging of its record */
mtype outcome;          /* the first that anybody has acted on */
bool put_was_missed, get_was_old;

inline check_order() { assert(!(outcome == COMMITTED && put_was_missed && get_was_old)) }

inline act_on(what)
{
    assert(outcome == 0 || outcome == what);
    outcome = what;
    check_order()
}

inline settle(key, what)
{
    if
    :: has_intent[key] ->
       act_on(what);
       has_intent[key] = false;
       is_changed[key] = is_changed[key] || what == COMMITTED;
       y_is_new = y_is_new || (key == Y && what == COMMITTED)
    :: else
    fi
}

/* ---- whoever meets an intent ---- */

/* It must see every key of the transaction, and write at those that have no intent. */
inline examine(key)
{
    if
    :: has_intent[key]
    :: else ->
#ifndef RECOVERY_ONLY_READS
       is_prevented[key] = true;
#endif
       found = ABORTED
    fi
}

inline resolve(key)
{
    atomic { /* TXN-5 */
#ifdef OLD_CLIENT_ABORTS
        record = (record == OPEN || record == STAGED -> ABORTED : record);
#else
        record = (record == OPEN -> ABORTED : record);
#endif
        found = record
    }
    if
    :: found == STAGED ->
       found = COMMITTED;
       d_step { examine(key) }
#ifdef HIDDEN_KEY_COUNTS
       ;
#elif defined(HIDDEN_KEY_ABORTS)
       found = ABORTED;
#else
       d_step { examine(1 - key) }
#endif
       d_step { record = (record == STAGED -> found : record); found = record }
    :: else
    fi;
    d_step { settle(key, found); found = 0 }
}

active proctype bystander()
{
    mtype found;
end:
    if
    :: has_intent[X] -> resolve(X)
    :: has_intent[Y] -> resolve(Y)
    fi
}

active proctype client()
{
    mtype found;

    do
    :: d_step { /* If this precedes the PLACE, that fails. So a commit has not seen the put. */
#ifndef OLD_PUT_COVERS
           !has_intent[X];
#endif
           has_intent[X] = false; is_changed[X] = true; put_was_missed = true
       }
       break
    :: has_intent[X] -> resolve(X)
    :: d_step { is_changed[Z] = true; put_was_missed = reads_z }
       break
    od;
    do
    :: d_step { !has_intent[Y] -> get_was_old = !y_is_new; check_order() }
       break
    :: has_intent[Y] -> resolve(Y)
    od
}

/* ---- the owner ---- */

proctype place(byte key)
{
    d_step {
        has_intent[key] = !is_changed[key] && !is_prevented[key];
        placed_n = placed_n + has_intent[key];
        ended_n++
    }
}

proctype stage()
{
    d_step {
        if
        :: record == OPEN -> record = STAGED; placed_n++
        :: else
        fi;
        ended_n++
    }
}

init
{
    bool is_valid = true;
    mtype result;

    atomic {
        if
        :: skip
        :: is_staging = true
        :: reads_z = true
#ifdef STAGES_UNVALIDATED
        :: is_staging = true; reads_z = true
#endif
        fi;
        put_was_missed = put_was_missed || (reads_z && is_changed[Z]);
        run place(X); run place(Y);
        if
        :: is_staging -> run stage()
        :: else
        fi
    }
#if defined(VALIDATES_BESIDE_PLACE) || defined(STAGES_UNVALIDATED)
    is_valid = !(reads_z && is_changed[Z]);
    ended_n == 2 + is_staging;
#else
    ended_n == 2 + is_staging;
    is_valid = !(reads_z && is_changed[Z]); /* A key that is only read needs this round. */
#endif
    if
    :: is_valid && placed_n == 3 ->
#ifdef WITNESS
       assert(record != STAGED); /* It commits after a single round. */
#endif
       d_step { act_on(COMMITTED) }
#ifdef SETTLES_WHILE_STAGED
       d_step { settle(X, COMMITTED) }
#endif
    :: else
    fi;
    d_step { /* TXN-4 */
        result = (is_valid && placed_n == 2 + is_staging -> COMMITTED : ABORTED);
        record = (record == OPEN || record == STAGED -> result : record);
        result = record;
        act_on(result)
    }
    d_step { settle(X, result) }
    d_step { settle(Y, result) }
}
