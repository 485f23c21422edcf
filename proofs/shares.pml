/* SPDX-License-Identifier: Apache-2.0
 *
 * The memory for deduplication at one coordinator (ONCE-15, ONCE-17, ONCE-18), counted in records.
 * A greedy client opens sessions without end and takes lanes and write ids, which end at any time.
 * Whatever it has done, the first lanes of another client are admitted, no write goes without its
 * request id, write ids leave the pool of lanes alone, and the memory is bounded.
 */

#define UNIT 8
#define GUARANTEED 2
#define GREEDY 0
#define MODEST 1

byte lanes, ids;  /* in the common pools */
byte reserve[2];  /* of first lanes, by account */
byte of_session;  /* what the greedy client's present session has of it */

#ifdef ONE_ACCOUNT
#define OWN(who) (reserve[GREEDY] + reserve[MODEST])
#else
#define OWN(who) reserve[who]
#endif

#ifdef NO_RESERVE
#define HAS_SHARE(who) false
#else
#define HAS_SHARE(who) (reserve[GREEDY] + reserve[MODEST] + OWN(who) < UNIT)
#endif

#ifdef IDS_SHARE_POOL
#define POOL_HAS_ROOM (lanes + ids < UNIT)
#else
#define POOL_HAS_ROOM (lanes < UNIT)
#endif

active proctype Greedy() {
    do
    :: d_step { POOL_HAS_ROOM -> lanes++ }
    :: d_step {
           !POOL_HAS_ROOM && of_session < GUARANTEED && HAS_SHARE(GREEDY) ->
           reserve[GREEDY]++;
           of_session++
       }
    :: d_step { ids < 2 * UNIT -> ids++ }
    :: of_session = 0
    :: d_step { lanes > 0 -> lanes-- }
    :: d_step { ids > 0 -> ids-- }
    :: d_step { reserve[GREEDY] > of_session -> reserve[GREEDY]-- }
    od
}

/* It has more writes than lanes are guaranteed. One that is refused waits for a lane that it has. */
active proctype Modest() {
    byte n, held;
    bit unnamed;

    for (n : 1 .. GUARANTEED + 1) {
        d_step {
            assert(POOL_HAS_ROOM || lanes >= UNIT);
            if
            :: POOL_HAS_ROOM -> held++
            :: !POOL_HAS_ROOM && reserve[MODEST] < GUARANTEED && HAS_SHARE(MODEST) ->
                reserve[MODEST]++;
                held++
            :: else ->
#ifdef DROPS_NAME
                unnamed = 1;
#endif
#ifdef WITNESS
                assert(false);
#endif
                assert(held >= GUARANTEED)
            fi;
            assert(!unnamed && reserve[GREEDY] + reserve[MODEST] <= UNIT)
        }
    }
}
