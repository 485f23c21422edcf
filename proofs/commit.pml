/* SPDX-License-Identifier: Apache-2.0 */
/*
 * STG-50 to STG-55, STG-60 to STG-65: a chain of staged commits on a path of two or three replicas.
 * Each link has its own verdict, and all have one end. Each step of a replica stands for all its
 * shards, which span.pml justifies.
 *
 * Replica 0 is the home, and the path is 0 to NEED - 1. Among three replicas, a later link may also
 * go to replica 2. Each link writes a key of its own, and the next version of a key that all share.
 * A message that was sent may arrive at any time or never, so a crash needs no step of its own.
 * Settlements are reduced to what Paxos lets them decide. These configurations must hold:
 *   AS_SPECIFIED    three replicas and three links, whose names end, and a rival
 *   DISKS           the power fails once, any majority returns, and a further source may fail
 *   CHANGE          any replica is replaced by a new member
 *   FIVE            five replicas and two links; FIVE_DISKS adds the power cut
 *
 * Whoever has applied a link may answer its client, an inquiry or a read. Judged from then on:
 * neither it nor an ancestor is aborted, and each is held or applied on its whole path, so that no
 * read can miss it. A return keeps all such links, no aborted one, and none without its parent.
 *
 * Broken on purpose:
 *   ACCEPTS_FIRST        a replica accepts a link before the rest of the path has checked it
 *   ANSWERS_EARLY        the home answers without having accepted the link itself
 *   CLOSES_EARLY         a stage closes before a majority has applied it
 *   FETCHES_ONE          after the end of the name, a stage fetches from only one peer
 *   UNFLUSHED            an acceptance travels back before it is flushed
 *   APPLIES_ALONE        a settled link is applied before a majority has it on disk
 *   COPIES_OPEN          a new member copies from a replica with an open stage
 *   LACKS_PARENT         STG-60: the tag that a link expects is enough to stage it
 *   OWN_VERDICT          STG-62: a link is decided by its own verdict
 *   FORGOTTEN_ABORTS     STG-63: the descendants of a forgotten parent are dropped as aborted
 *   AHEAD_OF_PARENT      STG-64: a link is recorded before its parent
 *   SNAPSHOT_OMITS       STG-64: a snapshot leaves out a written-ahead record that has a child
 *   RETURNS_ORPHAN       STG-64: a return ignores the plans of ancestors
 *   COPIES_CHILD_FIRST   STG-64: a source copies the record of a link before that of its parent
 *   FREES_LANE           STG-65: the home answers OK to a settled commit that has a child
 *   FOLLOWS_SETTLED      STG-65: it stages a link behind a settled commit
 *   WITNESS              fails if the last link can leave before the first is accepted, and commit
 */
#if defined(FIVE) || defined(FIVE_DISKS) || defined(FETCHES_ONE)
#define N 5
#define LINKS 2
#define OFF_PATH 24 /* the set of replicas that stage nothing */
#else
#define N 3
#define LINKS 3
#define OFF_PATH 0
#endif
#if defined(FIVE_DISKS) || defined(UNFLUSHED) || defined(APPLIES_ALONE) || \
    defined(AHEAD_OF_PARENT) || defined(SNAPSHOT_OMITS) || defined(RETURNS_ORPHAN) || \
    defined(COPIES_CHILD_FIRST) || defined(FREES_LANE) || defined(FOLLOWS_SETTLED)
#define DISKS
#endif
#ifdef COPIES_OPEN
#define CHANGE
#endif
#define NEED (N / 2 + 1)
#define HOME 0
#define LAST (NEED - 1)
#define ALL ((1 << N) - 1)
#define CHAIN ((1 << LINKS) - 1)

#define DONE 1
#define NOTHING 2
#define REFUSED 3 /* by a replica of the path, which leaves no plan on any disk */

#define HAS(set, r) (((set) >> (r)) & 1)
#define ADD(set, r) set = set | 1 << (r)
#define REMOVE(set, r) set = set & ~(1 << (r))
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3) + HAS(set, 4))

/* For each link, a set of replicas. */
byte path[LINKS];      /* These have staged it. */
byte holds[LINKS];     /* These have neither applied nor dropped it since. */
byte waits[LINKS];     /* Its parent has no outcome there. */
byte orphaned[LINKS];  /* An ancestor is known as aborted. */
byte forgotten[LINKS]; /* The verdict of an ancestor is forgotten. */
byte accepted[LINKS];  /* "done" under the claim 0 */
byte unflushed[LINKS], recorded[LINKS]; /* that acceptance, in the journal */
byte decided[LINKS];   /* These have recorded it as decided, and not applied it. */
byte applied[LINKS];
byte verdict[LINKS];

