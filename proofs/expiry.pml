// SPDX-License-Identifier: Apache-2.0
/*
 * One key that expires, at three replicas: docs/internals/protocol/expiry.md. Reads and the decisions of
 * read-modify-writes are single steps here, since avocado.pml shows that they are linearizable.
 * Stopwatches, late values, their comparison, the round LEASE and the replacement of members are spelled out.
 * Replica 0 may lie about time, and with ALL_LIE any may.
 *
 * With TXN the renewal is the commit of a transaction (TXN-30). Version 2 is then its intent, which
 * may stand for any time, and version 3 the settled value.
 *
 * With DATED a write says when it was sent (EXP-15). Its lease then has to end on time, however
 * late it reaches the replicas.
 *
 * To hold: the three promises, named below where they are asserted.
 */
#ifdef STARTS_AT_SETTLE
#define TXN
#endif
#if defined(WAIT_UNCOUNTED) || defined(DATE_TOO_EARLY)
#define DATED
#endif
#ifdef TXN
#define TTL 1
#else
#define TTL 2
#endif
#define GONE 0        /* in the place of a lease: the tombstone */
#define NOTHING 9     /* likewise: the value has not arrived */
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define MIN(a, b) ((a) < (b) -> (a) : (b))

byte version = 1, lease = 1; /* what was decided last; a lease is named by its first version */
byte holds[3], held[3] = NOTHING, left[3]; /* version, lease and stopwatch of each replica */

/* What only the assertions know. */
byte owed = TTL;  /* true time until the lease may end */
byte grace = TTL; /* until it must have ended; it runs while replicas 1 and 2 hold the lease */
byte forbidden = NOTHING; /* the lease that was overdue when the read began */
bool lied, seen_gone, replaced_one;

#ifdef TXN
byte coming[3] = TTL;                     /* what the new lease has left by each intent's age */
byte next_owed = TTL, next_grace = TTL;   /* as above, for the new lease */
bool placed;
#define INTENT (placed && version == 2)
#else
#define INTENT false
#endif

inline store(i)
{
    if
    :: holds[i] == version
#if defined(TXN) && !defined(STARTS_AT_SETTLE)
    :: placed && holds[i] == 2 && lease == 3 -> left[i] = coming[i]
#endif
#ifndef LEASE_RESTARTS
    :: holds[i] != version && held[i] == lease /* EXP-5 */
#endif
#ifdef FOREIGN_STOPWATCH
    :: held[i] != lease && held[0] == lease -> left[i] = left[0]
#endif
#if defined(DATE_TOO_EARLY) /* The dates of the replicas are ahead of the one that was sent. */
    :: else -> left[i] = (lease == GONE || owed == 0 -> 0 : owed - 1)
#elif defined(DATED) && !defined(WAIT_UNCOUNTED)
    :: else -> left[i] = (lease == GONE -> 0 : owed) /* EXP-15 */
#else
    :: else -> left[i] = (lease == GONE -> 0 : TTL) /* EXP-1 */
#endif
    fi;
    holds[i] = version;
    held[i] = lease
}

inline read(self, peer)
{
    store(self);
    store(peer);
    base = version;
    found = lease;
    assert(!seen_gone || found == GONE); /* gone for good */
#ifdef DUE_UNTOLD
    due = left[self] == 0
#else
    due = left[self] == 0 || left[peer] == 0 /* EXP-4 */
#endif
}

inline ask(i)
{
    if
    :: held[i] == found -> zeros = zeros + (left[i] == 0)
    :: held[i] != found -> overtaken = overtaken || holds[i] > base
    :: forbidden = NOTHING /* It is silent, and then the key may stay. */
    fi
}

#ifdef ONE_CLOCK
#define NEEDED 1
#else
#define NEEDED 2
#endif

