/*
 * OBJ-16 to OBJ-18: a writer replaces the only page of an object twice, beside two streamed reads,
 * the sweep, and a put that a full store refuses. Transactions and conditional writes are atomic.
 * Pages do not expire here, so the markers alone have to lead to them.
 *
 * To hold: a reader finds its page unless its lease was revoked. A page is retained only for a reader
 * that can reach it. The put sees all garbage go that stood in its way. In the end none is left.
 *
 * Broken on purpose:
 *   ROOT_FIRST           a reader reads the root before it joins
 *   ROOTED_EARLY         it records that it has its root before it has read that
 *   RETAINS_ALL          the writer ignores when its pages were born
 *   LEASE_FIRST          the sweep reads the lease before it lists the markers
 *   READER_STAYS         a reader that has finished stays in the lease
 *   OOM_AT_ONCE          the put does not wait for the sweep
 *   LEASE_OUTRANKS_KEYS  the sweep spares readers although a put waits
 *   WITNESS              fails if a reader can find a page that the root no longer reaches
 */

#define LAST 2
#define UNROOTED 255

byte root, pages = 1, marked; /* the root's page; the others have one bit for each page */
byte oldest[LAST], newest[LAST]; /* the values of the markers */
byte clock, joined[2], rooted[2], birth; /* the lease; `birth` is that of the root's page */
byte reads[2]; /* the page of a reader that has recorded its root, plus 1 */
bool is_revoked[2];

#ifdef RETAINS_ALL
#define REACHES(r) (joined[r] != 0)
#else
#define REACHES(r) (joined[r] != 0 && birth < rooted[r])
#endif
#define NEEDS(j, page) ((j) >= oldest[page] && (j) <= newest[page])

active [2] proctype reader()
{
    byte page;

#ifdef ROOT_FIRST
    page = root;
#endif
    atomic { clock++; joined[_pid] = clock; rooted[_pid] = UNROOTED }
#ifdef ROOTED_EARLY
    atomic { clock++; rooted[_pid] = clock }
#endif
#ifndef ROOT_FIRST
    page = root;
#endif
#ifndef ROOTED_EARLY
    atomic { clock++; rooted[_pid] = clock; reads[_pid] = root + 1 }
#endif
    atomic {
        assert((pages >> page) & 1 || is_revoked[_pid])
#ifdef WITNESS
        ; assert(page == root || is_revoked[_pid])
#endif
    }
#ifndef READER_STAYS
    joined[_pid] = 0 /* So does the timer for a reader that has died. */
#endif
}

active proctype writer()
{
    do
    :: atomic {
           root < LAST ->
           if
           :: REACHES(0) || REACHES(1) ->
              assert((REACHES(0) && (rooted[0] == UNROOTED || reads[0] == 0 || reads[0] > root)) ||
                     (REACHES(1) && (rooted[1] == UNROOTED || reads[1] == 0 || reads[1] > root)));
              marked = marked | 1 << root;
              oldest[root] = (REACHES(0) && (!REACHES(1) || joined[0] < joined[1]) -> joined[0] : joined[1]);
              newest[root] = clock
           :: else -> pages = pages & ~(1 << root)
           fi;
           root++;
           pages = pages | 1 << root;
           birth = clock
       }
    :: root == LAST -> break
    od
}

/* One job of sweep_job.c. */
inline free_retained()
{
#ifdef LEASE_FIRST
    atomic { first = joined[0]; second = joined[1] }
    listed = marked;
#else
    listed = marked;
    atomic { first = joined[0]; second = joined[1] }
#endif
    atomic {
        listed = (NEEDS(first, 0) || NEEDS(second, 0) -> listed & ~1 : listed);
        listed = (NEEDS(first, 1) || NEEDS(second, 1) -> listed & ~2 : listed);
        pages = pages & ~listed;
        marked = marked & ~listed;
        listed = 0; first = 0; second = 0
    }
}

/* It waits where the real one finds nothing to do. */
#define IS_FREE(page) ((marked >> page) & 1 && !NEEDS(joined[0], page) && !NEEDS(joined[1], page))

active proctype sweep()
{
    byte listed, first, second;

    free_retained();
end:
    do
    :: IS_FREE(0) || IS_FREE(1) -> free_retained()
    od
}

active proctype put()
{
    byte garbage, listed, first, second;

    garbage = marked;
    if
    :: garbage != 0 ->
#ifndef OOM_AT_ONCE
#ifndef LEASE_OUTRANKS_KEYS
       atomic {
           is_revoked[0] = (joined[0] != 0); is_revoked[1] = (joined[1] != 0);
           joined[0] = 0; joined[1] = 0; birth = 0
       }
#endif
       free_retained();
#endif
       assert((pages & garbage) == 0)
    :: else
    fi
}

active proctype judge()
{
    timeout -> assert(pages == 1 << LAST)
}
