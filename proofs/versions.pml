/*
 * GW-32: a reader of two keys skips its validation if both have a version that was seen before its
 * reads left. A writer changes one key or both at any time, and other readers note what they see.
 * What the reader returns must have been the state at some instant of its own.
 *
 * Broken on purpose:
 *   SEEN_LATE   a version counts whenever it was seen
 *   ONE_IS_NEW  one key may have a version that was not seen before
 *   WITNESS     fails if a validation can be skipped
 */

#define VERSIONS 3
#define STATE(x, y) (1 << (VERSIONS * (x) + (y)))

byte version[2], seen[2];
bool is_seen_early[2];
bool is_reading;
short states; /* that there have been since the reads left */

active proctype others()
{
    bit k;

end:
    do
    :: atomic { if :: k = 0 :: k = 1 fi;
           if
           :: version[k] < VERSIONS - 1 -> version[k]++
           :: version[0] < VERSIONS - 1 && version[1] < VERSIONS - 1 -> version[0]++; version[1]++
           :: is_seen_early[k] = !is_reading || (is_seen_early[k] && seen[k] == version[k]);
              seen[k] = version[k]
           fi;
           states = (is_reading -> states | STATE(version[0], version[1]) : 0)
       }
    od
}

active proctype reader()
{
    byte got[2], unchanged_n;
    bit k;

    atomic { is_reading = true; states = STATE(version[0], version[1]); if :: k = 0 :: k = 1 fi }
    do
    :: atomic { got[k] = version[k] + 1;
#ifdef SEEN_LATE
           unchanged_n = unchanged_n + (seen[k] == version[k]);
#else
           unchanged_n = unchanged_n + (seen[k] == version[k] && is_seen_early[k]);
#endif
           k = 1 - k;
           if :: got[k] != 0 -> break :: else fi
       }
    od;
#ifdef ONE_IS_NEW
    unchanged_n++;
#endif
#ifdef WITNESS
    assert(unchanged_n < 2);
#endif
    assert(unchanged_n < 2 || (states & STATE(got[0] - 1, got[1] - 1)) != 0)
}
