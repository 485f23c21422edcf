/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Expelling the replicas of a release that was shut out (ROS-5), in one group of five voters. Any
 * set of them runs that release, and any minority has stopped or lost keys before the policy
 * changes. Afterwards the hosts of the old release may restart it, which the policy refuses.
 *
 * Checked: whenever the CAS has expelled somebody, a majority of the voters holds all data.
 *
 * Broken rules: COUNTS_UNFIT, COUNTS_SILENT, COUNTS_DAMAGED. WITNESS fails if anybody is expelled.
 */
#define N 5
#define COUNT(s) (((s) & 1) + ((s) >> 1 & 1) + ((s) >> 2 & 1) + ((s) >> 3 & 1) + ((s) >> 4 & 1))
#define ALL 31

byte unfit, stopped, damaged, expelled;
byte heard; /* those that have reported since the policy changed */

#if defined(COUNTS_UNFIT)
#define SOUND (heard & ~damaged)
#elif defined(COUNTS_SILENT)
#define SOUND (ALL & ~unfit & ~damaged)
#elif defined(COUNTS_DAMAGED)
#define SOUND (heard & ~unfit)
#else
#define SOUND (heard & ~unfit & ~damaged)
#endif

init {
    byte i;

    atomic {
        for (i : 0 .. N - 1) {
            if
            :: unfit = unfit | 1 << i
            :: skip
            fi;
            if
            :: COUNT(stopped | damaged) < N / 2 -> stopped = stopped | 1 << i
            :: COUNT(stopped | damaged) < N / 2 -> damaged = damaged | 1 << i
            :: skip
            fi
        }
    }
end:
    do
    :: atomic {
        select(i : 0 .. N - 1);
        if
        :: heard = heard | (1 << i & ~stopped & ~expelled)
        :: stopped = stopped | (1 << i & unfit)
        :: 2 * COUNT(SOUND) > N -> expelled = expelled | (1 << i & unfit)
        fi;
        i = 0;
        assert(expelled == 0 || 2 * COUNT(ALL & ~stopped & ~damaged & ~expelled) > N);
#ifdef WITNESS
        assert(expelled == 0)
#endif
    }
    od
}
