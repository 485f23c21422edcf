// SPDX-License-Identifier: Apache-2.0
/*
 * The level of a cluster: docs/internals/protocol/levels.md. Processes end, and programs of any release join
 * in their place; the CAS restarts; configurations reach members at any time. Votes are left out,
 * for no rule about the level depends on them, and so is the owner's hold, which only delays.
 *
 * To hold: a member never works under a configuration whose level it does not know. Members talk
 * within one configuration only, so then none is sent a message that it does not know.
 */
#define NODES 3
#define NONE 255

byte active_level, latest_level; /* they differ while a rise is pending */
byte knows[NODES];               /* the newest level of the process; NONE: no process */
byte said[NODES];                /* what the CAS has heard from it */
byte works_at[NODES];

#ifdef JOIN_BY_ACTIVE
#define ADMITS(level) (level >= active_level)
#else
#define ADMITS(level) (level >= latest_level)
#endif

#ifdef MAJORITY_RAISES
#define NEEDED 2
#else
#define NEEDED NODES
#endif
#define MAY_RAISE(level) (level > latest_level && latest_level == active_level && \
    (said[0] >= level) + (said[1] >= level) + (said[2] >= level) >= NEEDED)

inline join(level)
{
    atomic { knows[_pid] == NONE && ADMITS(level) -> knows[_pid] = level; install() }
}

inline install()
{
    works_at[_pid] = latest_level;
    assert(works_at[_pid] <= knows[_pid])
}

active [NODES] proctype node()
{
    do
    :: atomic { knows[_pid] != NONE -> said[_pid] = knows[_pid] }
    :: atomic { knows[_pid] != NONE -> install() }
    :: atomic {
           knows[_pid] != NONE -> knows[_pid] = NONE;
#ifndef WORD_OF_THE_DEAD
           said[_pid] = 0 /* the successor is another incarnation */
#endif
       }
    :: join(0)
    :: join(1)
    :: join(2)
    od
}

active proctype cas()
{
    do
    :: atomic { MAY_RAISE(1) -> latest_level = 1 }
    :: atomic { MAY_RAISE(2) -> latest_level = 2 }
    :: atomic { active_level != latest_level -> active_level = latest_level }
    :: atomic { said[0] + said[1] + said[2] > 0 -> said[0] = 0; said[1] = 0; said[2] = 0 }
#ifdef WITNESS
    :: works_at[0] == 2 && works_at[1] == 1 -> assert(false)
#endif
    od
}
