/*
 * A learner uses a former disk as a cache (DUR-30 to DUR-32), for one key and two voters. The disk
 * holds anything: any value, under any tag, whether or not that was ever written. Meanwhile clients
 * put and delete, tombstones are collected, and the cache may be given up. A round of collection is
 * one step that waits for the page under way (COL-9); avocado.pml has its details.
 *
 * Broken on purpose:
 *   STAYS        a value that no voter has confirmed is kept
 *   BY_TAG       a voter confirms by the tag on the disk, and does not compare the value
 *   DISKS_TAG    a confirmed value keeps the tag from the disk
 *   SHOWN        the learner takes part in anti-entropy while it has a cache
 *   SKIPS_GONE   a page counts although the value that it confirms has left the cache
 *   WITNESS      fails if a value from the disk is used
 */

#define LEARNER 2
#define WRITES 3
#define TOMBSTONE 3

byte tag[3], value[3];      /* tag 0: the key is absent */
byte written[WRITES + 2];   /* the value of each tag */
byte newest, collected;     /* tags */
byte cached, disk_tag;      /* cached 0: nothing */
bool is_asking;

inline apply(member, t, v) {
    assert(t == 0 || (written[t] == v && t > collected));
    if
    :: t > tag[member] -> tag[member] = t; value[member] = v
    :: else
    fi
}

active proctype cluster() {
    byte v;
end:
    do
    :: atomic { newest < WRITES ->
        select(v : 1 .. TOMBSTONE);
        newest++;
        written[newest] = v;
        if
        :: apply(0, newest, v)
        :: apply(1, newest, v)
        fi }
    :: atomic { apply(0, tag[1], value[1]) }
    :: atomic { apply(1, tag[0], value[0]) }
    :: atomic { cached == 0 -> apply(LEARNER, tag[0], value[0]) }
    :: atomic { cached == 0 -> apply(0, tag[LEARNER], value[LEARNER]) }
#ifdef SHOWN
    :: atomic { cached != 0 -> apply(0, disk_tag, cached) }
#endif
    :: atomic { cached == 0 && !is_asking && value[0] == TOMBSTONE && tag[0] == tag[1] &&
                tag[0] == tag[LEARNER] ->
        collected = tag[0];
        for (v : 0 .. LEARNER) { tag[v] = 0; value[v] = 0 } }
    :: cached = 0
    od
}

active proctype learner() {
    byte voter, listed, page_tag, page_value, owed;
    bool is_match;

    atomic { /* the restart */
        tag[LEARNER] = 0;
        value[LEARNER] = 0;
        select(cached : 0 .. 2);
        select(disk_tag : 1 .. 4);
        owed = newest
    }
    do
    :: voter < 2 ->
        atomic { listed = cached; is_asking = true }
        atomic {
            page_tag = tag[voter];
#ifdef BY_TAG
            is_match = listed != 0 && disk_tag == page_tag;
#else
            is_match = listed != 0 && listed == value[voter];
#endif
            page_value = (is_match -> 0 : value[voter])
        }
        atomic {
            is_asking = false;
            if
            :: is_match && cached != 0 ->
#ifdef DISKS_TAG
                page_tag = disk_tag;
#endif
#ifdef WITNESS
                assert(false);
#endif
                apply(LEARNER, page_tag, cached);
                voter++
            :: is_match && cached == 0 ->
#ifdef SKIPS_GONE
                voter++
#else
                voter = voter + (tag[LEARNER] >= page_tag)
#endif
            :: !is_match ->
#ifdef STAYS
                if
                :: page_tag == 0 && cached != 0 -> page_tag = disk_tag; page_value = cached
                :: else
                fi;
#endif
                apply(LEARNER, page_tag, page_value);
                voter++
            fi;
            cached = 0
        }
    :: else -> break
    od;
    assert(tag[LEARNER] >= owed || collected >= owed) /* MEM-7 */
}
