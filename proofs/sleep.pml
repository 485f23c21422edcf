// SPDX-License-Identifier: Apache-2.0
/*
 * The timers of one lease at three replicas, through sleeps and outages (EXP-12, EXP-13, DUR-34).
 * At any moment one host may have a wrong date, also at a boot. expiry.pml has the rest of expiry.
 *
 * To hold: a majority of timers has run out if, and only if, the time to live has passed.
 */
#define TTL 3
#define NOBODY 3
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define DATE(i) (now + (wrong == i -> error : 0))
#define DUE(i) (own[i] + skipped[i] >= TTL)

short now, error;
byte wrong = NOBODY;
short own[3], skipped[3]; /* A timer has run for their sum. */
short origin[3];          /* the date less `own` at which nothing is skipped */
bool is_stuck;            /* A journal has ended with a date in the past, so its host stays wrong. */

inline follow(i)
{
#if defined(WRONG_DATE_STAYS)
    skipped[i] = MAX(skipped[i], DATE(i) - own[i] - origin[i])
#elif defined(SLEEP_UNCOUNTED)
    skip
#else
    skipped[i] = MAX(0, DATE(i) - own[i] - origin[i])
#endif
}

/* The journal has the timer, its lead and the date from before an outage of one unit. */
inline reload(i)
{
#ifdef LEAD_FORGOTTEN
    own[i] = own[i] + skipped[i];
    skipped[i] = 0;
#endif
#ifdef DOWNTIME_UNCOUNTED
    origin[i] = DATE(i) + 1 - own[i] - skipped[i]
#else
    origin[i] = DATE(i) - own[i] - skipped[i]
#endif
}

inline poll()
{
    follow(0); follow(1); follow(2);
    expired = DUE(0) + DUE(1) + DUE(2) >= 2;
    owed = now < TTL;
    forbidden = !owed;
    assert(!(expired && owed));
    assert(expired || !forbidden)
}

active proctype world()
{
    bool expired, owed, forbidden;
end:
    do
    :: atomic { now <= TTL -> now++; own[0]++; own[1]++; own[2]++; poll() }
    :: atomic { now <= TTL -> now++; poll() } /* a sleep */
    :: atomic {
           now <= TTL -> reload(0); reload(1); reload(2); now++;
           is_stuck = is_stuck || error < 0;
           if
           :: poll()
           :: wrong != NOBODY -> error = TTL; poll()
           fi
       }
    :: atomic { wrong != NOBODY -> if :: error = TTL :: error = -TTL :: error = 0 fi; poll() }
    :: atomic { error == 0 && !is_stuck -> if :: wrong = 0 :: wrong = 1 :: wrong = 2 fi }
    od
}
