/*
 * ATR-1, ATR-2: the home lists its versions of two keys, its partner checks them, and the home
 * checks them again. Writes reach the three replicas in any order, by plain copies or by staged
 * commits. What the read returns must have been the state of the majority at some instant of its
 * own. A version belongs to that state once two replicas store it or hold its key for it.
 *
 * Broken on purpose:
 *   NO_LIST         the partner's versions are compared only with the home's later ones
 *   NO_RECHECK      the home answers with what it has listed
 *   UNCHECKED       the partner confirms anything
 *   HOME_PASSES     the home's second check ignores holds
 *   PARTNER_PASSES  the partner's check ignores holds
 *   WITNESS         fails if a read can return a version that was written while it ran
 */

#define VERSIONS 2
#define HOME 0
#define PARTNER 1

/* Replica r has key k at 2 * r + k. `staged` is above `stored` while a commit holds the key. */
byte stored[6], staged[6];
byte major[2];
bool is_reading;
short states; /* that there have been since the read began */

#define STATE (1 << (VERSIONS * major[0] + major[1]))
#define MIN(a, b) (a < b -> a : b)
#define MAX(a, b) (a > b -> a : b)
#define MEDIAN(a, b, c) MAX(MIN(a, b), MIN(MAX(a, b), c))
#define IS_HELD(at) (staged[at] > stored[at])

active proctype writers()
{
    byte at;

end:
    do
    :: atomic {
           select (at : 0 .. 5);
           if
           :: staged[at] < VERSIONS - 1 -> staged[at]++
           :: staged[at] < VERSIONS - 1 -> staged[at]++; stored[at] = staged[at]
           :: IS_HELD(at) -> stored[at] = staged[at]
           :: skip
           fi;
           at = at % 2;
           major[at] = MEDIAN(staged[at], staged[at + 2], staged[at + 4]);
           states = (is_reading -> states | STATE : 0);
           at = 0
       }
    od
}

#define HAS(r, k) (stored[2 * r + k] == got[k])
#define PASSES(r, k) (HAS(r, k) && !IS_HELD(2 * r + k))

active proctype reader()
{
    byte got[2], first;

    d_step { is_reading = true; states = STATE; first = major[0] }
#ifdef NO_LIST
    d_step { got[0] = stored[2 * PARTNER]; got[1] = stored[2 * PARTNER + 1] }
#else
    /* This phase may pass holds. */
    d_step { got[0] = stored[2 * HOME]; got[1] = stored[2 * HOME + 1] }
#endif
end_partner:
#if defined(UNCHECKED)
    skip;
#elif defined(PARTNER_PASSES)
    HAS(PARTNER, 0) && HAS(PARTNER, 1);
#else
    PASSES(PARTNER, 0) && PASSES(PARTNER, 1);
#endif
end_home:
    atomic {
#if defined(NO_RECHECK)
        skip;
#elif defined(HOME_PASSES)
        HAS(HOME, 0) && HAS(HOME, 1);
#else
        PASSES(HOME, 0) && PASSES(HOME, 1);
#endif
#ifdef WITNESS
        assert(got[0] == first);
#endif
        assert((states >> (VERSIONS * got[0] + got[1])) & 1)
    }
}
