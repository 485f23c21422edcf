/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The general form of the staged commit, as ADR 200 specifies it: a chain of links that travels along
 * a path of a majority of the replicas. The product implements the case of one link.
 * Each step of a replica stands for all its shards, which span.pml justifies.
 *
 * Replica 0 is the home, and the path is 0 to NEED - 1. Link n writes the value n to one key. A
 * message that was sent may arrive at any time or never, so a crash needs no step of its own. Beside
 * the chain there are readers and a settlement. These configurations must hold:
 *   AS_SPECIFIED    three replicas and two links, whose name ends
 *   DISKS           the power fails once, and any majority of the disks returns
 *   CHANGE          the home is replaced by a new member
 *   FIVE            five replicas and two links; FIVE_END and FIVE_DISKS have one link
 *
 * Judged: no read, verdict, return from disks or copy loses a link that was answered or read, and no
 * link is applied beyond the verdict.
 *
 * Broken on purpose:
 *   ACCEPTS_FIRST   a replica accepts a link before the rest of the path has checked it
 *   ANSWERS_EARLY   the home answers before it has accepted the link itself
 *   CLOSES_EARLY    a stage closes before a majority has applied it
 *   FETCHES_ONE     after the end of the name, a stage fetches from only one peer
 *   UNFLUSHED       an acceptance travels back before it is flushed
 *   APPLIES_ALONE   a settled link is applied before a majority has it on disk
 *   COPIES_OPEN     a new member copies from a replica with an open stage
 *   WITNESS         fails if the last link can leave before the first is decided, and be answered
 */
#if defined(FIVE) || defined(FIVE_DISKS) || defined(FIVE_END) || defined(FETCHES_ONE)
#define N 5
#else
#define N 3
#endif
#if defined(FIVE_DISKS) || defined(FIVE_END) || defined(FETCHES_ONE)
#define LINKS 1
#else
#define LINKS 2
#endif
#if defined(FIVE_DISKS) || defined(UNFLUSHED) || defined(APPLIES_ALONE)
#define DISKS
#endif
#if defined(AS_SPECIFIED) || defined(FIVE_END) || defined(CLOSES_EARLY) || defined(FETCHES_ONE)
#define END
#endif
#ifdef COPIES_OPEN
#define CHANGE
#endif
#define NEED (N / 2 + 1)
#define LAST (NEED - 1)
#define NONE 255

#define HAS(set, r) (((set) >> (r)) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3) + HAS(set, 4))
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* Each of these is the number of the last link. */
byte staged[N], accepted[N], applied[N];
byte on_disk[N];    /* the results that it has flushed, whether it has applied them or not */
byte passed[NEED];  /* the acceptances that it has sent towards the home */
byte seen;          /* by any client */
byte proposal = NONE, verdict = NONE; /* of the settlement */

/* Sets of replicas. */
byte promised, takers, closed, ready;
bool is_over, has_changed, was_pipelined;

hidden byte set, i, best, holders;

#define HOLDS(r) (staged[r] > applied[r] && !HAS(closed, r))
#define IS_OPEN(r) (staged[r] > 0 && !HAS(closed, r))
#define IS_ACTIVE(r) (!HAS(promised | ready | closed, r))
#define HAS_ENDED (COUNT(ready) >= NEED)
#define AT_LEAST(links, n) \
    ((links[0] >= (n)) + (links[1] >= (n)) + (links[2] >= (n)) + \
     (N > 3 && links[N - 2] >= (n)) + (N > 3 && links[N - 1] >= (n)))

inline observe(n)
{
    assert(n >= seen && (verdict == NONE || n <= verdict));
    seen = n
}

inline apply(r, n)
{
    applied[r] = MAX(applied[r], n);
    on_disk[r] = MAX(on_disk[r], n)
}

/* Sets `best` to the greatest of these links in `set`, and `holders` to those that hold the key. */
#define survey(links) \
    best = 0; \
    holders = 0; \
    for (i : 0 .. N - 1) { \
        best = (HAS(set, i) -> MAX(best, links[i]) : best); \
        holders = holders | (HAS(set, i) && HOLDS(i)) << i \
    } \
    skip

/* ---- the path ---- */

#ifdef UNFLUSHED
#define FLUSHED(r) accepted[r]
#else
#define FLUSHED(r) on_disk[r]
#endif
#ifdef ACCEPTS_FIRST
#define CHECKED(r) staged[r]
#else
#define CHECKED(r) (r == LAST -> staged[r] : passed[(r + 1) % NEED])
#endif
#ifdef ANSWERS_EARLY
#define DECIDED passed[1]
#else
#define DECIDED passed[0]
#endif

inline accept(r)
{
    accepted[r]++;
#ifndef DISKS
    on_disk[r] = MAX(on_disk[r], accepted[r]);
    passed[r] = accepted[r]
#endif
}

proctype member_of_path(byte r)
{
end:
    do
    :: d_step {
           !is_over && IS_ACTIVE(r) && staged[r] < (r == 0 -> LINKS : staged[(r + NEED - 1) % NEED]);
           staged[r]++;
#ifdef WITNESS
           was_pipelined = was_pipelined || (staged[0] == LINKS && accepted[LAST] == 0)
#endif
       }
    :: d_step { !is_over && IS_ACTIVE(r) && accepted[r] < CHECKED(r); accept(r) }
#ifdef DISKS
    :: d_step { !is_over && on_disk[r] < accepted[r]; on_disk[r] = accepted[r] }
    :: d_step {
           !is_over && passed[r] < accepted[r] && passed[r] < FLUSHED(r);
           passed[r]++
       }
#endif
    :: d_step {
           !is_over && r == 0 && !HAS(closed, 0) && applied[0] < DECIDED;
           apply(0, DECIDED);
           assert(verdict == NONE || applied[0] <= verdict);
           seen = MAX(seen, applied[0]);
           assert(!was_pipelined || seen < LINKS)
       }
    od
}

