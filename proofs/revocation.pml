/*
 * ACL-16 to ACL-18: one revocation, a healthy gateway, and a host that cuts its own gateway and
 * replica off from the CAS. That host may also stall the stream between its replica and the honest
 * one, and stop its clocks. The CAS may fail and return at any time. An operation needs both
 * replicas, or the honest one and a third that behaves like it.
 *
 * Within BOUND ticks without an outage, the old gateway must have lost the data. The healthy one,
 * which polls at every POLL ticks, must never be refused.
 *
 * Broken on purpose:
 *   NO_DEADLINE    a member need not confirm the floor
 *   AFTER_HELLO    a new stream has sessions before it carries the floor
 *   COUNTS_OUTAGE  the grace period goes on while the CAS is down
 *   WITNESS        fails if the old gateway ever loses the data
 */

#define POLL 2
#define GRACE 3
#define CONFIRM 2
#define BOUND (GRACE + CONFIRM)

bool cas_up = true, peered = true;
bool healthy_has_list, honest_has_floor, cut_has_floor, confirmed;
byte grace, served, since_poll, waited;

#define OLD_REACHES_DATA (!honest_has_floor || (peered && !cut_has_floor))
#define COUNT(n, most) n = (n < most -> n + 1 : n)

inline tick()
{
    COUNT(since_poll, POLL);
    if
    :: since_poll == POLL -> since_poll = 0; healthy_has_list = healthy_has_list || cas_up
    :: else
    fi;
#ifndef NO_DEADLINE
    if
    :: honest_has_floor && peered && !confirmed -> COUNT(waited, CONFIRM); peered = waited < CONFIRM
    :: else
    fi;
#endif
    if
    :: cas_up ->
        COUNT(grace, GRACE);
        COUNT(served, BOUND);
        honest_has_floor = honest_has_floor || grace == GRACE
    :: else ->
        served = 0;
#ifdef COUNTS_OUTAGE
        COUNT(grace, GRACE)
#else
        grace = 0
#endif
    fi
}

active proctype world()
{
end:
    do
    :: d_step { tick() }
    :: cas_up = !cas_up
    :: d_step { peered && honest_has_floor -> cut_has_floor = true }
    :: d_step { peered && cut_has_floor -> confirmed = true }
    :: d_step { /* The host has the replicas connect anew. */
            peered = true;
            confirmed = false;
            waited = 0;
#ifndef AFTER_HELLO
            cut_has_floor = honest_has_floor
#endif
        }
    :: assert(!honest_has_floor || healthy_has_list)
    :: assert(served < BOUND || !OLD_REACHES_DATA)
#ifdef WITNESS
    :: assert(OLD_REACHES_DATA)
#endif
    od
}
