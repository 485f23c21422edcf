/* SPDX-License-Identifier: Apache-2.0
 *
 * Forwarding between gateways: FWD-4 to FWD-9 and FWD-11 of docs/internals/protocol/forwarding.md.
 * A sender has forwarded two steps of one connection. The executor runs them in up to two batches.
 * The relay is only a channel, which may lose any message and may die together with the executor.
 * Every timeout may fire at any time. A pause or a death is a schedule in which a process does not
 * run. The tunnel numbers its bytes, so the sender reads in order and acknowledges a prefix.
 *
 * Lanes (ONCE-1) and records (TXN-11) are atomic registers here, which once.pml and txn.pml show.
 * Both are called slots, and both remember only their last commit.
 *
 * To hold: a step takes effect at most once, and after the one before it. Its client gets the reply
 * of the evaluation that took effect. The sender needs nobody but the store for that, and no step
 * ends INDETERMINATE.
 */
#define STEPS 2
#define BATCHES 2
#define MESSAGES 6
#define AT_SENDER 9 /* in place of a receipt's number: the sender has run the step itself */

mtype = { ALIVE, CLAIM, COMMITTED, ABORTED, RETURN, UNKNOWN };

/* ---- the store ---- */

byte slot_of[BATCHES + 1];  /* by the number of a receipt */
byte number[BATCHES + 1];   /* by slot: the last receipt that has an outcome */
bool is_committed[BATCHES + 1];
byte effect[STEPS];         /* the receipt by which a step has taken effect */

/* The commit that is on its way. It has the steps from `commit_from` up to `commit_to`. */
byte commit, commit_from, commit_to;
mtype commit_result;

inline take_effect(step, how)
{
    assert(effect[step] == 0);
    assert(step == 0 || effect[0] != 0);
    effect[step] = how
}

inline decide(receipt, commits)
{
    number[slot_of[receipt]] = receipt;
    is_committed[slot_of[receipt]] = commits
}

active proctype store()
{
end:
    do
    :: d_step {
           commit != 0 && number[slot_of[commit]] < commit;
           decide(commit, true);
           do
           :: commit_from < commit_to -> take_effect(commit_from, commit); commit_from++
           :: else -> break
           od;
           commit_result = COMMITTED; commit = 0; commit_from = 0; commit_to = 0
       }
    :: d_step { /* It has met a conflict or an inquiry. */
           commit != 0;
           commit_result = ABORTED; commit = 0; commit_from = 0; commit_to = 0
       }
    od
}

/* FWD-7. A record that is past the number says "aborted". A lane may also refuse to answer. */
inline inquire(receipt, answer)
{
    if
#ifndef INQUIRY_ONLY_READS
    :: number[slot_of[receipt]] < receipt -> decide(receipt, false); answer = ABORTED
#else
    :: number[slot_of[receipt]] < receipt -> answer = ABORTED
#endif
    :: number[slot_of[receipt]] == receipt ->
       answer = (is_committed[slot_of[receipt]] -> COMMITTED : ABORTED)
    :: number[slot_of[receipt]] > receipt -> answer = ABORTED
    :: number[slot_of[receipt]] > receipt -> answer = UNKNOWN
    fi
}

/* ---- the tunnel ---- */

/* What the executor has written. A CLAIM has a receipt, and covers the steps below `up_to`. */
mtype kind[MESSAGES];
byte receipt_in[MESSAGES], up_to[MESSAGES];
byte written;
byte has_read;     /* by the sender */
byte acknowledged; /* as the executor has heard */

bool is_closed;    /* The sender reads no further message. */
bool is_silent;    /* The executor has given up waiting for the sender. */
bool is_forgotten; /* The executor has nothing of the tunnel. */

/* An acknowledgement may still be on its way when the sender closes the tunnel. */
active proctype relay()
{
end:
    do
    :: d_step { acknowledged < has_read -> acknowledged++ }
#ifdef TRUSTS_RELAY
    :: d_step { acknowledged < written -> acknowledged++ }
#endif
#ifdef ACKNOWLEDGES_AFTER_CLOSE
    :: d_step { is_closed && acknowledged < written -> acknowledged++ }
#endif
    od
}

active proctype executor_timers()
{
    is_silent = true;    /* FWD-8 */
    is_forgotten = true  /* FWD-5 */
}

