// SPDX-License-Identifier: Apache-2.0
/*
 * Three seats of the CAS: docs/internals/protocol/quorum.md, QRM-2 to QRM-6. The hosts of seats 0 and 1 keep
 * their disks, and that of seat 1 restarts its process. The host of seat 2 runs a second process
 * from any state that there ever was, beside the first. Nobody has a clock.
 *
 * With DURABLE (QRM-15, QRM-16) two seats are a quorum by any process, and there is no second
 * process. The power fails once, and seat 2 returns with any state that there ever was. Until then
 * all three are in reach, so that elections and answers wait for all. Afterwards any two go on,
 * and the third takes part at any time or never. With OUT_OF_REACH two suffice before the cut too,
 * which is safe only with HONEST_DISKS: that is the bound which the threat model states.
 *
 * To hold: of any two states that were acknowledged, one comes from the other.
 */
#ifndef COMMITS
#define COMMITS 4
#endif
#define TERMS 3
#define NOBODY 7
#define SEAT(p) (p == 3 -> 2 : p)
#define HAS(set, k) (((set) >> (k)) & 1)

/* States, numbered in the order of their making. */
byte made, term[COMMITS + 1], past[COMMITS + 1], voter[3 * (COMMITS + 1)];
/* Processes. Names are 0 to 3, and 4 for the restarted process of seat 1. */
byte name[4], holds[4], promised[4], acks[4];
bool leads[4], cloned;
byte acknowledged; /* the longest past that was */
hidden byte i, names, good, scratch;

#define SEATS(n) (HAS(n, 0) + (HAS(n, 1) | HAS(n, 4)) + (HAS(n, 2) | HAS(n, 3)))
#define VOTES(s, n) (HAS(n, voter[3 * s]) + HAS(n, voter[3 * s + 1]) + HAS(n, voter[3 * s + 2]))
#if defined(DURABLE) && !defined(OUT_OF_REACH)
#define QUORUM(s, n) (SEATS(n) >= (cloned -> 2 : 3))
#elif defined(DISKS_VOTE) || defined(DURABLE)
#define QUORUM(s, n) (SEATS(n) >= 2)
#else
#define QUORUM(s, n) (VOTES(s, n) >= 2 || SEATS(n) == 3)
#endif
#ifdef NO_WAIT
#define CONFIRMED(p) true
#else
#define CONFIRMED(p) QUORUM(holds[p], acks[p])
#endif
#define NEWER(a, b) (term[a] > term[b] || (term[a] == term[b] && a > b))
#ifdef DURABLE
#define RUNS(p) (p < 2 || (p == 3) == cloned)
#else
#define RUNS(p) (p < 3 || cloned)
#endif

inline commit(p) {
    made++;
    term[made] = promised[p];
    past[made] = past[holds[p]] | 1 << made;
    for (i : 0 .. 2) { voter[3 * made + i] = voter[3 * holds[p] + i] }
    holds[p] = made;
    acks[p] = 1 << name[p]
}

/* Those of `asked` that may do so promise the next term. */
inline campaign(p, asked) {
    scratch = promised[p] + 1;
    names = 0;
    for (i : 0 .. 3) {
        good = (i == p || HAS(asked, i)) && RUNS(i) && promised[i] < scratch;
        if
        :: good && !NEWER(holds[i], holds[p]) ->
            promised[i] = scratch; leads[i] = false; acks[i] = 0; names = names | 1 << name[i]
        :: else
        fi
    }
    if
    :: QUORUM(holds[p], names) -> leads[p] = true; commit(p)
    :: else
    fi
}

inline push(p, q) {
    promised[q] = promised[p]; leads[q] = false; acks[q] = 0;
    holds[q] = holds[p];
    acks[p] = acks[p] | 1 << name[q];
    if
    :: QUORUM(holds[p], acks[p]) ->
        scratch = past[holds[p]] | acknowledged;
        assert(scratch == acknowledged || scratch == past[holds[p]]);
        acknowledged = scratch;
#if defined(WITNESS) && defined(DURABLE)
        assert(!cloned || SEATS(acks[p]) == 3)
#elif defined(WITNESS)
        assert(voter[3 * holds[p] + 1] != 4 || voter[3 * holds[p] + 2] != 3)
#endif
    :: else
    fi
}

/* QRM-5: votes are taken or given, never both in one commit. */
inline change(p, q) {
    commit(p);
#ifdef SWAP_AT_ONCE
    voter[3 * made + SEAT(q)] = name[q]
#else
    voter[3 * made + SEAT(q)] = (voter[3 * made + SEAT(q)] == NOBODY -> name[q] : NOBODY)
#endif
}

inline copy_disk(s) {
    cloned = true; holds[3] = s; promised[3] = term[s];
#ifdef HONEST_DISKS
    holds[3] = holds[2]; promised[3] = promised[2];
#endif
#ifdef DURABLE
    for (i : 0 .. 3) { leads[i] = false; acks[i] = 0 }
    name[1] = 4; holds[2] = 0; promised[2] = 0
#endif
}

init {
    byte p, q;

    d_step {
        for (i : 0 .. 3) { name[i] = i; promised[i] = 1 }
        voter[1] = 1; voter[2] = 2; term[0] = 1; past[0] = 1; leads[0] = true; acks[0] = 7
    }
    do
    :: atomic {
        select(p : 0 .. 3);
        select(q : 0 .. 3);
        if
        :: d_step { RUNS(p) && p != q && made < COMMITS && promised[p] < TERMS ->
                    campaign(p, 1 << q) }
        :: d_step { RUNS(p) && p != q && made < COMMITS && promised[p] < TERMS ->
                    campaign(p, 15 - (1 << q)) }
        :: d_step { leads[p] && p != q && RUNS(q) && promised[q] <= promised[p] -> push(p, q) }
        :: d_step { leads[p] && p == q && made < COMMITS -> commit(p) }
        :: d_step { leads[p] && made < COMMITS && CONFIRMED(p) && RUNS(q) &&
                    voter[3 * holds[p] + SEAT(q)] != name[q] -> change(p, q) }
        :: d_step { p + q == 0 && name[1] == 1 -> name[1] = 4; leads[1] = false; acks[1] = 0 }
        :: d_step { p == 0 && !cloned && q <= made -> copy_disk(q) }
        :: else
        fi;
        p = 0; q = 0
    }
    od
}
