// SPDX-License-Identifier: Apache-2.0
/*
 * Recovery of the CAS: docs/internals/protocol/quorum.md, QRM-23 and QRM-24. The former CAS (line 0) still
 * runs, and LINES - 1 recoveries begin from the first state at any time. Every configuration that
 * was signed may reach every node. A report is counted when it is sent, which is the worst case.
 *
 * To hold: no two configurations have one epoch, and no two have a majority at the same time.
 */
#ifndef LINES
#define LINES 2
#endif
#ifndef LAST
#define LAST 3 /* of the nodes */
#endif
#ifndef CONFIGS
#define CONFIGS 3
#endif
#define HAS(set, k) (((set) >> (k)) & 1)
#define COUNT(s) (HAS(s, 0) + HAS(s, 1) + HAS(s, 2) + HAS(s, 3))
#define MAJORITY(set, c) (2 * COUNT((set) & voters[c]) > COUNT(voters[c]))
#define UNDER(c) ((at[0] == c) | (at[1] == c) << 1 | (at[2] == c) << 2 | (at[3] == c) << 3)

#ifdef NO_JUMP
#define JUMP(line) 1
#else
#define JUMP(line) (8 * line - epoch[now[line]])
#endif
#ifdef NO_FENCE
#define HEARS(line, n) true
#else
#define HEARS(line, n) (pledge[n] <= line)
#endif
#ifdef ONE_WITNESS
#define ENOUGH(set, c) (set != 0)
#else
#define ENOUGH(set, c) MAJORITY(set, c)
#endif

byte made, epoch[CONFIGS + 1], voters[CONFIGS + 1];
byte at[4], pledge[4];                        /* of nodes */
byte now[LINES], next[LINES], heard[LINES];   /* of each line's CAS; next 0: none is pending */
bool serves[LINES];
hidden byte i, alive;

inline sign(line, step, who) {
    for (i : 0 .. made) { assert(epoch[i] != epoch[now[line]] + step) }
    made++;
    epoch[made] = epoch[now[line]] + step;
    voters[made] = who;
    next[line] = made;
    heard[line] = 0
}

inline install(n, c) {
    at[n] = c;
    alive = 0;
    for (i : 0 .. made) { alive = alive + MAJORITY(UNDER(i), i) }
    assert(alive <= 1)
}

inline report(line, n) {
    heard[line] = heard[line] | 1 << n;
    if
    :: MAJORITY(heard[line], now[line]) ->
#ifdef WITNESS
        assert(line == 0 || now[line] == 0);
#endif
        now[line] = next[line]; next[line] = 0; heard[line] = 0
    :: else
    fi
}

inline testify(line, n) {
    pledge[n] = line;
    heard[line] = heard[line] | 1 << n;
#ifndef OLD_CONFIGURATION
    now[line] = (epoch[at[n]] > epoch[now[line]] -> at[n] : now[line])
#endif
}

init {
    byte n, k;

    d_step { epoch[0] = 1; voters[0] = 7; serves[0] = true }
    do
    :: atomic {
        select(n : 0 .. LAST);
        select(k : 0 .. CONFIGS);
        if
        :: d_step { k <= made && epoch[k] > epoch[at[n]] -> install(n, k) }
        :: d_step { k < LINES && serves[k] && next[k] == 0 && made < CONFIGS && n + 1 >= LAST ->
                    sign(k, 1, voters[now[k]] ^ 1 << n) }
        :: d_step { k < LINES && next[k] != 0 && at[n] == next[k] && HEARS(k, n) &&
                    HAS(voters[now[k]], n) -> report(k, n) }
        :: d_step { k < LINES && !serves[k] && pledge[n] < k -> testify(k, n) }
        :: d_step { k < LINES && !serves[k] && made < CONFIGS && ENOUGH(heard[k], now[k]) &&
                    epoch[now[k]] < 8 * k ->
                    serves[k] = true; sign(k, JUMP(k), voters[now[k]]) }
        :: else
        fi;
        n = 0; k = 0
    }
    od
}