/* Sets of links. */
byte doubted; /* A settlement has proposed "nothing". */
byte freed;   /* The home has answered OK, so the next write of the lane may replace the notes. */

byte ready = OFF_PATH; /* for the end (ONCE-10) */
byte rivals;           /* These store a rival's write, under the tag that link 0 would get. */
bool has_changed, was_pipelined;

hidden byte i, j, sources, failed, copied, plans, must_abort, may_abort;
hidden byte seen, aborted, certain, found, kept;

#define PARENT (n > 0 -> n - 1 : 0)
#define IS_BROKEN(n) HAS(orphaned[n] | forgotten[n], r)
#define IS_UNDECIDED(n) HAS(holds[n] & ~decided[n], r)
#define HAS_ENDED (COUNT(ready) >= NEED)

/* ---- outcomes at one replica ---- */

inline detach()
{
    REMOVE(waits[n], r);
    REMOVE(orphaned[n], r);
    REMOVE(forgotten[n], r);
    REMOVE(unflushed[n], r);
    REMOVE(recorded[n], r)
}

/* Its descendants learn the reason. */
inline drop(is_aborted)
{
    detach();
    REMOVE(holds[n], r);
    i = n + 1;
    do
    :: i < LINKS && HAS(waits[i], r) ->
       REMOVE(waits[i], r);
       orphaned[i] = orphaned[i] | is_aborted << r;
       forgotten[i] = forgotten[i] | !is_aborted << r;
       i++
    :: else -> break
    od;
    skip
}

#ifdef FREES_LANE
#define KEEPS_LANE false
#else
#define KEEPS_LANE (n + 1 < LINKS && path[n + 1] != 0 && !HAS(accepted[n], HOME))
#endif

inline apply()
{
#ifdef DISKS
    freed = freed | (r == HOME && HAS(holds[n], r) && !KEEPS_LANE) << n; /* STG-65 */
#endif
    detach();
    REMOVE(holds[n], r);
    REMOVE(decided[n], r);
    ADD(applied[n], r);
    if
    :: n + 1 < LINKS -> REMOVE(waits[n + 1], r)
    :: else
    fi
}

/* STG-8, STG-63 */
inline fetch(is_found)
{
    applied[n] = applied[n] | is_found << r;
#ifdef FORGOTTEN_ABORTS
    drop(true)
#else
    drop(false)
#endif
}

/* ---- the path ---- */

#define IS_NEXT (COUNT(path[n]) < NEED && \
                 (r == COUNT(path[n]) || (N == 3 && n > 0 && r == 2 && path[n] != 0)))
#define HAS_PARENT (HAS(holds[PARENT], r) -> !IS_BROKEN(PARENT) : applied[PARENT] != 0)
#ifdef LACKS_PARENT
#define MAY_FOLLOW (HAS_PARENT || (n == 1 && HAS(rivals, r)))
#elif defined(DISKS) && !defined(FOLLOWS_SETTLED)
/* STG-65 */
#define MAY_FOLLOW (HAS_PARENT && (r != HOME || IS_UNDECIDED(PARENT) || HAS(accepted[PARENT], r)))
#else
#define MAY_FOLLOW HAS_PARENT
#endif

/* The replicas behind this one have accepted the link. Their answers or a hint (STG-17) say so. */
#define REST (path[n] & ~((2 << r) - 1))
#define REST_HAS_ACCEPTED (COUNT(path[n]) == NEED && (REST & ~accepted[n]) == 0)
#if defined(DISKS) && !defined(AHEAD_OF_PARENT)
#define MAY_RECORD \
    (!HAS(waits[n], r) || HAS(unflushed[PARENT] | recorded[PARENT] | decided[PARENT], r))
#else
#define MAY_RECORD true
#endif
#ifdef UNFLUSHED
#define REST_HAS_FLUSHED true
#else
#define REST_HAS_FLUSHED (unflushed[n] == 0)
#endif
#ifdef ANSWERS_EARLY
#define HOME_HAS_ACCEPTED true
#else
#define HOME_HAS_ACCEPTED HAS(accepted[n], HOME)
#endif

/* Nothing leaves the home before its flush, so that is part of this step. */
inline accept()
{
    ADD(accepted[n], r);
#ifdef DISKS
    if
    :: r == HOME -> ADD(recorded[n], r)
    :: else -> ADD(unflushed[n], r)
    fi
#endif
}

inline stage()
{
    ADD(path[n], r);
    ADD(holds[n], r);
    waits[n] = waits[n] | (n > 0 && HAS(holds[PARENT], r)) << r;
#ifdef WITNESS
    was_pipelined = was_pipelined || (n == LINKS - 1 && accepted[0] == 0);
#endif
#ifdef ACCEPTS_FIRST
    accept()
#else
    if
    :: r >= LAST -> accept()
    :: else
    fi
#endif
}