/* ---- the executor ---- */

inline write(what, receipt, steps)
{
    kind[written] = what; receipt_in[written] = receipt; up_to[written] = steps;
    written++
}

#ifdef COMMITS_EARLY
#define MAY_COMMIT true
#else
#define MAY_COMMIT (acknowledged >= written)
#endif

#ifdef REUSES_EARLY
#define MAY_REUSE true
#else
#define MAY_REUSE (acknowledged >= outcome_at)
#endif

active proctype executor()
{
    byte n;          /* the last receipt */
    byte next, to;   /* The batch has the steps from `next` up to `to`. */
    byte outcome_at; /* how many messages were written with the last OUTCOME; 0: it has none */
    bool has_said_alive, is_returning;

end_idle:
    if
    :: atomic { /* FWD-8 */
           !is_silent && !is_returning && next < STEPS && n < BATCHES;
           n++;
           if
           :: outcome_at != 0 && MAY_REUSE -> slot_of[n] = slot_of[n - 1]
           :: else -> slot_of[n] = n
           fi;
           outcome_at = 0;
           if :: to = next + 1 :: to = STEPS fi;
           write(CLAIM, n, to)
       }
    :: atomic { /* A batch of other steps commits in the same slot. */
           outcome_at != 0 && MAY_REUSE;
           number[slot_of[n]] = AT_SENDER; outcome_at = 0;
           goto end_idle
       }
    :: atomic { /* FWD-11 */
           !is_forgotten && !is_returning && next < STEPS;
           write(RETURN, 0, 0); is_returning = true;
           goto end_idle
       }
#ifdef REVIVES_TUNNEL
    :: atomic { /* The relay delivers the steps again, for they were not acknowledged. */
           is_forgotten && n == 1;
           is_forgotten = false; is_silent = false; is_returning = false; next = 0;
           goto end_idle
       }
#endif
    fi;
end_claimed:
    if
    :: d_step { MAY_COMMIT -> commit = n; commit_from = next; commit_to = to }
    :: atomic { /* The batch is evaluated without the steps, and under a new receipt. */
           is_silent;
#ifdef KEEPS_RECEIPT
           commit = n; /* It is reported as aborted, but an inquiry may come first. */
           goto end_idle
#else
           commit_result = ABORTED
#endif
       }
    fi;
end_committing:
    atomic {
        commit == 0;
        next = (commit_result == COMMITTED -> to : next);
        if
        :: !is_forgotten ->
           if
           :: !has_said_alive -> write(ALIVE, 0, 0); has_said_alive = true
           :: skip
           fi;
           write(commit_result, 0, 0); outcome_at = written
        :: else
        fi;
        commit_result = 0; to = 0;
        goto end_idle
    }
}

/* ---- the sender ---- */

byte answered;        /* steps */
byte claim, claim_to; /* the CLAIM that has no OUTCOME yet */

inline answer_claim()
{
    do
    :: answered < claim_to -> assert(effect[answered] == claim); answered++
    :: else -> break
    od
}

inline read_message()
{
    if
    :: kind[has_read] == CLAIM -> claim = receipt_in[has_read]; claim_to = up_to[has_read]
    :: kind[has_read] == COMMITTED -> answer_claim(); claim = 0; claim_to = 0
    :: kind[has_read] == ABORTED -> claim = 0; claim_to = 0
    :: else
    fi;
    has_read++
}

active proctype sender()
{
    mtype outcome;

    do
    :: d_step { has_read < written -> read_message() }
    :: is_closed = true; break /* FWD-9 */
    od;
    atomic {
        if
#ifdef NO_INQUIRY
        :: claim != 0 -> outcome = ABORTED
#else
        :: claim != 0 -> inquire(claim, outcome)
#endif
        :: else
        fi;
        if
        :: outcome == COMMITTED -> answer_claim()
        :: else
        fi;
        assert(outcome != UNKNOWN);
#ifdef WITNESS
        /* An inquiry finds the second commit of a slot. */
        assert(!(outcome == COMMITTED && claim == 2 && slot_of[claim] == 1));
#endif
    }
    do
    :: d_step { answered < STEPS -> take_effect(answered, AT_SENDER); answered++ }
    :: else -> break
    od
}
