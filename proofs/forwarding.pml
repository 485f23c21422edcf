/* SPDX-License-Identifier: Apache-2.0
/*
 * Forwarding between gateways: FWD-9 and FWD-15 to FWD-17 of docs/internals/protocol/forwarding.md.
 *
 * One connection has sent three steps. Each changes a key or does not. The executor runs them in
 * batches, and may stop for any time. The sender may give up at any time, and then hears nothing
 * more. The lease may expire at any time. The store is serializable, so a commit is one action.
 *
 * Checked: no write takes effect twice, each answer is true, and the steps keep their order.
 *
 * Each of these must fail:
 *
 *   IGNORES_LEASE     a commit does not have the lease as a condition
 *   REUSES_EARLY      a slot is used again before the sender has acknowledged its replies
 *   PASSES_READ       a write commits while the reply of the step before it may still be lost
 *   READS_FIRST       the sender reads the slots before it changes the lease
 *   CLOSES_BY_PUT     closing creates an expired lease again
 *   NO_LAST_CHECK     the sender does not look for the lease after it has read the slots
 *   WITNESS           some step is answered from a slot, and a later one runs again
 */

#define STEPS 3
#define SLOTS 2

mtype = { OPEN, CLOSED, GONE };

/* The store. Sets of steps have a bit for each. */
mtype lease = OPEN;
byte slot[SLOTS];
byte written;   /* the writes that have taken effect */

byte writes;    /* the steps that change a key */
byte reported;  /* The executor has sent the replies of so many steps, */
byte received;  /* and the sender has acknowledged so many. */

#define BIT(step) (1 << (step))
#define BELOW(step) (BIT(step) - 1)

active proctype executor()
{
    byte next, end, batch, s;
    byte free_at[SLOTS];
    byte unstored_end;

    atomic {
        if
        :: writes = 7
        :: writes = 6
        :: writes = 5
        :: writes = 3
        :: writes = 2
        fi
    };
end_idle:
    do
    :: atomic {
        next < STEPS ->
        if
        :: end = next + 1
        :: end = STEPS
        fi;
        batch = BELOW(end) & ~BELOW(next)
    };
        if
        :: (batch & writes) == 0 -> unstored_end = end
        :: (batch & writes) != 0 ->
#ifndef PASSES_READ
end_unstored: /* FWD-17 */
            received >= unstored_end;
#endif
end_slot:
            if
            :: free_at[0] <= received -> s = 0
            :: free_at[1] <= received -> s = 1
            fi;
end_commit: /* FWD-16 */
            atomic {
#ifndef IGNORES_LEASE
                lease == OPEN ->
#endif
                assert((written & batch & writes) == 0);
                written = written | (batch & writes);
                slot[s] = batch
            };
#ifndef REUSES_EARLY
            free_at[s] = end
#endif
        fi;
        atomic { reported = end; next = end }
    od
}

/* Expiry (EXP-3), and the sweep (OBJ-6), which may go on after it has found the lease gone. */
active proctype sweep()
{
    lease = GONE;
    slot[0] = 0;
    slot[1] = 0
}

inline close_lease()
{
    atomic {
#ifdef CLOSES_BY_PUT
        lease = CLOSED
#else
        if
        :: lease == GONE -> is_in_doubt = true
        :: else -> lease = CLOSED
        fi
#endif
    }
}

/* FWD-9 */
active proctype sender()
{
    byte answered, i;
    bool is_in_doubt;

    writes != 0;
    do
    :: atomic { received < reported -> received = reported }
    :: break
    od;
    answered = BELOW(received);
#ifndef READS_FIRST
    close_lease();
#endif
    answered = answered | slot[0];
    answered = answered | slot[1];
#ifdef READS_FIRST
    close_lease();
#endif
#ifndef NO_LAST_CHECK
    is_in_doubt = is_in_doubt || lease != CLOSED;
#endif
    assert((answered & writes & ~written) == 0);
    do
    :: atomic {
        i < STEPS && !is_in_doubt ->
        if
        :: (answered & BIT(i)) == 0 -> /* It runs again, and no later step has taken effect. */
            assert((written & ~BELOW(i)) == 0);
            written = written | (writes & BIT(i));
#ifdef WITNESS
            assert(answered == BELOW(received))
#endif
        :: else -> skip
        fi;
        i++
    }
    :: else -> break
    od
}
