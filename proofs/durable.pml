/* SPDX-License-Identifier: Apache-2.0 */
/*
 * DUR-4, DUR-6, DUR-7: three voters, one key, two writes, and any number of power cuts. A version
 * that a majority has spoken of in one epoch is complete, and every majority that runs must know
 * it. A host may set its disk back once the marks cover it. Not modelled: read-modify-writes,
 * collection and copying, which the simulator's aim `power` has.
 */
byte memory[3], disk[3], marked[3], said[3], complete;
bool dead[3];

#define MIN(a, b) (a < b -> a : b)
#define RAISE(a, b) complete = (MIN(said[a], said[b]) > complete -> MIN(said[a], said[b]) : complete)
#define KNOWS(a, b) (dead[a] || dead[b] || memory[a] >= complete || memory[b] >= complete)

#ifdef SPEAKS_UNFLUSHED
#define MAY_SPEAK true
#else
#define MAY_SPEAK (disk[_pid] == memory[_pid])
#endif
#ifdef IGNORES_MARKS
#define IS_ACCEPTED true
#else
#define IS_ACCEPTED (disk[_pid] >= marked[_pid])
#endif
/* The limit that the threat model states. */
#ifdef SET_BACK_UNMARKED
#define MAY_SET_BACK true
#else
#define MAY_SET_BACK (marked[_pid] >= disk[_pid])
#endif

active [3] proctype voter()
{
end:
    do
    :: d_step { !dead[_pid] && memory[_pid] < 2 -> memory[_pid]++ }
    :: d_step { !dead[_pid] -> disk[_pid] = memory[_pid] }
    :: d_step { !dead[_pid] -> marked[_pid] = disk[_pid] }
    :: d_step { !dead[_pid] && MAY_SPEAK ->
           said[_pid] = memory[_pid]; RAISE(0, 1); RAISE(0, 2); RAISE(1, 2) }
    :: d_step { !dead[_pid] -> dead[_pid] = true; memory[_pid] = 0 }
    :: d_step { dead[_pid] && disk[_pid] > 0 && MAY_SET_BACK -> disk[_pid]-- }
    :: d_step { dead[_pid] && IS_ACCEPTED ->
#ifdef WITNESS
           assert(!(dead[0] && dead[1] && dead[2] && complete == 2));
#endif
           dead[_pid] = false; memory[_pid] = disk[_pid]; said[0] = 0; said[1] = 0; said[2] = 0 }
    :: d_step { !(KNOWS(0, 1) && KNOWS(0, 2) && KNOWS(1, 2)) -> assert(false) }
    od
}