/* ---- every replica ---- */

#ifdef APPLIES_ALONE
#define IS_DURABLE(n) true
#else
#define IS_DURABLE(n) (AT_LEAST(on_disk, n) >= NEED)
#endif
#ifdef CLOSES_EARLY
#define IS_SPREAD(n) true
#else
#define IS_SPREAD(n) (AT_LEAST(applied, n) >= NEED)
#endif
#define KNOWS_VERDICT (verdict != NONE && !HAS_ENDED)
/* The chain is over after its last link, or with a verdict. */
#define OUTCOME (KNOWS_VERDICT -> verdict : LINKS)

/* From now on it tells an inquiry that these links are done. */
inline finish(r)
{
    apply(r, verdict);
    seen = MAX(seen, verdict)
}

proctype replica(byte r)
{
end:
    do
    :: d_step { /* A replica that has applied links, or knows the verdict, spreads them. */
           !is_over && !HAS(closed, r) && AT_LEAST(applied, applied[r] + 1) > 0;
           apply(r, applied[r] + 1)
       }
#ifdef DISKS
    :: d_step { !is_over && KNOWS_VERDICT && on_disk[r] < verdict; on_disk[r] = verdict }
    :: d_step { !is_over && KNOWS_VERDICT && applied[r] < verdict && IS_DURABLE(verdict); finish(r) }
#else
    :: d_step { !is_over && KNOWS_VERDICT && HOLDS(r) && applied[r] < verdict; finish(r) }
#endif
    :: d_step {
           !is_over && IS_OPEN(r) && applied[r] == OUTCOME && IS_SPREAD(applied[r]);
           closed = closed | 1 << r
       }
    :: d_step { /* The settlement's proposal is accepted as in Paxos. */
           !is_over && proposal != NONE && !HAS(takers | ready, r);
           promised = promised | 1 << r;
           takers = takers | 1 << r;
           if
           :: COUNT(takers) >= NEED -> verdict = proposal; assert(seen <= verdict)
           :: else
           fi
       }
#ifdef END
    :: d_step { !is_over && !IS_OPEN(r) && !HAS(ready, r); ready = ready | 1 << r }
#endif
    od
}

/* ---- what a set of replicas takes part in ---- */

#ifdef FETCHES_ONE
#define FETCHED 2
#else
#define FETCHED NEED
#endif
#ifdef COPIES_OPEN
#define STOPS_COPY(r) false
#else
#define STOPS_COPY(r) (HAS(members, r) && IS_OPEN(r))
#endif

inline settle()
{
    promised = promised | members;
    survey(accepted);
    /* A plan is safe because a majority holds its keys. */
    assert(best == 0 || AT_LEAST(staged, best) >= NEED || has_changed);
    proposal = best
}

inline read()
{
    survey(applied);
    if
    :: holders == 0 ->
       observe(best);
       for (i : 0 .. N - 1) {
           applied[i] = (HAS(members, i) -> best : applied[i]);
           on_disk[i] = MAX(on_disk[i], applied[i])
       }
    :: else
    fi
}

/* The home is replaced by a member that copies from this majority. Those ignore the former epoch. */
inline replace_home()
{
    survey(applied);
    has_changed = true;
    promised = promised | members | 1;
    applied[0] = best;
    on_disk[0] = best;
    staged[0] = 0;
    closed = closed & ~1;
    survey(accepted);
    accepted[0] = best;
    passed[0] = 0;
    passed[1] = 0
}

proctype majority(byte members)
{
end:
    do
    :: d_step { !is_over && proposal == NONE && (members & ready) == 0; set = members; settle() }
    :: d_step { !is_over; set = members; read() }
#ifdef DISKS
    :: d_step { /* The power fails, and these disks return. They apply all that any has accepted. */
           !is_over;
           set = members;
           survey(on_disk);
           assert(best >= seen);
           is_over = true
       }
#endif
#ifdef CHANGE
    :: d_step {
           !is_over && !has_changed && !HAS(members, 0) && proposal == NONE &&
           !(STOPS_COPY(1) || STOPS_COPY(2));
           set = members;
           replace_home()
       }
#endif
    od
}

/* The verdict is forgotten, so a replica of the path fetches the key from the others in this set. */
proctype fetch(byte members; byte r)
{
end:
    d_step {
        !is_over && HAS_ENDED && IS_OPEN(r);
        set = members;
        survey(applied);
        apply(r, best);
        assert(applied[r] >= seen);
        closed = closed | 1 << r
    }
}

init
{
    byte r, members;

    atomic {
        for (r : 0 .. N - 1) {
            run replica(r);
            if
            :: r < NEED -> run member_of_path(r)
            :: else
            fi
        }
        for (members : 1 .. (1 << N) - 1) {
            if
            :: COUNT(members) == NEED -> run majority(members)
            :: else
            fi;
#ifdef END
            if
            :: COUNT(members) == FETCHED && HAS(members, LAST) -> run fetch(members, LAST)
            :: else
            fi
#endif
        }
    }
}
