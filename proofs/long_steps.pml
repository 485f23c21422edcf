/*
 * GW-36: a long step reads some keys, has those reads validated, and is evaluated afterwards. The
 * evaluation may read a further key or write one. A writer changes any keys at any time. If the
 * step is answered, all that it has read must have been the state at one instant of its own, and a
 * write must have been made at that instant. Transactions themselves are atomic here (txn.pml).
 *
 * Broken on purpose:
 *   NO_VALIDATION  the reads count as a snapshot without being validated
 *   READS_MORE     the evaluation may read a further key
 *   WRITES         the evaluation may write
 *   WITNESS        fails if a step is answered although one of its keys has changed since
 */

#define KEYS 3
#define VERSIONS 3

byte version[KEYS];
bool has_begun;
/* For each state since the step began: its versions, as the digits of a number. */
bool has_been[VERSIONS * VERSIONS * VERSIONS];
#define STATE(x, y, z) (VERSIONS * VERSIONS * (x) + VERSIONS * (y) + (z))
#define NOW STATE(version[0], version[1], version[2])

active proctype writer()
{
    byte k;

end:
    do
    :: atomic { if :: k = 0 :: k = 1 :: k = 2 fi;
           if
           :: version[k] < VERSIONS - 1 -> version[k]++; has_been[NOW] = has_begun
           :: else
           fi
       }
    od
}

active proctype step()
{
    byte got[KEYS], z;
    bool reads_more, writes, is_consistent;

    atomic { has_begun = true; has_been[NOW] = true }
    got[0] = version[0];
    got[1] = version[1];
#ifndef NO_VALIDATION
    if
    :: got[0] == version[0] && got[1] == version[1]
    :: else -> goto refused
    fi;
#endif
    if
    :: reads_more = true; got[2] = version[2]
    :: writes = true
    :: skip
    fi;
#ifndef READS_MORE
    if :: reads_more -> goto refused :: else fi;
#endif
#ifndef WRITES
    if :: writes -> goto refused :: else fi;
#endif
    atomic {
        for (z : 0 .. VERSIONS - 1) {
            is_consistent = is_consistent ||
                (has_been[STATE(got[0], got[1], z)] && (!reads_more || z == got[2]))
        }
        assert(is_consistent);
        assert(!writes || (got[0] == version[0] && got[1] == version[1]));
#ifdef WITNESS
        assert(got[0] == version[0]);
#endif
    }
refused:
    skip
}