/* ---- a link at one replica ---- */

#ifdef OWN_VERDICT
#define PARENT_HAS_HAPPENED true
#else
#define PARENT_HAS_HAPPENED (!HAS(waits[n], r) && !IS_BROKEN(n))
#endif
#ifdef APPLIES_ALONE
#define IS_DURABLE true
#else
#define IS_DURABLE (COUNT(decided[n]) >= NEED)
#endif
#ifdef FETCHES_ONE
#define PEERS_FETCHED 1
#else
#define PEERS_FETCHED (NEED - 1)
#endif
#ifdef SNAPSHOT_OMITS
#define IS_REPEATED false
#else
#define IS_REPEATED (n + 1 < LINKS && HAS(waits[n + 1], r))
#endif
#define LEARNS_DONE (IS_UNDECIDED(n) && verdict[n] == DONE && PARENT_HAS_HAPPENED)
/* After the end, a true "nothing" looks like that of a barred name (ONCE-11). */
#define MAY_FETCH (IS_UNDECIDED(n) && (HAS_ENDED || verdict[n] == NOTHING || HAS(forgotten[n], r)))

proctype link(byte n; byte r)
{
end:
    do
    :: d_step { /* STG-60 */
           IS_NEXT && verdict[n] != REFUSED && !HAS(ready, r) && !has_changed &&
           (n == 0 -> !HAS(rivals, r) : MAY_FOLLOW);
           stage()
       }
    :: d_step { /* STG-52, STG-64 */
           IS_UNDECIDED(n) && !HAS(accepted[n], r) && REST_HAS_ACCEPTED && !IS_BROKEN(n) &&
           MAY_RECORD && !(r == HOME && HAS(doubted, n)) && !has_changed;
           accept()
       }
    :: d_step { /* STG-62: the answer of the path reaches the home. */
           r == HOME && IS_UNDECIDED(n) && REST_HAS_ACCEPTED && REST_HAS_FLUSHED &&
           HOME_HAS_ACCEPTED && PARENT_HAS_HAPPENED;
           apply()
       }
    :: d_step { applied[n] != 0 && !HAS(applied[n], r); apply() } /* A SPREAD, in any order. */
#ifdef DISKS
    :: d_step { /* A journal is written in order. */
           HAS(unflushed[n], r) && (n == 0 || !HAS(unflushed[PARENT], r));
           REMOVE(unflushed[n], r);
           ADD(recorded[n], r)
       }
    :: d_step { /* STG-64: a snapshot omits what was written ahead, unless it is a span (STG-45). */
           r == HOME && HAS(recorded[n], r) && !IS_REPEATED;
           REMOVE(recorded[n], r)
       }
    :: d_step { /* STG-13, STG-55 */
           LEARNS_DONE || (decided[n] != 0 && !HAS(decided[n] | applied[n], r));
           detach();
           ADD(decided[n], r)
       }
    :: d_step { HAS(decided[n], r) && IS_DURABLE; apply() }
#else
    :: d_step { LEARNS_DONE; apply() }
#endif
    :: d_step { IS_UNDECIDED(n) && (verdict[n] >= NOTHING || HAS(orphaned[n], r)); drop(true) }
    :: d_step { MAY_FETCH && applied[n] != 0; fetch(true) }
    :: d_step { MAY_FETCH && N - 1 - COUNT(applied[n]) >= PEERS_FETCHED; fetch(false) }
    od
}

/* Until the home accepts, it forms a majority without a plan with those off the path. Only its
 * promise is modelled, because further ones would only remove steps. The plan "nothing" may stay
 * at a minority, and be outbid by "done". */
proctype settlement(byte n)
{
end:
    do
    :: d_step {
           verdict[n] == 0 && path[n] != 0 && !HAS(accepted[n], HOME) && !HAS(doubted, n);
           ADD(doubted, n)
       }
    :: d_step { verdict[n] == 0 && HAS(doubted, n); verdict[n] = NOTHING }
    :: d_step { verdict[n] == 0 && accepted[n] != 0; verdict[n] = DONE }
    :: d_step { verdict[n] == 0 && path[n] != 0 && COUNT(path[n]) < NEED; verdict[n] = REFUSED }
    od
}

/* ---- a replica ---- */