active proctype reader()
{
    byte base, found, zeros;
    bool due, overtaken;

begin:
#ifndef ALL_LIE
    forbidden = (grace == 0 && held[1] == lease && held[2] == lease -> lease : NOTHING);
#endif
again:
    atomic {
        !INTENT; /* It waits until somebody has settled that. */
        zeros = 0;
        overtaken = false;
        if
        :: true -> read(0, 2)
        :: true -> read(1, 2)
        :: true -> read(1, 0)
        :: true -> read(0, 1)
        fi;
        if
        :: found == GONE || !due -> goto answer
        :: else
        fi
    }
    atomic { ask(0) }
    atomic { ask(1) }
    atomic { ask(2) }
    atomic {
        if
        :: zeros >= NEEDED && version != base -> goto again
        :: zeros >= NEEDED && version == base -> /* EXP-2, EXP-3 */
#ifndef ALL_LIE
           assert(owed == 0); /* never early */
#endif
#ifndef GONE_UNWRITTEN
           version++;
           lease = GONE;
#endif
           found = GONE
#ifndef NO_REREAD
        :: zeros < NEEDED && overtaken -> goto again
#endif
        :: else
        fi
    }
answer:
    atomic {
        assert(found == GONE || found != forbidden); /* gone soon after */
        seen_gone = seen_gone || found == GONE;
#ifdef WITNESS
        assert(!(seen_gone && version == 3 && replaced_one));
#endif
        base = 0; found = 0; zeros = 0; due = 0; overtaken = 0; forbidden = NOTHING
    }
    goto begin
}

inline tick(t)
{
    t = (t > 0 -> t - 1 : 0)
}

inline age(i)
{
    coming[i] = (holds[i] == 2 && coming[i] > 0 -> coming[i] - 1 : coming[i])
}

/* EXP-6: a new member takes the place of replica 2, and copies from the others. */
inline replace()
{
    replaced_one = true;
    holds[2] = version;
    held[2] = lease;
#if defined(COPY_ONE_WITNESS)
    left[2] = (held[0] == lease -> left[0] : TTL);
#elif defined(COPY_RESTARTS)
    left[2] = TTL;
#else
    left[2] = (held[0] == lease && held[1] == lease -> MAX(left[0], left[1]) : TTL);
#endif
#ifdef TXN
    coming[2] = (INTENT && holds[0] == 2 && holds[1] == 2 -> MAX(coming[0], coming[1]) : TTL);
    next_grace = (lied || holds[0] != 2 || coming[0] > next_grace -> TTL : next_grace);
#endif
    if
    :: lied || held[0] != lease || held[1] != lease || left[0] > grace -> /* That is a second fault. */
       grace = TTL; forbidden = NOTHING
    :: else
    fi
}

/* EXP-14: replica 1 compares its stopwatch with those of the two others, which are a majority. */
inline compare()
{
#if defined(LATE_TIMER_ONE_WITNESS)
    left[1] = MIN(left[1], left[0]);
#elif !defined(LATE_TIMER_STAYS)
    left[1] = MIN(left[1], MAX(left[0], left[2]));
#endif
    grace = (lied -> grace : MIN(grace, MAX(left[0], left[2])))
}

active proctype world()
{
end:
    do
    :: atomic { true -> store(0) }
    :: atomic { true -> store(1) }
    :: atomic { true -> store(2) }
    :: atomic { lied = true; left[0] = 0 }
    :: atomic { lied = true; left[0] = TTL }
#ifdef ALL_LIE
    :: left[1] = 0
    :: left[1] = TTL
    :: left[2] = 0
    :: left[2] = TTL
#else
    :: atomic {
           tick(owed); tick(left[0]); tick(left[1]); tick(left[2]);
#ifdef DATED
           tick(grace);
#else
           grace = (grace > 0 && held[1] == lease && held[2] == lease -> grace - 1 : grace);
#endif
#ifdef TXN
           if
           :: placed ->
              tick(next_owed); age(0); age(1); age(2);
              next_grace = (next_grace > 0 && holds[1] == 2 && holds[2] == 2 -> next_grace - 1 : next_grace)
           :: else
           fi
#endif
       }
#endif
#ifdef TXN
    :: atomic { version == 1 -> version++; placed = true }
    :: atomic { INTENT -> version++; lease = 3; owed = next_owed; grace = next_grace } /* committed */
    :: atomic { INTENT -> version++ }                                                  /* aborted */
    :: atomic { placed -> lied = true; coming[0] = 0 }
    :: atomic { placed -> lied = true; coming[0] = TTL }
#else
    :: atomic { version == 1 -> version++ }                                     /* an increment */
    :: atomic { version == 1 -> version++; lease = 2; owed = TTL; grace = TTL } /* a renewal */
#endif
    :: atomic { /* Another coordinator finds it expired. */
           !INTENT && lease != GONE && held[1] == lease && held[2] == lease && left[1] + left[2] == 0 ->
           version++; lease = GONE
       }
    :: atomic { lease != GONE && held[0] == lease && held[1] == lease && held[2] == lease -> compare() }
    :: atomic { !replaced_one && MAX(holds[0], holds[1]) == version -> replace() }
    od
}
