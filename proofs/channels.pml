/*
 * Channels (PUB-2, PUB-11, PUB-12) on three replicas, with one message and one listener. The listener has
 * subscribed in term 1. Either client may move to a later term at any time, or stop. Each request
 * reaches any replicas in any order. The broker of term t is replica t - 1, and may drop the listener
 * once. An epoch is twice the term, plus the drops. If the listener is sure in some epoch to have
 * lost nothing, then it has the message, unless the publisher lets go of that in a later epoch, or
 * has published it in no earlier term and still holds it.
 *
 * Broken on purpose:
 *   NO_QUORUM      the broker's answer is enough for the publisher
 *   NO_REPEAT      the publisher does not send its message to a new broker
 *   OWES_NOTHING   the listener does not wait for messages of earlier terms
 *   FORGETS_PAST   a request does not tell the publisher's epoch of an earlier term
 *   HIDES_DROP     dropping a listener begins no epoch
 *   CARRIES_LATE   a listener counts as carried over, but gets no message until it is back
 *   WITNESS        fails if the message can reach the listener through the next broker
 */

#define MAJORITY(m) (m == 3 || m >= 5)
#define RAISE(a, b) a = (b > a -> b : a)
#define EPOCH(i) (2 * term[i] + drops[i])

byte term[3] = 1, latest[3], past[3], missed_at[3];
bit drops[3], issued[3], settled[3], owed[3], listens[3], in_log[3], is_carried[3];

byte published_in, released_in, sure_in, got_in;

inline take_term(i, t)
{
    if
    :: t > term[i] ->
           term[i] = t; past[i] = latest[i]; owed[i] = issued[i];
           drops[i] = 0; in_log[i] = 0;
           if
           :: i == 1 && t == 2 -> /* PUB-12: the second broker carries the listener over. */
                  listens[i] = 1; missed_at[i] = latest[i]
#ifdef CARRIES_LATE
           :: i == 1 && t == 2 -> listens[i] = 0; missed_at[i] = latest[i]; is_carried[i] = 1
#endif
           :: listens[i] = 0; missed_at[i] = 0
           fi
    :: else
    fi
}

inline choose(i)
{
    if :: i = 0 :: i = 1 :: i = 2 fi
}

inline judge()
{
#ifdef WITNESS
    assert(!(published_in == 1 && got_in == 2 && sure_in / 2 == 2));
#endif
    assert(got_in != 0 || sure_in == 0 || released_in > sure_in ||
           (released_in == 0 && (published_in == 0 || published_in >= sure_in / 2)))
}

proctype brokers()
{
    byte i;

end:
    do
    :: atomic { choose(i);
           if
           :: in_log[i] -> in_log[i] = 0; got_in = (got_in == 0 -> term[i] : got_in)
           :: listens[i] && !drops[i] ->
#ifndef HIDES_DROP
                  drops[i] = 1;
#endif
                  latest[i] = (in_log[i] -> EPOCH(i) : latest[i]);
                  listens[i] = 0; in_log[i] = 0
           :: else
           fi;
           i = 0
       }
    od
}

proctype publisher()
{
    byte t = 1, i, agreed, epoch, my_past;
    bit is_accepted, is_unsettled;

end:
    do
    :: atomic { t < 3 -> t++; agreed = 0; epoch = 0; my_past = released_in;
#ifndef NO_REPEAT
           is_accepted = 0
#endif
       }
    :: atomic { choose(i); take_term(i, t);
           if
           :: term[i] == t && !(agreed >> i & 1) ->
                  agreed = agreed | 1 << i;
                  issued[i] = 1;
                  settled[i] = released_in != 0;
                  RAISE(latest[i], released_in);
#ifndef FORGETS_PAST
                  RAISE(past[i], my_past);
#endif
                  if
                  :: i == t - 1 && !is_accepted && released_in == 0 ->
                         in_log[i] = listens[i]; latest[i] = EPOCH(i)
                  :: else
                  fi;
                  epoch = (i == t - 1 -> EPOCH(i) : epoch);
                  is_unsettled = (i == t - 1 -> in_log[i] : is_unsettled)
           :: else
           fi;
           i = 0
       }
#ifdef NO_QUORUM
    :: atomic { epoch != 0 ->
#else
    :: atomic { epoch != 0 && MAJORITY(agreed) ->
#endif
           published_in = (published_in == 0 -> t : published_in);
           released_in = (released_in == 0 && !is_unsettled -> epoch : released_in);
           is_accepted = 1; agreed = 0; epoch = 0; is_unsettled = 0;
           judge()
       }
    od
}

proctype listener()
{
    byte t = 1, i, agreed, epoch, missed, confirmed = 2;
    bit is_owed;

end:
    do
    :: atomic { t < 3 -> t++; agreed = 0; epoch = 0; missed = 0; is_owed = 0 }
    :: atomic { choose(i); take_term(i, t);
           if
           :: term[i] == t && !(agreed >> i & 1) ->
                  agreed = agreed | 1 << i;
                  if
                  :: i == t - 1 ->
                         missed_at[i] = (listens[i] || is_carried[i] -> missed_at[i] : latest[i]);
                         listens[i] = 1; epoch = EPOCH(i); RAISE(missed, missed_at[i])
                  :: else
                  fi;
                  RAISE(missed, past[i]);
#ifndef OWES_NOTHING
                  is_owed = is_owed || (owed[i] && !settled[i])
#endif
           :: else
           fi;
           i = 0
       }
    :: atomic { epoch != 0 && MAJORITY(agreed) ->
           if
           :: missed > confirmed -> break /* It is told of a loss. */
           :: missed <= confirmed && !is_owed -> confirmed = epoch; sure_in = epoch; judge()
           :: else
           fi;
           agreed = 0; epoch = 0; missed = 0; is_owed = 0
       }
    od
}

init
{
    atomic { listens[0] = 1; run brokers(); run publisher(); run listener() }
}
