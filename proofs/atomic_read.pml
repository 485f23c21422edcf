/*
 * ATR-1, ATR-2: the home lists its versions of two keys, its partner checks them, and the home
 * checks them again. Writes reach the replicas in any order, by plain copies or by staged
 * commits. What the read returns must have been the state of the majority at some instant of its
 * own. A version belongs to that state once a majority stores it or holds its key for it.
 *
 * With FIVE (ATR-7) there are five replicas, and a middle one compares before and after the partner.
 *
 * Broken on purpose:
 *   MIDDLE_ONCE     the middle compares only before the partner
 *   MIDDLE_LATE     the middle compares only after the partner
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
#define MIDDLE 2
#if defined(FIVE) || defined(MIDDLE_ONCE) || defined(MIDDLE_LATE)
#define N 5
#else
#define N 3
#endif

/* Replica r has key k at 2 * r + k. `staged` is above `stored` while a commit holds the key. */
byte stored[2 * N], staged[2 * N];
byte major[2];
bool is_reading;
short states; /* that there have been since the read began */

#define STATE (1 << (VERSIONS * major[0] + major[1]))
/* There are two versions, so the sum counts the replicas that have the later one. */
#if N == 5
#define SUM(k) (staged[k] + staged[k + 2] + staged[k + 4] + staged[k + 6] + staged[k + 8])
#else
#define SUM(k) (staged[k] + staged[k + 2] + staged[k + 4])
#endif
#define IS_HELD(at) (staged[at] > stored[at])

active proctype writers()
{
    byte at;

end:
    do
    :: atomic {
           select (at : 0 .. 2 * N - 1);
           if
           :: staged[at] < VERSIONS - 1 && at < 6 -> staged[at]++ /* Only the path's holds matter. */
           :: staged[at] < VERSIONS - 1 -> staged[at]++; stored[at] = staged[at]
           :: IS_HELD(at) -> stored[at] = staged[at]
           :: skip
           fi;
           at = at % 2;
           major[at] = (SUM(at) > N / 2);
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
#if N == 5 && !defined(MIDDLE_LATE)
end_middle:
    PASSES(MIDDLE, 0) && PASSES(MIDDLE, 1);
#endif
end_partner:
#if defined(UNCHECKED)
    skip;
#elif defined(PARTNER_PASSES)
    HAS(PARTNER, 0) && HAS(PARTNER, 1);
#else
    PASSES(PARTNER, 0) && PASSES(PARTNER, 1);
#endif
#if N == 5 && !defined(MIDDLE_ONCE)
end_middle_again:
    PASSES(MIDDLE, 0) && PASSES(MIDDLE, 1);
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
