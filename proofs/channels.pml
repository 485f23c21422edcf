/*
 * Terms of channels (PUB-1, PUB-2) on three replicas. A listener subscribes in some term; later a
 * publisher, which may know only an old term, publishes. Once that is answered, the listener has the
 * message, or a majority has a newer term than its own, which its next heartbeat then finds.
 * Each request reaches any replicas in any order. A term's broker is the term modulo 3.
 *
 * Broken on purpose:
 *   NO_QUORUM     the broker's answer is enough
 *   DOUBT_STAYS   a message in doubt counts as published without a new term
 *   NO_PROBE      the new term follows the client's own, and a higher one that it meets will do
 *   WITNESS       fails if a message can arrive
 */

#define MAJORITY(m) (m == 3 || m >= 5)

byte term[3], listens_in[3];
byte subscribed;
bool has_message;

inline visit(i, t, agreed)
{
    if
    :: t > term[i] -> term[i] = t; listens_in[i] = 0
    :: else
    fi;
    if
    :: t == term[i] -> agreed = agreed | 1 << i
    :: else
    fi
}

inline choose(i)
{
    if :: i = 0 :: i = 1 :: i = 2 fi
}

active proctype listener()
{
    byte t, i, agreed;

    if :: t = 1 :: t = 2 :: t = 3 fi;
end:
    do
    :: atomic { choose(i); visit(i, t, agreed);
           if
           :: i == t % 3 && term[i] == t -> listens_in[i] = t
           :: else
           fi;
           i = 0
       }
    :: MAJORITY(agreed) && (agreed >> t % 3 & 1) -> subscribed = t; break
    od
}

active proctype publisher()
{
    byte t, i, agreed, asked, highest;

    if :: t = 1 :: t = 2 :: t = 3 fi;
end_wait:
    subscribed != 0;
    do
    :: atomic { choose(i); visit(i, t, agreed);
           has_message = has_message || (i == t % 3 && term[i] == t && listens_in[i] == t);
           i = 0
       }
#ifdef NO_QUORUM
    :: (agreed >> t % 3 & 1) -> goto answered
#else
    :: MAJORITY(agreed) && (agreed >> t % 3 & 1) -> goto answered
#endif
    :: break /* in doubt */
    od;
#ifdef DOUBT_STAYS
    goto answered;
#endif
    highest = t;
#ifndef NO_PROBE
    do
    :: atomic { choose(i); asked = asked | 1 << i;
           highest = (term[i] > highest -> term[i] : highest); i = 0 }
    :: MAJORITY(asked) -> break
    od;
#endif
    t = highest + 1;
    asked = 0;
    do
    :: atomic { choose(i); visit(i, t, agreed); asked = asked | 1 << i; i = 0 }
    :: MAJORITY(asked) -> break
    od;
answered:
#ifdef WITNESS
    assert(!has_message);
#endif
    assert(has_message ||
           (term[0] > subscribed) + (term[1] > subscribed) + (term[2] > subscribed) >= 2)
}