/* STG-8: a stage closes as early as it may. */
#ifdef CLOSES_EARLY
#define SPREADERS(n) 0
#else
#define SPREADERS(n) (COUNT(applied[n]) < NEED -> path[n] & applied[n] : 0)
#endif
#define OPEN_AT(n) (holds[n] | SPREADERS(n))
#define OPEN (OPEN_AT(0) | OPEN_AT(1) | OPEN_AT(LINKS - 1))
#define WRITTEN_AT(n) (holds[n] | applied[n])
#define WRITTEN (WRITTEN_AT(0) | WRITTEN_AT(1) | WRITTEN_AT(LINKS - 1))
#define OTHERS (ALL & ~(1 << r))
#ifdef COPIES_OPEN
#define STOPS_COPY false
#else
#define STOPS_COPY ((OPEN & OTHERS) != 0)
#endif

proctype replica(byte r)
{
end:
    do
    :: d_step { !HAS(OPEN | ready, r) && !HAS_ENDED; ADD(ready, r) }
#ifdef CHANGE
    :: d_step { /* STG-10: its successor copies from the others, which ignore the former epoch. */
           !has_changed && !STOPS_COPY;
           has_changed = true;
           for (i : 0 .. LINKS - 1) {
               REMOVE(holds[i], r);
               REMOVE(waits[i], r);
               REMOVE(orphaned[i], r);
               REMOVE(forgotten[i], r);
               applied[i] = applied[i] & OTHERS | ((applied[i] & OTHERS) != 0) << r
           }
           skip
       }
#elif N == 3 && !defined(DISKS)
    :: d_step { rivals == 0 && (WRITTEN & OTHERS) == 0; rivals = OTHERS } /* STG-61 */
#endif
    od
}

/* ---- what is judged ---- */

/* Sets `seen` to the links that a client may rely on. */
inline judge_reads()
{
    seen = 0;
    for (i : 0 .. LINKS - 1) {
        seen = (applied[i] != 0 -> (2 << i) - 1 : seen)
    }
    for (i : 0 .. LINKS - 1) {
        assert(!HAS(seen, i) || (verdict[i] < NOTHING && rivals == 0));
        assert(!HAS(seen, i) || (COUNT(path[i]) == NEED && (path[i] & ~WRITTEN_AT(i)) == 0))
    }
    assert(!was_pipelined || !HAS(applied[LINKS - 1] & accepted[LINKS - 1], HOME))
}

#define IS_PREFIX(links) (((links) & ((links) + 1)) == 0)
#ifdef COPIES_CHILD_FIRST
#define MAY_BE_COPIED(links) true
#else
#define MAY_BE_COPIED(links) IS_PREFIX(links)
#endif
#ifdef RETURNS_ORPHAN
#define SKIPPED(links) (links)
#else
#define SKIPPED(links) ((links) | (links) << 1 | (links) << 2)
#endif

/* STG-14, STG-64. From the source that has failed, the others have only the links in `copied`.
 * `plans` is the set of links whose greatest plan is "nothing", or whose name has ended. What the
 * home has written ahead counts as decided. */
inline come_back()
{
    certain = 0;
    found = 0;
    for (i : 0 .. LINKS - 1) {
        j = sources | HAS(copied, i) << failed;
        certain = certain | ((j & (applied[i] | decided[i] | recorded[i] & 1 << HOME)) != 0) << i;
        found = found | ((j & recorded[i]) != 0) << i
    }
    for (plans : must_abort .. may_abort) {
        if
        :: (plans & must_abort) == must_abort && (plans & ~may_abort) == 0 ->
           kept = certain | found & ~SKIPPED(plans);
           assert((seen & ~kept) == 0 && (kept & aborted) == 0 && IS_PREFIX(kept))
        :: else
        fi
    }
}

/* It changes nothing, so that the search goes on as if the power had stayed. */
inline judge_returns()
{
    must_abort = 0;
    may_abort = (HAS_ENDED -> CHAIN : 0);
    aborted = 0;
    for (i : 0 .. LINKS - 1) {
        must_abort = must_abort | (verdict[i] == NOTHING) << i;
        may_abort = may_abort | (HAS(doubted, i) && (verdict[i] != DONE || HAS(freed, i))) << i;
        aborted = aborted | (verdict[i] >= NOTHING) << i
    }
    for (sources : 1 .. ALL) {
        if
        :: COUNT(sources) == NEED ->
           for (failed : 0 .. N - 1) {
               for (copied : 0 .. CHAIN) {
                   if
                   :: !HAS(sources, failed) && MAY_BE_COPIED(copied) -> come_back()
                   :: else
                   fi
               }
           }
        :: else
        fi
    }
}

init
{
    byte n, r;

    atomic {
        for (r : 0 .. N - 1) {
            run replica(r);
            for (n : 0 .. LINKS - 1) {
                run link(n, r)
            }
        }
        for (n : 0 .. LINKS - 1) {
            run settlement(n)
        }
    }
    do
    :: d_step {
           judge_reads();
#ifdef DISKS
           judge_returns();
#endif
           skip
       }
    od
}
