/*
 * TXN-32: two gateways each scan a range in a long transaction and then commit, beside a client that
 * puts keys into the range. Commits and validations are atomic here (txn.pml). A fence may be lost
 * at any time, a gateway may die, and a put that was admitted before a fence may land after it.
 *
 * To hold: a commit has seen the present range. A fenced attempt that began with no put under way
 * loses to no put. Nobody waits for good.
 *
 * Broken on purpose:
 *   NO_FENCE      puts ignore fences
 *   TRUSTS_FENCE  a fenced transaction does not validate its range
 *   OWNERS_WAIT   a fence also stops the steps of another owner
 *   NEVER_ENDS    the fence of a dead gateway stays
 *   WITNESS       fails if a put can follow a commit that has made it wait
 */

#define PUTS 3
#define ATTEMPTS 3

byte puts, commits;  /* Together they are the version of the range. */
bool fence[2], is_dead[2], is_admitted, has_waited;
bool is_shielded[2]; /* The attempt began with a fence and no put under way, and has kept it. */
byte ended_n;

active [2] proctype gateway()
{
    byte attempts, seen_puts, seen_commits;

    do
    :: attempts == ATTEMPTS -> break
    :: attempts < ATTEMPTS ->
       atomic { fence[_pid] = (attempts > 0); attempts++ }
       atomic {
           seen_puts = puts; seen_commits = commits;
           is_shielded[_pid] = fence[_pid] && !is_admitted
       }
       if
       :: is_dead[_pid] = true; goto dead
       :: skip
       fi;
#ifdef OWNERS_WAIT
       !fence[1 - _pid];
#endif
       atomic {
           assert(!is_shielded[_pid] || seen_puts == puts);
           if
#ifdef TRUSTS_FENCE
           :: seen_commits == commits && (attempts > 1 || seen_puts == puts) ->
#else
           :: seen_commits == commits && seen_puts == puts ->
#endif
              assert(seen_puts == puts);
              commits++;
              break
           :: else
           fi
       }
    od;
    fence[_pid] = false;
dead:
    ended_n++
}

active proctype writer()
{
    do
    :: puts == PUTS -> break
    :: puts < PUTS ->
       has_waited = (fence[0] || fence[1]) && commits == 0;
#ifdef NO_FENCE
       is_admitted = true;
#else
       atomic { !fence[0] && !fence[1] -> is_admitted = true }
#endif
#ifdef WITNESS
       assert(!(has_waited && commits > 0));
#endif
       atomic { puts++; is_admitted = false }
    od;
    ended_n++
}

/* A voter may restart once, and it drops the fence of a gateway that has stopped renewing it. */
active proctype voter()
{
    byte i;

    atomic { select(i : 0 .. 1); fence[i] = false; is_shielded[i] = false }
#ifndef NEVER_ENDS
end:
    do
    :: atomic { is_dead[0] && fence[0] -> fence[0] = false }
    :: atomic { is_dead[1] && fence[1] -> fence[1] = false }
    od
#endif
}

active proctype judge()
{
    timeout -> assert(ended_n == 3)
}
