/*
 * One key of a batch that expiry or eviction deletes (EXP-8, EVI-4), at three voters. Replica 0
 * proposes the tombstone, twice, and may judge as it likes: its clock is fast, or it has seen no
 * read. Replica 2 proposes a renewal with a ballot of its own. The key is to stay as long as the
 * timers of 1 and 2 run, or while the read that they have served is recent: `keeps`.
 *
 * Broken on purpose:
 *   UNJUDGED        a voter promises whatever its timer or its table says
 *   OVERRULES       the tombstone is proposed although another value was accepted
 *   WITHDRAWS_ANY   the proposer takes back a promise that was not the first, or not to itself
 *   WITNESS         fails if the tombstone can be decided after a promise was taken back
 */

#define TOMBSTONE 1
#define RENEWAL 2

byte promised[3], ballot[3], value[3];
bool keeps[3] = true;
byte decided;
bool withdrew;

inline decide(v)
{
    assert(decided == 0 || decided == v);
    decided = v
}

inline accept(i, b, v, ok)
{
    ok = (b >= promised[i]);
    if
    :: ok -> promised[i] = b; ballot[i] = b; value[i] = v
    :: else
    fi
}

/* Promises and says whether nothing is in the way. */
inline prepare(i, b, ok)
{
    ok = (b >= promised[i]);
    promised[i] = (ok -> b : promised[i]);
#ifndef OVERRULES
    ok = ok && value[i] != RENEWAL
#endif
}

active [2] proctype time()
{
    keeps[_pid + 1] = false
}

active proctype batch()
{
    byte b, peer, tries;
    bool ok, is_first;

    do
    :: tries == 2 -> break
    :: else ->
        atomic {
            tries++;
            is_first = (promised[0] == 0);
            b = (promised[0] + 1) / 2 * 2 + 1; /* odd, and above its own promise */
            prepare(0, b, ok)
        }
        if
        :: ok -> atomic {
            select(peer : 1 .. 2);
            if
#ifndef UNJUDGED
            :: keeps[peer] -> ok = false
#endif
            :: else -> prepare(peer, b, ok)
            fi;
            if
            :: ok = false /* The answer is lost. */
            :: skip
            fi
           }
        :: else
        fi;
        if
        :: ok ->
            atomic { accept(0, b, TOMBSTONE, ok) }
            if
            :: ok -> atomic {
                select(peer : 1 .. 2);
                accept(peer, b, TOMBSTONE, ok);
                if
                :: ok ->
                    assert(!keeps[1] || !keeps[2]);
                    decide(TOMBSTONE);
#ifdef WITNESS
                    assert(!withdrew)
#endif
                :: else
                fi
               }
            :: skip
            fi
        :: else -> atomic {
            if
#ifdef WITHDRAWS_ANY
            :: ballot[0] == 0 -> promised[0] = 0
#else
            :: is_first && promised[0] == b && ballot[0] == 0 -> promised[0] = 0; withdrew = true
#endif
            :: else
            fi
           }
        fi
    od
}

/* An ordinary read-modify-write (RMW-8). */
active proctype rival()
{
    byte b, peer, best, v = RENEWAL;
    bool ok;

    atomic {
        b = promised[2] / 2 * 2 + 2;
        promised[2] = b;
        best = ballot[2];
        v = (best != 0 -> value[2] : v)
    }
    atomic {
        select(peer : 0 .. 1);
        ok = (b >= promised[peer]);
        promised[peer] = (ok -> b : promised[peer]);
        v = (ballot[peer] > best -> value[peer] : v)
    }
    if
    :: ok -> atomic { accept(2, b, v, ok) }
    :: else
    fi;
    if
    :: ok -> atomic {
        select(peer : 0 .. 1);
        accept(peer, b, v, ok);
        if
        :: ok -> decide(v)
        :: else
        fi
       }
    :: else
    fi
}
